"""Save snapshots from a separate process, which replays the log from the latest one on. The market never pauses."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import BrokenExecutor

from dispatcher.log.store import LogStore, open_pool
from dispatcher.market.market import Networks
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from services.runtime.database_errors import DATABASE_ERRORS
from services.runtime.periodic_task import PeriodicTask
from services.runtime.redacted_errors import redact_error, redacted_traceback
from services.runtime.warm_process import in_child
from services.worker.host.commands import ServedMarket
from services.worker.host.memory import Memory
from services.worker.recovery.snapshot import SnapshotSchedule, restore_latest, save_snapshot

log = logging.getLogger(__name__)

# Wall seconds between two checks whether snapshots are due.
CHECK_EVERY_S = 1.0


class Snapshots(PeriodicTask):
    """Saves a snapshot whenever the schedule requires one. ``memory``: returns the market that is in memory now."""

    def __init__(
        self,
        served: ServedMarket,
        memory: Callable[[], Memory],
        schedule: SnapshotSchedule,
        networks: Networks,
        dsn: str,
    ) -> None:
        self._served, self._dsn = served, dsn
        self._memory, self._schedule, self._networks = memory, schedule, networks

    def is_due(self) -> bool:
        return self._served.accepting and self._schedule.is_due(self._memory().projector.sequence)

    async def work(self) -> None:
        # A load writes the tables from the snapshot on, so the snapshot must not be ahead of them.
        await self.save(self._memory().projector.sequence)

    async def save(self, sequence: int) -> None:
        """Save a snapshot as of the event ``sequence``, which must be durable and in the tables.

        Erasures wait until it is saved, so that no snapshot contains an erased name.
        """
        served = self._served
        async with self._schedule.lock:
            try:
                epoch, networks = served.database.store.epoch, self._networks
                await in_child(save_in_process, self._dsn, served.market_id, epoch, sequence, networks)
            except (BrokenExecutor, *DATABASE_ERRORS) as error:
                log.warning("cannot save a snapshot at event %d: %s", sequence, redact_error(error))
            except Exception as error:  # a snapshot only saves time, so the next one can wait until it is due
                log.error("cannot save a snapshot at event %d: %s", sequence, redacted_traceback(error))
            self._schedule.saved(sequence)


def save_in_process(dsn: str, market_id: str, epoch: int, sequence: int, networks: Networks) -> None:
    """Replay the log up to ``sequence``, and save the market and its measures. Runs in a separate process."""
    asyncio.run(_save(dsn, market_id, epoch, sequence, networks))


async def _save(dsn: str, market_id: str, epoch: int, sequence: int, networks: Networks) -> None:
    pool = await open_pool(dsn, size=1)
    try:
        store = LogStore(pool, market_id)
        store.epoch = epoch
        market, saved_measures = await restore_latest(store, networks)
        measures = Measures() if saved_measures is None else _read_measures(saved_measures)
        async for event in store.read(market.sequence):
            if event.sequence > sequence:
                break
            market.apply([event])
            measures = _folded(measures, event)
        await save_snapshot(store, market, measures)
    finally:
        await pool.close()


def _read_measures(text: str) -> Measures | None:
    """Return the measures of a snapshot, or None if they are incomplete or of another version."""
    try:
        return Measures.from_json(text)
    except ValueError:
        return None


def _folded(measures: Measures | None, event: events_pb.Event) -> Measures | None:
    """Return the measures with the event, or None if that fails. The server reports the same failure."""
    if measures is None:
        return None
    try:
        measures.fold(event)
    except Exception:
        return None
    return measures

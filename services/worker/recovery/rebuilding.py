"""Rebuild a served market's measures from its log, after an upgrade that changed them or an error that spoiled them.

A child process replays the log in steps, and repairs each snapshot that it passes. Once it reaches the latest one,
the market swaps in those measures. Progress is stored, so that it survives erasures, restarts and takeovers.
"""

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import BrokenExecutor
from time import monotonic

from dispatcher.log.sql import DATABASE_ERRORS, Connection, query
from dispatcher.log.store import LogReader, compress_snapshot, run_connected
from dispatcher.measures import Measures
from services.runtime.failures import Failures
from services.runtime.logs import redact_error, redacted_traceback
from services.runtime.tasks import PeriodicTask, take_turns
from services.runtime.warm_process import run_in_child
from services.worker.host.market_runtime import MarketRuntime
from services.worker.recovery.snapshots import SnapshotSchedule
from services.worker.streams.publication import apply_to_measures

log = logging.getLogger(__name__)

# The length of one step, in wall-clock seconds. Erasures and snapshots wait for it.
STEP_S = 20.0


def rebuild_in_process(dsn: str, market_id: str, epoch: int, limit_s: float) -> tuple[int, bool]:
    """Take one step. Return the last event applied, and whether the latest snapshot now has its measures."""
    return run_connected(dsn, lambda connection: _take_step(connection, market_id, epoch, monotonic() + limit_s))


async def _take_step(connection: Connection, market_id: str, epoch: int, until_s: float) -> tuple[int, bool]:
    reader = LogReader(connection, market_id)
    snapshots = await reader.snapshot_sequences()
    stored = Measures.unpack(await connection.fetchval(query("rebuilt_measures"), market_id))
    last = max(snapshots, default=0)
    measures = stored if stored and stored.sequence < last else await _load_usable(reader, snapshots)

    async for event in reader.read(measures.sequence):
        if event.sequence > last:
            break
        try:
            measures.apply(event)
        except Exception as error:  # as on a live market, one event must not cost all measures
            log.error("the measures leave out event %d: %s", event.sequence, redacted_traceback(error))
            measures.sequence = measures.records.sequence = event.sequence

        if event.sequence in snapshots:
            packed = compress_snapshot(measures.to_json().encode())
            await connection.execute(query("save_snapshot_measures"), market_id, epoch, event.sequence, packed)
        if monotonic() > until_s:
            break

    is_done = measures.sequence >= last
    await connection.execute(query("save_rebuilt_measures"), market_id, epoch, None if is_done else measures.pack())
    return measures.sequence, is_done


async def _load_usable(reader: LogReader, snapshots: list[int]) -> Measures:
    """Return the measures of the first of these snapshots that has usable ones, or empty measures."""
    for sequence in snapshots:
        packed = await reader.database.fetchval(query("snapshot_measures"), reader.market_id, sequence)
        if measures := await asyncio.to_thread(Measures.unpack, packed):
            return measures
    return Measures()


class MeasureRebuilding(PeriodicTask):
    """Replaces a market's provisional measures with real ones, which it passes to ``swap_in``."""

    def __init__(
        self,
        runtime: MarketRuntime,
        snapshots: SnapshotSchedule,
        dsn: str,
        failures: Failures,
        swap_in: Callable[[Measures], None],
    ) -> None:
        self._runtime = runtime
        self._lock = snapshots.lock
        self._dsn = dsn
        self._failures = failures
        self._swap_in = swap_in

    def is_due(self) -> bool:
        return self._runtime.accepting and self._runtime.measures.is_provisional and not self._lock.locked()

    async def work(self) -> None:
        runtime = self._runtime
        async with self._lock:
            try:
                epoch = runtime.database.store.epoch
                sequence, is_done = await run_in_child(rebuild_in_process, self._dsn, runtime.market_id, epoch, STEP_S)
                log.info("rebuilding the measures: event %d of %d", sequence, runtime.durable_sequence)
                if is_done:
                    await self._catch_up()
            except (BrokenExecutor, *DATABASE_ERRORS) as error:
                log.warning("cannot rebuild the measures, will retry: %s", redact_error(error))

    async def _catch_up(self) -> None:
        """Apply the events since the latest snapshot, and swap the measures in, unless the market has reloaded."""
        runtime = self._runtime
        store = runtime.database.store
        provisional = runtime.measures
        measures = await _load_usable(store, await store.snapshot_sequences())
        while runtime.measures is provisional and runtime.accepting:
            if measures.sequence == provisional.sequence:
                self._swap_in(measures)
                log.info("the measures are rebuilt")
                return

            async for event in take_turns(store.read(measures.sequence)):
                if event.sequence > provisional.sequence:  # committed, but not published yet
                    break
                apply_to_measures(measures, event, self._failures)

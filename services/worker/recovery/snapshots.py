"""Schedule, save and restore market snapshots.

While a market is running, a child process creates each new snapshot by replaying the events since the previous one.
"""

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import BrokenExecutor
from time import monotonic, process_time

from dispatcher.core.times import timestamp_us
from dispatcher.log.sql import DATABASE_ERRORS
from dispatcher.log.store import FROM_THE_END, LogReader, LogStore, open_pool
from dispatcher.market import Market
from dispatcher.measures import Measures
from gig.v1 import pb
from services.runtime.logs import redact_error, redacted_traceback
from services.runtime.settings import SNAPSHOT_EVERY
from services.runtime.tasks import PeriodicTask
from services.runtime.warm_process import run_in_child
from services.worker.host.market_runtime import MarketRuntime

log = logging.getLogger(__name__)

# --- Save and restore


# A snapshot is overdue after this many intervals. Until then, it can be deferred until the market is serving.
OVERDUE_INTERVALS = 10
# The fraction of a CPU core that one market's snapshots may use.
MAX_CORE_SHARE = 0.1
# Snapshots that take less CPU time than this are not throttled, because the event interval spaces them out enough.
MIN_THROTTLED_COST_S = 1.0
# Stored in place of measures that missed an event. They are rebuilt from the log after the next start.
INCOMPLETE = ""


class SnapshotSchedule:
    """Schedules snapshots by event count, with a cooldown proportional to the cost of the previous snapshot.

    Args:
        every: The minimum number of events between snapshots.
        clock: Returns the monotonic time in seconds.

    Attributes:
        sequence: The sequence number of the latest snapshot.
        lock: Held while a snapshot is reading the log, or an erasure is rewriting the log and snapshots.
    """

    def __init__(self, every: int = SNAPSHOT_EVERY, clock: Callable[[], float] = monotonic) -> None:
        self.every = every
        self.sequence = 0
        self.lock = asyncio.Lock()
        self._clock = clock
        self._paused_until_s = clock()

    def is_due(self, sequence: int, intervals: int = 1) -> bool:
        """Return whether at least ``intervals`` event intervals have passed and the cooldown has expired."""
        return sequence >= self.sequence + intervals * self.every and self._clock() >= self._paused_until_s

    def is_overdue(self, sequence: int) -> bool:
        """Return whether a snapshot must be saved during loading, for example after a crash loop."""
        return self.is_due(sequence, OVERDUE_INTERVALS)

    def begin_interval(self, sequence: int, cost_s: float = 0.0) -> None:
        """Start the next interval after a snapshot attempt, whether or not it succeeded.

        Args:
            sequence: The snapshot's sequence number.
            cost_s: The CPU time spent on the snapshot, in seconds.
        """
        self.sequence = sequence
        if cost_s >= MIN_THROTTLED_COST_S:
            self._paused_until_s = self._clock() + cost_s / MAX_CORE_SHARE


async def save_snapshot(store: LogStore, market: Market, measures: Measures | None) -> float:
    """Save a snapshot of the market and return the CPU time spent, in seconds.

    The market's events must already be durable. Pass None for ``measures`` if they missed an event.
    """
    began_s = process_time()
    body = market.snapshot().SerializeToString(deterministic=True)
    await store.save_snapshot(body, INCOMPLETE if measures is None else measures.to_json(), market.sequence)
    return process_time() - began_s


async def restore_latest(store: LogReader, before: int = FROM_THE_END) -> tuple[Market, str | None]:
    """Restore the latest usable snapshot before sequence number ``before``. Return the market and its measures as JSON.

    If there is no such snapshot, return an empty market and None. Damaged snapshots are skipped, because replaying from
    an earlier one, or from the start of the log, produces the same state.
    """
    for sequence in await store.snapshot_sequences():
        if sequence >= before:
            continue

        try:
            row = await store.latest_snapshot(sequence + 1)
            if row is None:
                break
            # Use a thread, because this process may be serving requests.
            market = await asyncio.to_thread(Market.restore, row[0])
            return market, row[1]
        except DATABASE_ERRORS:
            raise
        except Exception as error:  # damaged bytes can raise any exception
            name = type(error).__name__
            log.warning("The snapshot at event %d is damaged (%s): replaying more events instead", sequence, name)

    return Market.new(), None


async def restore_before_time(store: LogReader, time_us: int) -> Market:
    """Restore the latest usable snapshot from before a market time. Return an empty market if there is none."""
    for sequence in await store.snapshot_sequences():
        if timestamp_us((await store.event(sequence)).time) < time_us:
            market, _ = await restore_latest(store, before=sequence + 1)
            return market
    return Market.new()


# --- Periodic snapshots

# How often to check whether a snapshot is due, in wall-clock seconds.
CHECK_EVERY_S = 1.0


class Snapshots(PeriodicTask):
    """Saves a snapshot whenever one is due."""

    def __init__(self, runtime: MarketRuntime, schedule: SnapshotSchedule, dsn: str) -> None:
        self._runtime = runtime
        self._schedule = schedule
        self._dsn = dsn

    def is_due(self) -> bool:
        return self._runtime.accepting and self._schedule.is_due(self._runtime.durable_sequence)

    async def work(self) -> None:
        await self.save(self._runtime.durable_sequence)

    async def save(self, sequence: int) -> None:
        """Save a snapshot as of event ``sequence``, which must be durable.

        Erasures are blocked in the meantime, so that an erased name cannot end up in a snapshot.
        """
        runtime = self._runtime
        async with self._schedule.lock:
            began_s = monotonic()
            cost_s = None
            try:
                cost_s = await run_in_child(
                    save_in_process, self._dsn, runtime.market_id, runtime.database.store.epoch, sequence
                )
            except (BrokenExecutor, *DATABASE_ERRORS) as error:
                log.warning("cannot save a snapshot at event %d: %s", sequence, redact_error(error))
            except Exception as error:  # snapshots are only an optimisation, so just wait until the next one is due
                log.error("cannot save a snapshot at event %d: %s", sequence, redacted_traceback(error))

            # A failure, such as running out of memory, can be as expensive as a success.
            self._schedule.begin_interval(sequence, monotonic() - began_s if cost_s is None else cost_s)


def save_in_process(dsn: str, market_id: str, epoch: int, sequence: int) -> float:
    """Replay the log up to ``sequence`` and save a snapshot of the market and its measures. Runs in a child process.

    Returns:
        The CPU time spent restoring and saving the state, in seconds. Replay time is excluded, because a longer
        interval would not reduce it.
    """
    return asyncio.run(_save(dsn, market_id, epoch, sequence))


async def _save(dsn: str, market_id: str, epoch: int, sequence: int) -> float:
    async with await open_pool(dsn, size=1) as pool:
        store = LogStore(pool, market_id)
        store.epoch = epoch
        began_s = process_time()
        market, saved_measures = await restore_latest(store)
        measures = Measures() if saved_measures is None else parse_measures(saved_measures)
        restore_s = process_time() - began_s

        async for event in store.read(market.sequence):
            if event.sequence > sequence:
                break
            market.apply([event])
            measures = _try_to_apply(measures, event)

        return restore_s + await save_snapshot(store, market, measures)


def parse_measures(text: str) -> Measures | None:
    """Parse a snapshot's measures. Return None if they are incomplete or were saved by a different version."""
    try:
        return Measures.from_json(text)
    except ValueError:
        return None


def _try_to_apply(measures: Measures | None, event: pb.Event) -> Measures | None:
    """Apply the event and return the measures, or None on failure. The main process reports the error itself."""
    if measures is None:
        return None

    try:
        measures.apply(event)
    except Exception:
        return None
    return measures

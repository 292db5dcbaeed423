"""Load a market by restoring its latest snapshot and replaying the subsequent events."""

import asyncio
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from dispatcher.core.errors import DamagedLog, TablesBehind
from dispatcher.log.files import replay_error
from dispatcher.log.mentions import open_index
from dispatcher.log.store import FROM_THE_END, LogReader, LogUpdate, poll_logs
from dispatcher.market import Market
from dispatcher.measures import Measures
from gig.v1 import pb
from services.runtime.failures import Failures, Loop
from services.runtime.tasks import take_turns
from services.worker.host.applied_event import AppliedEvent, capture_event
from services.worker.host.memory import Database
from services.worker.host.projector import Backlog, Projector
from services.worker.recovery.market_copy import MAX_WAITING, MarketCopy
from services.worker.recovery.provisional_measures import build_provisional_measures
from services.worker.recovery.snapshots import SnapshotSchedule, parse_measures, restore_latest, save_snapshot
from services.worker.streams.messages import RECENT_EVENTS, RecentMessages


@dataclass(frozen=True, slots=True)
class LoadedMarket:
    """The state rebuilt from a market's log. ``recent`` contains messages that couriers may have missed."""

    market: Market
    measures: Measures
    projector: Projector
    recent: RecentMessages


@dataclass(frozen=True, slots=True)
class Loader:
    """Loads a market from its log.

    ``on_lost_rows`` is called if the projections lose rows that were already written.
    """

    database: Database
    snapshots: SnapshotSchedule
    failures: Failures
    on_lost_rows: Callable[[TablesBehind], None]

    async def load(self, copy: MarketCopy | None = None) -> LoadedMarket:
        """Load the market and become its only writer. The returned projector brings the projections up to date.

        Args:
            copy: A recent replica of the market. Unless it has diverged from the log, it is used instead of a snapshot.

        Raises:
            DamagedLog: An event is missing or cannot be applied.
            MarketHeld: Another process is serving the market.
        """
        await self.database.lock.acquire()
        store = self.database.store
        projections = self.database.projections
        failures = self.failures
        await self.database.lock.begin_epoch()
        failures.failed.discard(Loop.TABLES)
        projected_sequence = await projections.load()
        await open_index(store.pool, store.market_id)

        if copy is None or not await self._catch_up(copy):
            failures.failed.discard(Loop.MEASURES)
            copy = await self._restore(store, projected_sequence, store.last_sequence)
            self.snapshots.begin_interval(copy.market.sequence)
        else:
            self.snapshots.begin_interval(max(await store.snapshot_sequences(), default=0))

        market = copy.market
        measures = copy.measures
        if market.sequence < store.last_sequence:
            async for event in store.read(market.sequence):
                self._add(copy, event)
                if self.snapshots.is_overdue(event.sequence):
                    await self.save_snapshot(market, measures)
        if market.sequence < store.last_sequence:
            raise _missing_event_error(store, market)

        backlog = Backlog(min(copy.waiting_after, market.sequence), self._replay)
        projector = Projector(projections, failures, self.on_lost_rows, backlog)
        projector.add(copy.waiting)
        return LoadedMarket(market, measures, projector, copy.recent)

    async def copy(self) -> MarketCopy:
        """Build an up-to-date replica of a market that another process is writing to. Raises DamagedLog."""
        market_id = self.database.store.market_id
        async with self.database.store.as_of_now() as reader:
            # All reads share one database snapshot, so a concurrent log rewrite cannot mix old and new events.
            news = (await poll_logs(reader.database, {market_id: FROM_THE_END}))[market_id]
            copy = await self._restore(reader, news.projected_sequence, news.last_sequence)
            copy.rewrite_sequence = news.rewrite_sequence
            await self.advance(copy, reader, news.last_sequence)
        return copy

    async def latest_snapshot(self, reader: LogReader) -> MarketCopy:
        """Build a replica from the reader's latest snapshot, without buffering any events or messages."""
        return await self._restore(reader, FROM_THE_END, FROM_THE_END)

    async def advance(self, copy: MarketCopy, reader: LogReader, last: int) -> None:
        """Apply the events up to and including ``last`` to a replica."""
        async for event in _read_until(reader, copy.market.sequence, last):
            self._add(copy, event)

    async def _replay(self, after: int, last: int) -> AsyncIterator[AppliedEvent]:
        """Yield the events in the range ``(after, last]`` for the projector. Raises DamagedLog.

        Projecting an event requires the state right after it, so a second market is replayed from an earlier snapshot.
        """
        store = self.database.store
        market, _ = await restore_latest(store, before=after + 1)

        async for event in _read_until(store, market.sequence, last):
            try:
                market.apply([event])
                applied = capture_event(market, event) if event.sequence > after else None
            except Exception as error:  # a damaged event can raise any exception
                raise replay_error(store.market_id, event, error) from None
            if applied is not None:
                yield applied

        if market.sequence < last:
            raise _missing_event_error(store, market)

    async def _catch_up(self, copy: MarketCopy) -> bool:
        """Apply the remaining events to a replica. Return False if it has diverged from the log."""
        store = self.database.store
        while True:
            news = await poll_logs(store.pool, {store.market_id: copy.market.sequence}, with_last=True)
            if not self.add_news(copy, news[store.market_id]):
                return False
            if copy.market.sequence >= store.last_sequence:
                return True

    def add_news(self, copy: MarketCopy, news: LogUpdate) -> bool:
        """Apply new events to a replica. Return False if it has diverged from the log."""
        events = news.events(self.database.store.market_id)
        if not copy.continues(news, events):
            return False

        for event in events:
            if event.sequence > copy.market.sequence:
                self._add(copy, event)

        copy.drop_projected_events(news.projected_sequence)
        copy.market.next_due()  # discards obsolete deadlines, as the writer's scheduler does
        return True

    def _add(self, copy: MarketCopy, event: pb.Event) -> None:
        try:
            copy.add(event)
        except Exception as error:  # a damaged event can raise any exception
            raise replay_error(self.database.store.market_id, event, error) from None

    async def _restore(self, reader: LogReader, projected_sequence: int, last_sequence: int) -> MarketCopy:
        """Build a replica from the latest snapshot.

        Args:
            reader: The log to read from.
            projected_sequence: The sequence number of the last projected event.
            last_sequence: The sequence number of the last event in the log.
        """
        market, saved_measures = await restore_latest(reader)
        if saved_measures is None:
            measures = Measures()
        else:
            measures = await self._read_measures(reader, saved_measures, market)

        # If the projector has to replay events anyway, let it replay the whole backlog while the market is serving.
        must_replay = projected_sequence < max(market.sequence, last_sequence - MAX_WAITING)
        waiting_after = last_sequence if must_replay else projected_sequence
        copy = MarketCopy(market, measures, self.failures, waiting_after, max(last_sequence - RECENT_EVENTS, 0))

        if market.sequence > copy.recent_after:
            async for event in _read_until(reader, copy.recent_after, market.sequence):
                copy.rebuild_messages(event)
        return copy

    async def _read_measures(self, reader: LogReader, text: str, market: Market) -> Measures:
        """Parse a snapshot's measures. If they are unusable, as after an upgrade, return provisional ones."""
        measures = await asyncio.to_thread(parse_measures, text)
        return measures or await build_provisional_measures(reader, market)

    async def save_snapshot(self, market: Market, measures: Measures) -> None:
        is_complete = Loop.MEASURES not in self.failures.failed
        cost_s = await save_snapshot(self.database.store, market, measures if is_complete else None)
        self.snapshots.begin_interval(market.sequence, cost_s)


async def _read_until(reader: LogReader, after: int, last: int) -> AsyncIterator[pb.Event]:
    """Yield the events in the range ``(after, last]``, periodically letting other tasks run."""
    async for event in take_turns(reader.read(after)):
        if event.sequence > last:
            return
        yield event


def _missing_event_error(reader: LogReader, market: Market) -> DamagedLog:
    """Build the error for a log that is missing the market's next event."""
    return DamagedLog(reader.market_id, market.sequence + 1, "missing", "the row is missing")

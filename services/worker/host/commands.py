"""Use a served market: decide commands, apply their events and append them to the log, and read what is durable."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

import asyncpg

from dispatcher import commands
from dispatcher.errors import DispatchError, MarketUnavailable
from dispatcher.market import Market
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from services.runtime.clock import MarketClock
from services.worker.applied_event import applied
from services.worker.dispatch.activity import Activity
from services.worker.dispatch.quarantine import Item, Kind, Loop, Quarantine, loop_item
from services.worker.dispatch.subjects import author_of
from services.worker.host.erasure import MemoryEraser
from services.worker.host.memory import Database, Memory
from services.worker.host.readiness import Readiness
from services.worker.host.wrong_codes import WrongCodes
from services.worker.positions.positions import Positions

T = TypeVar("T")
# Returns the items that are the likely cause if an event cannot be applied.
Blame = Callable[[events_pb.Event], Iterable[Item]]


class ServedMarket:
    """The interface of a market for those who use it: submit a command, read the market, and query its tables.

    ``memory``: returns the market that is in memory now. ``past_jobs``: held while a job that may no longer be in
    memory is read from the tables and written with a change.
    """

    def __init__(
        self,
        memory: Callable[[], Memory],
        database: Database,
        readiness: Readiness,
        eraser: MemoryEraser,
        positions: Positions,
        quarantine: Quarantine,
        clock: MarketClock,
        activity: Activity,
    ) -> None:
        self.market_id, self.database = database.store.market_id, database
        self.clock, self.positions = clock, positions
        self.past_jobs = asyncio.Lock()
        self._memory, self._readiness, self._eraser = memory, readiness, eraser
        self._quarantine, self._activity = quarantine, activity
        self._wrong_codes = WrongCodes()

    @property
    def market(self) -> Market:
        """Return the market in memory, whose last events may not be durable yet. A new load replaces it."""
        return self._memory().market

    @property
    def measures(self) -> Measures:
        return self._memory().measures

    @property
    def durable_sequence(self) -> int:
        """Return the number of the last event that the log holds."""
        return self._memory().writer.durable_sequence

    @property
    def accepting(self) -> bool:
        """Return whether commands are accepted now."""
        return self._readiness.accepting

    async def submit(self, command: commands.Command, view: Callable[[Market], T]) -> T:
        """Decide and apply a command, and return ``view(market)`` as of right after it, once its events are durable.

        A repeated request changes nothing and returns a view of the present market. Raises the DispatchError that
        refuses the command, MarketUnavailable, and Exhausted after too many wrong codes for a job.
        """
        if isinstance(command, commands.ReportProgress) and command.progress.code:
            with self._wrong_codes.attempt(command.courier_id, command.progress.job_id):
                return await self._carry_out(command, view)
        return await self._carry_out(command, view)

    async def _carry_out(self, command: commands.Command, view: Callable[[Market], T]) -> T:
        await self._readiness.confirm()
        await self._readiness.wait_until_resumed()
        self._readiness.check()
        self._check_author(command)
        self._eraser.check(command)
        memory = self._memory()
        try:
            events = memory.market.decide(command, self.clock.now())
        except DispatchError:
            # The refusal may rest on events that are not durable yet, and could still be lost.
            await memory.writer.wait_until_durable(memory.market.sequence)
            raise
        self.apply_and_append(events, Loop.COMMANDS, lambda _event: (author_of(command),))
        if events and self._quarantine.has(Loop.COMMANDS):
            self._quarantine.release(Loop.COMMANDS, (author_of(command),))
        result = view(memory.market)
        await memory.writer.wait_until_durable(memory.market.sequence)
        return result

    async def read(self, view: Callable[[Market], T]) -> T:
        """Return ``view(market)``, once all events in the market are durable."""
        self._readiness.check_readable()
        await self._readiness.confirm()
        memory = self._memory()
        result = view(memory.market)
        await memory.writer.wait_until_durable(memory.market.sequence)
        return result

    def preview(self, command: commands.Command) -> Sequence[events_pb.Event]:
        """Return the events that a command would cause now, or raise the error that refuses it. Changes nothing."""
        self._eraser.check(command)
        return self.market.decide(command, self.clock.now())

    async def current_tables(self) -> asyncpg.Pool:
        """Return the database, once its tables show all events that are durable now. Raises MarketUnavailable."""
        await self._readiness.confirm()
        await self._memory().projector.wait_until_written(self.durable_sequence)
        return self.database.pool

    def apply_and_append(
        self, events: Sequence[events_pb.Event], loop: Loop = Loop.COMMANDS, blame: Blame = lambda _event: ()
    ) -> None:
        """Apply events that were decided on the market in memory, and append them to the log.

        If an event cannot be applied, raise MarketUnavailable. The memory may then be half changed, so none of the
        events reaches the log, and the market loads its log again. The items that ``blame`` returns are set aside, so
        that the same failure does not recur at once.
        """
        memory, done = self._memory(), []
        for event in events:
            try:
                memory.market.apply([event])
                done.append(applied(memory.market, event))
            except Exception as error:
                failure = self._set_aside(event, error, loop, blame)
                self._readiness.close()
                memory.writer.give_up(failure)
                raise failure from error
            # The next tick looks for silent couriers and old positions, perhaps before the event is durable.
            if event.HasField("courier_online"):
                self.positions.add_courier(event.courier_online)
        if done:
            memory.writer.add(done)
            self._activity.note_events()

    def _set_aside(self, event: events_pb.Event, fault: Exception, loop: Loop, blame: Blame) -> MarketUnavailable:
        items = list(blame(event)) or [loop_item(loop)]
        for item in items:
            # The jobs of an offer are a likelier cause than its courier, so the courier is tried again sooner.
            soon = item.kind is Kind.COURIER and len(items) > 1
            stage = f"applying {event.WhichOneof('body')}"
            incident = self._quarantine.add(loop, item, fault, stage, soon=soon, needs_proof=True)
        text = f"Internal error (incident {incident.incident_id}); the market is loading, try again"
        return MarketUnavailable("NOT_APPLIED", text, incident=incident.incident_id)

    def _check_author(self, command: commands.Command) -> None:
        """Raise MarketUnavailable if the person's last command of this kind could not be applied a moment ago."""
        if not self._quarantine.has(Loop.COMMANDS):
            return
        author = author_of(command)
        incident = self._quarantine.find(Loop.COMMANDS, author)
        if incident is not None and (left_s := self._quarantine.seconds_left(incident)):
            raise MarketUnavailable(
                "SET_ASIDE",
                f"your last {author.detail} could not be applied (incident {incident.incident_id}); "
                f"the next one is accepted in {left_s:.1f} s",
                incident=incident.incident_id,
                retry_after_s=f"{left_s:.1f}",
            )

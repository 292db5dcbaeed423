"""The interface that RPC handlers use to submit commands, read durable market state and query the projections."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple, TypeVar

import asyncpg
from google.protobuf.duration_pb2 import Duration

from dispatcher.core.commands import Command, Kind, PastJob
from dispatcher.core.errors import (
    DispatchError,
    MarketUnavailable,
    NotApplied,
    NotFound,
    NotInMemory,
)
from dispatcher.core.messages import copy_message
from dispatcher.log import lookups
from dispatcher.log.sql import query
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from services.ingest.backpressure import choose_reconnect_window, choose_upload_interval
from services.ingest.positions import Positions
from services.runtime.clock import MarketClock
from services.runtime.event_loop import LoopMonitor
from services.runtime.failures import BackOff, Failures, Loop
from services.worker.host.applied_event import capture_event
from services.worker.host.erasure import ErasureGuard
from services.worker.host.memory import Database, Memory
from services.worker.host.pushes import Pushes
from services.worker.host.readiness import Readiness
from services.worker.host.routes import Routes
from services.worker.host.sign_outs import SignOuts
from services.worker.host.tasks import Activity
from services.worker.host.wrong_codes import WrongCodes

T = TypeVar("T")


class _Pause(NamedTuple):
    """The reason why a person's commands of one kind are refused, and for how long."""

    incident: str
    back_off: BackOff


class MarketRuntime:
    """The interface of a served market: submit a command, read the market, and query its projections.

    Attributes:
        settlements: A lock to hold while settling an account or a month, so that no amount is settled twice.
    """

    def __init__(
        self,
        memory: Callable[[], Memory],
        database: Database,
        readiness: Readiness,
        eraser: ErasureGuard,
        positions: Positions,
        failures: Failures,
        clock: MarketClock,
        activity: Activity,
        routes: Routes,
        pushes: Pushes,
        loop: LoopMonitor,
    ) -> None:
        self.market_id = database.store.market_id
        self.database = database
        self.clock = clock
        self.positions = positions
        self.routes = routes
        self.pushes = pushes
        self.settlements = asyncio.Lock()

        # Returns the market that is in memory now.
        self._memory = memory
        self._readiness = readiness
        self._eraser = eraser
        self._failures = failures
        self._activity = activity
        self._loop = loop

        self.wrong_codes = WrongCodes()
        self._past_job_lock = asyncio.Lock()
        self.sign_outs = SignOuts(self._readable_market)
        # The commands that recently could not be applied, by person and kind of command.
        self._pauses: dict[tuple[int, Kind], _Pause] = {}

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

    @property
    def being_erased(self) -> set[str]:
        """Return the ids of the people whose erasure is in progress."""
        return self._eraser.people

    def choose_reconnect_window(self) -> Duration | None:
        """Return the time over which apps should reconnect after an outage, or None in a small market."""
        return choose_reconnect_window(len(self._memory().measures.records.online))

    def choose_upload_interval(self) -> Duration | None:
        """Return how long an app should wait between location batches, or None unless the server is overloaded."""
        memory = self._memory()
        online = len(memory.measures.records.online)
        return choose_upload_interval(self._loop.pressure, online, queries.policy(memory.market), self.clock.speed)

    def check_not_stopping(self) -> None:
        """Raise MarketUnavailable if no stream may begin, because the server stops."""
        self._readiness.check_not_stopping()

    def _readable_market(self) -> Market:
        self._readiness.check_readable()
        return self.market

    async def submit(self, command: Command, view: Callable[[Market], T]) -> T:
        """Decide and apply a command, and wait until its events are durable.

        Args:
            command: The command. A repeated request changes nothing.
            view: Reads the result from the market, right after the events are applied. For a repeated request, it
                sees the present market.

        Returns:
            The result of ``view``.

        Raises:
            DispatchError: The market refuses the command.
            MarketUnavailable: The market accepts no commands now, or cannot write its log.
        """
        return await self.with_past_job(partial(self._submit, view), command)

    async def with_past_job(self, act: Callable[[Command], Awaitable[T]], command: Command) -> T:
        """Return ``act(command)``. If its job is no longer in memory, retry with the job from the projections.

        The retries run one at a time, so that each reads what the previous one has written.
        """
        try:
            return await act(command)
        except NotInMemory as missing:
            job_id = missing.job_id
            fetch = self._fetch_job_with_events if missing.needs_events else self.fetch_past_job

        async with self._past_job_lock:
            return await act(replace(command, past=await fetch(job_id)))

    async def _fetch_job_with_events(self, job_id: str) -> PastJob | None:
        """Return a job with its events from the projections, also if it is in memory; None if it does not exist."""
        pool = await self.current_tables()
        job = await lookups.get_job(pool, self.market_id, job_id)
        if job is None:
            return None

        events = await lookups.fetch_history(pool, self.market_id, job_id, FROM_THE_END, None, of_job=True)
        return PastJob(job=job, events=tuple(events))

    async def fetch_past_job(self, job_id: str) -> PastJob | None:
        """Return a job with its ratings from the projections; None if it is still in memory, or does not exist."""
        if job_id in queries.jobs(self.market):
            return None

        pool = await self.current_tables()
        job = await lookups.get_job(pool, self.market_id, job_id)
        if job is None:
            return None

        ratings = await lookups.fetch_job_ratings(pool, self.market_id, job_id)
        rated = tuple((side, rating.HasField("release_time")) for side, rating in ratings.items())
        return PastJob(job=job, rated=rated)

    async def fetch_job(self, job_id: str, add_to: Callable[[job_pb.Job], None] = lambda _job: None) -> job_pb.Job:
        """Return a copy of a job, from memory or from the projections.

        Args:
            job_id: The id of the job.
            add_to: Adds live data to the copy of a job in memory, before any later event changes that data.

        Raises:
            NotFound: The job does not exist.
        """

        def view(market: Market) -> job_pb.Job | None:
            job = queries.jobs(market).get(job_id)
            if job is not None:
                job = copy_message(job)
                add_to(job)
            return job

        # A job that is not in memory does not wait for the events that are being written.
        job = await self.read(view) if job_id in queries.jobs(self._readable_market()) else None
        if job is None:
            job = await lookups.get_job(await self.current_tables(), self.market_id, job_id)
        if job is None:
            raise NotFound("job", job_id)
        return job

    def _submit(self, view: Callable[[Market], T], command: Command) -> Awaitable[T]:
        caller_id = "" if command.request_key is None else command.request_key.caller_id
        return self.routes.retry_with_routes(partial(self._execute, command, view), caller_id)

    async def _execute(self, command: Command, view: Callable[[Market], T], may_wait: bool) -> T:
        """Make one attempt at a command. With ``may_wait``, raise RoutesMissing if it needs the router first."""
        await self._readiness.confirm()
        await self._readiness.wait_until_resumed()
        self._readiness.check()
        self._check_author(command)
        self._eraser.check(command)

        memory = self._memory()
        for events in memory.market.iter_preparations(command, self.clock.now()):
            self._apply_for(command, events)

        try:
            events = self.routes.decide(partial(memory.market.decide, command, self.clock.now()), may_wait)
        except DispatchError:
            # The refusal may rest on events that are not durable yet, and could still be lost.
            await memory.writer.wait_until_durable(memory.market.sequence)
            raise

        self._apply_for(command, events)
        result = view(memory.market)
        refusal = memory.market.find_late_refusal(command)

        await memory.writer.wait_until_durable(memory.market.sequence)
        if refusal is not None:
            raise refusal
        return result

    def _apply_for(self, command: Command, events: Sequence[events_pb.Event]) -> None:
        """Apply and append the events of a command. If that fails, pause the command's author."""
        try:
            self.apply_and_append(events)
        except NotApplied as failure:
            self._pause_author(command, failure.incident)
            raise

    async def read(self, view: Callable[[Market], T]) -> T:
        """Return ``view(market)``, once all events in the market are durable."""
        self._readiness.check_readable()
        await self._readiness.confirm()

        memory = self._memory()
        result = view(memory.market)
        await memory.writer.wait_until_durable(memory.market.sequence)
        return result

    def derive_key(self, *purpose: str) -> bytes:
        """Return a key of the market. This waits for no event: its secret is durable before the market is readable."""
        return self._readable_market().derive_key(*purpose)

    async def read_with_routes(self, view: Callable[[Market], T]) -> T:
        """Like ``read``, for a view that measures trips. The view can run again after a wait for the router."""

        def attempt(may_wait: bool) -> Awaitable[T]:
            return self.read(lambda market: self.routes.decide(partial(view, market), may_wait))

        return await self.routes.retry_with_routes(attempt)

    def preview(self, command: Command) -> Sequence[events_pb.Event]:
        """Return the events that a command would cause now, or raise the error that refuses it. Changes nothing.

        If other events must precede the command (see ``Market.iter_preparations``), return only their first batch.
        """
        self._eraser.check(command)
        now_us = self.clock.now()
        preparation = next(self.market.iter_preparations(command, now_us), None)
        if preparation:
            return preparation
        return self.market.decide(command, now_us)

    async def current_tables(self) -> asyncpg.Pool:
        """Return the pool, once the projections include all events that are durable now. Raises MarketUnavailable."""
        await self._readiness.confirm()
        await self._memory().projector.wait_until_written(self.durable_sequence)
        return self.database.pool

    async def find_erased(self, person_ids: Sequence[str]) -> dict[str, str]:
        """Return the pseudonym, by id, of each of these people who was ever erased or is being erased.

        A pseudonym is empty if the market no longer knows it.
        """
        hashes = [self.market.derive_id("erased", person_id) for person_id in person_ids]
        rows = await self.database.pool.fetch(query("erased_among"), self.market_id, person_ids, hashes)
        pseudonyms = {row["person_id"]: row["pseudonym"] for row in rows}

        for person_id in person_ids:
            if pseudonyms.get(person_id):
                continue
            if former_names := queries.former_names(self.market, person_id):
                pseudonyms[person_id] = former_names[0]
        return pseudonyms

    def apply_and_append(self, events: Sequence[events_pb.Event], loop: Loop = Loop.COMMANDS) -> None:
        """Apply events that were decided on the market in memory, and append them to the log.

        Args:
            events: The events, in order.
            loop: The work that decided the events.

        Raises:
            NotApplied: An event cannot be applied. The memory may then be half changed, so none of the events reaches
                the log, and the market loads its log again.
        """
        memory = self._memory()
        batch = []
        for event in events:
            try:
                memory.market.apply([event])
                batch.append(capture_event(memory.market, event))
            except Exception as error:
                incident = self._failures.report(loop, error, f"applying {event.WhichOneof('body')}")
                failure = NotApplied(incident, len(batch))
                self._readiness.close()
                memory.writer.give_up(failure)
                raise failure from error

            # The next tick looks for silent couriers and old positions, perhaps before the event is durable.
            if event.HasField("courier_online"):
                self.positions.add_courier(event.courier_online)

        if batch:
            memory.writer.add(batch)
            self._activity.note_events()
            self.routes.count_prices(events)

    def pause_left_s(self, command: Command) -> float:
        """Return the wall seconds for which the person's commands of this kind are refused, or 0."""
        pause = self._pauses.get(_build_pause_key(command)) if self._pauses else None
        if pause is None:
            return 0.0
        return pause.back_off.left_s(self._failures.wall_s())

    def _pause_author(self, command: Command, incident: str) -> None:
        """Refuse the person's commands of this kind for a while, because each failure reloads the market."""
        now_s = self._failures.wall_s()
        self._pauses = {key: pause for key, pause in self._pauses.items() if not pause.back_off.ended_long_ago(now_s)}

        author = _build_pause_key(command)
        back_off = self._pauses[author].back_off if author in self._pauses else BackOff()
        back_off.begin(now_s)
        self._pauses[author] = _Pause(incident, back_off)

    def _check_author(self, command: Command) -> None:
        """Raise MarketUnavailable if the person's last command of this kind could not be applied a moment ago."""
        left_s = self.pause_left_s(command)
        if not left_s:
            return

        incident = self._pauses[_build_pause_key(command)].incident
        name = type(command.request).__name__.removesuffix("Request")
        raise MarketUnavailable(
            "SET_ASIDE",
            f"your last {name} could not be applied (incident {incident}); the next one is accepted in {left_s:.1f} s",
            incident=incident,
            retry_after_s=f"{left_s:.1f}",
        )


def _build_pause_key(command: Command) -> tuple[int, Kind]:
    """Return a key for the person and the kind of a command. It holds a hash, so that no name outlives an erasure."""
    return hash(command.author), command.kind

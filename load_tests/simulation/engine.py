"""A discrete-event simulation that runs the production Market and scheduler on a simulated clock."""

import heapq
from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from enum import IntEnum
from time import perf_counter

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import PolicyError, WrongState
from dispatcher.core.ids import SECRET_BYTES
from dispatcher.core.plugins import Plugin
from dispatcher.core.times import SECOND
from dispatcher.market import Market, PositionDelta, Round, queries
from dispatcher.market.engine.scheduler import CHECK_INTERVAL_S, Chore, PositionSource, Scheduler, SimulatedPositions
from dispatcher.market.rounds.decide import solve_with_plugin
from dispatcher.policy.defaults import without_client_limits
from gig.v1 import pb
from matching.problem import Problem
from matching.solve.assignment import Assignment
from matching.solve.round import solve
from services.runtime.progress import ProgressCallback, ignore_progress

NEVER = 2**62
# Fixed, so that every run generates the same IDs.
SECRET = bytes(range(SECRET_BYTES))
# The number of actions between progress reports.
REPORT_EVERY = 500
# Unless phones can fall silent, skip the background checks for that.
SIMULATED_CHORES = tuple(work for work in Chore if work not in (Chore.CONTACT, Chore.SILENCE))

# Called with the market time in microseconds.
Action = Callable[[int], None]
# Called with the events of one command or round, after the market has applied them.
EventSink = Callable[[list[pb.Event]], None]


class Priority(IntEnum):
    """The order of simultaneous actions. For example, jobs end before shifts do, and shifts end before new requests."""

    PROGRESS = 0
    ONLINE = 1
    OFFLINE = 2
    PLACE = 3
    CANCEL = 4
    ANSWER = 5
    IDLE = 6
    OPINION = 7
    REVIEW = 8
    CHECK = 9
    # The market's scheduler runs last.
    STEP = 10


class Simulation:
    """A market on a simulated clock.

    Subclasses schedule client and courier actions and supply courier positions. By default, couriers accept every
    offer immediately. ``sink`` receives every event, and the scheduler runs ``chores``.
    """

    def __init__(
        self,
        market: Market,
        policy: pb.Policy,
        start_us: int,
        sink: EventSink,
        chores: tuple[Chore, ...] = SIMULATED_CHORES,
    ) -> None:
        self.market = market
        self.policy = policy
        self._sink = sink
        # Observers receive every event before the market applies it.
        self.observers: list[EventSink] = []

        # The wall-clock duration of each matching round in seconds, from building the problem to making the offers.
        self.round_s: list[float] = []
        self._round_began = 0.0

        self._queue: list[tuple[int, Priority, int, Action]] = []
        self._counter = 0
        # The number of queued actions, excluding scheduler steps.
        self._pending = 0

        self._scheduler = Scheduler(market, start_us, chores)
        self.positions: PositionSource = SimulatedPositions(lambda: market, self.collect_position_updates)
        # The time of the latest step that ``schedule_check`` asked for.
        self._check_us = NEVER
        # The time of the earliest queued scheduler step.
        self._next_step_us = NEVER

        # How long to pause matching after a round finds no eligible courier. The pause ends early if the waiting jobs
        # or free couriers change.
        self.futile_round_pause_us = 0
        self._rounds_after_us = 0
        # The waiting jobs and free couriers at the start of the pause.
        self._paused_with: Hashable = None

    def collect_position_updates(self, now: int) -> PositionDelta:
        """Return the courier positions that differ from the logged positions."""
        raise NotImplementedError

    def drive(self, offer: pb.Offer, now: int) -> None:
        """Schedule the progress of a courier who has just accepted an offer."""
        raise NotImplementedError

    def is_answering(self, courier_id: str) -> bool:  # noqa: ARG002 - used by subclasses with silent couriers
        """Return whether the courier responds to offers and confirmation requests. By default, everyone does."""
        return True

    def react(self, events: list[pb.Event]) -> None:
        """Let people react to the market's background events, such as surge ticks. Does nothing by default."""

    def open(self, market_id: str, at_us: int, zones_geojson: str = "") -> None:
        """Open the market with per-client limits disabled, because all recorded demand is genuine."""
        events = self.market.decide_opening(
            market_id, without_client_limits(self.policy), at_us, zones_geojson, secret=SECRET, is_simulated=True
        )
        self.apply(events)

    def schedule(self, at_us: int, priority: Priority, action: Action) -> None:
        """Schedule ``action`` to run at market time ``at_us``."""
        self._counter += 1
        if priority is not Priority.STEP:
            self._pending += 1
        heapq.heappush(self._queue, (at_us, priority, self._counter, action))

    def schedule_check(self, at_us: int) -> None:
        """Make the scheduler check couriers' contact at ``at_us``, or within its check interval after that.

        The scheduler does not ask to be woken for these checks. It skips one that follows the last too closely, so it
        is woken twice.
        """
        for step_us in (at_us, at_us + CHECK_INTERVAL_S * SECOND):
            self.schedule(step_us, Priority.CHECK, self._request_step)

    def _request_step(self, now: int) -> None:
        self._check_us = now

    def play(self, progress: ProgressCallback, matcher: Plugin | None = None) -> None:
        """Run the simulation to completion.

        Args:
            progress: Called with the fraction completed so far.
            matcher: A plugin that solves each round instead of the policy's solver.

        Raises:
            PolicyError: The policy specifies a matcher but none was passed. A policy file alone must not import code.
        """
        name = self.policy.matching.matcher
        if name and matcher is None:
            raise PolicyError(
                f"matching.matcher: replays do not import {name} automatically: add +matcher={name} to the policy"
            )

        for round_ in self.rounds(progress):
            if matcher is None:
                self.settle(round_, solve(round_.problem))
            else:
                self.settle(round_, solve_with_plugin(matcher, self.build_plugin_problem(round_), round_.name))

    def build_plugin_problem(self, round_: Round) -> Problem:
        """Return the problem that a matcher plugin sees. Subclasses can add columns."""
        return round_.problem

    def rounds(self, progress: ProgressCallback = ignore_progress) -> Iterator[Round]:
        """Run the queued actions in order, stepping the scheduler after all actions with the same timestamp.

        Yields each matching round. The caller must ``settle`` it before requesting the next one.
        """
        actions_done = 0
        while self._queue:
            now, priority, _, action = heapq.heappop(self._queue)
            if priority is Priority.STEP:
                self._next_step_us = NEVER
            else:
                self._pending -= 1
            action(now)

            is_end_of_moment = not self._queue or self._queue[0][0] > now
            if is_end_of_moment:
                quiet_until_us = self._scheduler.quiet_until_us()
                # Usually no scheduler step is needed now, and the next one is already queued.
                if now >= quiet_until_us or now <= self._rounds_after_us or now == self._check_us:
                    round_ = self._step(now)
                    if round_ is not None:
                        yield round_
                    self._schedule_step(now)
                elif quiet_until_us < self._next_step_us:
                    self._schedule_step(now)

            actions_done += 1
            if actions_done % REPORT_EVERY == 0:
                progress(self.share_done(now, actions_done))

        self._expire_remaining_jobs()

    def share_done(self, now: int, done: int) -> float:  # noqa: ARG002 - used by subclasses with a known end time
        """Estimate the fraction of the simulation that is complete after ``done`` actions."""
        return done / (done + len(self._queue))

    def apply(self, events: list[pb.Event]) -> None:
        """Apply events to the market and pass them to the sink."""
        for observe in self.observers:
            observe(events)
        self.market.apply(events)
        self._sink(events)

    def decide(self, command: Command, now: int) -> None:
        """Execute a command. Raise DispatchError if the market rejects it."""
        self.apply(self.market.decide(command, now))

    def _step(self, now: int) -> Round | None:
        """Run any background work that is due, and open a matching round if a batch window has just ended."""
        step_events: list[pb.Event] = []
        for events in self._scheduler.step(self.positions, now):
            self.apply(events)
            self.react(events)
            step_events += events
        if step_events and self.policy.matching.HasField("scheduling"):
            self._keep_reservations(step_events, now)

        # Skip the batch windows that have elapsed since the last step, as no jobs were waiting during them.
        self._scheduler.skip_windows(now)
        if now <= self._rounds_after_us and self._scheduler.participants() != self._paused_with:
            self._rounds_after_us = 0
        if not self._scheduler.round_is_due(now):
            return None

        self._scheduler.begin_round(now)
        is_paused = 0 < now <= self._rounds_after_us
        if not self._scheduler.has_matches_to_make() or is_paused:
            return None

        self._round_began = perf_counter()
        round_ = self._scheduler.open_round(self.positions, now)
        if self._scheduler.is_stuck:
            self._pause_rounds(now)
        return round_

    def _pause_rounds(self, now: int) -> None:
        """Pause matching after a round that found no eligible courier, if a pause is configured."""
        if self.futile_round_pause_us:
            self._rounds_after_us = now + self.futile_round_pause_us
            self._paused_with = self._scheduler.participants()

    def _schedule_step(self, now: int) -> None:
        """Queue the next scheduler step, as long as other actions remain."""
        at_us = self._scheduler.next_us(now, self._rounds_after_us)
        if at_us is not None and at_us < self._next_step_us and self._pending:
            self._next_step_us = at_us
            self.schedule(at_us, Priority.STEP, lambda _now: None)

    def settle(self, round_: Round, assignment: Assignment) -> None:
        """Make a solved round's offers and have the couriers answer them."""
        now = round_.as_of_us
        if not len(assignment.candidates) and round_.booked is None:
            self._pause_rounds(now)

        events = self._scheduler.settle_round(round_, assignment, now)
        self.apply(events)
        self.round_s.append(perf_counter() - self._round_began)

        for event in events:
            # Skip offers that are no longer open: another courier in the same wave may have accepted immediately.
            if event.HasField("offer_made") and event.offer_made.offer.offer_id in queries.offers(self.market):
                self.answer(event.offer_made.offer, now)
            elif event.offer_made.offer.reservation_offer_id:
                self.begin_reserved(event.offer_made.offer, now)

    def answer(self, offer: pb.Offer, now: int) -> None:
        """Answer an offer that was just made."""
        answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
        self.decide(Command(pb.AnswerOfferRequest(courier_id=offer.courier_id, answer=answer)), now)
        self.drive(offer, now)

    def _keep_reservations(self, events: list[pb.Event], now: int) -> None:
        """Have couriers accept and confirm every reservation that they are offered, unless they are silent."""
        for event in events:
            if event.HasField("reservation_offered") and self.is_answering(event.reservation_offered.offer.courier_id):
                offer = event.reservation_offered.offer
                answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
                self.decide(Command(pb.AnswerOfferRequest(courier_id=offer.courier_id, answer=answer)), now)
            elif event.HasField("confirmation_requested") and self.is_answering(
                event.confirmation_requested.courier_id
            ):
                body = event.confirmation_requested
                with suppress(WrongState):  # The courier's shift has ended.
                    self.decide(
                        Command(pb.ConfirmReservationRequest(courier_id=body.courier_id, job_id=body.job_id)), now
                    )

    def begin_reserved(self, offer: pb.Offer, now: int) -> None:
        """Schedule the courier's progress when their reserved job starts."""
        self.drive(offer, now)

    def _expire_remaining_jobs(self) -> None:
        """Expire any jobs that are still unmatched, so that every job reaches a final state."""
        while (due := self.market.next_due()) is not None:
            self.decide(Command(commands.CheckDue()), due)
        self.decide(Command(commands.CheckDue(ends_waiting=True)), self.market.time_us)

"""Schedule a market's background work: deadlines, surge, lost-contact checks, zone queues and matching rounds.

The scheduler is shared by the server and replays, and performs no I/O. The caller supplies the time, courier positions
and solver results, and applies the resulting events.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from enum import IntEnum
from functools import partial
from typing import Protocol

import numpy as np

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.market.couriers.shifts import is_forgotten
from dispatcher.market.engine.market import Market
from dispatcher.market.job_model.stops import NEVER
from dispatcher.market.rounds.bookings import PLAN_HORIZON_US, has_plan_changed
from dispatcher.market.rounds.obstacles import find_obstacles
from dispatcher.market.rounds.problem import Round
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import NO_QUARANTINE, OnFailure, QuarantinedItems
from dispatcher.market.surge import multipliers
from geo.positions.presence import Presence
from geo.units import Ints, from_e7_array
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from matching.solve.assignment import Assignment
from matching.solve.planning.bookings import PLAN_INTERVAL_S

# Market seconds between checks of all couriers' positions and signs of life.
CHECK_INTERVAL_S = 5

WITH_JOB = courier_pb.COURIER_STATE_WITH_JOB


class PositionSource(Protocol):
    """A source of positions and signs of life. The methods take courier ``numbers``, shape (n,), int64."""

    def get_delta(self, numbers: Ints, now_us: int) -> PositionDelta:
        """Return the positions that differ from those on the log."""

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:
        """Return latitude and longitude of each courier, fixed-point degrees, shape (n,) each."""

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        """Return when each courier was last heard, market time in microseconds. An open stream counts as now."""

    def find_quiet(self, numbers: Ints, since_us: int) -> Ints:
        """Return the couriers who may not have been heard since a market time. Must be fast for a whole fleet."""

    def stale_online(self, now_us: int) -> frozenset[int]:
        """Return the numbers of couriers online whose position is too old for matching."""


class SimulatedPositions:
    """Positions for replays and tests: always fresh, and nobody falls silent.

    Args:
        market: Returns the market.
        get_delta: Returns the positions at a market time (microseconds) that differ from those on the log. By default,
            none do.
    """

    def __init__(
        self,
        market: Callable[[], Market],
        get_delta: Callable[[int], PositionDelta] = lambda _now: PositionDelta.none(),
    ) -> None:
        self._market = market
        self._get_delta = get_delta

    def get_delta(self, numbers: Ints, now_us: int) -> PositionDelta:  # noqa: ARG002 - all of them are online
        return self._get_delta(now_us)

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:
        latitude, longitude = self._market().state.columns.positions_with(self._get_delta(now_us))
        return latitude[numbers], longitude[numbers]

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        return np.full(numbers.size, now_us, np.int64)

    def find_quiet(self, numbers: Ints, since_us: int) -> Ints:  # noqa: ARG002 - only last_heard_us decides
        return numbers

    def stale_online(self, now_us: int) -> frozenset[int]:  # noqa: ARG002 - none at any time
        return frozenset()


class Chore(IntEnum):
    """The market's own work beside rounds, in the order in which it is carried out."""

    # Phones that fall silent after a pickup, or are heard again.
    CONTACT = 0
    # Time-outs, expiries, scheduled jobs, pay periods, standing, announced policies.
    DUE = 1
    # Surge multipliers and nudges, including the end of advice on where to wait.
    SURGE = 2
    # Couriers who have been silent for the policy's limit go offline.
    SILENCE = 3
    # Couriers enter and leave queue zones.
    ZONE_QUEUES = 4


# Returns the events of one decision: about one courier, or about the whole market.
Decision = Callable[[], list[events_pb.Event]]


class Scheduler:
    """Schedules the due work of one market. Create a new scheduler after a reload from the log.

    Args:
        market: The market to drive.
        start_us: The start of the first batch window, market time in microseconds.
        chores: The kinds of work that a ``step`` carries out.
    """

    def __init__(self, market: Market, start_us: int, chores: tuple[Chore, ...] = tuple(Chore)) -> None:
        self._market = market
        self._chores = chores
        self._window_start_us = start_us
        self._is_first_round = True
        # A fingerprint of the last round, to recognise a repetition: its participants and the counts of its filters,
        # if it had no eligible pair; or its participants and choices, if it only proposed.
        self._last_fingerprint: Hashable = None
        # The result of ``find_obstacles`` for the last round, while it still holds.
        self._obstacles: Hashable = None
        # The time of the last round. While only scheduled jobs wait, rounds are further apart than batch windows.
        self._last_round_us = 0
        self._last_round_sequence = 0
        self._next_check_us = 0
        self._presence = Presence()

        # Queues on the log stay as they are until positions show otherwise.
        state = market.state
        for index, name in enumerate(state.zones.queue_names):
            for courier_id in state.zone_queues.by_zone.get(name, ()):
                self._presence.start(state.courier_index[courier_id], index, start_us // 1000)

    # --- work beside rounds

    def step(self, positions: PositionSource, now_us: int) -> Iterator[list[events_pb.Event]]:
        """Yield the events of all work that is due, decision by decision. Apply each before asking for the next.

        Decisions that the market refuses, because something else changed at the same time, are left out.
        """
        for chore in self._chores:
            if not self.is_due(chore, now_us):
                continue

            for decide in self.iter_decisions(chore, positions, now_us):
                try:
                    events = decide()
                except DispatchError:
                    continue
                yield events

        self.end_step(now_us)

    def is_due(self, chore: Chore, now_us: int, quarantined: QuarantinedItems = NO_QUARANTINE) -> bool:
        """Return whether there is work of this kind at ``now_us`` (market time, microseconds)."""
        state = self._market.state
        check_is_due = now_us >= self._next_check_us

        match chore:
            case Chore.CONTACT:
                return check_is_due or bool(state.silent)
            case Chore.DUE:
                return self._next_due_us(now_us + 1, quarantined) <= now_us
            case Chore.SURGE:
                return multipliers.is_due(state, now_us) or (check_is_due and bool(state.nudges.advice))
            case Chore.SILENCE:
                if not check_is_due:
                    return False
                return state.policy.couriers.HasField("silence_limit") or bool(state.columns.hourly)
            case Chore.ZONE_QUEUES:
                _, queue_check_us = self._next_periodic_us()
                return now_us >= queue_check_us

    def end_step(self, now_us: int) -> None:
        """Record that all work that was due has been carried out."""
        if now_us >= self._next_check_us:
            self._next_check_us = now_us + CHECK_INTERVAL_S * SECOND

    def iter_decisions(
        self, chore: Chore, positions: PositionSource, now_us: int, quarantined: QuarantinedItems = NO_QUARANTINE
    ) -> Iterator[Decision]:
        """Yield the decisions of a kind of work that is due. Apply the events of each before the next.

        Deadlines that are ``quarantined`` are left out.
        """
        match chore:
            case Chore.CONTACT:
                yield from self._iter_contact_decisions(positions, now_us)
            case Chore.DUE:
                yield partial(self._check_due, positions, now_us, quarantined)
            case Chore.SURGE:
                if self._market.state.nudges.advice:
                    yield partial(self._close_advice, positions, now_us)
                if self._market.surge_is_due(now_us):
                    yield partial(self._tick_surge, positions, now_us)
            case Chore.SILENCE:
                yield from self._iter_long_shift_decisions(now_us)
                if self._market.state.policy.couriers.HasField("silence_limit"):
                    yield from self._iter_silence_decisions(positions, now_us)
            case Chore.ZONE_QUEUES:
                yield partial(self._observe_queues, positions, now_us)

    def idle_until_us(self, now_us: int) -> int:
        """Return the market time of the next work beside rounds, if no event is applied before.

        Return 0 while a phone is silent, because it can be heard again at any time.
        """
        state = self._market.state
        if state.silent:
            return 0

        if state.parameters.surge_tick_us is None or multipliers.is_quiet(state, now_us):
            tick_us = NEVER
        else:
            tick_us = state.surge.grid.time_us + state.parameters.surge_tick_us
        return self._next_due_us(min(self._next_check_us, tick_us))

    def has_matches_to_make(self) -> bool:
        """Return whether a job is scheduled or waits for an offer or an answer, so that rounds have work."""
        state = self._market.state
        return bool(state.queue or state.offers.open or state.scheduled)

    def participants(self) -> Hashable:
        """Return a value that changes when the waiting jobs, the free couriers or anyone's number of jobs change."""
        state = self._market.state
        return tuple(state.queue), state.columns.available.tobytes(), state.columns.jobs.tobytes()

    def next_us(self, now_us: int, rounds_after_us: int = 0) -> int | None:
        """Return the market time of the next work or round after ``now_us``, or None.

        Use it only if couriers never fall silent: it includes periodic checks only for queue zones.
        Rounds up to ``rounds_after_us`` do not count.
        """
        state = self._market.state
        next_us = NEVER
        if state.queue or state.offers.open:
            next_us = self._next_round_us(max(now_us, rounds_after_us))
        elif state.scheduled:
            next_us = self._next_round_us(max(now_us, self._next_plan_us() - 1))

        for at_us in self._next_periodic_us():
            if now_us < at_us < next_us:
                next_us = at_us

        due_us = self._next_due_us(next_us)
        if due_us > now_us:
            next_us = due_us

        return None if next_us == NEVER else next_us

    def quiet_until_us(self) -> int:
        """Return a market time before which neither work nor a round is due, if no event is applied before.

        Like ``next_us``, it assumes that couriers never fall silent. It is faster, but may return too early a time.
        """
        return min(self._window_end_us(), *self._next_periodic_us(), self._market.state.due.earliest_us(NEVER))

    def _next_plan_us(self) -> int:
        """Return from when on scheduled jobs alone are worth a round, in market time."""
        state = self._market.state
        first_us = min(state.scheduled.values(), default=NEVER) - PLAN_HORIZON_US
        # A pinned job can be due as soon as its courier confirms it or comes online.
        if state.reserved and state.sequence != self._last_round_sequence:
            return first_us
        return max(first_us, self._last_round_us + round(PLAN_INTERVAL_S * SECOND))

    def _next_periodic_us(self) -> tuple[int, int]:
        """Return the market time of the next surge tick, and of the next check of queues; NEVER without them.

        A queue can be left over from a removed zone.
        """
        state = self._market.state
        tick_us = (
            NEVER
            if state.parameters.surge_tick_us is None
            else state.surge.grid.time_us + state.parameters.surge_tick_us
        )
        has_queues = state.zones.queue_names or state.zone_queues.by_zone
        queue_check_us = self._next_check_us if has_queues else NEVER
        return tick_us, queue_check_us

    def _next_due_us(self, limit_us: int, quarantined: QuarantinedItems = NO_QUARANTINE) -> int:
        """Return the market time of the next deadline, or ``limit_us`` if none comes before it."""
        state = self._market.state
        if state.due.earliest_us(NEVER) >= limit_us:
            return limit_us

        due_us = state.next_due(quarantined.deadlines)
        return limit_us if due_us is None else min(due_us, limit_us)

    # --- rounds

    def round_is_due(self, now_us: int) -> bool:
        """Return whether a batch window has ended and no round has begun since."""
        return now_us >= self._window_end_us()

    def until_round_us(self, now_us: int) -> int:
        """Return the microseconds until the batch window ends, or 0 if it has ended."""
        return max(self._window_end_us() - now_us, 0)

    def begin_round(self, now_us: int) -> None:
        """Begin the next batch window. Windows have a fixed length: a slow solver does not delay them."""
        self._window_start_us = self._last_window_end_us(now_us)
        self._is_first_round = False

    def skip_windows(self, now_us: int) -> None:
        """Skip the windows that ended before ``now_us``, in which there was nothing to decide."""
        if self._window_end_us() < now_us:
            self._window_start_us = self._last_window_end_us(now_us - 1)
            self._is_first_round = False

    @property
    def is_stuck(self) -> bool:
        """Whether the last round was known to have no eligible pair, so that the scheduler skips its repetitions."""
        return self._obstacles is not None

    def open_round(
        self, positions: PositionSource, now_us: int, quarantined: QuarantinedItems = NO_QUARANTINE
    ) -> Round | None:
        """Return the current matching problem, or None if there is nothing to decide.

        Solve it, then apply the events of ``settle_round``. There is also nothing to decide while the same obstacles
        as in the last round rule out every pair.

        Args:
            positions: The source of live positions.
            now_us: The market time, in microseconds.
            quarantined: The jobs and couriers to leave out.
        """
        if not self._market.state.queue and now_us < self._next_plan_us():
            return None

        self._last_round_us = now_us
        self._last_round_sequence = self._market.state.sequence
        delta, quarantined = self._gather_inputs(positions, now_us, quarantined)
        if self.is_stuck and find_obstacles(self._market.state, delta, now_us, quarantined) == self._obstacles:
            return None

        self._obstacles = None
        return self._market.open_round(delta, now_us, quarantined)

    def settle_round(
        self, round_: Round, assignment: Assignment, now_us: int, on_failure: OnFailure | None = None
    ) -> list[events_pb.Event]:
        """Return the events of a solved round: its record and its offers.

        A round without any eligible pair has no events if it repeats the one before. Otherwise a job that nobody can
        serve would let the log grow for ever. The same holds for a round that only repeats its proposals, or
        that only keeps the plan of booked work.

        Args:
            round_: The result of ``open_round``.
            assignment: The solver's result for that round.
            now_us: The market time, in microseconds.
            on_failure: As for ``Market.settle``.
        """
        candidates = assignment.candidates
        previous = self._last_fingerprint
        self._last_fingerprint = None

        state = self._market.state
        if not candidates.courier.size and not candidates.truncated.size:
            if state.sequence == round_.state_sequence:
                self._obstacles = find_obstacles(state, round_.positions, round_.as_of_us, round_.quarantined)

            self._last_fingerprint = (
                round_.job_ids,
                round_.numbers.tobytes(),
                round_.quarantined,
                candidates.removed.tobytes(),
            )
            is_idle = self._last_fingerprint == previous or not len(round_.problem.jobs)
            if is_idle and not has_plan_changed(state, round_, assignment.plan):
                return []

        events = self._market.settle(round_, assignment, now_us, on_failure)
        if len(events) != 1:
            return events

        body = events[0].round_settled
        if body.proposals and not body.truncated_job_ids:
            proposals = frozenset(
                (proposal.courier_number, proposal.jobs_sequence, *sorted(proposal.job_ids))
                for proposal in body.proposals
            )
            planned_pairs = frozenset(zip(body.planned_job_ids, body.planned_numbers, strict=True))
            self._last_fingerprint = round_.job_ids, round_.numbers.tobytes(), proposals, planned_pairs
            if self._last_fingerprint == previous and not has_plan_changed(state, round_, assignment.plan):
                return []

        return events

    def _window_end_us(self) -> int:
        if self._is_first_round:
            return self._window_start_us
        return self._window_start_us + self._market.state.parameters.batch_window_us

    def _last_window_end_us(self, now_us: int) -> int:
        """Return the end of the last window that ends by ``now_us``. At least one window must have ended."""
        end_us = self._window_end_us()
        window_us = self._market.state.parameters.batch_window_us
        return end_us + (now_us - end_us) // window_us * window_us

    def _next_round_us(self, now_us: int) -> int:
        """Return the end of the first window that ends after ``now_us``."""
        end_us = self._window_end_us()
        if end_us > now_us:
            return end_us
        return self._last_window_end_us(now_us) + self._market.state.parameters.batch_window_us

    # --- each kind of work

    def _iter_contact_decisions(self, positions: PositionSource, now_us: int) -> Iterator[Decision]:
        """Check silent phones. Check for regained contact first, so that a sign of life always saves the job."""
        state = self._market.state
        for courier_id, heard_us in self._get_last_heard(list(state.silent), positions, now_us):
            yield partial(self._regain_or_end, courier_id, heard_us, now_us)

        if now_us >= self._next_check_us:
            # A phone last heard exactly at the limit counts as silent.
            before_us = now_us - duration_us(state.policy.jobs.lost_contact.task_after) + 1
            # Unlike ``online_numbers``, this includes couriers who are ending their shift.
            numbers = self._market.state.columns.numbers_with_jobs()
            for courier_id, heard_us in self._find_silent_couriers(numbers, before_us, positions, now_us):
                yield partial(self._lose_contact, courier_id, heard_us, now_us)

    def _regain_or_end(self, courier_id: str, heard_us: int, now_us: int) -> list[events_pb.Event]:
        if heard_us > timestamp_us(self._market.state.couriers[courier_id].silent_since):
            return self._market.decide(Command(events_pb.ContactRegained(courier_id=courier_id)), now_us)
        return self._market.decide(Command(commands.EndLostJobs(courier_id=courier_id)), now_us)

    def _lose_contact(self, courier_id: str, heard_us: int, now_us: int) -> list[events_pb.Event]:
        courier = self._market.state.couriers[courier_id]
        is_on_break = courier.HasField("break_start_time") and not courier.closing
        if courier.state != WITH_JOB or courier.HasField("silent_since") or is_on_break:
            return []

        request = events_pb.ContactLost(courier_id=courier_id, last_heard_time=timestamp(heard_us))
        return self._market.decide(Command(request), now_us)

    def _iter_silence_decisions(self, positions: PositionSource, now_us: int) -> Iterator[Decision]:
        """Take couriers offline who have been silent for the policy's limit. Picked-up jobs continue."""
        before_us = now_us - duration_us(self._market.state.policy.couriers.silence_limit)
        numbers = self._market.state.columns.online_numbers()
        for courier_id, _ in self._find_silent_couriers(numbers, before_us, positions, now_us):
            yield partial(self._end_shift, courier_id, now_us)

    def _end_shift(self, courier_id: str, now_us: int) -> list[events_pb.Event]:
        if self._market.state.couriers[courier_id].closing or self._market.state.is_hourly(courier_id):
            return []
        return self._market.decide(Command(commands.EndSilentShift(courier_id=courier_id)), now_us)

    def _iter_long_shift_decisions(self, now_us: int) -> Iterator[Decision]:
        """End the forgotten shifts of couriers who are paid by the hour. Silence does not end their shifts."""
        state = self._market.state
        for number in sorted(state.columns.hourly):
            courier = state.couriers[state.columns.ids[number]]
            if is_forgotten(state, courier, now_us):
                command = Command(commands.EndLongShift(courier_id=courier.courier_id))
                yield partial(self._market.decide, command, now_us)

    def _find_silent_couriers(
        self, numbers: Ints, before_us: int, positions: PositionSource, now_us: int
    ) -> list[tuple[str, int]]:
        """Return the id and last contact time of each courier who was last heard before ``before_us``."""
        columns = self._market.state.columns
        numbers = positions.find_quiet(numbers, before_us)
        heard_us = positions.last_heard_us(numbers, now_us)
        rows = np.flatnonzero(heard_us < before_us)
        return [(columns.ids[numbers.item(row)], heard_us.item(row)) for row in rows.tolist()]

    def _get_last_heard(self, courier_ids: list[str], positions: PositionSource, now_us: int) -> list[tuple[str, int]]:
        """Return when each of these couriers was last heard."""
        if not courier_ids:
            return []

        numbers = np.array([self._market.state.courier_index[courier_id] for courier_id in courier_ids], np.int64)
        return list(zip(courier_ids, positions.last_heard_us(numbers, now_us).tolist(), strict=True))

    def _check_due(
        self, positions: PositionSource, now_us: int, quarantined: QuarantinedItems
    ) -> list[events_pb.Event]:
        if any(kind is Due.RESERVATION for _, kind, _ in self._market.due_by(now_us)):
            delta, quarantined = self._gather_inputs(positions, now_us, quarantined)
            return self._market.check_due(delta, now_us, quarantined)

        return self._market.decide(Command(commands.CheckDue(skip=quarantined.deadlines)), now_us)

    def _tick_surge(self, positions: PositionSource, now_us: int) -> list[events_pb.Event]:
        delta, quarantined = self._gather_inputs(positions, now_us, NO_QUARANTINE)
        return self._market.tick_surge(delta, now_us, quarantined)

    def _close_advice(self, positions: PositionSource, now_us: int) -> list[events_pb.Event]:
        delta, _ = self._gather_inputs(positions, now_us, NO_QUARANTINE)
        return self._market.close_advice(delta, now_us)

    def _observe_queues(self, positions: PositionSource, now_us: int) -> list[events_pb.Event]:
        """Update the queues of zones."""
        state = self._market.state
        numbers = state.columns.available_numbers()
        latitude, longitude = positions.positions_e7(numbers, now_us)
        zones = state.zones.find_queue_indices(from_e7_array(latitude), from_e7_array(longitude))

        grace_ms = duration_us(state.policy.queues.exit_grace) // 1000
        queue_zones = self._presence.observe(numbers, zones, now_us // 1000, grace_ms)
        return self._market.decide(Command(commands.ObserveQueues(numbers=numbers, zones=queue_zones)), now_us)

    def _gather_inputs(
        self, positions: PositionSource, now_us: int, quarantined: QuarantinedItems
    ) -> tuple[PositionDelta, QuarantinedItems]:
        """Return the positions to use, and what to leave out, including couriers whose position is too old."""
        stale = positions.stale_online(now_us) - quarantined.couriers
        if stale != quarantined.stale:
            quarantined = replace(quarantined, stale=stale)

        numbers = quarantined.filter_present(self._market.state.columns.online_numbers())
        return positions.get_delta(numbers, now_us), quarantined

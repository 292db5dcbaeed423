"""Clocks of a courier: time by phase of the shift, and engaged time of the pay period."""

from __future__ import annotations

from dataclasses import dataclass, field

from dispatcher.complete import complete, numbers_of
from dispatcher.pricing.amounts import rounded, saturated
from dispatcher.times import duration
from geo.units import Point
from gig.v1 import courier_service_pb2 as courier_pb

# Phases of a shift. New York's Taxi and Limousine Commission calls them P1, P2, P2w and P3.
WAITING, TO_PICKUP, AT_PICKUP, WITH_JOB = range(4)
PHASE_OF = complete(
    {
        courier_pb.COURIER_STATE_FREE: WAITING,
        courier_pb.COURIER_STATE_OFFERED: WAITING,
        courier_pb.COURIER_STATE_TO_PICKUP: TO_PICKUP,
        courier_pb.COURIER_STATE_AT_PICKUP: AT_PICKUP,
        courier_pb.COURIER_STATE_WITH_JOB: WITH_JOB,
    },
    numbers_of(courier_pb.CourierState),
    "phases of couriers",
    without={courier_pb.COURIER_STATE_OFFLINE},
)


@dataclass(slots=True)
class Clock:
    """Times in microseconds, counted up to ``counted_until_us`` (market time).

    ``shift_us``: time of the shift by phase. ``period_start_us``: start of the open pay period, 0 without one, with its
    ``engaged_us``, ``engaged_metres`` and ``earned`` (minor units, without tips). ``shift_top_up``: what settled pay
    periods have added to the pay of this shift, in minor units. ``shift_policy``, ``period_policy``: version of the
    policy with which the shift and the pay period began. ``position``, ``position_us``: the place and time up to which
    ``engaged_metres`` is counted.
    """

    counted_until_us: int = 0
    shift_us: list[int] = field(default_factory=lambda: [0, 0, 0, 0])
    period_start_us: int = 0
    engaged_us: int = 0
    engaged_metres: int = 0
    earned: int = 0
    shift_top_up: int = 0
    shift_policy: int = 0
    period_policy: int = 0
    position: Point = (0.0, 0.0)
    position_us: int = 0

    def advance(self, state: courier_pb.CourierState, at_us: int) -> None:
        """Count the time up to ``at_us`` as spent in ``state``. Time that is already counted stays."""
        passed = max(at_us - self.counted_until_us, 0)
        phase = PHASE_OF.get(state)
        if phase is not None:
            self.shift_us[phase] += passed
            if phase != WAITING:
                self.engaged_us += passed
        self.counted_until_us += passed

    def engaged_until(self, state: courier_pb.CourierState, now_us: int) -> int:
        """Return the engaged time of the pay period, including the current phase."""
        running = PHASE_OF.get(state, WAITING) != WAITING
        return self.engaged_us + (now_us - self.counted_until_us if running else 0)

    def begin_shift(self, now_us: int, policy_version: int, position: Point) -> None:
        """Reset the clocks of the shift, which begins at ``position``."""
        self.shift_policy = policy_version
        self.position, self.position_us = position, now_us
        self.counted_until_us, self.shift_us, self.shift_top_up = now_us, [0, 0, 0, 0], 0

    def add_top_up(self, amount: int) -> None:
        """Add the top-up of a pay period to the shift, by the share of the engaged time that is in the shift."""
        if self.engaged_us:
            in_shift_us = min(sum(self.shift_us) - self.shift_us[WAITING], self.engaged_us)
            self.shift_top_up = saturated(self.shift_top_up + rounded(amount * in_shift_us, self.engaged_us))

    def begin_period(self, now_us: int, policy_version: int) -> None:
        """Begin a pay period."""
        self.period_policy = policy_version
        self.period_start_us, self.engaged_us, self.engaged_metres, self.earned = now_us, 0, 0, 0

    def end_period(self) -> None:
        """End the pay period, without a new one."""
        self.begin_period(0, 0)

    def view(self, state: courier_pb.CourierState, now_us: int) -> courier_pb.WorkClocks:
        """Return the times of the shift as a message, including the current phase."""
        spent = list(self.shift_us)
        phase = PHASE_OF.get(state)
        if phase is not None:
            spent[phase] += now_us - self.counted_until_us
        return courier_pb.WorkClocks(
            waiting=duration(spent[WAITING]),
            to_pickup=duration(spent[TO_PICKUP]),
            at_pickup=duration(spent[AT_PICKUP]),
            with_job=duration(spent[WITH_JOB]),
        )

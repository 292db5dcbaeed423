"""Track each courier's GPS-verified distance and time, which limit how much the platform can pay out.

All of a courier's jobs share one odometer, so no distance or time is counted twice. Because GPS fixes are kept only in
memory, the reading is written to the event log after each stop, and before a planned restart.
"""

from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration_us, set_time, timestamp_us
from dispatcher.market.job_model.schedule import get_priced_legs
from dispatcher.market.job_model.stops import get_route
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.gps_track import JITTER_M, MAX_SPEED_MPS, build_reach, get_trail
from dispatcher.market.travel.plans import route_metres
from dispatcher.market.travel.whereabouts import TRAIL_GAP_US
from dispatcher.pricing.choice import get_pay_share
from dispatcher.pricing.prices import sum_surge
from dispatcher.pricing.tariffs import (
    BASIS_POINTS,
    LOAD_EXTRAS,
    PERCENTAGE,
    TRIP_EXTRAS,
    fill_price,
    is_flat,
    to_flat_rates,
    to_rates,
)
from geo.positions.presence import Sightings
from geo.units import Point
from gig.v1 import pb

# Each fix accounts for the time until the next one, up to this limit.
MAX_GAP_US = 600 * SECOND
# How often the reading advances while the phone is stationary. It has to advance because the trail drops old fixes.
STILL_US = 1800 * SECOND
# The road distance between two fixes is capped at this multiple of the straight-line distance.
MAX_CIRCUITY = 1.5
# GPS trails cut corners and have gaps, so pay may exceed the verified amount by up to this fraction.
PAY_MARGIN = 0.2


def find_nearest_position(
    state: MarketState, courier_id: str, goal: Point, since_us: int, newest: PositionUpdate
) -> Point:
    """Return the courier's closest position to ``goal`` among ``newest`` and the fixes since ``since_us``."""
    trail = get_trail(state, courier_id, since_us)
    latitudes = np.r_[newest.latitude, trail.latitudes]
    longitudes = np.r_[newest.longitude, trail.longitudes]
    nearest = build_reach(state.policy).metres(latitudes, longitudes, *map(np.array, goal)).argmin()
    return latitudes.item(nearest), longitudes.item(nearest)


class OdometerTotals(NamedTuple):
    """The GPS-verified distance and time accumulated up to market time ``until_us``."""

    metres: int
    seconds: int
    until_us: int


class Odometer:
    """A courier's odometer, valid for the duration of one decision.

    Attributes:
        sightings: The GPS fixes for the current shift.
        total: The courier's lifetime verified distance and time.
        reading: The reading to write to the event log.
    """

    def __init__(self, state: MarketState, courier_id: str, now_us: int, *, first_fix_us: int = 0) -> None:
        """Read the odometer, as if the fixes before ``first_fix_us`` had been lost."""
        self._state = state
        self._courier_id = courier_id
        self._now_us = now_us

        courier = state.couriers[courier_id]
        number = state.courier_index[courier_id]
        assign_times_us = (timestamp_us(state.jobs[job_id].assign_time) for job_id in courier.job_ids)
        self._began_us = min(assign_times_us, default=now_us)

        # A job that was restored after lost contact can predate the current shift.
        since_us = min(timestamp_us(courier.online_time), self._began_us)
        self.sightings = get_trail(state, courier_id, max(since_us // 1000 * 1000, first_fix_us))  # fixes are in ms
        self._sent_us = self.sightings.times_us

        # The trail is lost on restart, so start from the last logged position if that is older.
        sightings = self.sightings
        logged_us = state.columns.position_us.item(number)
        if logged_us < sightings.times_us.min(initial=now_us):
            sightings = sightings.with_position(logged_us, *state.columns.last_point(number))

        reading = copy_message(state.clocks[courier_id].odometer or pb.OdometerReading())
        *steps, self.total = self._accumulate(
            sightings.since(timestamp_us(reading.time)), reading.metres, reading.seconds
        )
        final_steps = [step for step in steps if step.until_us < now_us - TRAIL_GAP_US]
        if final_steps:
            reading.metres, reading.seconds, until_us = final_steps[-1]
            set_time(reading.time, until_us)
        self.reading = reading

        # Distance and time covered without a job do not count towards pay.
        metres, seconds = self._compute_unused(self._began_us)
        reading.used_metres = self.total.metres - metres
        reading.used_seconds = self.total.seconds - seconds

    def read_before_restart(self) -> pb.OdometerReading:
        """Return a reading that makes up for the distance and time that a restart would lose.

        After a restart, the odometer bridges the gap from the last logged position to the next fix. The reading keeps
        its time so that this still happens, for a phone that is locked or has no signal, and adds only the difference.
        """
        last_fix_us = int(self.sightings.times_us.max(initial=0))
        bridged = Odometer(self._state, self._courier_id, self._now_us, first_fix_us=last_fix_us).total

        reading = copy_message(self._state.clocks[self._courier_id].odometer or pb.OdometerReading())
        reading.metres += max(self.total.metres - bridged.metres, 0)
        reading.seconds += max(self.total.seconds - bridged.seconds, 0)
        reading.used_metres, reading.used_seconds = self.reading.used_metres, self.reading.used_seconds
        return reading

    def read_after_crash(self, metres: int, seconds: int) -> pb.OdometerReading:
        """Return a reading with at least this much unused distance and time. A second crash adds nothing to it."""
        reading = copy_message(self._state.clocks[self._courier_id].odometer or pb.OdometerReading())
        reading.metres = max(reading.metres, reading.used_metres + metres)
        reading.seconds = max(reading.seconds, reading.used_seconds + seconds)
        return reading

    def excuse_downtime(self, job: pb.Job, end_us: int) -> None:
        """Add the distance that a job can have covered during outages, so that a pay period does not miss its fixes."""
        downtime_us = self._state.outages.measure_downtime_us(timestamp_us(job.assign_time), end_us)
        planned_m = job.trip_distance_metres * downtime_us // max(duration_us(job.trip_duration), SECOND)
        metres = min(planned_m, job.pickup_distance_metres + job.trip_distance_metres)
        self.reading.metres += metres
        self.reading.used_metres += metres

    def has_moved(self, job: pb.Job) -> bool:
        """Return whether the courier has moved since they accepted a job."""
        return self._measure_since(timestamp_us(job.assign_time)).metres > 0

    def unshown_us(self, from_us: int, until_us: int) -> int:
        """Return how much of an interval falls in long gaps between fixes, ignoring time before the first fix."""
        total_us = 0
        for at_us, next_us in pairwise([*self._sent_us.tolist(), until_us]):
            gap_start_us = max(at_us + MAX_GAP_US, from_us)
            gap_end_us = min(next_us, until_us)
            total_us += max(gap_end_us - gap_start_us, 0)
        return total_us

    def draw(self, job: pb.Job, amount: int) -> int:
        """Consume enough unused distance and time to justify paying ``amount`` for a job.

        Returns:
            The portion of ``amount`` that is justified, in minor units.
        """
        metres, seconds = self._compute_unused(timestamp_us(job.assign_time))

        def compute_earnings(share: int) -> int:
            return _compute_worth(self._state, job, metres * share // BASIS_POINTS, seconds * share // BASIS_POINTS)

        needed_share = bisect_left(range(BASIS_POINTS), amount, key=compute_earnings)
        self.reading.used_metres += metres * needed_share // BASIS_POINTS
        self.reading.used_seconds += seconds * needed_share // BASIS_POINTS

        earnings = compute_earnings(needed_share)
        if amount <= (1 + PAY_MARGIN) * earnings:
            return amount
        return earnings if metres >= JITTER_M else 0  # another job's leftover distance doesn't earn any base pay

    def _compute_unused(self, since_us: int) -> tuple[int, int]:
        """Return the metres and seconds not yet used by any job, capped at those accumulated since ``since_us``.

        The latest fixes are lost on a restart or a new shift, so usage can exceed the total. The result is then 0.
        """
        recent = self._measure_since(since_us)
        total = self.total
        reading = self.reading
        return (
            max(min(total.metres - reading.used_metres, recent.metres), 0),
            max(min(total.seconds - reading.used_seconds, recent.seconds), 0),
        )

    def _measure_since(self, since_us: int) -> OdometerTotals:
        """Return the verified distance and time since ``since_us``, or the overall total if the trail starts later."""
        earlier_us = self.sightings.times_us[self.sightings.times_us <= since_us]
        if not earlier_us.size:
            return self.total

        *_, totals = self._accumulate(self.sightings.since(earlier_us.item(-1)))
        return totals._replace(seconds=min(totals.seconds, (self._now_us - since_us) // SECOND))

    def _accumulate(self, sightings: Sightings, metres: int = 0, seconds: int = 0) -> Iterator[OdometerTotals]:
        """Yield the running totals at each checkpoint, followed by the current totals.

        A checkpoint is a fix at least JITTER_M or STILL_US from the previous checkpoint. Before the first job, every
        fix is a checkpoint. Implausibly fast jumps do not add any distance.
        """
        times_us = sightings.times_us.tolist()
        latitudes = sightings.latitudes
        longitudes = sightings.longitudes
        apart_m = build_reach(self._state.policy).metres(latitudes[:, None], longitudes[:, None], latitudes, longitudes)
        points = list(zip(latitudes.tolist(), longitudes.tolist(), strict=True))

        checkpoint = 0
        for index, (at_us, next_us) in enumerate(pairwise([*times_us, self._now_us])):
            elapsed_us = at_us - times_us[checkpoint]
            straight_m = apart_m.item(checkpoint, index)
            if JITTER_M <= straight_m <= MAX_SPEED_MPS * elapsed_us / SECOND:
                road_m = route_metres(self._state, self._courier_id, points[checkpoint], points[index])
                metres += round(min(max(road_m, straight_m), MAX_CIRCUITY * straight_m))

            if straight_m >= JITTER_M or elapsed_us >= STILL_US or at_us < self._began_us:
                checkpoint = index
                yield OdometerTotals(metres, seconds, at_us)
            seconds += min(max(next_us - at_us, 0), MAX_GAP_US) // SECOND

        yield OdometerTotals(metres, seconds, self._now_us)


def _compute_worth(state: MarketState, job: pb.Job, metres: int, seconds: int) -> int:
    """Return the pay for a distance and time under a job's tariff or floors, whichever is higher, in minor units.

    The amount ramps up from 0 over the first JITTER_M, so that extra jobs cannot earn base pay for the same distance.
    """
    policy = state.policies_since(job.policy_version)[0]
    tariff = state.pay_tariff(job) or pb.Tariff()
    rates = to_rates(tariff, policy.currency_code)
    if is_flat(job.pay.lines):
        rates = to_flat_rates(rates)
    rates = replace(rates, per_minute=max(rates.per_minute, tariff.waiting_per_minute))

    # The tariff pays for the planned time over a distance, even if the courier is faster.
    trip_m = max(job.trip_distance_metres, metres, 1)
    planned_s = sum(leg.seconds for leg in get_priced_legs(job)) * metres // trip_m
    extra_stops = min(len(get_route(job)) - 2, metres // JITTER_M)
    by_tariff = fill_price(pb.Price(), rates, metres, max(seconds, planned_s), extra_stops)
    if share := get_pay_share(job):
        by_tariff = share.of(by_tariff)

    fixed_pay = sum(line.minor_units for line in job.pay.lines if line.kind in (*TRIP_EXTRAS, PERCENTAGE))
    # The client normally funds surge pay, but an operator's discount moves part of it to the platform.
    if job.discount_basis_points:
        fixed_pay += sum_surge(job.pay)
    by_tariff += fixed_pay * metres // trip_m

    # GPS cannot verify the load that a client declares, so load surcharges can at most double the trip's earnings.
    load_pay = sum(line.minor_units for line in job.pay.lines if line.kind in LOAD_EXTRAS)
    by_tariff += min(load_pay * metres // trip_m, by_tariff)

    by_floors = (terms.compute_due(seconds * SECOND, metres) for terms in state.job_floors(job))
    return max([by_tariff, *by_floors]) * min(metres, JITTER_M) // JITTER_M

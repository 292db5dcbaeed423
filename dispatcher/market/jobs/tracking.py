"""Show clients the couriers of their jobs: position, vehicle, ETAs, and the number of stops before theirs.

Positions and times are rounded. Exact ones would reveal where couriers live, and where they stop for other clients.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import ceil

import numpy as np

from dispatcher.core.times import SECOND, rounded_us, timestamp
from dispatcher.market.couriers import plans
from dispatcher.market.couriers.plans import LATITUDE, LONGITUDE
from dispatcher.market.couriers.positions import rounded_position
from dispatcher.market.couriers.state import NOWHERE, START_DECIMALS, CourierColumns
from dispatcher.market.engine.market import Market
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.etas import known_time, leaves_us, served_us, with_later_jobs
from dispatcher.market.jobs.parameters import position_limit_us
from dispatcher.market.jobs.stops import FIRST, LAST, StopKey, key_of, keys_of
from dispatcher.policy.defaults import ClientViewRule, client_view_rule
from geo.positions.live_index import LiveIndex
from geo.travel.models import TravelTime, great_circle_m
from geo.units import Bools, Floats, Ints, from_e7_array, on_grid_e7
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb

# ETAs are rounded to STEP_US while the position is exact, and to COARSE_STEP_US while it is coarse. Exact ETAs would
# reveal how far away the courier is.
STEP_US, COARSE_STEP_US = 10 * SECOND, 60 * SECOND
# An ETA that changes by more than this is sent at once.
MOVED_US = 30 * SECOND


# --- Precision of the positions that clients see

# The largest error, in metres, of a position that is rounded to whole degrees.
DEGREE_ERROR_M = 78_700
# Clients see a coarse position until the courier is this far from the last stop of another client, in metres.
LEFT_STOP_M = 200.0


def error_m(decimals: int) -> int:
    """Return the largest error of a position that is rounded to decimals of a degree, in metres."""
    return ceil(DEGREE_ERROR_M * 10.0**-decimals)


@dataclass(frozen=True, slots=True)
class Places:
    """Where couriers are, shape (n,) each: fixed-point degrees, and the time in microseconds."""

    latitude_e7: Ints
    longitude_e7: Ints
    seen_us: Ints

    @property
    def latitude(self) -> Floats:
        return from_e7_array(self.latitude_e7)

    @property
    def longitude(self) -> Floats:
        return from_e7_array(self.longitude_e7)


def _near_home(columns: CourierColumns, numbers: Ints, places: Places, rule: ClientViewRule) -> Bools:
    """Return which couriers are near the place where their shift began, or near their destination, shape (n,).

    The distance is measured from that place rounded to START_DECIMALS. Otherwise, the place would be the centre of the
    circle in which positions are coarse, and clients could find it.
    """
    near: Bools = columns.start_latitude_e7[numbers] == NOWHERE
    radius_m = rule.home_m + error_m(START_DECIMALS)
    for latitude_e7, longitude_e7 in (
        (columns.start_latitude_e7[numbers], columns.start_longitude_e7[numbers]),
        (columns.home_latitude_e7[numbers], columns.home_longitude_e7[numbers]),
    ):
        known = latitude_e7 != NOWHERE
        home = on_grid_e7(np.where(known, [latitude_e7, longitude_e7], 0), START_DECIMALS)
        metres = great_circle_m(places.latitude, places.longitude, *from_e7_array(home))
        near |= known & (metres <= radius_m)
    return near


# --- The courier of a job


@dataclass(frozen=True, slots=True)
class ShownCourier:
    """What the client of a job sees. ``times_us``: the ETAs before they are rounded, by stop."""

    courier: job_pb.JobCourier
    times_us: dict[StopKey, int]

    def differs(self, other: ShownCourier) -> bool:
        """Return whether a client would see a difference, apart from the time of the position."""
        here, there = self.courier, other.courier
        return (
            here.position != there.position
            or here.accuracy_metres != there.accuracy_metres
            or here.expected_pickup_time != there.expected_pickup_time
            or here.expected_dropoff_time != there.expected_dropoff_time
            or here.expected_stop_times != there.expected_stop_times
            or here.stops_before != there.stops_before
        )

    def is_rescheduled(self, other: ShownCourier) -> bool:
        """Return whether an ETA differs by more than MOVED_US."""
        return any(abs(at_us - other.times_us.get(stop, at_us)) > MOVED_US for stop, at_us in self.times_us.items())


@dataclass(frozen=True, slots=True)
class _BusyCourier:
    """A courier with accepted jobs.

    ``stops``: index in the plan and ETA (microseconds) of each stop. ``spare_s``: see ``OpenStop``, by job.
    """

    latitude_e7: int
    longitude_e7: int
    seen_us: int
    is_near_home: bool
    left_stop_m: float
    stops: dict[StopKey, tuple[int, int]]
    spare_s: dict[str, int]


class JobCouriers:
    """Computes what clients see of their couriers.

    ``market``: returns the market that is in memory now. ``index``: the live positions of couriers.
    """

    def __init__(self, market: Callable[[], Market], index: LiveIndex) -> None:
        self._market, self._index = market, index
        # By courier number: the rows of the plan, and the seconds from each stop to the next one.
        self._legs: dict[int, tuple[Floats, list[float]]] = {}

    def of(self, job_ids: Iterable[str], now_us: int) -> dict[str, ShownCourier]:
        """Return the courier of each job that a courier has accepted and not ended. Other jobs are left out."""
        state = self._market().state
        known = (state.jobs.get(job_id) for job_id in job_ids)
        jobs = [job for job in known if job is not None and job.state in lifecycle.HELD]
        if not jobs:
            return {}
        rule = client_view_rule(state.policy)
        numbers = np.unique([state.courier_index[job.courier_id] for job in jobs])
        busy = dict(zip(numbers.tolist(), self._busy(state, numbers, rule, now_us), strict=True))
        return {job.job_id: _shown(state, job, busy[state.courier_index[job.courier_id]], rule, now_us) for job in jobs}

    def _busy(self, state: MarketState, numbers: Ints, rule: ClientViewRule, now_us: int) -> list[_BusyCourier]:
        """Return the couriers with these numbers, in the same order."""
        places = self._places(state, numbers)
        couriers = [state.couriers[state.columns.ids[number]] for number in numbers.tolist()]
        last = [state.clocks[courier.courier_id].position for courier in couriers]
        last_latitude, last_longitude = np.array(last).reshape(-1, 2).T
        left_m = great_circle_m(places.latitude, places.longitude, last_latitude, last_longitude).tolist()
        is_near_home = _near_home(state.columns, numbers, places, rule).tolist()
        legs = self._legs_s(state, numbers, places, now_us)
        return [
            _BusyCourier(
                latitude_e7=int(places.latitude_e7[row]),
                longitude_e7=int(places.longitude_e7[row]),
                seen_us=int(places.seen_us[row]),
                is_near_home=is_near_home[row],
                left_stop_m=left_m[row],
                stops=_stops(state, courier, legs[row], int(places.seen_us[row]), now_us),
                spare_s={stop.job_id: stop.spare_s for stop in state.delays.stops.get(int(numbers[row]), ())},
            )
            for row, courier in enumerate(couriers)
        ]

    def _places(self, state: MarketState, numbers: Ints) -> Places:
        """Return where couriers are now, by their phones, or else by the log."""
        columns, is_live = state.columns, self._index.has_position(numbers)
        latitude_e7, longitude_e7 = self._index.positions_e7(numbers)
        return Places(
            np.where(is_live, latitude_e7, columns.latitude_e7[numbers]),
            np.where(is_live, longitude_e7, columns.longitude_e7[numbers]),
            np.where(is_live, self._index.times_ms(numbers) * 1000, columns.position_us[numbers]),
        )

    def _legs_s(self, state: MarketState, numbers: Ints, places: Places, now_us: int) -> list[list[float]]:
        """Return for each courier the seconds to each stop from the place before it."""
        assert state.travel is not None, "a market is opened with its policy"
        now_s = now_us / SECOND
        self._legs = {number: known for number, known in self._legs.items() if number in state.columns.plans}
        found: list[list[float]] = [[] for _ in numbers]
        moving, next_stops = [], []
        for row, number in enumerate(numbers.tolist()):
            stops = plans.rows_of(state, number)
            if len(stops):  # a courier whose plan was lost goes nowhere
                moving.append(row)
                next_stops.append((stops[0, LATITUDE], stops[0, LONGITUDE]))
                found[row] = self._between_stops_s(state.travel, number, stops, now_s)
        if moving:
            latitude, longitude = np.array(next_stops).T
            _, seconds = state.travel.legs(
                places.latitude[moving], places.longitude[moving], latitude, longitude, now_s
            )
            for row, to_next_s in zip(moving, seconds.tolist(), strict=True):
                found[row] = [to_next_s, *found[row]]
        return found

    def _between_stops_s(self, travel: TravelTime, number: int, stops: Floats, now_s: float) -> list[float]:
        """Return the seconds from each stop of a plan to the next one. They are computed once for each plan."""
        known = self._legs.get(number)
        if known is None or known[0] is not stops:
            legs: list[float] = []
            if len(stops) > 1:
                latitude, longitude = stops[:, LATITUDE], stops[:, LONGITUDE]
                legs = travel.legs(latitude[:-1], longitude[:-1], latitude[1:], longitude[1:], now_s)[1].tolist()
            known = self._legs[number] = stops, legs
        return known[1]


def _stops(
    state: MarketState, courier: courier_pb.Courier, legs: list[float], seen_us: int, now_us: int
) -> dict[StopKey, tuple[int, int]]:
    """Return the index in the plan and the ETA of each stop."""
    stops = [key_of(stop) for stop in courier.plan]
    times = served_us(
        state, stops, [rounded_us(leg * SECOND) for leg in legs], leaves_us(state, courier, seen_us), now_us
    )
    return {stop: (index, served) for index, (stop, served) in enumerate(zip(stops, times, strict=True))}


def _shown(state: MarketState, job: job_pb.Job, busy: _BusyCourier, rule: ClientViewRule, now_us: int) -> ShownCourier:
    own = {stop: busy.stops[stop] for stop in keys_of(job) if stop in busy.stops}
    times_us = with_later_jobs(
        state, {stop: served for stop, (_, served) in own.items()}, busy.spare_s.get(job.job_id, 0), now_us
    )
    stops_before = min((index for index, _ in own.values()), default=0)
    last = state.clocks[job.courier_id].position
    was_elsewhere = last != state.visit(job.job_id, FIRST).point and busy.left_stop_m < LEFT_STOP_M
    is_coarse = busy.is_near_home or stops_before > 0 or was_elsewhere
    courier = job_pb.JobCourier(
        vehicle_type=state.couriers[job.courier_id].profile.vehicle_type, stops_before=stops_before
    )
    step_us = COARSE_STEP_US if is_coarse else STEP_US
    for stop, at_us in times_us.items():
        time = known_time((at_us + step_us // 2) // step_us * step_us, now_us)
        if time is None:
            continue
        if stop.number in (FIRST, LAST):
            (courier.expected_pickup_time if stop.number == FIRST else courier.expected_dropoff_time).CopyFrom(time)
        else:
            courier.expected_stop_times.append(time)
    # The planar travel model, used for research, has no geographic positions.
    if now_us - busy.seen_us <= position_limit_us(state.policy) and not state.policy.travel.HasField("planar"):
        decimals = rule.coarse_decimals if is_coarse else rule.decimals
        courier.position.CopyFrom(rounded_position(busy.latitude_e7, busy.longitude_e7, decimals))
        courier.accuracy_metres = error_m(decimals)
        courier.position_time.CopyFrom(timestamp(busy.seen_us))
    return ShownCourier(courier, times_us)

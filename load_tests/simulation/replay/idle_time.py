"""Simulated courier state and behaviour between jobs.

An idle courier can stay put, head back, drive to a surge area, follow advice or work for another platform.
"""

from bisect import bisect_left
from dataclasses import dataclass
from typing import Protocol

import numpy as np

from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market import Market, queries
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import StopKey
from geo.positions.cells import cell_centre
from geo.travel.models import great_circle_m
from geo.units import MAX_TRIP_SPEED_MPS
from gig.v1 import pb
from load_tests.random_streams import RngStream, draw
from load_tests.simulation.behaviour import choices
from load_tests.simulation.engine import Action, Priority
from load_tests.simulation.replay.scenario import Scenario


@dataclass(slots=True, kw_only=True)
class SimulatedCourier:
    """A courier's state in a replay. Times are in microseconds of market time.

    ``number`` comes from the trace and is the same under every policy. While the courier is en route, ``latitude``
    and ``longitude`` give the position they left at ``left_us``.
    """

    courier_id: str
    number: int
    # The current shift's row in the roster.
    shift: int = 0
    shift_end_us: int = 0
    on_shift: bool = False
    online: bool = False
    # Whether the shift is over, so that the courier will go offline after finishing their current jobs.
    leaving: bool = False
    # Whether the courier will end this shift by closing the page, instead of going offline.
    closes_page: bool = False
    # Whether the courier has locked their phone or closed the page.
    is_silent: bool = False
    latitude: float = 0.0
    longitude: float = 0.0
    to_latitude: float = 0.0
    to_longitude: float = 0.0
    left_us: int = 0
    arrive_us: int = 0
    # The stop that the courier is driving to or serving, or None if they have no job.
    heading: StopKey | None = None
    # When the courier set off for ``heading``.
    set_off_us: int = 0
    # Counts departures, so that a stale arrival can be ignored if the courier has since been redirected.
    departure: int = 0
    # Whether the courier is serving a stop.
    serving: bool = False
    # The request row and purpose of the stop that the courier has just left.
    came_from: tuple[int, int] | None = None
    # Where the shift started.
    base: tuple[float, float] = (0.0, 0.0)
    # When the current idle period started.
    free_us: int = 0
    # The number of idle periods since the start of the day.
    idle_period: int = 0
    # Until this time, the courier is following advice and does not reposition on their own.
    advised_until_us: int = 0
    completed_jobs: int = 0

    def stand(self, latitude: float, longitude: float) -> None:
        """Stop at a position."""
        self.latitude = latitude
        self.longitude = longitude
        self.to_latitude = latitude
        self.to_longitude = longitude
        self.left_us = 0
        self.arrive_us = 0

    def leave_for(self, stop: StopKey | None, latitude: float, longitude: float, now: int, arrive_us: int) -> None:
        """Set off for a position. ``stop`` is None if the drive is not part of a job."""
        self.heading = stop
        self.to_latitude = latitude
        self.to_longitude = longitude
        self.left_us = now
        self.set_off_us = now
        self.arrive_us = arrive_us
        self.departure += 1

    def position_at(self, now: int) -> tuple[float, float]:
        """Return the position at ``now``, interpolated linearly between the departure point and the destination."""
        if now >= self.arrive_us:
            return self.to_latitude, self.to_longitude

        share = (now - self.left_us) / (self.arrive_us - self.left_us)
        return (
            self.latitude + share * (self.to_latitude - self.latitude),
            self.longitude + share * (self.to_longitude - self.longitude),
        )


# --- Between jobs


class IdleTimeHost(Protocol):
    """The subset of the replay's interface that ``IdleTime`` depends on."""

    market: Market
    scenario: Scenario

    def schedule(self, at_us: int, priority: Priority, action: Action) -> None:
        """Schedule ``action`` to run at ``at_us``."""
        ...

    def is_free(self, courier: SimulatedCourier) -> bool:
        """Return whether the courier is online and in contact, without a job."""
        ...

    def reposition(self, courier: SimulatedCourier, latitude: float, longitude: float, now: int) -> None:
        """Send the courier to a new position."""
        ...

    def go_online(self, courier: SimulatedCourier, latitude: float, longitude: float, now: int) -> None:
        """Bring the courier online at a position."""
        ...

    def go_offline(self, courier: SimulatedCourier, reason: str, now: int) -> None:
        """Take the courier offline."""
        ...


class IdleTime:
    """Schedules the actions of free couriers."""

    def __init__(self, replay: IdleTimeHost) -> None:
        self._replay = replay
        self._seed = replay.scenario.seed
        self._model = replay.scenario.behaviour.couriers

    def begin(self, courier: SimulatedCourier, now: int) -> None:
        """Start an idle period for a courier who has just become free."""
        courier.free_us = now
        courier.advised_until_us = 0
        courier.idle_period += 1
        period = courier.idle_period

        if self._model.idle.model != "stand":
            self._schedule_move(courier, period, now)
        if self._model.repositioning.share > 0:
            self._schedule_surge_search(courier, period, now)

        outside = self._model.outside_work
        if choices.is_multi_homing(outside, self._seed, courier.number):
            delay_s = choices.draw_outside_offer_s(outside, self._seed, courier.number, period)
            if delay_s * SECOND < courier.shift_end_us - now:
                at_us = now + round(delay_s * SECOND)
                self._replay.schedule(at_us, Priority.IDLE, lambda then: self._work_elsewhere(courier, period, then))

    # --- returning and retracing

    def _schedule_move(self, courier: SimulatedCourier, period: int, now: int) -> None:
        at_us = now + round(self._model.idle.after_s * SECOND)
        if at_us < courier.shift_end_us:
            self._replay.schedule(at_us, Priority.IDLE, lambda then: self._move(courier, period, then))

    def _move(self, courier: SimulatedCourier, period: int, now: int) -> None:
        if courier.idle_period != period or not courier.online:
            return

        # A courier who is considering an offer may still decline it, so the idle period continues.
        if self._replay.is_free(courier) and max(courier.arrive_us, courier.advised_until_us) <= now:
            target = self._choose_idle_target(courier, now)
            if target != courier.position_at(now):
                self._replay.reposition(courier, *target, now)

        self._schedule_move(courier, period, now)

    def _choose_idle_target(self, courier: SimulatedCourier, now: int) -> tuple[float, float]:
        if self._model.idle.model == "return":
            return courier.base
        return self._find_next_recorded_pickup(courier, now)

    def _find_next_recorded_pickup(self, courier: SimulatedCourier, now: int) -> tuple[float, float]:
        """Return the pickup of the courier's next recorded job in this shift, or their current position if none."""
        requests = self._replay.scenario.day.requests
        market = self._replay.market
        max_wait_us = duration_us(self._replay.scenario.policy.jobs.max_wait)
        first_row = bisect_left(requests.at_us, now - max_wait_us)
        end_row = bisect_left(requests.at_us, courier.shift_end_us)

        for row in range(first_row, end_row):
            if requests.couriers[row] != courier.courier_id:
                continue

            job = queries.jobs(market).get(requests.ids[row])
            is_waiting = job is not None and job.state in lifecycle.WAITING
            if is_waiting or requests.at_us[row] > now:
                return requests.places[row][:2]

        return courier.position_at(now)

    # --- repositioning

    def _schedule_surge_search(self, courier: SimulatedCourier, period: int, now: int) -> None:
        at_us = now + round(self._model.repositioning.after_idle_s * SECOND)
        if at_us < courier.shift_end_us:
            self._replay.schedule(at_us, Priority.IDLE, lambda then: self._look_for_surge(courier, period, then))

    def _look_for_surge(self, courier: SimulatedCourier, period: int, now: int) -> None:
        if courier.idle_period != period or not self._replay.is_free(courier):
            return

        model = self._model.repositioning
        interval_number = now // round(model.after_idle_s * SECOND)
        is_looking = draw(self._seed, RngStream.REPOSITIONING, courier.number, interval_number) < model.share
        if is_looking and courier.advised_until_us <= now:
            target = self._find_best_cell(courier, now)
            if target is not None:
                self._replay.reposition(courier, *target, now)

        self._schedule_surge_search(courier, period, now)

    def _find_best_cell(self, courier: SimulatedCourier, now: int) -> tuple[float, float] | None:
        """Return the centre of the nearby cell with the best ratio of surge to driving and waiting time, or None."""
        surging = queries.surging_cells(self._replay.market, courier.courier_id)
        model = self._model.repositioning
        if not surging:
            return None

        here = courier.position_at(now)
        cells, percent = np.array(list(surging.items())).T
        centres = np.array([cell_centre(cell) for cell in cells.tolist()])

        start = np.full(cells.size, here[0]), np.full(cells.size, here[1])
        metres = great_circle_m(*start, centres[:, 0], centres[:, 1])
        is_worthwhile = (metres <= model.within_km * 1000) & (percent - 100 >= model.min_gain_percent)
        if not is_worthwhile.any():
            return None

        travel = self._replay.scenario.day.travel
        _, seconds = travel.legs(*start, centres[:, 0], centres[:, 1], now / SECOND)
        gain = np.where(is_worthwhile, (percent - 100) / (seconds + model.after_idle_s), -np.inf)
        latitude, longitude = centres[int(gain.argmax())].tolist()
        return latitude, longitude

    def consider_advice(self, courier: SimulatedCourier, nudge: pb.Nudge, now: int) -> None:
        """Decide whether a courier follows a nudge, and reposition them if so."""
        if choices.follows_advice(self._model.advice, self._seed, courier.number, now):
            courier.advised_until_us = timestamp_us(nudge.expire_time)
            self._replay.reposition(courier, nudge.centre.latitude, nudge.centre.longitude, now)

    # --- work for other platforms

    def _work_elsewhere(self, courier: SimulatedCourier, period: int, now: int) -> None:
        replay = self._replay
        if courier.idle_period != period or not replay.is_free(courier):
            return

        replay.go_offline(courier, "took a job elsewhere", now)
        seconds = choices.draw_outside_work_s(self._model.outside_work, self._seed, courier.number, period)
        return_us = now + round(seconds * SECOND)
        if return_us < courier.shift_end_us:
            place = self._draw_return_place(courier, period, seconds, now)
            replay.schedule(return_us, Priority.ONLINE, lambda then: self._come_back(courier, place, then))

    def _draw_return_place(
        self, courier: SimulatedCourier, period: int, seconds: float, now: int
    ) -> tuple[float, float]:
        """Draw a random drop-off from the trace, falling back to the courier's position if it is out of range."""
        day = self._replay.scenario.day
        here = courier.position_at(now)
        row = int(draw(self._seed, RngStream.HOME, courier.number, period) * len(day.requests))
        there = day.requests.places[row][2:]

        metres, _ = day.travel.leg(*here, *there, now / SECOND)
        return there if metres <= MAX_TRIP_SPEED_MPS * seconds else here

    def _come_back(self, courier: SimulatedCourier, place: tuple[float, float], now: int) -> None:
        """Go online again, unless the shift is over."""
        if courier.on_shift and not courier.online and now < courier.shift_end_us:
            self._replay.go_online(courier, *place, now)

"""Silent phones in a replay: couriers who lock their phone in mid-shift, or close the page instead of going offline.

The market sees them as it would on a server whose couriers have no push alerts.
"""

from functools import partial
from typing import Protocol

import numpy as np

from dispatcher.core.times import MINUTE_US, duration_us
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.engine.scheduler import SimulatedPositions
from dispatcher.policy.contact_limits import contact_limit_us, idle_limit_us, position_limit_us
from geo.units import Ints
from gig.v1 import pb
from load_tests.simulation.behaviour import choices
from load_tests.simulation.engine import Action, Priority
from load_tests.simulation.replay.idle_time import SimulatedCourier
from load_tests.simulation.replay.scenario import Scenario

# How often the market checks on a silent courier with a wage, whose shift no fixed limit ends.
HOURLY_CHECK_US = MINUTE_US


class SilenceHost(Protocol):
    """The subset of the replay's interface that ``Silences`` depends on."""

    market: Market
    scenario: Scenario

    def schedule(self, at_us: int, priority: Priority, action: Action) -> None:
        """Schedule ``action`` to run at ``at_us``."""
        ...

    def schedule_check(self, at_us: int) -> None:
        """Make the scheduler check couriers' contact at ``at_us``, or just after."""
        ...

    def collect_position_updates(self, now: int) -> PositionDelta:
        """Return the courier positions that differ from the logged positions."""
        ...

    def resume_work(self, courier: SimulatedCourier, now: int) -> None:
        """Let a courier catch up with the market after a silence."""
        ...


class Silences(SimulatedPositions):
    """Starts and ends couriers' silences, and reports them to the scheduler as its ``PositionSource``."""

    def __init__(self, replay: SilenceHost) -> None:
        super().__init__(lambda: replay.market, replay.collect_position_updates)
        self._replay = replay
        self._model = replay.scenario.behaviour.couriers.silence
        self._records = queries.couriers(replay.market)

        policy = replay.scenario.policy
        self._stale_after_us = min(position_limit_us(policy), contact_limit_us(policy))
        # The lengths of silence after which the market acts.
        self._limits_us = {
            idle_limit_us(policy),
            duration_us(policy.couriers.silence_limit),
            duration_us(policy.jobs.lost_contact.task_after),
        } - {0}

        # Each silent courier's last contact, keyed by their number in the market.
        self._heard_us: dict[int, int] = {}
        # The gaps that have yet to start, keyed by courier ID.
        self._gaps: dict[str, choices.Gap] = {}

    # --- couriers

    def begin_shift(self, courier: SimulatedCourier, row: int, now: int) -> None:
        """End any silence from an earlier shift, and draw the silences of the shift in the given roster row."""
        scenario = self._replay.scenario
        roster = scenario.day.roster
        self._gaps.pop(courier.courier_id, None)
        self.end(courier, now)

        seed = scenario.seed
        courier.closes_page = choices.closes_page(self._model, seed, courier.number, row)
        gap = choices.draw_gap(self._model, seed, courier.number, row, roster.online_us[row], roster.offline_us[row])
        if gap is not None and gap.start_us >= now:
            self._gaps[courier.courier_id] = gap
            self._replay.schedule(gap.start_us, Priority.IDLE, partial(self.start_due_gap, courier))

    def start_due_gap(self, courier: SimulatedCourier, now: int) -> None:
        """Lock the courier's phone if their gap is due and they are online without a job."""
        gap = self._gaps.get(courier.courier_id)
        if gap is None or not gap.start_us <= now < courier.shift_end_us:
            return
        if not courier.online or self._records[courier.courier_id].job_ids:
            return

        del self._gaps[courier.courier_id]
        self.start(courier, now)
        if now + gap.length_us < courier.shift_end_us:
            self._replay.schedule(now + gap.length_us, Priority.ONLINE, partial(self._end_gap, courier, now))

    def _end_gap(self, courier: SimulatedCourier, start_us: int, now: int) -> None:
        """Unlock the phone, unless the shift or that gap has ended early."""
        if courier.on_shift and self._heard_us.get(self._get_number(courier)) == start_us:
            self.end(courier, now)

    def start(self, courier: SimulatedCourier, now: int) -> None:
        """Halt the courier and stop all contact, unless they are already silent."""
        if courier.is_silent:
            return

        courier.is_silent = True
        courier.stand(*courier.position_at(now))
        self._heard_us[self._get_number(courier)] = now

        for limit_us in self._limits_us:
            self._replay.schedule_check(now + limit_us + 1)
        self._watch_hourly(courier, now)

    def end(self, courier: SimulatedCourier, now: int) -> None:
        """Make contact again if the courier is silent, and let them catch up with the market."""
        if not courier.is_silent:
            return

        courier.is_silent = False
        del self._heard_us[self._get_number(courier)]
        self._replay.schedule_check(now)
        self._replay.resume_work(courier, now)

    def _watch_hourly(self, courier: SimulatedCourier, now: int) -> None:
        """Keep checking on a silent courier with a wage until the market ends their shift as forgotten."""
        record = self._records[courier.courier_id]
        if courier.is_silent and record.hourly_wage and record.state != pb.COURIER_STATE_OFFLINE:
            self._replay.schedule_check(now)
            self._replay.schedule(now + HOURLY_CHECK_US, Priority.IDLE, partial(self._watch_hourly, courier))

    def _get_number(self, courier: SimulatedCourier) -> int:
        return queries.courier_number(self._replay.market, courier.courier_id)

    # --- the market's view

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        """Return each courier's last contact, which is ``now_us`` unless they are silent."""
        return np.array([self._heard_us.get(number, now_us) for number in numbers.tolist()], np.int64)

    def find_quiet(self, numbers: Ints, since_us: int) -> Ints:
        """Filter ``numbers`` to the couriers who have not been heard from since ``since_us``."""
        quiet = [number for number, heard_us in self._heard_us.items() if heard_us < since_us]
        return numbers[np.isin(numbers, quiet)] if quiet else numbers[:0]

    def stale_online(self, now_us: int) -> frozenset[int]:
        """Return the numbers of the online couriers who have been silent for too long to get offers."""
        online = queries.online_couriers(self._replay.market)
        return frozenset(self.find_quiet(online, now_us - self._stale_after_us).tolist())

"""A market that checks money against the positions of Bo's phone, as a server does."""

from math import ceil

import numpy as np

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import SimulatedPositions
from dispatcher.market.state.positions import Phones, PositionDelta
from geo.positions.live_index import PositionUpdates
from geo.positions.presence import Sightings
from geo.travel.roads.model import Roads
from geo.units import Ints, to_e7
from gig.v1 import pb
from services.ingest.trail import PositionTrail
from tests.support.kit import HERE, LatLng, MarketHarness, Phone
from tests.support.logs import violations
from tests.support.measures.ledger import check_accruals
from tests.support.measures.open_work import replay_state
from tests.support.policies import steady_policy

SEND_EVERY_S = 60


def between(start: LatLng, end: LatLng, share: float) -> LatLng:
    return start[0] + share * (end[0] - start[0]), start[1] + share * (end[1] - start[1])


def with_sharing(chosen: pb.Policy) -> pb.Policy:
    """Return a copy of a policy in which a courier can have many jobs."""
    chosen = copy_message(chosen)
    chosen.matching.CopyFrom(steady_policy("delivery").matching)
    return chosen


class PhoneBench(MarketHarness):
    """A harness with one courier, Bo. ``at``: where his phone is."""

    def __init__(self, chosen: pb.Policy, zones: str = "", roads: Roads | None = None) -> None:
        chosen.reviews.second_opinion_basis_points = 0
        super().__init__(chosen, zones, roads)
        self.at = HERE
        self.roads = roads or Roads()
        self._positions = SimulatedPositions(lambda: self.market, self._get_delta)
        self.restart()

    def restart(self) -> None:
        """Forget all that is not on the log."""
        self.market = Market.restore(self.market.snapshot())
        self._trail = PositionTrail()
        self.market.use_roads(self.roads)
        self._fix: PositionUpdate | None = None
        self.market.enable_gps_checks(
            Phones(
                lambda _: self._trail.get_sightings(1),
                self._positions_e7,
                lambda _: self._fix,
                track=lambda _: self._trail.get_track(1),
            )
        )

    def restart_as_planned(self) -> None:
        """Save the evidence, as a server does when it stops, and then restart."""
        self.take(self.market.decide_suspension(self.now))
        self.restart()
        self.take(self.market.decide_resumption(self.now, secret=b""))

    @property
    def trail(self) -> Sightings:
        return self._trail.get_sightings(1)

    def _get_delta(self, _now_us: int) -> PositionDelta:
        """Return Bo's live position if it differs from the log, as a server does for each round."""
        if self._fix is None:
            return PositionDelta.none()
        numbers = np.array([1])
        return queries.position_delta(self.market, numbers, *self._positions_e7(numbers))

    def _positions_e7(self, numbers: Ints) -> tuple[Ints, Ints]:
        return np.full(numbers.size, to_e7(self.at[0])), np.full(numbers.size, to_e7(self.at[1]))

    def online(self, courier_id: str = "bo", at: LatLng = HERE, **profile: object) -> None:
        super().online(courier_id, at, **profile)
        self.move(at)

    def move(self, at: LatLng) -> None:
        self.at = at
        self._fix = PositionUpdate(*at, self.now)
        self._trail.note(PositionUpdates(*(np.array([value]) for value in (1, *at, self.now // 1000))))
        self.market.count_time_away(self.now)

    def drive(self, to: LatLng, seconds: float) -> None:
        """Move the phone along a straight line. It reports its position every minute, or 50 times in all."""
        start = self.at
        steps = min(max(ceil(seconds / SEND_EVERY_S), 1), 50)
        for step in range(1, steps + 1):
            self.now += round(seconds * SECOND / steps)
            self.move(between(start, to, step / steps))
        self.wait(0)

    def phone(self) -> Phone:
        """Return what a server knows of the phone now."""
        return Phone(PositionUpdate(*self.at, self.now))

    def stay(self, seconds: float) -> None:
        self.drive(self.at, seconds)

    def accept(self, job_id: str = "job", **more: object) -> None:
        """Place a job, and let Bo accept it."""
        self.place(job_id, **more)
        self.round()
        self.answer(self.job(job_id).offer_id)

    def balances(self) -> tuple[int, int]:
        """Return what Bo has got and what clients have paid, by a log without violations."""
        totals, wrong_amounts = check_ledger(self.log)
        assert wrong_amounts == violations(self.log) == []
        return totals.workers["bo"], -totals.accounts["client"]

    def check_replays(self) -> None:
        """Assert that the log gives the same market again, and that the measures account for its money."""
        state = replay_state(self.log)
        assert Market(state).snapshot() == self.market.snapshot()
        check_accruals(self.log, state)

    def held(self) -> int:
        return queries.held_pay(self.market, "bo")

    def reviews(self) -> list[pb.Review]:
        return list(queries.reviews(self.market).values())

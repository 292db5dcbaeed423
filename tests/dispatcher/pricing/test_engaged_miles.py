"""Engaged miles are the way that a courier drives for jobs. Each part of it counts once, also with several jobs."""

from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND
from dispatcher.log.privacy.old_positions import remove_coordinates, rewrite_places
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.engine.scheduler import SimulatedPositions
from dispatcher.market.job_model.stops import get_stop
from dispatcher.measures.report import compute_reading
from geo.units import to_e7
from gig.v1 import pb
from tests.support.floors import add_floors
from tests.support.kit import LatLng, MarketHarness, intervention, place_at
from tests.support.market.operations import AGREED, BY, assign, to
from tests.support.policies import steady_policy

KITCHEN = (40.75, -73.995)
WEST = (40.75, -73.99)
EAST = (40.75, -73.97)
FAR_EAST = (40.75, -73.95)
SPOTS = st.tuples(st.integers(0, 20), st.integers(0, 20)).map(
    lambda spot: (40.74 + spot[0] / 1000, -74 + spot[1] / 1000)
)

CHOICES = st.integers(0, 7)


def driven(log) -> tuple[float, float]:
    """Return the metres without and with a load, as the measures count them."""
    _, empty, _, loaded = compute_reading(log).records.work.metres
    return empty, loaded


class Driving:
    """Bo, whose position the market always knows, and the metres that he has driven for jobs."""

    def __init__(self, at: LatLng, **sharing: object) -> None:
        chosen = steady_policy("shared")
        chosen.ClearField("floors")
        add_floors(chosen, "prop22")
        chosen.jobs.memory.seconds = 86_400
        for name, value in sharing.items():
            setattr(chosen.matching.sharing, name, value)
        self.harness = MarketHarness(chosen)
        self.harness._positions = SimulatedPositions(lambda: self.harness.market, self._moved)
        self.at = at
        self.metres = 0.0
        self.harness.online(at=at, capacity=pb.Load(persons=4, parcels=8, weight_grams=100_000))

    def _moved(self, _now_us: int) -> PositionDelta:
        latitude, longitude = (np.array([to_e7(value)]) for value in self.at)
        return PositionDelta(np.array([1]), latitude, longitude)

    def take(self, job_id: str, pickup: LatLng, dropoff: LatLng, **more: object) -> None:
        """Place a job, and let Bo accept it if he gets the offer."""
        self.harness.place(job_id, pickup=pickup, dropoff=dropoff, **more)
        self.accept()

    def accept(self) -> None:
        self.harness.round()
        for offer_id in list(queries.offers(self.harness.market)):
            self.harness.answer(offer_id)

    def drive(self, to: LatLng, share: float = 1.0) -> None:
        """Drive a share of the way to a place, in a second."""
        self.harness.now += SECOND
        there = tuple(start + share * (end - start) for start, end in zip(self.at, to, strict=True))
        self.metres += queries.travel(self.harness.market).leg(*self.at, *there, 0.0)[0]
        self.at = there

    def next_stop(self, place: int = 0) -> LatLng:
        stop = queries.courier(self.harness.market, "bo").plan[place]
        position = get_stop(self.harness.job(stop.job_id), stop.stop_id).place.position
        return position.latitude, position.longitude

    def reach_next_stop(self, place: int = 0) -> None:
        """Make the next stop, or the one at another place of the plan."""
        stop = queries.courier(self.harness.market, "bo").plan[place]
        self.drive(self.next_stop(place))
        self.harness.progress("PICKED_UP" if stop.purpose == pb.STOP_PURPOSE_PICKUP else "COMPLETED", stop.job_id)

    def reach_any_stop(self, choice: int) -> None:
        """Make one of the stops that are possible now, whatever the plan says."""
        plan = queries.courier(self.harness.market, "bo").plan
        pickups = {stop.job_id for stop in plan if stop.purpose == pb.STOP_PURPOSE_PICKUP}
        possible = [
            place
            for place, stop in enumerate(plan)
            if stop.purpose == pb.STOP_PURPOSE_PICKUP or stop.job_id not in pickups
        ]
        if possible:
            self.reach_next_stop(possible[choice % len(possible)])

    def finish(self) -> int:
        """Make all other stops, and return the metres of the pay period."""
        while queries.courier(self.harness.market, "bo").plan:
            self.reach_next_stop()
        self.harness.wait(15 * 86_400)
        (settled,) = [event.period_settled for event in self.harness.log if event.HasField("period_settled")]
        assert sum(driven(self.harness.log)) == settled.engaged_metres
        return settled.engaged_metres


def test_a_job_accepted_on_the_way_does_not_count_the_rest_of_the_first_ride_again() -> None:
    driving = Driving(WEST, insertion=pb.INSERTION_APPEND)
    driving.take("ann's", WEST, EAST)
    driving.reach_next_stop()
    driving.take("cy's", EAST, FAR_EAST, client_id="cy")
    assert len(queries.courier(driving.harness.market, "bo").job_ids) == 2
    # The way to the pickup begins where the first ride ends.
    assert driving.harness.job("cy's").pickup_distance_metres == 0
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


@given(
    start=SPOTS,
    jobs=st.lists(
        st.tuples(SPOTS, SPOTS, st.booleans(), st.none() | CHOICES, st.lists(CHOICES, max_size=2), st.floats(0, 1)),
        min_size=1,
        max_size=4,
    ),
    insertion=st.sampled_from([pb.INSERTION_APPEND, pb.INSERTION_INSERT]),
)
def test_engaged_miles_are_the_way_that_the_courier_drives(start, jobs, insertion) -> None:
    """``jobs``: pickup, drop-off, whether Bo makes a stop before he answers, which of his jobs is cancelled then, which
    stops he makes next, and the share of the next way that he drives before the next offer.
    """
    driving = Driving(start, insertion=insertion)
    for number, (pickup, dropoff, answers_late, cancelled, stops, share) in enumerate(jobs):
        driving.harness.place(f"job-{number}", client_id=f"client-{number}", pickup=pickup, dropoff=dropoff)
        driving.harness.round()
        offers = list(queries.offers(driving.harness.market))

        # Without an offer, he drives on to the next stop.
        if (answers_late or not offers) and queries.courier(driving.harness.market, "bo").plan:
            driving.reach_next_stop()
        for offer_id in offers:
            driving.harness.answer(offer_id)

        job_ids = queries.courier(driving.harness.market, "bo").job_ids
        held = [job_id for job_id in job_ids if driving.harness.state(job_id) == "ASSIGNED"]
        if cancelled is not None and held:
            job = driving.harness.job(held[cancelled % len(held)])
            driving.harness.do(Command(pb.CancelJobRequest(job_id=job.job_id, client_id=job.client_id)))

        for choice in stops:
            driving.reach_any_stop(choice)
        if queries.courier(driving.harness.market, "bo").plan:
            driving.drive(driving.next_stop(), share)

    driving.accept()
    assert driving.finish() == pytest.approx(driving.metres, abs=20)


def test_the_way_to_a_kitchen_counts_if_one_of_its_clients_cancels() -> None:
    driving = Driving(WEST)
    meal = {"kind": pb.JOB_KIND_DELIVERY, "pickup": KITCHEN}
    driving.harness.place("first", dropoff=EAST, **meal)
    driving.harness.place("second", client_id="cy", dropoff=EAST, **meal)
    driving.accept()
    (first, second, *_) = queries.courier(driving.harness.market, "bo").plan
    assert (first.purpose, second.purpose) == (pb.STOP_PURPOSE_PICKUP, pb.STOP_PURPOSE_PICKUP)
    client_id = driving.harness.job(first.job_id).client_id
    driving.harness.do(Command(pb.CancelJobRequest(job_id=first.job_id, client_id=client_id)))
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


def test_stops_in_another_order_than_planned_count_the_way_that_the_courier_drives() -> None:
    driving = Driving(KITCHEN)
    for client_id, longitude in (("ann", -73.95), ("cy", -73.949)):
        meal = {"kind": pb.JOB_KIND_DELIVERY, "pickup": KITCHEN, "dropoff": (40.75, longitude)}
        driving.harness.place(f"{client_id}'s", client_id=client_id, **meal)
    driving.accept()
    driving.reach_next_stop()
    driving.reach_next_stop()
    driving.reach_next_stop(1)
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


def test_a_job_that_is_cancelled_at_once_adds_no_way() -> None:
    driving = Driving(WEST, insertion=pb.INSERTION_APPEND)
    driving.take("ann's", (40.75, -73.978), WEST)
    driving.take("cy's", WEST, (40.75, -73.995), client_id="cy")
    assert len(queries.courier(driving.harness.market, "bo").job_ids) == 2
    driving.harness.do(Command(pb.CancelJobRequest(job_id="ann's", client_id="ann")))
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


@pytest.mark.parametrize("step", ["ARRIVED", "PICKED_UP"])
def test_a_stop_between_an_offer_and_its_answer_counts_once(step) -> None:
    driving = Driving(WEST, insertion=pb.INSERTION_APPEND)
    driving.take("ann's", EAST, FAR_EAST)
    driving.harness.place("cy's", client_id="cy", pickup=FAR_EAST, dropoff=(40.75, -73.94))
    driving.harness.round()
    driving.drive(EAST)
    driving.harness.progress(step, "ann's")
    driving.harness.answer(driving.harness.job("cy's").offer_id)
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


def test_the_way_to_a_client_who_does_not_come_counts() -> None:
    driving = Driving(WEST)
    driving.take("job", EAST, FAR_EAST)
    driving.drive(EAST)
    driving.harness.progress("ARRIVED")
    driving.harness.wait(600)
    driving.harness.progress("NO_SHOW")
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


@pytest.mark.parametrize("reached", [0, 1])
def test_jobs_accepted_in_an_earlier_version_count_the_way_from_the_last_known_position(reached) -> None:
    """Snapshots of that version do not say up to where the way is counted: all of it counted at the drop-off."""
    driving = Driving(WEST)
    driving.take("job", EAST, FAR_EAST)
    for _ in range(reached):
        driving.reach_next_stop()
    saved = driving.harness.market.snapshot()
    saved.clocks[0].engaged_metres = 0
    saved.clocks[0].ClearField("counted_position")
    saved.clocks[0].ClearField("counted_position_time")
    driving.harness.market = Market.restore(saved)
    for event in driving.harness.log:
        event.driven.ClearField("metres")
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


def test_a_job_from_an_operator_does_not_lead_back_to_an_old_position() -> None:
    driving = Driving(WEST)
    driving.take("first", EAST, FAR_EAST)
    driving.reach_next_stop()
    driving.harness.place(client_id="cy", pickup=FAR_EAST, dropoff=EAST)
    assign(driving.harness, mode=AGREED)
    assert driving.finish() == pytest.approx(driving.metres, abs=5)


@pytest.mark.parametrize("next_pickup", [None, EAST, WEST])
def test_the_drive_to_a_cancelled_job_counts_up_to_the_position_of_the_phone(next_pickup) -> None:
    driving = Driving(WEST)
    driving.take("job", EAST, FAR_EAST)
    driving.drive(EAST, 0.5)
    phones = SimpleNamespace(seen=lambda _: PositionUpdate(*driving.at, driving.harness.now))
    driving.harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann"), live=phones))
    if next_pickup:
        driving.harness.place("next", pickup=next_pickup, dropoff=FAR_EAST)
        assign(driving.harness, "next", mode=AGREED)
        assert driving.harness.job("next").pickup_distance_metres == pytest.approx(driving.metres, abs=5)
    assert driving.finish() == pytest.approx(driving.metres, abs=5)
    assert Market.replay(driving.harness.log).snapshot() == driving.harness.market.snapshot()


@pytest.mark.parametrize("is_reported", [True, False])
def test_a_load_that_is_handed_over_travels_once_and_the_drive_to_it_is_empty(is_reported) -> None:
    harness = MarketHarness()
    harness.online(at=WEST)
    harness.online("cy", FAR_EAST)
    harness.place(pickup=WEST, dropoff=FAR_EAST)
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    trip = harness.job().trip_distance_metres
    harness.do(intervention("hand_over_job", "job", assignment=to("cy", AGREED), handover_place=place_at(EAST), **BY))
    if is_reported:
        harness.progress("COMPLETED", courier_id="cy", stop=1)
    harness.progress("COMPLETED", courier_id="cy")
    assert driven(harness.log) == pytest.approx((trip / 2, trip), abs=5)


def test_the_distance_outlasts_the_positions_on_the_log() -> None:
    driving = Driving(WEST)
    driving.take("job", EAST, FAR_EAST)
    driving.reach_next_stop()
    driving.reach_next_stop()
    log = list(map(copy_message, driving.harness.log))
    for event in log:
        rewrite_places(event, remove_coordinates)
    (clock,) = Market.replay(log).snapshot().clocks
    assert clock.engaged_metres == sum(driven(log)) == pytest.approx(driving.metres, abs=5)

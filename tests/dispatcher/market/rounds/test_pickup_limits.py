"""A courier skips a pickup if waiting for a nearer ride takes less time, and every explanation agrees."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.notice import build_short_notice
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from dispatcher.policy.loading import apply_changes
from gig.v1 import pb
from matching.solve.round import solve
from tests.sizes import costly
from tests.support.kit import HERE, LatLng, MarketHarness, intervention, north, place_at
from tests.support.market.offers import why
from tests.support.policies import steady_policy
from tests.support.zones import collection, square

SPEED_MPS = 10
CHANGES = f"""
travel.straight_line = {{ circuity = 1.0, speeds_mps = [{SPEED_MPS}] }}
matching.adaptive_reach.min_couriers = 4
matching.max_reach = "1000s"
"""
OLU = {"operator_id": "olu", "reason": "A test."}
RULE = "waiting for a nearer ride was likely to take less time than driving to this one"


def at(seconds: float) -> LatLng:
    """Return a position that Bo, who waits HERE, reaches in this time."""
    return north(SPEED_MPS * seconds)


def zone_at(position: LatLng) -> str:
    return collection(square(position[1] - 0.001, position[0] - 0.001, 0.002, name="station", rule="queue"))


def accept_ride(harness: MarketHarness, job_id: str, client_id: str, pickup: LatLng) -> None:
    harness.online(f"car-of-{job_id}", pickup)
    harness.place(job_id, client_id, pickup=pickup)
    harness.round()
    harness.answer(harness.job(job_id).offer_id, f"car-of-{job_id}")


def market(*recent_s: float, changes: str = "", zones: str = "") -> MarketHarness:
    """Return a market in which other cars have just accepted rides at these times from Bo, who is idle."""
    harness = MarketHarness(apply_changes(apply_changes(steady_policy("rides"), CHANGES), changes), zones)
    for number, seconds in enumerate(recent_s):
        accept_ride(harness, f"recent-{number}", f"rider-{number}", at(seconds))
    harness.online("bo")
    return harness


def is_offered(harness: MarketHarness, pickup_s: float, **more: object) -> bool:
    harness.place(pickup=at(-pickup_s), **more)
    harness.round()
    return harness.state() == "OFFERED"


def cancel(harness: MarketHarness, job_id: str) -> None:
    harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=harness.job(job_id).client_id)))


@costly()
@given(
    # Worked by hand: at the limit, the savings on the recent rides add up to the 900 s spent waiting for them.
    case=st.sampled_from([((0, 0, 0), 300), ((100, 200, 300), 500), ((0, 100, 800), 500), ((20, 20, 20, 20), 245)]),
    margin_s=st.sampled_from([-5, 5]),
)
def test_the_round_and_its_explanations_use_the_same_limit(case, margin_s) -> None:
    recent_s, limit_s = case
    harness = market(*recent_s)
    harness.place(pickup=at(-limit_s - margin_s))
    is_within = margin_s < 0

    waiting = harness.market.explain_wait("job", PositionDelta.none(), harness.now)
    assert waiting.couriers_eligible == is_within
    assert ("1 likely to get a closer ride soon" in waiting.sentence) != is_within

    harness.round()
    assert harness.state() == ("OFFERED" if is_within else "QUEUED")
    assert why(harness, "bo").rounds[-1].gate == (0 if is_within else pb.ELIGIBILITY_FILTER_PICKUP_LIMIT)


def test_couriers_are_told_the_rule() -> None:
    harness = market(0, 0, 0)
    assert not is_offered(harness, 600)
    assert why(harness, "bo").sentence == f"You weren't considered because {RULE}."
    assert "waiting for a closer ride" in " ".join(build_short_notice(steady_policy("rides")))


def test_a_car_on_the_outskirts_has_nothing_better_to_wait_for() -> None:
    harness = market(0, 0, 0)
    harness.online("cy", at(-1500))
    assert is_offered(harness, 600)
    assert why(harness, "cy").sentence == "The job was offered to you."


def test_the_scheduler_offers_the_ride_once_the_recent_ones_are_15_minutes_old() -> None:
    harness = market(0, 0, 0)
    harness.place(pickup=at(-600))
    positions = SimulatedPositions(lambda: harness.market)
    scheduler = Scheduler(harness.market, harness.now)

    for seconds, state in ((5, "QUEUED"), (5, "QUEUED"), (885, "QUEUED"), (10, "OFFERED")):
        harness.wait(seconds)
        if round_ := scheduler.open_round(positions, harness.now):
            harness.take(scheduler.settle_round(round_, solve(round_.problem), harness.now))
        assert harness.state() == state


# --- Where the rule applies


@pytest.mark.parametrize(
    ("changes", "is_on"),
    [
        ("matching.adaptive_reach.min_couriers = 5", False),
        ('remove = ["matching.adaptive_reach"]', False),
        ("matching.adaptive_reach.min_fraction = 1", False),
        ("matching.adaptive_reach = { min_fraction = 0.17, available_share = 0.38 }", True),
        ("matching.sharing.jobs_per_offer = 2", True),
    ],
    ids=["a small fleet", "removed", "turned off as in 0.6.0", "a policy from 0.6.0", "pooling"],
)
def test_the_policy_decides_whether_the_rule_applies(changes: str, is_on: bool) -> None:
    assert is_offered(market(0, 0, 0, changes=changes), 600) != is_on


def test_a_courier_with_an_open_offer_is_part_of_the_fleet() -> None:
    harness = market(0, 0)
    harness.online("cy", at(300))
    harness.place("near", "eve", pickup=at(300))
    harness.round()
    assert harness.state("near") == "OFFERED"
    assert not is_offered(harness, 600)


def test_a_ride_in_a_queue_zone_is_exempt() -> None:
    assert is_offered(market(0, 0, 0, zones=zone_at(at(-600))), 600)


def test_a_delivery_is_exempt() -> None:
    assert is_offered(market(0, 0, 0), 600, kind=pb.JOB_KIND_DELIVERY)


@pytest.mark.parametrize(
    ("needs", "is_exempt"),
    [
        ({"skills": ["ramp"]}, True),
        ({"vehicle_types": [pb.VEHICLE_TYPE_VAN]}, True),
        ({"load": pb.Load(persons=6)}, True),
        ({"load": pb.Load(persons=4)}, False),
    ],
)
def test_a_ride_that_not_every_car_can_take_is_exempt(needs: dict[str, object], is_exempt: bool) -> None:
    harness = market(0, 0, 0)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.online("cy", skills=["ramp"], vehicle_type=pb.VEHICLE_TYPE_VAN)
    assert is_offered(harness, 600, **needs) == is_exempt


def test_a_courier_with_a_destination_has_no_limit() -> None:
    harness = market(0, 0, 0)
    harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=place_at(at(-2000)).position)))
    assert is_offered(harness, 600, dropoff=at(-1500))


@pytest.mark.parametrize(("in_s", "state"), [(60, "QUEUED"), (700, "OFFERED")])
def test_an_overdue_booking_is_exempt(in_s: int, state: str) -> None:
    harness = market(0, 0, 0)
    harness.place(pickup=at(-600), pickup_after=timestamp(harness.now + in_s * SECOND))
    harness.wait(in_s + 1)
    harness.round()
    assert harness.state() == state


def test_an_operator_can_assign_a_ride_beyond_the_limit() -> None:
    harness = market(0, 0, 0)
    assert not is_offered(harness, 600)
    harness.do(intervention("assign_job", "job", assignment={"courier_id": "bo"}, **OLU))
    assert harness.state() == "OFFERED"


# --- Which rides count


@costly()
@given(st.lists(st.sampled_from(["place", "accept", "cancel"]), max_size=30))
@example(["place"] * 30 + ["cancel"] * 30)
@example(["accept"] * 5)
@example(["accept", "cancel"] * 5)
def test_a_client_who_orders_and_cancels_beside_a_car_changes_no_offer(steps: list[str]) -> None:
    harness = market(2000, 2000, 2000)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))

    # Eve's first open order is trusted, like anybody's. It alone cannot bring a limit below 900 s.
    open_ids = []
    for number, step in enumerate(steps):
        if step == "cancel" and open_ids:
            cancel(harness, open_ids.pop())
        elif step != "cancel":
            harness.place(f"eve-{number}", "eve")
            open_ids.append(f"eve-{number}")
        if step == "accept":
            harness.online(f"cy-{number}", at(1))
            harness.do(intervention("assign_job", open_ids[-1], assignment={"courier_id": f"cy-{number}"}, **OLU))
            harness.answer(harness.job(open_ids[-1]).offer_id, f"cy-{number}")

    harness.online("bo")
    harness.place(pickup=at(-890))
    wait = harness.market.explain_wait("job", PositionDelta.none(), harness.now)
    assert pb.ELIGIBILITY_FILTER_PICKUP_LIMIT not in [count.gate for count in wait.gates]


def test_orders_from_many_accounts_count_only_while_a_courier_has_them() -> None:
    harness = market(0, 0, 0, 0, 0, changes="matching.adaptive_reach.min_couriers = 2")
    assert not is_offered(harness, 600)

    for number in range(5):
        cancel(harness, f"recent-{number}")
        harness.do(Command(pb.GoOfflineRequest(courier_id=f"car-of-recent-{number}")))
    harness.online("far", at(5000))
    for number in range(30):
        harness.place(f"too-big-{number}", f"eve-{number}", load=pb.Load(persons=6))
    harness.round()
    assert harness.state() == "OFFERED"


def test_rides_stop_counting_when_their_pickup_becomes_a_queue_zone() -> None:
    harness = market(100, 100, 100)
    assert not is_offered(harness, 600)
    harness.do(Command(pb.SetZonesRequest(geojson=zone_at(at(100)), operator_id="olu")))
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_restored_market_has_the_same_limits() -> None:
    harness = market(0, 0, 0)
    harness.market = Market.restore(harness.market.snapshot())
    assert not is_offered(harness, 600)


@costly()
@given(st.floats(-400, 400), st.floats(-400, 400), st.integers(250, 450))
def test_a_client_learns_nothing_about_exact_positions(car_m: float, riders_m: float, pickup_s: int) -> None:
    def explain(car: LatLng, riders_s: float) -> str:
        harness = market(riders_s, riders_s, riders_s)
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        harness.online("cy", car)
        harness.place(pickup=at(-pickup_s))
        return harness.market.explain_wait("job", PositionDelta.none(), harness.now, for_client=True).sentence

    # HERE is the centre of a coarse cell, which extends 555 m to the north and south.
    assert explain(north(car_m), riders_m / SPEED_MPS) == explain(HERE, 0)


def test_a_new_capacity_applies_to_recent_rides_as_it_would_after_a_restart() -> None:
    harness = market()
    for number in range(3):
        harness.online(f"car-{number}")
        harness.place(f"recent-{number}", f"rider-{number}", pickup=HERE, load={"persons": 3})
        harness.round()
        offer = queries.offers(harness.market)[harness.job(f"recent-{number}").offer_id]
        harness.answer(offer.offer_id, offer.courier_id)
    assert not is_offered(harness, 400)

    # Parties of three no longer fit into a car, so they are not the rides that Bo could wait for.
    smaller = apply_changes(
        queries.policy(harness.market), 'capacities = [{vehicle_type = "VEHICLE_TYPE_CAR", capacity = {persons = 2}}]'
    )
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=smaller)))
    harness.round()
    assert harness.state() == "OFFERED"

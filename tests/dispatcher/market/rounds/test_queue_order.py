"""A job in a queue zone goes to the first courier in line who can take it. The others keep their places."""

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import LatLng, place_at
from tests.support.market.offers import CAR_PARK, TERMINAL, Airport, queues, why

# The job leads north. These are its drop-off and a place to the south.
NORTH = (40.20, -73.95)
SOUTH = (39.80, -73.95)
CLIENT = "ann"


def heads_elsewhere(harness: Airport, name: str) -> None:
    harness.do(Command(pb.SetDestinationRequest(courier_id=name, destination=place_at(SOUTH).position)))


def is_blocked(harness: Airport, name: str) -> None:
    harness.do(
        Command(
            pb.SetBlockRequest(client_id=CLIENT, courier_id=name, blocked=True, operator_id="olu", reason="asked for")
        )
    )


# Reasons why a courier in line cannot take the job, with their filters. Vehicle and shift end are set when the courier
# comes online.
HANDICAPS: dict[str, tuple[str, Callable[[Airport, str], None] | None]] = {
    "none": ("", None),
    "elsewhere": ("DESTINATION", heads_elsewhere),
    "blocked": ("BLOCKED", is_blocked),
    "shift end": ("SHIFT_END", None),
    "vehicle": ("VEHICLE", None),
    "declines": ("DECLINED", None),
}
LINES = st.lists(st.sampled_from(sorted(HANDICAPS)), min_size=1, max_size=5)


def line_of(handicaps: list[str], chosen: pb.Policy | None = None) -> tuple[Airport, list[str]]:
    """Return a market with couriers in line in this order, each with a handicap, and their ids."""
    harness = Airport()
    harness.do(Command(pb.SetPolicyRequest(policy=chosen or patient(), operator_id="op")))
    names = [f"courier-{number}" for number in range(len(handicaps))]
    for name, handicap in zip(names, handicaps, strict=True):
        _come(harness, name, CAR_PARK, handicap)
        harness.seen(**{name: 0})
    return harness, names


def _come(harness: Airport, name: str, at: LatLng, handicap: str) -> None:
    vehicle = pb.VEHICLE_TYPE_BICYCLE if handicap == "vehicle" else pb.VEHICLE_TYPE_CAR
    profile = pb.CourierProfile(vehicle_type=vehicle)
    online = pb.GoOnline(profile=profile, position=place_at(at).position)
    if handicap == "shift end":
        online.shift_end.CopyFrom(timestamp(harness.now + 30_000_000))
    harness.do(Command(pb.GoOnlineRequest(courier_id=name, online=online)))
    obstacle = HANDICAPS[handicap][1]
    if obstacle is not None:
        obstacle(harness, name)


def patient(declines: int = 0) -> pb.Policy:
    chosen = queues(no_shows=3)
    chosen.queues.declines = declines
    chosen.offers.reoffer_after.seconds = 3_000
    return policy.validate_policy(chosen)


def offered_in_turn(harness: Airport, handicaps: dict[str, str], rounds: int) -> list[str]:
    """Run rounds, in which couriers decline if that is their handicap.

    Return the couriers who got an offer, in order.
    """
    offered = []
    for _ in range(rounds):
        harness.round()
        holder = harness.job("ride").courier_id
        if not holder:
            break
        offered.append(holder)
        if handicaps.get(holder) != "declines":
            break
        harness.answer(harness.job("ride").offer_id, holder, accept=False)
        harness.seen(**dict.fromkeys(handicaps, 0))
    return offered


@given(LINES)
def test_the_first_in_line_who_can_take_the_job_gets_it_and_the_others_keep_their_places(handicaps) -> None:
    harness, names = line_of(handicaps)
    _come(harness, "passer-by", TERMINAL, "none")
    harness.place("ride", CLIENT, pickup=TERMINAL, dropoff=NORTH, vehicle_types=[pb.VEHICLE_TYPE_CAR])
    of = dict(zip(names, handicaps, strict=True))
    offered = offered_in_turn(harness, of, len(names) + 1)
    able = [name for name in names if of[name] in ("none", "declines")]
    first = next((name for name in able if of[name] == "none"), None)
    before = able if first is None else able[: able.index(first)]
    assert offered == [*before, first or "passer-by"]
    assert harness.line() == names


@costly()
@given(LINES)
def test_each_courier_in_line_without_an_offer_gets_the_reason(handicaps) -> None:
    harness, names = line_of([*handicaps, "none", "none"])
    harness.place("ride", CLIENT, pickup=TERMINAL, dropoff=NORTH, vehicle_types=[pb.VEHICLE_TYPE_CAR])
    of = dict(zip(names, [*handicaps, "none", "none"], strict=True))
    taker = offered_in_turn(harness, of, len(names))[-1]
    for name in names:
        last = why(harness, name, "ride").rounds[-1]
        if name == taker:
            assert last.sentence == "The job was offered to you."
            continue
        expected = HANDICAPS[of[name]][0] or "QUEUE"
        if of[name] == "declines" and names.index(name) > names.index(taker):
            expected = "QUEUE"
        assert pb.EligibilityFilter.Name(last.gate) == f"ELIGIBILITY_FILTER_{expected}"
        assert last.verified


@given(
    LINES,
    st.integers(1, 5),
    st.dictionaries(st.sampled_from([field.name for field in pb.CostWeights.DESCRIPTOR.fields]), st.floats(0, 1000)),
    st.sampled_from(["plain", "shared"]),
)
def test_as_many_couriers_in_line_get_offers_as_there_are_jobs(handicaps, jobs, weights, name) -> None:
    chosen = patient()
    for weight, value in weights.items():
        setattr(chosen.matching.weights, weight, value / 10 if weight == "overdue_growth" else value)  # at most 100
    if name == "shared":
        chosen.matching.sharing.CopyFrom(policy.load("shared").matching.sharing)
    harness, names = line_of(handicaps, policy.validate_policy(chosen))
    for number in range(jobs):
        harness.place(f"ride-{number}", CLIENT, pickup=TERMINAL, dropoff=NORTH, vehicle_types=[pb.VEHICLE_TYPE_CAR])
    harness.round()
    offered = {offer.courier_id for offer in queries.offers(harness.market).values()}
    able = [name for name, handicap in zip(names, handicaps, strict=True) if handicap in ("none", "declines")]
    assert offered == set(able[:jobs])


def test_a_courier_who_could_take_two_jobs_does_not_overtake_others_in_line() -> None:
    chosen = patient()
    chosen.matching.sharing.CopyFrom(policy.load("shared").matching.sharing)
    chosen.matching.weights.deadhead = 10.0
    harness = Airport()
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="op")))
    for name, at in (("first", CAR_PARK), ("second", TERMINAL)):
        harness.online(name, at)
        harness.seen(**{name: 0})
    for number in range(2):
        harness.place(f"ride-{number}", pickup=TERMINAL, dropoff=NORTH)
    harness.round()
    assert {offer.courier_id for offer in queries.offers(harness.market).values()} == {"first", "second"}


@pytest.mark.parametrize(("limit", "line"), [(0, ["first", "second"]), (2, ["second", "first"])])
def test_declining_costs_the_place_only_if_the_policy_says_so(limit, line) -> None:
    harness = Airport()
    harness.do(Command(pb.SetPolicyRequest(policy=patient(limit), operator_id="op")))
    for name in ("first", "second"):
        harness.online(name, CAR_PARK)
        harness.seen(**{name: 0})
    for number in range(2):
        harness.place(f"ride-{number}", pickup=TERMINAL)
        harness.round()
        offer_id = harness.job(f"ride-{number}").offer_id
        assert harness.job(f"ride-{number}").courier_id == "first"
        harness.answer(offer_id, "first", accept=False)
        harness.do(Command(pb.CancelJobRequest(job_id=f"ride-{number}", client_id="ann")))
    assert harness.line() == ["first", "second"]
    assert harness.market.courier_view("first").queue.declines == 2
    assert Market.restore(harness.market.snapshot()).snapshot() == harness.market.snapshot()
    events = harness.seen(first=0, second=0)
    assert harness.line() == line
    assert [event.queue_left.reason for event in events if event.HasField("queue_left")] == ["declined"] * bool(limit)
    assert harness.market.courier_view("first").queue.declines == (0 if limit else 2)


def test_declining_a_job_outside_the_zone_does_not_count() -> None:
    harness = Airport()
    harness.do(Command(pb.SetPolicyRequest(policy=patient(1), operator_id="op")))
    harness.online("first", (40.09, -73.95))
    harness.seen(first=0)
    harness.place("ride", pickup=(40.11, -73.95), dropoff=NORTH)
    harness.round()
    harness.answer(harness.job("ride").offer_id, "first", accept=False)
    assert harness.market.courier_view("first").queue.declines == 0


def test_the_public_policy_says_when_couriers_lose_their_place() -> None:
    free = format_policy_document(patient())
    costly = format_policy_document(patient(2))
    assert "You keep your place when you decline an offer." in free
    assert "If you decline 2 offers from a queue zone, you go to the back of the queue." in costly
    assert "If you miss 3 offers in a row, you go to the back of the queue." in costly

"""On roads, each vehicle takes its own routes, the router prices trips, and the log needs neither router nor table."""

from math import inf

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, PolicyError
from dispatcher.core.messages import copy_message, find_messages_with_paths
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain.privacy import redact_job_for_courier
from dispatcher.log.privacy.old_positions import LoggedPositions, PositionRewriter, round_to_decimals
from dispatcher.market import Market, queries
from geo.travel.models import Profile
from geo.travel.roads.model import Roads, Route, RouteQuery
from gig.v1 import pb
from tests.support.kit import HERE, SECRET, LatLng, MarketHarness, intervention, north, place_at, spec, stop
from tests.support.market.changes import accept, quote
from tests.support.market.offers import why
from tests.support.market.operations import BY
from tests.support.phones import PhoneBench
from tests.support.river import EDGE_M, RiverCity

CAR = pb.VEHICLE_TYPE_CAR
BICYCLE = pb.VEHICLE_TYPE_BICYCLE
FOOT = pb.VEHICLE_TYPE_FOOT
ALL = tuple(Profile)
# 1 km by the footbridge, 5 km by car.
ACROSS = north(1_000)
TO_THE_OTHER_BANK = RouteQuery(HERE, ACROSS, Profile.CAR)


def city(preset: str | pb.Policy = "plain", **roads: object) -> MarketHarness:
    chosen = policy.load(preset) if isinstance(preset, str) else preset
    return MarketHarness(chosen, roads=Roads(**{"table": RiverCity()} | roads))


def far_reaching() -> pb.Policy:
    chosen = policy.load("plain")
    chosen.matching.max_reach.seconds = 3_600
    chosen.travel.straight_line.circuity = 1.3
    return chosen


def deliver(harness: MarketHarness, job_id: str = "job", **more: object) -> pb.Job:
    return harness.place(job_id, kind=pb.JOB_KIND_DELIVERY, pickup_after=timestamp(harness.now), **more)


@pytest.mark.parametrize("preset", ["plain", "shared", "delivery", "rides"])
@pytest.mark.parametrize(
    ("vehicle", "metres", "speed_mps"), [(CAR, 5_000, 5.5), (BICYCLE, 1_000, 4.2), (FOOT, 1_000, 1.4)]
)
def test_a_courier_is_offered_and_planned_on_the_routes_of_their_vehicle(preset, vehicle, metres, speed_mps) -> None:
    chosen = policy.load(preset)
    chosen.matching.max_reach.seconds = 3_600
    harness = city(chosen)
    harness.online(at=ACROSS, vehicle_type=vehicle)
    deliver(harness, dropoff=ACROSS)
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert (offer.pickup_distance_metres, offer.pickup_duration.seconds) == (metres, int(metres / speed_mps))
    harness.answer(offer.offer_id)
    for plan in offer.plan, queries.courier(harness.market, "bo").plan:
        pickup_s, dropoff_s = ((timestamp_us(one.expected_time) - harness.now) / SECOND for one in plan)
        assert (pickup_s, dropoff_s - pickup_s) == pytest.approx([metres / speed_mps] * 2, abs=61)


@pytest.mark.parametrize("preset", ["plain", "shared", "delivery"])
def test_a_bicycle_at_the_footbridge_wins_against_a_nearer_car(preset: str) -> None:
    harness = city(preset)
    harness.online("car", north(600))
    harness.online("bicycle", ACROSS, vehicle_type=BICYCLE)
    deliver(harness, dropoff=north(-800))
    harness.round()
    assert [offer.courier_id for offer in queries.offers(harness.market).values()] == ["bicycle"]
    assert [one.verified for one in why(harness, "car", roads=Roads(RiverCity())).rounds] == [True]


@pytest.mark.parametrize(
    ("prepared", "allowed", "metres", "seconds"),
    [
        (tuple(Profile), [], 5_000, 910),
        (tuple(Profile), [FOOT, BICYCLE], 1_000, 239),
        ((Profile.FOOT,), [], 1_000, 715),
    ],
)
def test_a_trip_is_priced_by_the_first_profile_that_it_allows(prepared, allowed, metres, seconds) -> None:
    job = deliver(city(table=RiverCity(profiles=prepared)), dropoff=ACROSS, vehicle_types=allowed)
    assert (job.trip_distance_metres, job.trip_duration.seconds) == (metres, seconds)


@pytest.mark.parametrize(
    ("table", "source"), [(RiverCity(), pb.TRIP_SOURCE_TABLE), (None, pb.TRIP_SOURCE_STRAIGHT_LINE)]
)
def test_a_price_is_marked_until_the_router_has_answered_every_leg(table, source) -> None:
    routes = {}
    missing = set()
    further = north(2_000)
    harness = city(table=table, router_profiles=(Profile.CAR,), routes=routes, missing=missing)
    assert harness.place("first", dropoff=ACROSS).trip_source == source
    assert missing == {TO_THE_OTHER_BANK}
    routes[TO_THE_OTHER_BANK] = Route(4_321, 600)
    routed = harness.place("second", dropoff=ACROSS)
    assert (routed.trip_source, routed.trip_distance_metres) == (pb.TRIP_SOURCE_ROUTER, 4_321)
    assert harness.place("third", stops=[stop(ACROSS)], dropoff=further).trip_source == source
    assert not MarketHarness().place().trip_source


@pytest.mark.parametrize(
    ("far", "field"),
    [
        ("pickup", "spec.pickup.position"),
        ("dropoff", "spec.dropoff.position"),
        ("stop", "spec.stops[0].place.position"),
    ],
)
def test_a_stop_far_from_a_street_is_refused_with_its_field(far: str, field: str) -> None:
    def order(metres: float) -> dict[str, object]:
        place = north(EDGE_M + metres)
        return {"stops": [stop(place)]} if far == "stop" else {far: place}

    harness = city()
    harness.place("near", **order(400))
    with pytest.raises(InvalidField, match="more than 500 m from any street") as refused:
        harness.place(**order(600))
    assert (refused.value.field, refused.value.reason) == (field, "FAR_FROM_STREET")


@pytest.mark.parametrize(
    ("route", "reason"), [(Route(900, 90, end_off_m=501), "FAR_FROM_STREET"), (Route(inf, inf), "NO_WAY")]
)
def test_the_router_knows_better_than_the_table_which_places_it_reaches(route: Route, reason: str) -> None:
    with pytest.raises(InvalidField) as refused:
        city(routes={TO_THE_OTHER_BANK: route}).place(dropoff=ACROSS)
    assert (refused.value.field, refused.value.reason) == ("spec.dropoff.position", reason)


@pytest.mark.parametrize("preset", ["plain", "shared"])
def test_no_job_is_offered_to_a_vehicle_without_a_route_over_its_stops(preset: str) -> None:
    harness = city(preset, table=RiverCity(without_bridge=(Profile.BICYCLE,)))
    harness.online("bicycle", vehicle_type=BICYCLE)
    deliver(harness, "across", dropoff=ACROSS)
    deliver(harness, "along", dropoff=north(0, 900))
    harness.round()
    assert (harness.state("across"), harness.state("along")) == ("QUEUED", "OFFERED")


@pytest.mark.parametrize(("grams", "vehicle", "metres"), [(1_000, BICYCLE, 1_000), (150_000, CAR, 5_000)])
def test_the_vehicle_of_the_policy_prices_the_jobs_that_it_can_carry(grams, vehicle, metres) -> None:
    chosen = policy.load("plain")
    chosen.travel.priced_vehicle = BICYCLE
    job = deliver(city(chosen), dropoff=ACROSS, load=pb.Load(parcels=1, weight_grams=grams))
    assert (job.priced_vehicle, job.trip_distance_metres) == (vehicle, metres)


@pytest.mark.parametrize("by_car", [Route(900, 90, end_off_m=501), Route(inf, inf)])
def test_a_place_that_no_car_reaches_is_served_if_a_bicycle_can_carry_the_load(by_car: Route) -> None:
    harness = city(routes={TO_THE_OTHER_BANK: by_car})
    deliver(harness, dropoff=north(300))
    change = quote_dropoff(harness, ACROSS)
    harness.do(Command(pb.ChangeJobRequest(client_id="ann", job_id="job", change_id=change.change_id)))
    for job in harness.job(), deliver(harness, "new", dropoff=ACROSS):
        assert (job.priced_vehicle, job.trip_distance_metres) == (BICYCLE, 1_000)
    with pytest.raises(InvalidField, match=r"dropoff\.position"):
        deliver(harness, "heavy", dropoff=ACROSS, load=pb.Load(weight_grams=150_000))


def test_a_trip_that_no_round_could_plan_is_refused_whatever_the_router_says() -> None:
    harness = city(table=RiverCity(without_bridge=ALL), routes={TO_THE_OTHER_BANK: Route(900, 90)})
    with pytest.raises(InvalidField, match="cannot be reached"):
        harness.place(dropoff=ACROSS)


@pytest.mark.parametrize("later", [Route(900, 90, end_off_m=501), Route(9e6, 9e5), Route(900, 90)])
def test_a_quote_of_the_table_holds_when_the_router_is_back(later: Route) -> None:
    routes: dict[RouteQuery, Route] = {}
    harness = city(routes=routes)
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(dropoff=ACROSS)), item_id="job"))
    fare = harness.job().fare.total.minor_units
    routes[TO_THE_OTHER_BANK] = later
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    assert (harness.state(), harness.job().fare.total.minor_units) == ("QUEUED", fare)


def quote_dropoff(harness: MarketHarness, place: LatLng) -> pb.JobChange:
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=pb.Dropoff(place=place_at(place)))))
    return harness.job().change


@pytest.mark.parametrize("is_up_first", [True, False])
def test_the_price_of_a_change_holds_when_the_router_fails_or_is_back(is_up_first: bool) -> None:
    further = north(2_000)
    answers = {TO_THE_OTHER_BANK: Route(5_000, 900), RouteQuery(HERE, further, Profile.CAR): Route(12_000, 2_000)}
    routes = dict(answers) if is_up_first else {}
    harness = city(router_profiles=ALL, routes=routes)
    harness.place(dropoff=ACROSS)
    change = quote_dropoff(harness, further)
    quoted = change.after.fare.total.minor_units
    routes.clear()
    routes.update({} if is_up_first else answers)
    harness.do(Command(pb.ChangeJobRequest(client_id="ann", job_id="job", change_id=change.change_id)))
    assert harness.job().fare.total.minor_units == quoted


@pytest.mark.parametrize(
    ("moved_m", "by_bicycle_m", "is_correction"), [(30, 30, True), (30, 900, False), (400, 0, False)]
)
def test_a_correction_is_short_both_on_the_routes_of_its_job_and_in_a_straight_line(
    moved_m: int, by_bicycle_m: int, is_correction: bool
) -> None:
    door = north(1_000, moved_m)
    routes = {RouteQuery(ACROSS, door, one): Route(by_bicycle_m if one else 900, 60) for one in Profile}
    harness = city(routes=routes)
    harness.online(vehicle_type=BICYCLE)
    deliver(harness, dropoff=ACROSS, vehicle_types=[BICYCLE])
    harness.round()
    harness.answer(harness.job().offer_id)
    assert quote_dropoff(harness, door).needs_answer != is_correction


def test_no_change_sends_a_courier_where_their_vehicle_has_no_route() -> None:
    harness = city(table=RiverCity(without_bridge=(Profile.FOOT,)))
    harness.online(vehicle_type=FOOT)
    deliver(harness, dropoff=north(300))
    harness.round()
    harness.answer(harness.job().offer_id)
    assert quote_dropoff(harness, ACROSS).obstacles == ["the vehicle of your courier has no route to a new stop"]


@pytest.mark.parametrize(("walk_s", "is_too_long"), [(8_000, False), (20_000, True)])
def test_the_time_of_a_slow_vehicle_is_not_judged_by_the_fast_road_of_cars(walk_s: int, is_too_long: bool) -> None:
    chosen = policy.load("plain")
    chosen.pays[1].base += 10_000  # only pay beyond the fare is held
    far = north(-9_000)
    harness = PhoneBench(chosen)
    harness.market.use_roads(Roads(RiverCity(), routes={RouteQuery(HERE, far, Profile.CAR): Route(9_000, 400)}))
    harness.take(harness.market.decide_resumption(harness.now, secret=SECRET))
    harness.online(vehicle_type=FOOT)
    harness.accept(kind=pb.JOB_KIND_DELIVERY, dropoff=far)
    harness.progress("PICKED_UP")
    harness.drive(far, walk_s)
    facts = [
        fact
        for event in harness.progress("COMPLETED")
        for _, fact in find_messages_with_paths(event, pb.ImplausibleFact)
    ]
    assert any(fact.check == pb.PLAUSIBILITY_CHECK_DURATION for fact in facts) == is_too_long


def test_speed_factors_apply_to_the_table_and_to_the_router() -> None:
    routes: dict[RouteQuery, Route] = {}
    harness = city(policy.parse('extends = "plain"\ntravel.roads.speed_factors = [0.5]', "slow"), routes=routes)
    assert harness.place("by-table", dropoff=ACROSS).trip_duration.seconds == pytest.approx(2 * 910, rel=0.05)
    routes[TO_THE_OTHER_BANK] = Route(5_000, 800)
    assert harness.place("by-router", dropoff=ACROSS).trip_duration.seconds == 2 * 800


def test_a_market_gains_and_loses_roads_when_it_resumes_and_its_log_needs_none() -> None:
    harness = MarketHarness(far_reaching())
    harness.online()
    for number, (roads, metres) in enumerate([(Roads(RiverCity()), 5_000), (Roads(), 1_300)] * 2):
        harness.market = Market.restore(harness.market.snapshot())
        harness.market.use_roads(roads)
        harness.take(harness.market.decide_resumption(harness.now, secret=SECRET))
        harness.serve(f"job-{number}", dropoff=ACROSS)
        assert harness.job(f"job-{number}").trip_distance_metres == pytest.approx(metres, abs=5)
        assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
        harness.serve(f"back-{number}", pickup=ACROSS, dropoff=HERE)


def test_a_log_without_its_legs_is_read_but_served_only_with_the_roads_of_its_policy() -> None:
    chosen = policy.load("plain")
    chosen.travel.roads.network = "river"
    harness = city(chosen)
    harness.online()
    harness.serve(dropoff=ACROSS)
    assert any(event.road_legs for event in harness.log)
    for event in harness.log:
        PositionRewriter(round_to_decimals(7), LoggedPositions(), {"bo": 1}).rewrite(event)
    assert not any(event.road_legs for event in harness.log)
    market = Market.replay(harness.log)
    assert queries.job(market, "job").pay == harness.job().pay
    with pytest.raises(PolicyError, match="gig travel roads EXTRACT --out river"):
        market.decide_resumption(harness.now, secret=SECRET)
    chosen.travel.roads.network = "atlantis"
    with pytest.raises(PolicyError, match=r"no road network 'atlantis' is loaded here \(loaded: river\)"):
        harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="op")))


# --- A pickup away from the street

KERB = north(0, 300)


def order_in_a_park(kerb: LatLng = KERB) -> PhoneBench:
    routes = {TO_THE_OTHER_BANK: Route(5_000, 900, 300, 0, kerb)}
    bench = PhoneBench(far_reaching(), roads=Roads(RiverCity(), ALL, routes))
    bench.online(at=north(-1000))
    bench.accept(dropoff=ACROSS)
    return bench


@pytest.mark.parametrize(("waits_at", "is_there"), [(HERE, True), (KERB, True), (north(0, -300), False)])
def test_a_driver_has_arrived_at_the_pin_or_where_the_route_ends(waits_at: LatLng, is_there: bool) -> None:
    bench = order_in_a_park()
    assert bench.job().stops[0].street_position == place_at(KERB).position

    bench.drive(waits_at, 300)
    bench.progress("ARRIVED")
    bench.stay(600)
    bench.progress("NO_SHOW")
    assert (bench.job().money.fare_minor_units > 0, bench.held() == 0) == (is_there, is_there)


@pytest.mark.parametrize("metres", [30, 600])
def test_a_street_that_is_in_sight_or_off_the_map_is_no_meeting_place(metres: int) -> None:
    assert not order_in_a_park(north(0, metres)).job().stops[0].HasField("street_position")


def test_a_driver_sees_the_street_position_only_while_they_have_the_ride() -> None:
    for is_held in (True, False):
        job = copy_message(order_in_a_park().job())
        redact_job_for_courier(job, "bo", is_held=is_held)
        assert job.stops[0].HasField("street_position") == is_held


@pytest.mark.parametrize(("edit", "message", "is_kept"), [("to", pb.Dropoff, True), ("pickup", pb.Pickup, False)])
def test_without_the_router_the_street_position_lasts_until_the_pickup_moves(edit, message, is_kept) -> None:
    bench = order_in_a_park()
    bench.do(intervention("unassign_job", "job", **BY))
    accept(bench, quote(bench, **{edit: message(place=place_at(north(-400)))}))
    assert bench.job().stops[0].HasField("street_position") == is_kept

"""One schedule says when each stop is reached, begun and left. Ordered time counts the same wherever it lies."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, duration, duration_us, timestamp, timestamp_us
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from dispatcher.market.job_model.orders import fill_order, get_spec_path
from dispatcher.market.job_model.stops import FIRST, LAST
from dispatcher.market.queries.logged_trips import extract_trips
from dispatcher.market.rounds.waits import UnreachableJobs
from gig.v1 import pb
from tests.support.kit import START, MarketHarness, north, spec, stop
from tests.support.logs import violations
from tests.support.market.changes import accept, answer, dropoff, orders_of, quote
from tests.support.market.plans import checked_plan
from tests.support.policies import steady_policy

HOUR = 3600 * SECOND
DELIVERY = pb.JOB_KIND_DELIVERY
EVERY_STOP = pytest.mark.parametrize("number", [FIRST, 1, LAST])
ARRIVAL = {FIRST: ("ARRIVED", 0), 1: ("ARRIVED", 1), LAST: ("ARRIVED_AT_DROPOFF", 0)}
END = {FIRST: ("PICKED_UP", 0), 1: ("COMPLETED", 1), LAST: ("COMPLETED", 0)}


def delivery(stops: list[pb.Stop]) -> pb.JobSpec:
    """Return the order of these stops. The first and the last one have only a place and times."""
    ends = {
        end if field.name == "place" else f"{end}_{field.name}": value
        for end, index in (("pickup", FIRST), ("dropoff", LAST))
        for field, value in stops[index].ListFields()
    }
    return pb.JobSpec(kind=DELIVERY, stops=stops[1:LAST], **ends)


def order(number: int = FIRST, *, between: bool = True, **ordered: object) -> pb.JobSpec:
    """Return a delivery over 3 km, with these fields at one of its stops."""
    distances = (0, 1500, 3000) if between else (0, 3000)
    stops = [stop(north(metres)) for metres in distances]
    stops[number].MergeFrom(pb.Stop(**ordered))
    return delivery(stops)


def leaving_at(at_us: int, job: pb.JobSpec) -> pb.JobSpec:
    """Return an order with a pickup time of its own, so that the courier must wait for later windows."""
    job.pickup_after.CopyFrom(timestamp(at_us))
    return job


def place(harness: MarketHarness, job: pb.JobSpec, job_id: str = "job") -> pb.Job:
    fields = {field.name: value for field, value in job.ListFields()}
    ends = {
        name: (at.position.latitude, at.position.longitude)
        for name in ("pickup", "dropoff")
        if (at := fields.pop(name))
    }
    return harness.place(job_id, **ends, **fields)


def accepted(job: pb.JobSpec, preset: str = "plain") -> MarketHarness:
    harness = MarketHarness(steady_policy(preset))
    harness.online()
    place(harness, job)
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def serve(harness: MarketHarness, stays_s: dict[int, float]) -> pb.Job:
    """Report the arrival at each stop and its end, after the seconds that the courier stays there."""
    for number in (FIRST, 1, LAST):
        harness.progress(ARRIVAL[number][0], stop=ARRIVAL[number][1])
        harness.wait(stays_s.get(number, 0))
        harness.progress(END[number][0], stop=END[number][1])
        harness.wait(330)
    assert check_ledger(harness.log)[1] == []
    return harness.job()


def waiting_of(price: pb.Price) -> int:
    return sum(line.minor_units for line in price.lines if line.kind == pb.PRICE_LINE_KIND_WAITING)


@EVERY_STOP
def test_an_ordered_hour_is_priced_offered_and_paid_at_any_stop(number: int) -> None:
    plain = accepted(order()).job()
    harness = accepted(order(number, service_time=duration(HOUR)))
    (offered,) = next(event.offer_made.offer.jobs for event in harness.log if event.HasField("offer_made"))
    assert (duration_us(offered.stop_duration), duration_us(offered.trip_duration)) == (
        HOUR,
        duration_us(plain.trip_duration) + HOUR,
    )
    job = serve(harness, {number: 3600})
    assert job.money.fare_minor_units == plain.fare.total.minor_units + 60 * 20
    assert job.money.pay_minor_units == plain.pay.total.minor_units + 60 * 16 == offered.pay.total.minor_units


@pytest.mark.parametrize("number", [1, LAST])
def test_the_wait_for_a_window_is_priced_once(number: int) -> None:
    harness = accepted(leaving_at(START, order(number, after=timestamp(START + 14 * HOUR))))
    assert 14 * HOUR <= duration_us(harness.job().trip_duration) < 14 * HOUR + 330 * SECOND
    offered = harness.job().pay.total.minor_units
    assert offered > 14 * 60 * 16
    assert serve(harness, {number: 14 * 3600 - 600}).pay.total.minor_units == offered


@EVERY_STOP
@pytest.mark.parametrize("ordered_s", [0, 1800])
def test_waiting_beyond_the_ordered_and_the_free_time_is_paid_at_any_stop(number: int, ordered_s: int) -> None:
    harness = accepted(order(number, service_time=duration(ordered_s * SECOND)))
    job = serve(harness, {number: ordered_s + 300 + 600})
    assert waiting_of(job.pay) == 10 * 25


def test_the_floor_of_a_job_counts_an_ordered_hour_at_any_stop() -> None:
    def pay(number: int) -> int:
        ride = order(number, service_time=duration(HOUR))
        ride.kind = pb.JOB_KIND_RIDE
        return serve(accepted(ride, "nyc-tlc"), {number: 3600}).money.pay_minor_units

    assert pay(FIRST) == pay(1) == pay(LAST) > 60 * 58


@EVERY_STOP
def test_the_wait_for_a_window_is_not_paid_again_at_an_earlier_stop(number: int) -> None:
    window = leaving_at(START, order(LAST, after=timestamp(START + 2 * HOUR)))
    assert waiting_of(serve(accepted(window), {number: 7200 - 660}).pay) == 0
    assert waiting_of(serve(accepted(window), {number: 7200 - 660 + 900}).pay) == pytest.approx(10 * 25, abs=5)


@EVERY_STOP
def test_a_tariff_without_a_rate_per_minute_pays_ordered_time_as_waiting(number: int) -> None:
    chosen = steady_policy()
    for tariff in chosen.pays:
        tariff.per_minute = 0
    harness = MarketHarness(chosen)
    harness.online()
    place(harness, order(number, service_time=duration(HOUR)))
    harness.round()
    harness.answer(harness.job().offer_id)
    assert waiting_of(serve(harness, {number: 3600}).pay) == 55 * 25


def test_waiting_is_paid_at_a_last_stop_that_fails() -> None:
    harness = accepted(order(between=False))
    offered = harness.job().pay.total.minor_units
    for step, wait_s in (("PICKED_UP", 660), ("ARRIVED_AT_DROPOFF", 300 + 600)):
        harness.progress(step)
        harness.wait(wait_s)
    harness.progress("FAILED", goods_left=True, reason="in the depot")
    assert harness.job().money.pay_minor_units == harness.job().pay.total.minor_units == offered + 10 * 25
    assert check_ledger(harness.log)[1] == violations(harness.log) == []


@pytest.mark.parametrize("number", [1, LAST])
def test_the_past_wait_stays_paid_if_the_client_removes_the_window(number: int) -> None:
    harness = accepted(leaving_at(START, order(number, after=timestamp(START + 14 * HOUR))))
    harness.progress("PICKED_UP")
    harness.wait(3600)
    asked = {"client_id": "ann", "job_id": "job", "replace": True}
    harness.do(Command(pb.QuoteChangeRequest(dropoff=pb.Dropoff(), stops={"stops": []}, **asked)))
    assert HOUR <= duration_us(harness.job().change.after.trip_duration) < HOUR + 60 * SECOND


@EVERY_STOP
def test_a_service_beyond_the_longest_trip_is_refused_by_its_name(number: int) -> None:
    with pytest.raises(InvalidField, match="is too long") as refused:
        place(MarketHarness(), order(number, service_time=duration(7 * HOUR)))
    assert refused.value.field == get_spec_path(number, "service_time")


def test_a_courier_is_not_late_at_a_stop_that_needs_no_report() -> None:
    harness = accepted(order(LAST, service_time=duration(HOUR)))
    harness.progress("PICKED_UP")
    for wait_s, stuck in ((3600, 0), (3600, 1)):
        harness.wait(wait_s)
        assert len(list(queries.stuck_jobs(harness.market, UnreachableJobs(), harness.now))) == stuck


@pytest.mark.parametrize("preset", ["plain", "shared"])
@pytest.mark.parametrize("number", [FIRST, 1, LAST])
@pytest.mark.parametrize("comes_after_s", [900, 3 * 3600])
def test_goods_wait_for_a_courier_as_long_as_their_windows_allow(preset: str, number: int, comes_after_s: int) -> None:
    harness = MarketHarness(steady_policy(preset))
    place(harness, order(number, before=timestamp(START + 4 * HOUR)))
    harness.wait(comes_after_s)
    harness.online()
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_job_expires_at_the_end_of_its_pickup_window() -> None:
    harness = MarketHarness()
    harness.place(pickup_after=timestamp(START + HOUR), pickup_before=timestamp(START + 5 * HOUR))
    harness.wait(3600)
    harness.wait(4 * 3600 - 1)
    assert harness.state() == "QUEUED"
    harness.wait(10)
    assert harness.state() == "EXPIRED"


@pytest.mark.parametrize("reports_first", [False, True])
@pytest.mark.parametrize(("number", "field"), [(FIRST, "service_time"), (LAST, "service_time"), (LAST, "after")])
def test_ordered_time_is_not_learned_as_driving(number: int, field: str, reports_first: bool) -> None:
    def fare_and_eta(trips: int) -> tuple[int, int]:
        harness = MarketHarness()
        for trip in map(str, range(trips)):
            harness.online(trip)
            time = duration(1200 * SECOND) if field == "service_time" else timestamp(harness.now + 1900 * SECOND)
            place(harness, leaving_at(harness.now, order(number, between=False, **{field: time})), trip)
            harness.round()
            harness.answer(harness.job(trip).offer_id, trip)
            harness.progress("ARRIVED", trip, trip)
            early_s = 1200 if number == FIRST and not reports_first else 45  # a new market assumes 45 s
            harness.wait(early_s)
            harness.progress("PICKED_UP", trip, trip)
            harness.wait(1900 - early_s)
            harness.progress("COMPLETED", trip, trip)
            harness.do(Command(pb.GoOfflineRequest(courier_id=trip)))
        assert not len(extract_trips(harness.log)[0])
        harness.online(at=north(-3000))
        place(harness, order(between=False))
        harness.round()
        harness.answer(harness.job().offer_id)
        return harness.job().fare.total.minor_units, timestamp_us(harness.job().announced_pickup_time) - harness.now

    assert fare_and_eta(3) == fare_and_eta(0)


@pytest.mark.parametrize("window", [FIRST, 1, LAST])
@pytest.mark.parametrize("waits_before", ["ARRIVED", "PICKED_UP", "ARRIVED_AT_DROPOFF"])
def test_the_wait_for_a_window_is_not_learned_wherever_the_courier_spends_it(window: int, waits_before: str) -> None:
    harness = MarketHarness()
    harness.online(at=north(-500))
    place(harness, order(window, after=timestamp(START + 590 * SECOND)))
    harness.round()
    harness.answer(harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP", "ARRIVED_AT_DROPOFF"):
        harness.wait(590 if step == waits_before else 0)
        harness.progress(step)
    saved = harness.market.snapshot()
    assert not any(saved.delays.legs)
    stays = [group for group in saved.learned_groups if group.kind != pb.LEARNED_TIME_PREPARATION]
    assert not any(any(group.seconds) for group in stays)


def test_a_leg_whose_end_has_moved_is_not_learned() -> None:
    harness = accepted(order(between=False))
    harness.progress("PICKED_UP")
    harness.wait(600)
    change = quote(harness, to=dropoff(north(500)))
    accept(harness, change)
    answer(harness, change)
    harness.progress("COMPLETED")
    assert not any(harness.market.snapshot().delays.legs)


STOPS = st.lists(
    st.builds(
        lambda at, after_s, service_s: stop(
            north(*at),
            after=after_s and timestamp(START + after_s * SECOND),
            service_time=service_s and duration(service_s * SECOND),
        ),
        st.tuples(st.integers(-2000, 2000), st.integers(-2000, 2000)),
        st.none() | st.integers(1, 500),
        st.none() | st.integers(1, 900),
    ),
    min_size=2,
    max_size=5,
)


@given(STOPS)
def test_a_spec_holds_any_list_of_stops(stops: list[pb.Stop]) -> None:
    wanted = delivery(stops)
    wanted.content.pickup.instructions = stops[FIRST].details.instructions = "at the back"
    wanted.proof = stops[LAST].proof = pb.PROOF_KIND_PHOTO
    wanted.load.parcels = stops[FIRST].loaded.parcels = 2
    assert orders_of(fill_order(pb.Job(), wanted)) == stops


@given(STOPS, st.sampled_from(["plain", "shared"]))
def test_price_offer_plan_and_matching_agree_on_the_times(stops: list[pb.Stop], preset: str) -> None:
    stops[FIRST].place.CopyFrom(spec().pickup)
    harness = accepted(delivery(stops), preset)
    job = harness.job()
    plan = queries.courier(harness.market, "bo").plan
    offer = next(event.offer_made.offer for event in harness.log if event.HasField("offer_made"))
    checked = checked_plan(harness, "bo", plan)
    times = [timestamp_us(one.expected_time) for one in plan]
    for other in (offer.plan, checked.stops):
        assert [timestamp_us(one.expected_time) for one in other] == pytest.approx(times, abs=len(stops) * SECOND)
    taken_us = times[LAST] + duration_us(stops[LAST].service_time) - times[FIRST]
    assert duration_us(job.trip_duration) == pytest.approx(taken_us, abs=len(stops) * SECOND)

"""An order says what the client needs, and the market derives when the pickup is due."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.times import DAY_US, HOUR_US, SECOND, duration_us, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.job_model.stops import due_pickup_us, ready_us
from gig.v1 import pb
from tests.support.kit import START, MarketHarness, intervention, north, spec, stop
from tests.support.market.changes import accept, answer, dropoff, quote
from tests.support.market.scheduling import scheduling

DELIVERY = pb.JOB_KIND_DELIVERY
RIDE = pb.JOB_KIND_RIDE
MINUTE_US = 60 * SECOND
NOON = START + 6 * HOUR_US
GOODS = [pb.GOODS_MEAL, pb.GOODS_EXPRESS, pb.GOODS_PARCEL]


def arrival_us(job: pb.Job) -> int:
    """Return when a job arrives if it leaves when it is due."""
    return due_pickup_us(job) + duration_us(job.trip_duration)


def cancel(harness: MarketHarness) -> pb.Job:
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    return harness.job()


@given(
    st.sampled_from([{"kind": RIDE}, *({"kind": DELIVERY, "goods": goods} for goods in GOODS)]),
    st.integers(200, 9000),
    st.integers(120, 7 * 24 * 60),
    st.integers(1, 240),
)
def test_a_job_for_a_window_arrives_when_it_opens_and_pays_for_no_wait(kind, metres, opens_min, open_min) -> None:
    harness = MarketHarness(policy.load("delivery"))
    opens_us = START + opens_min * MINUTE_US
    window = {"dropoff_after": timestamp(opens_us), "dropoff_before": timestamp(opens_us + open_min * MINUTE_US)}
    job = harness.place(dropoff=north(metres), **kind, **window)
    immediate = harness.place("immediate", dropoff=north(metres), **kind)

    assert arrival_us(job) == pytest.approx(opens_us, abs=SECOND)
    assert (job.fare, job.pay) == (immediate.fare, immediate.pay)
    assert not job.HasField("estimated_ready_time")

    harness.wait((due_pickup_us(job) - START) / SECOND - 2400 - 1)  # the lead time is 40 min
    assert harness.state() == "SCHEDULED"
    harness.wait(1)
    assert harness.state() == "QUEUED"


def test_a_pickup_is_early_enough_for_the_end_of_an_earlier_window() -> None:
    first_stop = stop(north(1000), before=timestamp(NOON - HOUR_US))
    job = MarketHarness().place(kind=DELIVERY, stops=[first_stop], dropoff_after=timestamp(NOON))
    assert due_pickup_us(job) + duration_us(job.stops[1].duration) == NOON - 70 * MINUTE_US


@pytest.mark.parametrize(("spare_min", "due_min"), [(6, 0), (30, 0), (31, 21), (360, 350)])
def test_a_ride_to_an_appointment_arrives_ten_minutes_early_and_goods_leave_at_once(spare_min, due_min) -> None:
    harness = MarketHarness()
    deadline = timestamp(START + duration_us(harness.place("direct").trip_duration) + spare_min * MINUTE_US)
    assert due_pickup_us(harness.place(dropoff_before=deadline)) == START + due_min * MINUTE_US
    assert due_pickup_us(harness.place("goods", kind=DELIVERY, dropoff_before=deadline)) == START


@pytest.mark.parametrize("goods", GOODS)
def test_only_a_parcel_can_be_collected_before_it_is_due_even_if_the_goods_are_ready(goods) -> None:
    harness = MarketHarness(policy.load("delivery"))
    job = harness.place(kind=DELIVERY, goods=goods, dropoff_after=timestamp(NOON))
    harness.do(Command(pb.ReportReadyRequest(job_id="job", reporter_id="ann"), role="client"))
    harness.wait(60)
    assert harness.state() == "SCHEDULED"

    assert ready_us(harness.job()) == (START if goods == pb.GOODS_PARCEL else due_pickup_us(job))

    harness.wait(6 * 3600)
    assert queries.find_longest_waits(harness.market, 1, harness.now) == [(due_pickup_us(job) - 40 * MINUTE_US, "job")]


@pytest.mark.parametrize("field", ["dropoff_after", "dropoff_before"])
def test_an_arrival_can_be_booked_as_far_ahead_as_a_pickup(field: str) -> None:
    chosen = policy.load("plain")
    chosen.jobs.schedule_horizon.seconds = 62 * 86_400
    harness = MarketHarness(chosen)
    assert harness.place(**{field: timestamp(START + 62 * DAY_US)}).is_booking
    with pytest.raises(InvalidField) as refused:
        harness.place("later", **{field: timestamp(START + 63 * DAY_US)})
    assert (refused.value.field, refused.value.reason) == (f"spec.{field}", "BEYOND_HORIZON")


def test_a_change_derives_the_pickup_again() -> None:
    harness = MarketHarness()
    fare = harness.place(kind=DELIVERY, dropoff_after=timestamp(NOON)).fare.total.minor_units

    for opens_us in (NOON + DAY_US, NOON - HOUR_US):
        job = accept(harness, quote(harness, to=pb.Dropoff(after=timestamp(opens_us))))
        assert (arrival_us(job), job.fare.total.minor_units, harness.state()) == (opens_us, fare, "SCHEDULED")

    job = accept(harness, quote(harness, to=dropoff(north(9000))))
    assert arrival_us(job) == NOON - HOUR_US

    harness.wait(600)
    job = accept(harness, quote(harness, to=pb.Dropoff(), replace=True))
    assert (due_pickup_us(job), job.is_booking, harness.state()) == (harness.now, False, "QUEUED")


def test_a_job_whose_pickup_time_is_removed_follows_its_arrival() -> None:
    harness = MarketHarness()
    harness.place(pickup_after=timestamp(NOON), dropoff_after=timestamp(NOON))
    assert arrival_us(accept(harness, quote(harness, pickup=pb.Pickup(), replace=True))) == NOON


def test_a_courier_does_not_wait_for_an_arrival_that_is_postponed() -> None:
    harness = MarketHarness()
    harness.assign()
    change = quote(harness, to=pb.Dropoff(after=timestamp(NOON)))
    answer(harness, accept(harness, change).change)
    job = harness.job()
    assert change.releases_courier
    assert (arrival_us(job), harness.state(), harness.courier_state()) == (NOON, "SCHEDULED", "FREE")


def test_a_parcel_is_offered_ahead_for_its_due_pickup() -> None:
    harness = MarketHarness(scheduling('[matching]\nsolver = "SOLVER_ROUTE_SEARCH"'))
    harness.online(capacity=pb.Load(parcels=1))
    job = harness.place(kind=DELIVERY, goods=pb.GOODS_PARCEL, dropoff_after=timestamp(NOON))
    harness.wait(1)
    (offer,) = queries.reservation_offers(harness.market, "bo")
    assert job.goods == pb.GOODS_PARCEL
    assert offer.jobs[0].pickup_after == offer.plan[0].expected_time == job.due_pickup_time


def test_a_series_repeats_an_arrival() -> None:
    harness = MarketHarness()
    request = pb.CreateSeriesRequest(
        client_id="ann", spec=spec(dropoff_after=timestamp(NOON)), recurrence=pb.Recurrence(rule="FREQ=DAILY")
    )
    harness.do(Command(request, item_id="series"))
    harness.wait(1)
    harness.wait(6 * 3600)
    jobs = [event.job_placed.job for event in harness.log if event.HasField("job_placed")]
    assert list(map(arrival_us, jobs)) == [NOON, NOON + DAY_US]


@pytest.mark.parametrize(("metres", "fault"), [(500, pb.FAULT_CLIENT), (4000, pb.FAULT_PLATFORM)])
def test_a_client_who_gives_up_on_a_car_that_is_late_for_the_booked_time_pays_no_fee(metres: int, fault) -> None:
    harness = MarketHarness()
    harness.place(pickup_after=timestamp(NOON))
    harness.wait(6 * 3600 - 600)
    harness.wait(600)
    harness.online(at=north(-metres))
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.wait(150)
    assert harness.now < timestamp_us(harness.job().announced_pickup_time) + 5 * MINUTE_US

    job = cancel(harness)
    assert (job.fault, job.money.fare_minor_units > 0) == (fault, fault == pb.FAULT_CLIENT)


def test_a_booked_ride_waits_while_it_can_arrive_in_time_and_then_stays_an_open_problem() -> None:
    harness = MarketHarness()
    job = harness.place(pickup_after=timestamp(NOON), dropoff_before=timestamp(NOON + HOUR_US))
    harness.wait(6 * 3600 - 600)
    harness.wait(600 + 3600 - job.trip_duration.seconds)
    assert harness.state() == "QUEUED"

    harness.wait(60)
    assert (harness.state(), harness.job().end_reason) == ("EXPIRED", "no courier was found in time")
    assert [setback.job_id for setback in queries.setbacks(harness.market)] == ["job"]

    harness.do(
        intervention("REQUEUE_JOB", "job", operator_id="olu", reason="The client has called", delay={"seconds": 3600})
    )
    assert not list(queries.setbacks(harness.market))

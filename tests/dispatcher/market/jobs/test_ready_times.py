"""The market learns when goods are ready and how long stops take, takes reports, and pays for its own errors."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, NotYours, WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.log.verification import LogVerifier
from dispatcher.market import Market, queries
from dispatcher.market.queries.logged_trips import extract_trips
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import HERE, START, LatLng, MarketHarness, north
from tests.support.market.changes import accept, quote
from tests.support.market.scheduling import confirm, reserved, scheduling, until_pickup

DELIVERY = pb.JOB_KIND_DELIVERY
SLOW = HERE
FAST = north(200)


def market(jobs_per_offer: int = 1) -> MarketHarness:
    """Return a market with a courier, which at first expects goods after 10 min and offers jobs at once."""
    chosen = policy.load("plain")
    chosen.matching.lead_time.seconds = 2400
    sharing = chosen.matching.sharing
    sharing.jobs_per_offer = sharing.jobs_per_courier = jobs_per_offer
    chosen.fares[1].waiting_per_minute = 30
    chosen.fares[1].waiting_free.seconds = 180
    chosen.matching.promise.probability = 0.9
    estimates = chosen.jobs.estimates
    estimates.preparation.seconds = 600
    estimates.stop_durations = True
    harness = MarketHarness(chosen)
    harness.online()
    return harness


def assign(harness: MarketHarness, job_id: str = "job", **more: object) -> pb.Job:
    harness.place(job_id, kind=DELIVERY, **more)
    harness.round()
    harness.answer(harness.job(job_id).offer_id)
    return harness.job(job_id)


def deliver(harness: MarketHarness, job_id: str, waits_s: int) -> pb.Job:
    """Wait at the shop, and take 2 min at the door."""
    for step, then_s in ("ARRIVED", waits_s), ("PICKED_UP", 400), ("ARRIVED_AT_DROPOFF", 120), ("COMPLETED", 0):
        harness.progress(step, job_id, occurred_time=timestamp(harness.now))
        harness.now += then_s * SECOND
    return harness.job(job_id)


def report(harness: MarketHarness, in_s: int | None = None, by: str = "ann", role: str = "client") -> pb.Job:
    ready = None if in_s is None else timestamp(harness.now + in_s * SECOND)
    harness.do(Command(pb.ReportReadyRequest(job_id="job", reporter_id=by, ready_time=ready), role=role))
    return harness.job()


def estimate_s(harness: MarketHarness, shop: LatLng) -> int:
    job = harness.place(f"probe-{len(harness.log)}", kind=DELIVERY, pickup=shop)
    return (timestamp_us(job.estimated_ready_time) - harness.now) // SECOND


def waiting(price: pb.Price) -> int:
    return sum(line.minor_units for line in price.lines if line.kind == pb.PRICE_LINE_KIND_WAITING)


def check(harness: MarketHarness) -> None:
    """Check log and ledger, and that a replay and a restored snapshot give the same market."""
    verifier = LogVerifier()
    saved = harness.market.snapshot()
    for event in harness.log:
        verifier.check(event)
    assert verifier.first_violations == []
    assert Market.replay(harness.log).snapshot() == Market.restore(saved).snapshot() == saved


def test_the_market_learns_each_kitchen_and_door_across_a_snapshot() -> None:
    harness = market()
    for number, (shop, waits_s) in enumerate([(SLOW, 1245), (FAST, 285)] * 5):
        assign(harness, f"job-{number}", pickup=shop)
        deliver(harness, f"job-{number}", waits_s)
    check(harness)
    harness.market = Market.restore(harness.market.snapshot())
    assert [estimate_s(harness, shop) for shop in (SLOW, FAST, north(900))] == pytest.approx([1200, 240, 600], abs=100)
    job = harness.place(kind=DELIVERY)
    new = market().place(kind=DELIVERY)
    assert job.stops[-1].usual_duration.seconds == pytest.approx(120, abs=20)
    assert (job.fare.total, job.pay.total) == (new.fare.total, new.pay.total)
    harness.wait(29 * 86_400)
    harness.online("cy")
    assert not harness.market.snapshot().learned_groups


@pytest.mark.parametrize("at_once", [False, True])
def test_a_slow_kitchen_is_learned_from_couriers_who_collect_several_orders(at_once: bool) -> None:
    harness = market(jobs_per_offer=2)
    harness.place("a", kind=DELIVERY, pickup=SLOW)
    harness.wait(120)
    assign(harness, "b", pickup=SLOW)
    visits = ["ab"] if at_once else ["a", "b"]
    for visit in visits:
        for job_id in visit:
            harness.progress("ARRIVED", job_id, occurred_time=timestamp(harness.now))
        harness.now = timestamp_us(harness.job(visit[-1]).place_time) + 1245 * SECOND
        for job_id in visit:
            harness.progress("PICKED_UP", job_id, occurred_time=timestamp(harness.now))
    assert estimate_s(harness, SLOW) == pytest.approx(1200, abs=100)


def test_rides_and_deliveries_with_a_ready_time_get_no_estimate() -> None:
    harness = market()
    assert not harness.place("ride").HasField("estimated_ready_time")
    assert not harness.place(kind=DELIVERY, pickup_after=timestamp(START + 60 * SECOND)).HasField(
        "estimated_ready_time"
    )


@pytest.mark.parametrize(("waits_s", "client_pays"), [(120, False), (1500, False), (3000, True)])
def test_the_platform_pays_a_courier_who_waits_for_its_estimate(waits_s: int, client_pays: bool) -> None:
    harness = market()
    assign(harness)
    job = deliver(harness, "job", waits_s)
    assert waiting(job.pay) > 0
    assert bool(waiting(job.fare)) == client_pays
    assert compute_reading(harness.log).records.couriers["bo"].time.unpaid_waiting_us == 0
    check(harness)


@pytest.mark.sampled
@pytest.mark.parametrize("order", [{}, {"pickup_after": timestamp(START + 600 * SECOND)}])
@pytest.mark.parametrize("in_s", [None, 900])
@pytest.mark.parametrize(("by", "role"), [("ann", "client"), ("shop", "vendor"), ("olu", "operator")])
def test_a_report_moves_the_plan_without_a_new_price_or_consent(order, in_s, by, role) -> None:
    harness = market()
    before = assign(harness, vendor_id="shop", **order)
    terms = (
        before.state,
        before.fare.total.minor_units,
        before.pay.total.minor_units,
        timestamp_us(before.promise_time),
    )
    job = report(harness, in_s, by, role)
    assert (job.state, job.fare.total.minor_units, job.pay.total.minor_units, timestamp_us(job.promise_time)) == terms
    pickup_us = timestamp_us(queries.courier(harness.market, "bo").plan[0].expected_time)
    assert pickup_us == pytest.approx(START + (in_s or 0) * SECOND, abs=60 * SECOND)
    check(harness)
    assert deliver(harness, "job", in_s or 30).state == pb.JOB_STATE_COMPLETED
    check(harness)


@pytest.mark.parametrize("order", [{}, {"pickup_after": timestamp(START + 600 * SECOND)}])
def test_reports_move_the_estimated_arrival_but_neither_its_promise_nor_what_the_market_learns(order) -> None:
    reporting = market()
    silent = market()
    assign(reporting, **order)
    quoted_us = timestamp_us(assign(silent, **order).arrival.median_time)
    for in_s in 2400, 60, 1500:
        arrival = report(reporting, in_s).arrival
        assert timestamp_us(arrival.median_time) == quoted_us + (in_s - 600) * SECOND
        assert arrival.promise_time == silent.job().arrival.promise_time
    for harness in reporting, silent:
        deliver(harness, "job", 1500)
    assert reporting.market.snapshot().arrivals == silent.market.snapshot().arrivals
    check(reporting)


def test_a_scheduled_delivery_that_is_ready_early_joins_the_queue() -> None:
    harness = market()
    harness.place(kind=DELIVERY, pickup_after=timestamp(START + 3000 * SECOND))
    assert harness.state() == "SCHEDULED"
    report(harness)
    check(harness)
    harness.wait(1)
    harness.round()
    assert harness.state() == "OFFERED"
    check(harness)


def test_a_changed_pickup_time_replaces_estimate_and_report() -> None:
    harness = market()
    pickup = timestamp(START + 900 * SECOND)
    harness.place(kind=DELIVERY)
    report(harness, 3000)
    job = accept(harness, quote(harness, pickup=pb.Pickup(after=pickup)))
    ordered_so = market().place(kind=DELIVERY, pickup_after=pickup)
    for field in "median_time", "promise_time":
        expected_us = timestamp_us(getattr(ordered_so.arrival, field))
        assert timestamp_us(getattr(job.arrival, field)) == pytest.approx(expected_us, abs=60 * SECOND)
    assert not job.HasField("estimated_ready_time")
    assert not job.HasField("ready_time")


def test_strangers_far_times_and_reports_after_the_pickup_are_refused() -> None:
    harness = market()
    assign(harness)
    for by, role in ("eve", "client"), ("ann", "vendor"):
        with pytest.raises(NotYours):
            report(harness, by=by, role=role)
    with pytest.raises(InvalidField, match="QuoteChange"):
        report(harness, 7200)
    harness.progress("PICKED_UP")
    with pytest.raises(WrongState):
        report(harness)


@pytest.mark.parametrize("in_s", [None, 2400])
def test_a_reserved_delivery_keeps_its_courier_after_a_report(in_s: int | None) -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness, kind=DELIVERY)
    until_pickup(harness, 3590)
    confirm(harness)
    until_pickup(harness, 1800)
    report(harness, in_s)
    check(harness)
    until_pickup(harness, 0)
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "bo")
    check(harness)


def with_bundle(**order: object) -> MarketHarness:
    """Return a market whose courier has accepted "other" and "job" together, at one shop."""
    harness = MarketHarness(policy.load("delivery"))
    harness.online()
    for job_id in "other", "job":
        harness.place(job_id, kind=DELIVERY, **order)
    harness.wait(720)
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def test_a_postponed_pickup_neither_delays_other_jobs_nor_keeps_the_courier_for_ever() -> None:
    harness = with_bundle()
    report(harness, 3000)
    plan = queries.courier(harness.market, "bo").plan
    assert [stop.job_id for stop in plan] == ["other", "other", "job", "job"]
    assert timestamp_us(plan[1].expected_time) < timestamp_us(harness.job("other").promise_time)
    check(harness)
    harness.wait(2900)
    with pytest.raises(InvalidField, match="QuoteChange"):
        report(harness, 3000)


@pytest.mark.parametrize(("order", "paid_min"), [({}, 12), ({"pickup_after": timestamp(START + 720 * SECOND)}, 7)])
def test_a_wait_for_several_orders_is_paid_once(order: dict[str, object], paid_min: int) -> None:
    harness = with_bundle(**order)
    for job_id in "other", "job":
        harness.progress("ARRIVED", job_id)
    for job_id, waits_s in ("other", 600), ("job", 120):
        harness.wait(waits_s)
        harness.progress("PICKED_UP", job_id)
    assert waiting(harness.job("other").pay) + waiting(harness.job().pay) == 25 * paid_min
    check(harness)


def test_a_scheduled_delivery_that_is_ready_early_is_not_also_offered_for_reservation() -> None:
    harness = MarketHarness(scheduling('confirm_before = "1800s"'))
    harness.online()
    harness.place(kind=DELIVERY, pickup_after=timestamp(START + 3590 * SECOND))
    report(harness)
    assert [event.WhichOneof("body") for event in harness.wait(0)] == ["job_queued"]


def test_a_trip_that_begins_before_the_estimated_ready_time_counts_for_travel_times() -> None:
    harness = market()
    harness.serve(kind=DELIVERY)
    trips, _ = extract_trips(harness.log)
    assert trips.duration_s.tolist() == [600]


def idle_market(solver: str = "SOLVER_ROUTE_SEARCH") -> MarketHarness:
    """Return a market under "delivery" with an idle courier at the shop."""
    chosen = policy.load("delivery")
    chosen.matching.solver = solver
    harness = MarketHarness(chosen)
    harness.online()
    return harness


@pytest.mark.parametrize("solver", ["SOLVER_ROUTE_SEARCH", "SOLVER_MIN_COST_FLOW"])
def test_an_idle_courier_goes_to_an_unknown_shop_at_once_and_the_market_learns_that_it_is_fast(solver: str) -> None:
    harness = idle_market(solver)
    assert timestamp_us(assign(harness).estimated_ready_time) == START + 720 * SECOND
    deliver(harness, "job", 30)
    assert estimate_s(harness, HERE) < 180
    check(harness)


def test_no_courier_is_sent_at_once_to_a_kitchen_that_is_known_to_be_slow() -> None:
    harness = idle_market()
    assign(harness, "first")
    deliver(harness, "first", 1500)
    harness.place(kind=DELIVERY)
    harness.round()
    assert harness.state() == "QUEUED"


def test_a_scarce_courier_is_not_sent_at_once_to_an_unknown_shop() -> None:
    harness = idle_market()
    for job_id in "abcd":
        harness.place(job_id, kind=DELIVERY)
    harness.round()
    assert not queries.offers(harness.market)


def test_no_courier_is_sent_early_for_a_reported_time() -> None:
    harness = idle_market()
    harness.place(kind=DELIVERY)
    report(harness, 600)
    harness.round()
    assert harness.state() == "QUEUED"


@pytest.mark.parametrize("keep", [False, True])
def test_a_near_deadline_shortens_the_estimate_only_if_rounds_must_keep_it(keep: bool) -> None:
    chosen = policy.load("delivery")
    chosen.matching.promise.keep = keep
    job = MarketHarness(chosen).place(kind=DELIVERY, dropoff_before=timestamp(START + 900 * SECOND))
    assert (timestamp_us(job.estimated_ready_time) < START + 720 * SECOND) == keep

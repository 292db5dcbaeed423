"""Repricing recorded work gives the amounts that a market with the proposed policy posts for the same work."""

import random
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command, CorrectShift
from dispatcher.core.plugins import Plugin, Plugins
from dispatcher.core.times import SECOND
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.repricing.replay import Repricing
from dispatcher.policy.price_parameters import changes_prices, list_unevaluated
from gig.v1 import pb
from tests.sizes import costly
from tests.support.floors import shift_floor
from tests.support.kit import MarketHarness, intervention, north, stop
from tests.support.market.operations import AGREED, BY, to
from tests.support.policies import steady_policy

FLOORS = [
    pb.PayFloor(counts=f"COUNTED_WORK_{counts}", settled=f"SETTLED_BY_{settled}", rates=[rates])
    for counts, settled, rates in (
        ("TRIP", "JOB", {"per_hour": 4000, "per_km_thousandths": 60_000}),
        ("ONLINE", "SHIFT", {"per_hour": 3000}),
        ("ENGAGED", "PAY_PERIOD", {"per_hour": 4500, "per_km_thousandths": 20_000}),
    )
]


@st.composite
def policies(draw: st.DrawFn) -> pb.Policy:
    chosen = steady_policy()
    chosen.matching.sharing.MergeFrom(steady_policy("delivery").matching.sharing)
    chosen.surge.prior_couriers = 0.1
    chosen.surge.balance = 0.01
    chosen.surge.pass_through_basis_points = draw(st.sampled_from([8000, 3000]))
    chosen.tax_basis_points = draw(st.sampled_from([887, 2000]))
    chosen.employment.hourly_wage = draw(st.sampled_from([0, 0, 0, 1500, 1900]))
    chosen.floors.extend(floor for floor in FLOORS if draw(st.booleans()))
    chosen.pay_period.length.seconds = draw(st.sampled_from([7, 14])) * 86_400

    for tariff in (*chosen.fares, *chosen.pays):
        tariff.per_km = draw(st.integers(50, 200))
        tariff.per_stop = tariff.per_parcel = draw(st.sampled_from([0, 70]))
        tariff.waiting_per_minute = draw(st.sampled_from([30, 0, 55]))
        tariff.waiting_free.seconds = draw(st.sampled_from([60, 240]))
    if draw(st.booleans()):
        night = {"name": "night", "from_hour": "20:00", "until_hour": "06:00", "base": 900, "waiting_per_minute": 80}
        chosen.pays.insert(0, type(chosen.pays[0])(kind=pb.JOB_KIND_RIDE, **night))
    return chosen


def wait(harness: MarketHarness, seconds: int) -> None:
    """Let time pass, and meet each deadline when it is due."""
    end_us = harness.now + seconds * SECOND
    while (due_us := harness.market.next_due()) is not None and due_us < end_us:
        harness.wait(max(due_us - harness.now, 1) / SECOND)
    harness.now = end_us


def work_tour(harness: MarketHarness, draw: random.Random, courier_id: str, *, cancels: bool) -> None:
    job_ids = [f"job-{draw.random()}" for _ in range(draw.choice([1, 1, 3]))]
    kind = pb.JOB_KIND_RIDE if len(job_ids) == 1 else pb.JOB_KIND_DELIVERY
    for job_id in job_ids:
        stops = [stop(north(400))] * draw.randint(0, 1)
        harness.place(job_id, job_id, kind=kind, dropoff=north(draw.randint(500, 6000)), stops=stops)
        wait(harness, 60)
        harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))
    for job_id in job_ids:
        harness.do(intervention("assign_job", job_id, assignment=to(courier_id, AGREED), **BY))

    wait(harness, draw.randint(130, 200))
    for job_id in job_ids:
        harness.progress("ARRIVED", job_id, courier_id)
    wait(harness, draw.randint(0, 600))
    if draw.random() < 0.2 and cancels:
        job_id = job_ids.pop()
        harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=job_id)))
    for job_id in job_ids:
        harness.progress("PICKED_UP", job_id, courier_id)

    for job_id in job_ids:
        for job_stop in harness.job(job_id).stops[1:]:
            wait(harness, draw.randint(200, 900))
            harness.progress("ARRIVED", job_id, courier_id, job_stop.stop_id)
            wait(harness, draw.randint(0, 400))
            harness.progress("COMPLETED", job_id, courier_id, job_stop.stop_id)


def work_month(chosen: pb.Policy, seed: int, *, cancels: bool = True) -> list[pb.Event]:
    """Return the log of a month whose work depends only on the seed."""
    harness = MarketHarness(chosen)
    draw = random.Random(seed)
    for courier_id in draw.choices(["bo", "cy"], k=4):
        harness.online(courier_id)
        for _ in range(2):
            work_tour(harness, draw, courier_id, cancels=cancels)
        harness.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))
        wait(harness, draw.randint(3600, 8 * 86_400))

    wait(harness, 14 * 86_400)
    harness.place("last")
    return harness.log


def sum_posted(log: list[pb.Event]) -> Counter[str]:
    """Return each courier's pay, and the balances of the clients and the platform."""
    sums = Counter[str]()
    for event in log:
        body = getattr(event, event.WhichOneof("body"))
        for leg in body.postings.legs if hasattr(body, "postings") else ():
            is_courier = leg.account == pb.ACCOUNT_COURIER
            sums[leg.holder_id if is_courier else pb.Account.Name(leg.account)] += leg.minor_units
    del sums["ACCOUNT_TAX"]
    return sums


def read_side(preview: pb.PolicyPreview, side: str) -> Counter[str]:
    pay = {row.courier_id: getattr(row.pay, side) for row in preview.couriers}
    return Counter(pay, ACCOUNT_CLIENT=-getattr(preview.fares, side), ACCOUNT_PLATFORM=getattr(preview.margin, side))


def reprice(log: list[pb.Event], proposed: pb.Policy, start_us: int = 0) -> pb.PolicyPreview:
    *_, current = (event.policy_set.policy for event in log if event.HasField("policy_set"))
    repricing = Repricing(Market.new(), current, proposed, start_us)
    for event in log:
        repricing.add(event)
    return repricing.finish()


@costly()
@given(policies(), st.integers(0, 1000), st.floats(0, 0.99))
def test_the_policy_in_force_reproduces_the_posted_amounts_from_any_start(
    chosen: pb.Policy, seed: int, skipped: float
) -> None:
    log = work_month(chosen, seed)
    start_s = log[int(skipped * len(log))].time.seconds

    preview = reprice(log, chosen, start_s * SECOND)

    posted = sum_posted([event for event in log if event.time.seconds >= start_s])
    assert read_side(preview, "before") == read_side(preview, "after") == posted
    assert preview.repriced_jobs == preview.completed_jobs
    assert any(event.job_placed.job.surge.multiplier_percent > 100 for event in log)


@costly()
@given(policies(), policies(), policies(), st.integers(0, 1000))
def test_each_side_is_what_a_market_with_that_policy_posts_whatever_was_actually_paid(
    earlier: pb.Policy, current: pb.Policy, proposed: pb.Policy, seed: int
) -> None:
    harness = MarketHarness.after(work_month(earlier, seed, cancels=False))
    harness.do(Command(pb.SetPolicyRequest(policy=current, operator_id="olu")))

    unchanged = [event.SerializeToString() for event in harness.log]

    preview = reprice(harness.log, proposed)

    assert [event.SerializeToString() for event in harness.log] == unchanged
    assert read_side(preview, "before") == sum_posted(work_month(current, seed, cancels=False))
    assert read_side(preview, "after") == sum_posted(work_month(proposed, seed, cancels=False))


def work_hour(harness: MarketHarness) -> list[pb.Event]:
    """Let Bo work for an hour, with one ride of 6 km and 1,091 s: $2.00 + $6.60 + $6.91 = $15.51."""
    harness.online()
    harness.serve(f"job-{harness.now}", dropoff=north(5000), trip_s=3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    return harness.log


def test_a_rate_cut_and_a_new_floor_match_hand_calculations() -> None:
    log = work_hour(MarketHarness())
    proposed = steady_policy()
    proposed.pays[0].per_km = 100

    (bo,) = reprice(log, proposed).couriers
    assert (bo.pay.before, bo.pay.after, bo.worked.seconds) == (1551, 1551 - 6 * 10, 3600)

    proposed.floors.append(shift_floor(2000))
    preview = reprice(log, proposed)
    assert (preview.couriers[0].pay.after, preview.margin.after - preview.margin.before) == (2000, -449)


def test_a_new_floor_counts_before_its_pay_period_has_ended() -> None:
    proposed = steady_policy()
    proposed.floors.append(FLOORS[2])
    assert reprice(work_hour(MarketHarness()), proposed).couriers[0].pay.after == 4500 + 6 * 20


@pytest.mark.parametrize(("floor", "guaranteed"), [(FLOORS[1], 3000), (FLOORS[2], 4500 + 6 * 20)])
def test_removing_a_floor_is_a_loss_before_its_top_up_is_paid(floor: pb.PayFloor, guaranteed: int) -> None:
    current = steady_policy()
    current.floors.append(floor)
    still_online = work_hour(MarketHarness(current))[:-1]

    (bo,) = reprice(still_online, steady_policy()).couriers

    assert (bo.pay.before, bo.pay.after) == (guaranteed, 1551)


def test_a_cut_after_a_larger_raise_is_a_loss() -> None:
    harness = MarketHarness()
    work_hour(harness)
    raised = steady_policy()
    raised.pays[0].base += 100
    harness.do(Command(pb.SetPolicyRequest(policy=raised, operator_id="olu")))

    cut = steady_policy()
    cut.pays[0].base += 90

    preview = reprice(work_hour(harness), cut)

    assert (preview.couriers[0].pay.before, preview.couriers[0].pay.after) == (2 * 1651, 2 * 1641)
    assert (preview.policy_changes, preview.repriced_jobs) == (1, 2)

    del cut.pays[0]
    (bo,) = reprice(harness.log, cut).couriers
    assert bo.pay.before == bo.pay.after == 1551 + 1651
    assert list_unevaluated(raised, cut) == ["pays"]


def test_a_metered_ride_keeps_its_fare_when_only_pay_changes() -> None:
    def ride(chosen: pb.Policy) -> list[pb.Event]:
        harness = MarketHarness(chosen)
        harness.assign()
        harness.progress("PICKED_UP")
        harness.do(Command(pb.RepriceRideRequest(courier_id="bo", job_id="job", meter_minor_units=930)))
        harness.progress("COMPLETED")
        return harness.log

    metered = steady_policy()
    metered.payments.taximeter = True
    log = ride(metered)
    metered.pays[0].base += 100

    assert read_side(reprice(log, metered), "after") == sum_posted(ride(metered)) != sum_posted(log)


def test_cancellations_and_prices_from_a_plugin_are_kept_and_counted() -> None:
    harness = MarketHarness(plugins=Plugins(pricing=Plugin.load("pricing", lambda _: (3000, 2000))))
    work_hour(harness)
    harness.assign()
    harness.wait(200)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    proposed = steady_policy()
    proposed.pays[0].base = 0

    preview = reprice(harness.log, proposed)

    assert preview.couriers[0].pay.after == 2000 + 500
    kept = {row.reason: row.count for row in preview.kept}
    assert kept == {pb.KEPT_REASON_CANCELLATION: 1, pb.KEPT_REASON_NO_TARIFF: 1}


def test_a_delivery_that_is_taken_back_pays_nothing_under_either_policy() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve(kind=pb.JOB_KIND_DELIVERY)
    harness.do(intervention("take_back_delivery", "job", **BY))
    proposed = steady_policy()
    proposed.pays[1].base = 0

    preview = reprice(harness.log, proposed)

    assert (preview.couriers[0].pay.after, preview.repriced_jobs) == (0, 0)


def with_wage(wage: int) -> pb.Policy:
    return policy.apply_changes(steady_policy(), f"employment.hourly_wage = {wage}")


def test_an_open_shift_earns_the_wage_that_replaces_its_job_pay() -> None:
    still_online = work_hour(MarketHarness())[:-1]
    (bo,) = reprice(still_online, with_wage(1800)).couriers
    assert (bo.pay.before, bo.pay.after) == (1551, 1800)


def test_a_corrected_timesheet_is_repriced_at_the_new_wage() -> None:
    harness = MarketHarness(with_wage(1800))
    shift = work_hour(harness)[-1].courier_offline.shift
    times = {"start_time": shift.start_time, "end_time": {"seconds": shift.start_time.seconds + 600}}
    asked = pb.CorrectShiftRequest(courier_id="bo", shift_id=shift.shift_id, **times, **BY)
    harness.do(Command(CorrectShift(operator_id="olu", asked=asked, shifts=(shift,), until_us=harness.now)))

    (bo,) = reprice(harness.log, with_wage(900)).couriers

    assert (bo.pay.before, bo.pay.after, bo.worked.seconds) == (300, 150, 600)


def test_a_matching_weight_is_named_as_not_evaluated() -> None:
    current = queries.policy(MarketHarness().market)
    proposed = steady_policy()
    proposed.matching.weights.job_age = 3
    assert not changes_prices(current, proposed)

    proposed.pays[0].base += 1
    assert changes_prices(current, proposed)
    assert list_unevaluated(current, proposed) == ["matching.weights.job_age"]

"""Money counts in the time that it pays for. The stateful models check the totals against the ledger."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command, CorrectShift
from dispatcher.core.times import DAY_US, HOUR_US, SECOND, timestamp
from dispatcher.measures import Window
from dispatcher.measures.catalogue.monetisation.hourly_earnings import hourly_earnings_online
from dispatcher.measures.catalogue.monetisation.net_earnings import below_floor
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import intervention, north
from tests.support.market.operations import BY
from tests.support.measures.days import generate_day
from tests.support.measures.ledger import check_accruals
from tests.support.measures.open_work import replay_state
from tests.support.measures.watched import WatchedMarket
from tests.support.phones import PhoneBench

CREW = [f"courier-{number}" for number in range(10)]
WAGE = {"employment": {"hourly_wage": 1800}}


def floor(settled: str, per_hour: int = 2000, counts: str = "ONLINE") -> dict:
    rule = {"counts": f"COUNTED_WORK_{counts}", "settled": f"SETTLED_BY_{settled}", "rates": [{"per_hour": per_hour}]}
    return {"floors": [rule], "pay_period": {"length": "86400s"}}


def sum_current(market: WatchedMarket) -> tuple[float, float]:
    """Return the exported pay and online hours."""
    return sum(market.metric("gig_pay_minor").values()), sum(market.metric("gig_courier_time_seconds").values()) / 3600


def adjust_pay(market, amount: int, **more: object) -> str:
    (event,) = market.do(intervention("adjust_pay", "bo", adjustment={"minor_units": amount, **more}, **BY))
    return event.operator_acted.decision_id


def test_a_generated_day_accounts_for_all_of_its_money() -> None:
    log = generate_day(0).log
    check_accruals(log, replay_state(log))


def test_a_job_accrues_until_its_expected_end_and_its_posting_replaces_that() -> None:
    market = WatchedMarket({"tax_basis_points": 2500})
    market.online()
    job = market.start_ride(metres=9000)
    (expected,) = [times for event in market.log for times in event.offer_answered.expected]
    length_s = expected.dropoff_time.seconds - market.now // SECOND
    pay = job.pay.total.minor_units

    market.wait(length_s / 3)
    assert market.metric("gig_pay_minor")["in_progress"] == pytest.approx(pay / 3, abs=1)
    assert market.metric("gig_net_fares_minor")[""] == pytest.approx(0.8 * job.fare.total.minor_units / 3, abs=1)

    market.wait(length_s)
    assert market.metric("gig_pay_minor")["in_progress"] == pay

    market.progress("COMPLETED", job.job_id)
    assert (market.metric("gig_pay_minor")["in_progress"], sum_current(market)[0]) == (0, pay)
    assert market.metric("gig_earlier_work_minor") == {"pay": 0, "fares": 0}


def test_a_per_job_floor_accrues_with_the_job() -> None:
    market = WatchedMarket({"floors": floor("JOB", 9000, "TRIP")["floors"]})
    market.online()
    market.start_ride(metres=9000)
    market.wait(600)
    assert sum_current(market)[0] == pytest.approx(9000 / 6, rel=0.05)


@pytest.mark.parametrize("settled", ["SHIFT", "PAY_PERIOD"])
def test_guaranteed_couriers_earn_the_floor_in_every_window_and_in_the_weekly_figures(settled: str) -> None:
    market = WatchedMarket(floor(settled))
    for courier_id in CREW:
        market.online(courier_id)

    market.wait(1200)
    market.ride(*CREW, seconds=60 * 7)
    for _ in range(8):  # over midnight, when the pay period is settled
        market.wait(1200)
        pay, hours = sum_current(market)
        assert pay / hours == pytest.approx(2000, abs=1)
        assert hourly_earnings_online(market.read())["p50"] == pytest.approx(2000, abs=1)

    assert below_floor(market.read())["gross"] == 0
    for courier_id in CREW:
        market.offline(courier_id)
    assert market.metric("gig_earlier_work_minor")["pay"] == 0


@pytest.mark.parametrize(("per_hour", "earlier"), [(3000, 1000), (1000, 0)])
def test_a_changed_floor_does_not_move_the_pay_for_earlier_hours_into_the_present(per_hour: int, earlier: int) -> None:
    market = WatchedMarket(floor("SHIFT"))
    market.online()
    market.wait(3600)
    market.publish(floor("SHIFT", per_hour))
    market.wait(1800)
    market.offline()

    # The highest floor of a shift applies to all of it.
    assert sum_current(market)[0] == 2000 + max(per_hour, 2000) / 2
    assert market.metric("gig_earlier_work_minor")["pay"] == earlier


def test_a_shift_added_for_last_month_is_money_for_earlier_work() -> None:
    market = WatchedMarket(WAGE)
    market.online()
    market.wait(1800)
    start_us = market.now - 30 * DAY_US
    times = {"start_time": timestamp(start_us), "end_time": timestamp(start_us + 8 * HOUR_US)}
    asked = pb.CorrectShiftRequest(courier_id="bo", **times, **BY)
    market.do(Command(CorrectShift(operator_id="olu", asked=asked, shifts=(), until_us=market.now - HOUR_US)))

    assert sum_current(market) == (900, 0.5)
    assert market.metric("gig_earlier_work_minor")["pay"] == 8 * 1800
    assert market.read().records.couriers["bo"].this_week().earned == 900


def test_a_shift_end_that_is_reported_late_leaves_the_wage_of_the_others_unchanged() -> None:
    market = WatchedMarket(WAGE)
    market.online()
    market.online("cy")
    market.wait(7200)
    before = sum_current(market)
    market.offline(offline=pb.GoOffline(occurred_time=timestamp(market.now - HOUR_US)))
    market.wait(900)

    pay, hours = sum_current(market)
    assert (pay - before[0], hours - before[1]) == (450, 0.25)
    assert market.metric("gig_earlier_work_minor")["pay"] == -1800


def test_a_refund_and_a_bonus_are_money_for_earlier_work() -> None:
    market = WatchedMarket({"tax_basis_points": 2500})
    market.online()
    (job,) = market.ride("bo")
    before = market.metric("gig_pay_minor"), market.metric("gig_net_fares_minor")
    market.do(intervention("refund", job.job_id, refund_minor_units=500, **BY))
    adjust_pay(market, 700)

    assert (market.metric("gig_pay_minor"), market.metric("gig_net_fares_minor")) == before
    assert market.metric("gig_earlier_work_minor") == {"pay": 700, "fares": pytest.approx(-400, abs=1)}
    assert market.read().records.couriers["bo"].this_week().earned == job.pay.total.minor_units + 700


def test_a_clawback_counts_in_the_window_and_the_week_of_what_it_takes_back() -> None:
    market = WatchedMarket()
    market.online()
    (job,) = market.ride("bo")
    bonus_id = adjust_pay(market, 700)
    market.offline()
    first_day = Window(0, market.now)

    market.wait(7 * 86_400)
    market.online()
    adjust_pay(market, -300, corrected_decision_id=bonus_id)

    def earned_in(window: Window) -> int:
        return compute_reading(market.log, window).records.couriers["bo"].earned

    assert earned_in(first_day) == job.pay.total.minor_units + 400
    assert earned_in(Window(first_day.end_us + 1)) == 0
    assert market.read().records.couriers["bo"].this_week().earned == 0


def test_released_pay_counts_in_the_window_of_its_job() -> None:
    bench = PhoneBench(policy.load("plain"))
    bench.online()
    bench.accept(dropoff=north(9000))
    window = Window(0, bench.now)
    for step in ("ARRIVED", "PICKED_UP"):
        bench.progress(step)
    bench.stay(900)
    bench.progress("FAILED", reason="the rider got out")
    assert bench.held() > 0

    bench.stay(3600)
    for review in bench.reviews():
        bench.do(Command(pb.ClaimReviewRequest(review_id=review.review_id, reviewer_id="ria")))
        decision = {"review_id": review.review_id, "reviewer_id": "ria", "reason": "the trip did take place"}
        bench.do(Command(pb.DecideReviewRequest(outcome=pb.REVIEW_OUTCOME_OVERTURNED, **decision)))

    assert bench.held() == 0
    assert compute_reading(bench.log, window).records.couriers["bo"].earned == bench.balances()[0] > 0
    bench.check_replays()


def test_a_rate_that_starts_during_a_shift_accrues_from_midnight() -> None:
    changes = floor("SHIFT")
    changes["floors"][0]["rates"].append({"first_day": "2023-11-15", "per_hour": 3000})
    market = WatchedMarket(changes)
    market.wait(2800)  # until 23:00
    market.online()
    market.wait(3 * 3600)

    assert sum_current(market) == (2000 + 2 * 3000, 3)
    market.offline()
    assert market.metric("gig_earlier_work_minor")["pay"] == 1000


@pytest.mark.parametrize(("end_s", "share_this_week"), [(-60, 0), (120, 1 / 6)])
def test_a_job_over_the_end_of_a_week_is_split_by_the_time_it_really_took(end_s: int, share_this_week: float) -> None:
    market = WatchedMarket()
    week_end_us = market.read().records.week_end_us
    market.wait((week_end_us - market.now) / SECOND - 600)
    market.online()
    job = market.start_ride(metres=20_000)
    market.wait(720)
    market.progress("COMPLETED", job.job_id, occurred_time=timestamp(week_end_us + end_s * SECOND))

    earned = market.read().records.couriers["bo"].this_week().earned
    assert earned == pytest.approx(share_this_week * job.pay.total.minor_units, abs=1)

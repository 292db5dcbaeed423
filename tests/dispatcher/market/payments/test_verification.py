"""Money that the courier's positions support is paid at once. The rest is held until a human decides."""

import json
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, duration, timestamp
from dispatcher.market import Market
from dispatcher.market.state.changes import ASKED
from dispatcher.pricing.floors import PAY_PERIOD
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import OVERTURNED, UPHELD, contest, decide, decision_of
from tests.support.kit import HERE, THERE, LatLng, intervention, north, place_at, stop
from tests.support.phones import PhoneBench, between
from tests.support.policies import steady_policy

# 5.6 km and 1.1 km from HERE.
FAR = (40.80, -73.98)
NEAR = (40.74, -73.98)
SEA = (0.0, -30.0)
# The pay for 200 m of the trip to FAR.
STEP = 62
DELIVERY = pb.JOB_KIND_DELIVERY


def accepted(preset: str = "plain", at: LatLng = HERE, **more: object) -> PhoneBench:
    harness = PhoneBench(steady_policy(preset))
    harness.online(at=at)
    harness.accept(**{"dropoff": FAR, **more})
    return harness


def picked_up(preset: str = "plain", at: LatLng = HERE, toll: int = 0, **more: object) -> PhoneBench:
    harness = accepted(preset, at, **more)
    harness.progress("PICKED_UP")
    if toll:
        harness.do(
            Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=toll))
        )
    return harness


def lose_contact(harness: PhoneBench) -> None:
    harness.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(harness.now))))
    harness.wait(3 * 3600)
    harness.do(Command(commands.EndLostJobs(courier_id="bo")))


# --- Failed jobs


@given(st.floats(0.05, 0.9) | st.sampled_from([0.0, 1.0]), st.booleans())
def test_the_pay_of_a_failed_job_follows_the_distance_driven_also_across_a_restart(share: float, restart: bool) -> None:
    harness = picked_up()
    harness.drive(between(HERE, FAR, share / 2), 300)
    if restart:
        harness.restart()
    harness.drive(between(HERE, FAR, share), 300)
    harness.progress("FAILED")
    job = harness.job()
    (paid, charged) = harness.balances()
    assert paid == pytest.approx(share * job.pay.total.minor_units, abs=STEP)
    assert paid + harness.held() == job.pay.total.minor_units
    assert charged == (job.fare.total.minor_units if share == 1 else 0)
    assert (job.money.pay_minor_units, job.money.held_minor_units) == (paid, harness.held())
    assert bool(harness.reviews()) == (share < 1)
    assert Market.restore(harness.market.snapshot()).snapshot() == Market.replay(harness.log).snapshot()


def test_a_phone_need_not_send_a_position_at_the_very_end() -> None:
    harness = picked_up()
    harness.drive(between(HERE, FAR, 0.85), 510)
    harness.wait(90)
    harness.progress("FAILED")
    assert not harness.reviews()


def jump(harness: PhoneBench) -> None:
    harness.drive(FAR, 1)
    harness.stay(60)


def pace(harness: PhoneBench) -> None:
    for _ in range(10):
        harness.drive(between(HERE, FAR, 0.03), 120)
        harness.drive(HERE, 120)


@pytest.mark.parametrize(
    ("at", "move"),
    [
        (HERE, jump),
        (HERE, pace),
        (HERE, lambda harness: harness.drive(NEAR, 600)),
        (HERE, lambda harness: (harness.restart(), harness.stay(600))),
        (THERE, lambda harness: harness.stay(3 * 3600)),
    ],
)
def test_jumps_pacing_and_standing_still_are_no_trip(at: LatLng, move: Callable[[PhoneBench], object]) -> None:
    harness = picked_up(at=at, toll=500)
    move(harness)
    harness.progress("FAILED")
    assert harness.balances() == (0, 0)
    assert harness.held() == harness.job().pay.total.minor_units + 500


def test_a_short_dash_does_not_count_as_the_whole_trip() -> None:
    harness = picked_up()
    harness.drive(between(HERE, FAR, 0.04), 6)
    harness.wait(150)
    harness.progress("FAILED")
    assert harness.balances()[0] <= STEP


def test_a_drop_off_that_moves_to_a_waiting_courier_is_no_trip() -> None:
    harness = picked_up(at=THERE, dropoff=HERE)
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=pb.Dropoff(place=place_at(THERE)))))
    harness.do(Command(pb.ChangeJobRequest(client_id="ann", job_id="job", change_id=harness.job().change.change_id)))
    if harness.job().change.state == ASKED:
        answer = pb.ChangeAnswer(job_id="job", change_id=harness.job().change.change_id, answer="ANSWER_ACCEPT")
        harness.do(Command(pb.AnswerChangeRequest(courier_id="bo", answer=answer)))
    assert harness.job().stops[-1].place == place_at(THERE)
    harness.stay(600)
    harness.progress("FAILED")
    assert harness.balances() == (0, 0)


def test_a_drive_before_the_job_is_no_trip() -> None:
    harness = PhoneBench(policy.load("plain"))
    harness.online()
    harness.drive(NEAR, 120)
    harness.accept(dropoff=NEAR)
    harness.progress("PICKED_UP")
    harness.stay(60)
    harness.progress("FAILED")
    assert harness.balances() == (0, 0)


@pytest.mark.parametrize("drives", [True, False])
@pytest.mark.parametrize("returns", [True, False])
def test_a_failed_job_charges_its_client_only_for_stops_that_the_courier_drove_to(drives: bool, returns: bool) -> None:
    harness = picked_up(kind=DELIVERY, stops=[] if returns else [stop(FAR)], dropoff=FAR if returns else HERE)
    harness.drive(FAR if drives else HERE, 900)
    if returns:
        harness.progress("FAILED", nobody_there=True)
    else:
        harness.progress("COMPLETED", stop=1)
    harness.progress("COMPLETED" if returns else "FAILED", goods_left=not returns, reason="in the depot")
    assert [bool(amount) for amount in harness.balances()] == [drives, drives]
    decide(harness, harness.reviews()[-1].review_id, outcome=OVERTURNED)
    money = harness.job().money
    assert harness.balances() == (harness.job().pay.total.minor_units, money.fare_minor_units)


def test_hours_of_ordered_time_in_a_failed_job_are_held() -> None:
    harness = picked_up(kind=DELIVERY, dropoff=NEAR, dropoff_service_time=duration(5 * 3600 * SECOND))
    harness.drive(NEAR, 200)
    harness.stay(5 * 3600)
    harness.progress("FAILED", goods_left=True, reason="in the depot")
    assert harness.held() > 3 * harness.balances()[0] > 0


@pytest.mark.parametrize("reports", [True, False])
def test_a_round_trip_that_fails_at_its_end_is_paid_at_once(reports: bool) -> None:
    harness = picked_up(stops=[stop(FAR)], dropoff=HERE, toll=250)
    harness.drive(FAR, 900)
    if reports:
        harness.progress("COMPLETED", stop=1)
        harness.restart()
    harness.drive(HERE, 900)
    harness.progress("FAILED")
    assert harness.balances()[0] == harness.job().pay.total.minor_units + 250
    assert not harness.reviews()


def test_ordered_time_that_has_not_passed_is_held() -> None:
    harness = picked_up(kind=DELIVERY, stops=[stop(NEAR, service_time=duration(3 * 3600 * SECOND))], dropoff=NEAR)
    harness.drive(NEAR, 200)
    harness.progress("FAILED", goods_left=True, reason="in the depot")
    assert harness.held() > 4 * harness.balances()[0] > 0


@pytest.mark.parametrize("share", [0.0, 0.5])
def test_lost_contact_pays_the_distance_driven(share: float) -> None:
    harness = picked_up()
    harness.drive(between(HERE, FAR, share), 600)
    lose_contact(harness)
    pay = harness.job().pay.total.minor_units
    assert harness.balances()[0] == pytest.approx(share * pay, abs=STEP)
    assert harness.balances()[0] + harness.held() == pay


def test_a_job_that_an_operator_ends_is_paid_in_full_without_its_expenses() -> None:
    harness = picked_up(toll=500)
    harness.do(intervention("cancel_job", "job", operator_id="olu", reason="flat tyre"))
    assert (harness.balances(), harness.held()) == ((harness.job().pay.total.minor_units, 0), 500)


# --- Waiting and cancellations


@pytest.mark.parametrize("dropoff", [THERE, north(150)])
def test_a_wait_at_a_restaurant_is_paid_at_once(dropoff: LatLng) -> None:
    harness = accepted(at=NEAR, kind=DELIVERY, dropoff=dropoff)
    harness.drive(HERE, 250)
    harness.progress("ARRIVED")
    harness.stay(2400)
    harness.progress("PICKED_UP")
    harness.drive(dropoff, 300)
    harness.progress("COMPLETED")
    paid, charged = harness.balances()
    assert paid == harness.job().pay.total.minor_units > charged
    assert not harness.reviews()


def test_waiting_of_a_courier_who_is_elsewhere_is_charged_and_paid_only_after_a_review() -> None:
    harness = accepted(at=NEAR)
    fare = harness.job().fare.total.minor_units
    pay = harness.job().pay.total.minor_units
    harness.progress("ARRIVED")
    harness.stay(1200)
    harness.drive(HERE, 120)
    harness.progress("PICKED_UP")
    harness.drive(FAR, 900)
    harness.progress("COMPLETED")
    assert harness.balances() == (pytest.approx(pay, abs=40), pytest.approx(fare, abs=40))
    decide(harness, harness.reviews()[-1].review_id, outcome=OVERTURNED)
    job = harness.job()
    assert harness.balances() == (job.pay.total.minor_units, job.fare.total.minor_units)
    assert harness.balances() == (job.money.pay_minor_units, job.money.fare_minor_units)


@pytest.mark.parametrize(("arrival", "stop_number"), [("ARRIVED", 1), ("ARRIVED_AT_DROPOFF", 0)])
def test_waiting_at_a_later_stop_needs_the_courier_there(arrival: str, stop_number: int) -> None:
    harness = picked_up(stops=[stop(FAR)] * stop_number)
    quoted = harness.job().pay.total.minor_units, harness.job().fare.total.minor_units
    harness.progress(arrival, stop=stop_number)
    harness.drive(FAR, 900)
    if stop_number:
        harness.progress("COMPLETED", stop=stop_number)
    harness.progress("COMPLETED")
    assert harness.job().fare.total.minor_units > quoted[1] + 400
    assert harness.balances() == pytest.approx(quoted, abs=100)


def test_a_tunnel_before_a_stop_costs_no_review() -> None:
    harness = picked_up()
    harness.drive(between(HERE, FAR, 0.8), 900)
    harness.wait(120)
    harness.progress("ARRIVED_AT_DROPOFF")
    harness.wait(240)
    harness.move(FAR)
    harness.progress("COMPLETED")
    assert harness.balances() == (harness.job().pay.total.minor_units, harness.job().fare.total.minor_units)


def test_a_client_pays_for_hours_of_parking_at_the_drop_off_only_after_a_review() -> None:
    harness = picked_up()
    quoted = harness.job().pay.total.minor_units, harness.job().fare.total.minor_units
    harness.drive(FAR, 900)
    harness.progress("ARRIVED_AT_DROPOFF")
    harness.stay(3 * 3600)
    harness.progress("COMPLETED")
    assert harness.balances() == quoted


@pytest.mark.parametrize("client_cancels", [True, False])
@pytest.mark.parametrize(("at", "fee"), [(HERE, 500), (NEAR, 0), (None, 0)])
def test_an_arrival_costs_a_fee_only_if_it_is_true(at: LatLng | None, fee: int, client_cancels: bool) -> None:
    harness = accepted(at=at or NEAR)
    harness.progress("ARRIVED")
    if at is None:  # the phone sends no positions
        harness.restart()
        harness.wait(400)
    else:
        harness.stay(400)
    if client_cancels:
        harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    else:
        harness.progress("NO_SHOW")
    assert (harness.balances(), harness.held()) == ((fee, fee), 500 - fee)


@pytest.mark.parametrize("is_no_show", [False, True])
@pytest.mark.parametrize("stays", [True, False])
def test_a_long_wait_before_a_cancellation_is_paid_to_a_courier_who_stays(is_no_show: bool, stays: bool) -> None:
    harness = accepted(at=NEAR)
    harness.drive(HERE, 200)
    harness.progress("ARRIVED")
    harness.drive(HERE if stays else NEAR, 120)
    harness.stay(1800)
    harness.progress("NO_SHOW") if is_no_show else harness.do(
        Command(pb.CancelJobRequest(client_id="ann", job_id="job"))
    )
    assert harness.balances() == ((30 * 35, 500) if stays else (0, 0))
    assert harness.balances()[0] + harness.held() == 30 * 35


@pytest.mark.parametrize(("share", "paid"), [(0.0, 0), (0.5, 300)])
def test_the_platform_compensates_a_late_courier_who_has_set_out(share: float, paid: int) -> None:
    harness = accepted(at=NEAR)
    harness.drive(between(NEAR, HERE, share), 900)
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    assert (harness.balances(), harness.held()) == ((paid, 0), 0)


def test_the_compensation_of_a_late_courier_without_gps_is_held_for_review() -> None:
    harness = accepted(at=NEAR)
    harness.now += 900 * SECOND
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    assert (harness.balances(), harness.held()) == ((0, 0), 300)


# --- Floors

SQUARE = [[[-74.1, 40.7], [-73.9, 40.7], [-73.9, 40.78], [-74.1, 40.78], [-74.1, 40.7]]]
AREA = {"type": "Feature", "properties": {"name": "city", "rule": "service_area"}}
ZONES = json.dumps(
    {"type": "FeatureCollection", "features": [{**AREA, "geometry": {"type": "Polygon", "coordinates": SQUARE}}]}
)


@pytest.mark.parametrize(
    ("zones", "away", "hours", "held"),
    [(ZONES, FAR, 1, 1650), (ZONES, FAR, 0.05, 0), ("", SEA, 1, 1650), ("", FAR, 1, 0)],
)
def test_the_hourly_floor_outside_the_service_area_is_held(zones: str, away: LatLng, hours: float, held: int) -> None:
    harness = PhoneBench(policy.load("city"), zones)
    harness.place()
    harness.online(at=away)
    harness.stay(hours * 1800)
    harness.restart()
    harness.stay(hours * 1800)
    harness.move(HERE)
    harness.stay(3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert (harness.balances()[0], harness.held()) == (pytest.approx((1 + hours) * 1650 - held, abs=1), held)


def test_a_monthly_floor_for_the_time_away_in_an_earlier_shift_is_held() -> None:
    chosen = policy.load("city")
    chosen.floors[0].settled = PAY_PERIOD
    harness = PhoneBench(chosen, ZONES)
    for place in FAR, HERE:
        harness.online(at=place)
        harness.stay(3600)
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        harness.restart()
    harness.wait(31 * 86_400)
    assert (harness.balances()[0], harness.held()) == (1650, 1650)


def test_the_hourly_floor_of_a_vehicle_without_capacity_is_held() -> None:
    harness = PhoneBench(policy.load("city"))
    harness.online(capacity=pb.Load(weight_grams=1))
    harness.stay(3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert (harness.balances()[0], harness.held()) == (0, 1650)
    decide(harness, harness.reviews()[0].review_id, outcome=OVERTURNED)
    assert (harness.balances()[0], harness.held()) == (1650, 0)


@pytest.mark.parametrize("preset", ["city", "prop22"])
def test_a_floor_does_not_pay_held_pay_again(preset: str) -> None:
    harness = picked_up(preset)
    harness.stay(600)
    harness.progress("FAILED")
    pay = harness.job().pay.total.minor_units
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(15 * 86_400)
    assert (harness.balances()[0], harness.held()) == (0, pay)


@pytest.mark.parametrize("drives", [True, False])
def test_the_floor_for_engaged_time_needs_a_trip(drives: bool) -> None:
    harness = picked_up("prop22", kind=DELIVERY)
    harness.drive(FAR if drives else HERE, 3600)
    harness.progress("COMPLETED")
    top_up = harness.wait(15 * 86_400)[0].period_settled.top_up.minor_units
    assert top_up > 0
    assert harness.held() == (0 if drives else top_up)


@pytest.mark.parametrize("later_preset", ["prop22", "plain"])
@pytest.mark.parametrize("reports_late", [False, True])
def test_the_floor_for_engaged_time_does_not_pay_for_a_silent_phone(later_preset: str, reports_late: bool) -> None:
    harness = picked_up("prop22", dropoff=NEAR)
    harness.drive(NEAR, 600)
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=policy.load(later_preset))))
    if reports_late:
        harness.wait(3600)
        harness.progress("COMPLETED")
    else:
        lose_contact(harness)
    harness.wait(15 * 86_400)

    # At most the drive and the 10 minutes that the last fix covers, at 120 % of $15.50 an hour, and a mile at $0.34.
    assert 0 < harness.balances()[0] <= 1860 * 20 // 60 + 34
    assert harness.held() > 1000


@pytest.mark.parametrize(("silent_s", "is_held"), [(0, False), (3000, True)])
def test_trip_time_that_only_a_late_report_makes_is_held(silent_s: int, is_held: bool) -> None:
    harness = accepted("nyc-tlc", dropoff=NEAR)
    claimed = timestamp(harness.now)
    harness.wait(silent_s)
    harness.drive(NEAR, 600)
    harness.progress("PICKED_UP", occurred_time=claimed)
    (event, *_) = harness.progress("COMPLETED")
    assert event.job_completed.top_up.minor_units
    assert bool(harness.held()) == is_held


# --- Reviews


@pytest.mark.parametrize("first", [OVERTURNED, UPHELD])
def test_a_review_or_a_later_contest_releases_held_money(first: int) -> None:
    harness = picked_up(toll=500)
    harness.progress("FAILED")
    pay = harness.job().pay.total.minor_units
    (review,) = harness.reviews()
    events = decide(harness, review.review_id, outcome=first)
    if first == UPHELD:
        assert harness.balances() == (0, 0)
        assert harness.job().money == pb.JobMoney(refused_minor_units=pay + 500)
        flag = decision_of(harness, review.decision_id)
        decide(harness, contest(harness, flag, upheld=events[-1].review_decided.review), "rob", OVERTURNED)
    assert harness.balances() == (pay + 500, 500)
    assert harness.job().money == pb.JobMoney(pay_minor_units=pay, platform_minor_units=-pay, expenses_minor_units=500)


def test_pay_that_an_older_log_holds_without_postings_is_released() -> None:
    harness = picked_up("prop22")
    harness.stay(600)
    failed, *_ = harness.progress("FAILED")
    failed.job_failed.ClearField("postings")
    failed.job_failed.ClearField("unproven_basis_points")
    harness.market = Market.replay(harness.log)
    pay = harness.job().pay.total.minor_units
    assert harness.job().money.held_minor_units == pay
    decide(harness, harness.reviews()[0].review_id, outcome=OVERTURNED)
    harness.wait(15 * 86_400)
    assert harness.balances() == (pay, 0)


def test_each_held_pay_has_its_own_review_in_which_the_courier_is_heard() -> None:
    harness = picked_up(dropoff=THERE)
    harness.progress("FAILED")
    harness.accept("second")
    for step in ("PICKED_UP", "FAILED"):
        harness.progress(step, "second")
    first, second = harness.reviews()
    flag = decision_of(harness, first.decision_id)
    assert flag.sentence == (
        "A payment for job job is on hold because GPS data doesn't confirm 1.4 km of the trip. Pay on hold: $5.77. "
        "A reviewer will check this and decide whether you get the money."
    )
    harness.do(Command(commands.ContestDecision(decision=flag, person_id="bo", statement="flat tyre")))
    assert first.statement.endswith("Pay on hold: $5.77.\n\nflat tyre")
    assert second.job_id == "second"
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    with pytest.raises(WrongState, match="a review of this account is open"):
        harness.do(Command(commands.ErasePerson(person_id="bo", pseudonym="erased-1")))


def test_a_client_can_contest_an_expense() -> None:
    harness = picked_up(toll=500)
    decision = decision_of(harness, harness.log[-1].expense_added.decision_id, "ann")
    assert decision.sentence == "The courier added an expense to job job: toll. You pay $5.00."
    decide(harness, contest(harness, decision, person_id="ann"), outcome=OVERTURNED, compensation_minor_units=500)
    assert harness.balances() == (500, 0)


# --- Surcharges


@pytest.mark.parametrize(("per_kg", "drives", "is_held"), [(100, True, False), (100, False, True), (5000, True, True)])
def test_the_trip_earns_its_surcharges_unless_a_stated_load_multiplies_the_pay(per_kg, drives, is_held) -> None:
    chosen = policy.load("plain")
    for tariff in chosen.pays:
        tariff.per_kg = per_kg
        tariff.zone_prices.add(amount=2000)
    harness = PhoneBench(chosen)
    harness.online()
    harness.accept(dropoff=FAR, kind=DELIVERY, load=pb.Load(parcels=1, weight_grams=10_000))
    harness.progress("PICKED_UP")
    harness.drive(FAR if drives else HERE, 600)
    harness.progress("FAILED", goods_left=True, reason="in the depot")
    assert bool(harness.held()) == is_held

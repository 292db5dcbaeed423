"""The measures of a single courier have the market's formulas, and add up to the market's values."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures import CATALOGUE, Measures, Reading
from dispatcher.measures.catalogue.monetisation.courier_time import courier_time
from dispatcher.measures.courier_measures import (
    CourierMeasure,
    compute_courier_measures,
    compute_market_measures,
    compute_own_values,
)
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import OVERTURNED, contest, decide, decision_of
from tests.dispatcher.measures.recomputed import Day
from tests.support.kit import MarketHarness, north


def of_everyone(reading: Reading, slug: str) -> list[CourierMeasure]:
    found = [compute_courier_measures(reading, courier_id) for courier_id in reading.records.couriers]
    return [next(one for one in own if one.measure.slug == slug) for own in found]


def test_the_time_of_all_couriers_is_the_markets(reading: Reading) -> None:
    own = of_everyone(reading, "courier_time")
    market = courier_time(reading)
    assert {phase: sum(one.values[phase] for one in own) for phase in market} == pytest.approx(market)


@pytest.mark.parametrize("slug", ["utilisation", "unpaid_time", "offer_frequency", "unpaid_commanded_time"])
def test_the_markets_share_is_between_those_of_its_couriers(reading: Reading, slug: str) -> None:
    own = of_everyone(reading, slug)
    for part, market in own[0].market.items():
        values = [one.values[part] for one in own if one.values[part] is not None]
        assert min(values) <= market <= max(values)
    assert own[0].market.keys() == own[0].values.keys()


def test_sums_over_people_are_not_shown_for_comparison(reading: Reading) -> None:
    assert all(one.market == {} for one in of_everyone(reading, "courier_time"))


def test_the_measures_of_a_courier_have_the_order_of_the_catalogue(reading: Reading) -> None:
    slugs = [one.measure.slug for one in compute_courier_measures(reading, next(iter(reading.records.couriers)))]
    assert slugs == [measure.slug for measure in CATALOGUE if measure.slug in slugs]


def test_a_courier_who_was_never_online_has_no_measures(reading: Reading) -> None:
    assert compute_courier_measures(reading, "nobody") == []


def test_the_market_hides_averages_of_fewer_than_ten_couriers() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    for number in range(10):
        shown = [one.market for one in compute_courier_measures(compute_reading(harness.log), "bo")]
        assert any(shown) == (number == 9), f"{number + 1} couriers"
        harness.online(f"courier-{number}")


def test_each_average_of_the_market_appears_with_the_tenth_person_whom_it_describes() -> None:
    harness = MarketHarness(policy.apply_changes(policy.load("plain"), "[reviews]\nsecond_opinion_basis_points = 0"))

    def shown() -> set[str]:
        found = compute_market_measures(compute_reading(harness.log))
        return {measure.slug for measure, values in found if any(value is not None for value in values.values())}

    for number in range(10):
        at = north(50_000 * number)
        to = north(50_000 * number + 200)
        harness.online(f"courier-{number}", at)
        assert shown() == set()
        harness.serve(f"job-{number}", f"courier-{number}", 30, client_id=f"client-{number}", pickup=at, dropoff=to)
    assert "take_rate" in shown()

    ratings = []
    for number in range(10):
        assert not shown() & {"rating_inflation", "rater_leniency", "rating_asymmetry"}
        given = pb.RateJobRequest(job_id=f"job-{number}", rater="ACTOR_CLIENT", rater_id=f"client-{number}", stars=4)
        ratings.append(harness.rate_openly(given).decision_id)
    assert {"rating_inflation", "rater_leniency", "rating_asymmetry"} <= shown()

    for number, decision_id in enumerate(ratings):
        assert not shown() & {"reversal_rate", "review_work", "meaningful_reviews"}
        courier_id = f"courier-{number}"
        review_id = contest(harness, decision_of(harness, decision_id, courier_id), person_id=courier_id)
        decide(harness, review_id, f"reviewer-{number}", outcome=OVERTURNED)
    assert {"reversal_rate", "review_work", "meaningful_reviews"} <= shown()


def test_the_markets_measures_have_no_average_over_a_group_of_unknown_size(reading: Reading) -> None:
    shown = {measure.slug: list(values) for measure, values in compute_market_measures(reading)}
    assert list(shown) == [measure.slug for measure in CATALOGUE]
    assert (shown["utilisation"], shown["nudges"], shown["earnings_fairness"]) == (["all"], ["sent"], ["sd"])
    assert shown["exits"] == []
    assert shown["review_work"] == [], "three reviewers have given all opinions"


def test_distances_are_the_same_to_the_last_digit_however_often_they_are_read(day: Day) -> None:
    often = Measures()
    once = Measures()
    for place, event in enumerate(day.log[:3000]):
        often.apply(event)
        once.apply(event)
        if place % 50 == 0:
            often.advance_to(often.records.now_us)
    assert [compute_own_values(often.records, one) for one in often.records.couriers] == [
        compute_own_values(once.records, one) for one in once.records.couriers
    ]


def test_a_withdrawn_offer_and_weeks_without_events_count_the_same_with_and_without_readings() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    harness.wait(5)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id=harness.job().client_id)))
    often = Measures()
    once = Measures()
    for event in harness.log:
        often.advance_to(timestamp_us(event.time))
        often.apply(event)
        once.apply(event)
    for day in range(1, 17):
        often.advance_to(harness.now + day * 86_400 * SECOND)
    once.advance_to(often.records.now_us)
    assert once.records.couriers == often.records.couriers

"""Offers are counted by outcome, and compared with the time online."""

from collections import Counter

import numpy as np
import pytest

from dispatcher.core.times import HOUR_US, SECOND
from dispatcher.measures import METRICS, Measures, Reading
from dispatcher.measures.catalogue.governmentality.offer_terms import CompleteOffers, time_to_answer
from dispatcher.measures.catalogue.governmentality.offers import OUTCOMES, offer_frequency, offers
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import ACCEPTED, DECLINED, Day
from tests.support.kit import MarketHarness


def test_outcomes_of_closed_offers(day: Day, reading: Reading) -> None:
    names = {number: name.removeprefix("OFFER_OUTCOME_").lower() for name, number in pb.OfferOutcome.items()}
    outcomes = Counter(names[body.outcome] for _, body in day.bodies("offer_answered"))
    assert offers(reading) == {outcome: outcomes[outcome] for outcome in OUTCOMES}


def test_outcomes_that_never_occurred_are_exported_with_zero() -> None:
    metric = next(metric for metric in METRICS if metric.name == "gig_offers")
    assert metric.read(Reading(Measures())) == {(outcome,): 0 for outcome in OUTCOMES}


def test_offers_and_time_with_an_offer_in_an_hour_online(day: Day, reading: Reading) -> None:
    segments = [segment for work in day.work.values() for segment in work.segments()]
    online = sum(end - start for start, end, *_ in segments)
    with_offer = sum(end - start for start, end, _, _, offered in segments if offered)
    made = len(day.bodies("offer_made"))
    assert offer_frequency(reading) == pytest.approx(
        {"offers an hour": made / (online / HOUR_US), "share with an offer": with_offer / online}
    )


def test_the_time_that_couriers_take_to_answer(day: Day, reading: Reading) -> None:
    made = {body.offer.offer_id: at for at, body in day.bodies("offer_made")}
    answered = [(at, body) for at, body in day.bodies("offer_answered") if body.outcome in (ACCEPTED, DECLINED)]
    used = [(at - made[body.offer_id]) / SECOND for at, body in answered]
    assert time_to_answer(reading)["used mean"] == pytest.approx(np.mean(used))


@pytest.mark.parametrize("area", ["", "872a103b1ffffff"])
def test_an_offer_without_a_readable_destination_is_incomplete(reading: Reading, area: str) -> None:
    assert reading[CompleteOffers].count == reading.records.offers.made
    harness = MarketHarness()
    harness.assign()
    for event in harness.log:
        if event.HasField("offer_made"):
            event.offer_made.offer.jobs[0].ClearField("rough_stops")
            event.offer_made.offer.jobs[0].destination_area = area
    assert compute_reading(harness.log)[CompleteOffers].count == 0

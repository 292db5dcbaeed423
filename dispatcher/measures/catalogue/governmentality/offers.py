"""Offer outcomes and offer frequency."""

from dispatcher.core.times import HOUR_US
from dispatcher.measures.accumulators import ratio
from dispatcher.measures.declaration import (
    Family,
    Value,
    Values,
    counter,
    measure,
    to_sample,
    to_samples,
)
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit, label_plainly

OUTCOMES = ("accepted", "declined", "timed_out", "withdrawn", "taken")
KELLOGG = "Kellogg, Valentine and Christin, Algorithms at Work, Academy of Management Annals 14 (2020)"


def _read_courier_offers(courier: CourierRecord, _records: Records) -> Values:
    return {outcome: float(count) for outcome, count in courier.offers.items() if count}


@measure(
    "offers",
    family=Family.GOVERNMENTALITY,
    name="Offers",
    unit=Unit.COUNT,
    parts=label_plainly(*OUTCOMES) | {"taken": "taken by another courier"},
    formula="number of offers, by outcome",
    source=f"{KELLOGG}: restricting and recommending",
    metrics=(
        counter(
            "gig_offers",
            "Closed offers, by outcome",
            lambda reading: to_samples(reading.records.offers.outcomes, OUTCOMES),
            {"outcome": ", ".join(OUTCOMES)},
        ),
        counter("gig_offers_made", "Offers made", lambda reading: to_sample(reading.records.offers.made)),
    ),
    courier_values=_read_courier_offers,
    comparable=False,
)
def offers(reading: Reading) -> Value:
    """The number of offers that were accepted, declined or withdrawn, or that timed out.

    An offer counts as taken if the job was offered to several couriers and someone else accepted first.
    """
    counts = reading.records.offers.outcomes
    if not counts:
        return None
    return {outcome: float(counts[outcome]) for outcome in OUTCOMES}


def _read_courier_frequency(courier: CourierRecord, _records: Records) -> Values:
    online_us = courier.time.online_us
    return {
        "offers an hour": ratio(courier.offers_made * HOUR_US, online_us),
        "share with an offer": ratio(courier.time.with_offer_us, online_us),
    }


@measure(
    "offer_frequency",
    family=Family.GOVERNMENTALITY,
    name="Offer frequency",
    unit=Unit.COUNT,
    parts={"offers an hour": "offers per hour", "share with an offer": Part("time with an offer pending", Unit.SHARE)},
    formula="offers divided by online hours; time with an open offer divided by online time",
    source=KELLOGG,
    courier_values=_read_courier_frequency,
)
def offer_frequency(reading: Reading) -> Value:
    """How many offers a courier receives per online hour, and the share of online time with an open offer."""
    online_us = reading.time.online_us
    return {
        "offers an hour": ratio(reading.records.offers.made * HOUR_US, online_us),
        "share with an offer": ratio(reading.time.with_offer_us, online_us),
    }

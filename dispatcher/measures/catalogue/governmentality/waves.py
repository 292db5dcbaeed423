"""The trade-off in offering a job to several couriers at once: faster acceptance, but wasted time for the others."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures.accumulators import on, ratio, summarise_histogram
from dispatcher.measures.catalogue.market import ClientWaits
from dispatcher.measures.declaration import Family, Value, measure
from dispatcher.measures.reading import Reading
from dispatcher.measures.recording.jobs import TAKEN
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb


@dataclass(slots=True)
class TakenOffers:
    """Offers that were lost because another courier accepted the job first.

    Attributes:
        made_us: When each open offer was made, keyed by offer ID. Only offers that are part of a wave are included.
        count: The number of offers lost.
        open_us: The total time that those offers were open, in microseconds.
    """

    made_us: dict[str, int] = field(default_factory=dict)
    count: int = 0
    open_us: int = 0

    @on("offer_made")
    def begin(self, body: pb.OfferMade, _records: Records) -> None:
        if body.offer.wave_size:
            self.made_us[body.offer.offer_id] = timestamp_us(body.offer.make_time)

    @on("offer_answered")
    def end(self, body: pb.OfferAnswered, records: Records) -> None:
        made_us = self.made_us.pop(body.offer_id, records.now_us)
        if body.outcome == TAKEN:
            self.count += 1
            self.open_us += records.now_us - made_us


@measure(
    "taken_offers",
    family=Family.GOVERNMENTALITY,
    name="Offers taken by others",
    unit=Unit.SHARE,
    parts={
        "share of offers": "share of offers",
        "seconds per accepted offer": Part("time lost per accepted offer", Unit.SECONDS),
    },
    formula="offers lost to another courier divided by all offers; total time those offers were open divided by "
    "accepted offers",
    source="this project: the cost of offering a job to several couriers at once",
    accumulator=TakenOffers,
)
def taken_offers(reading: Reading) -> Value:
    """The share of offers that couriers lost because someone else accepted the job first.

    Also reports the unpaid time spent on these offers, per accepted offer. Both values are 0 if the policy offers each
    job to one courier at a time.
    """
    totals = reading[TakenOffers]
    offers = reading.records.offers
    return {
        "share of offers": ratio(totals.count, offers.made),
        "seconds per accepted offer": ratio(totals.open_us / SECOND, offers.outcomes["accepted"]),
    }


@measure(
    "time_to_accept",
    family=Family.AUTOMATION,
    name="Time to accept",
    unit=Unit.SECONDS,
    formula="distribution of the time from job placement (or the booked time) to acceptance",
    source="this project; the metric is `gig_wait_for_accept_seconds`",
)
def time_to_accept(reading: Reading) -> Value:
    """How long clients wait for a courier to accept their job. Bookings are counted from their booked time."""
    waits = summarise_histogram(reading[ClientWaits].accept)
    return {name: waits[name] for name in ("mean", "p50", "p90")}

"""Track open and recently closed offers, and the backoff after a courier declines."""

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key_in_order,
    select_records,
)
from dispatcher.market.state.rounds import Exclusion
from gig.v1 import pb


@dataclass(slots=True)
class ClosedOffer:
    """An offer that was answered, timed out or was withdrawn."""

    courier_id: str
    outcome: pb.OfferOutcome.ValueType
    time_us: int
    job_ids: tuple[str, ...]


@dataclass(slots=True, kw_only=True)
class Offers(FeatureState):
    """A market's open and recently closed offers.

    Attributes:
        open: The open offers for immediate work, by offer ID.
        for_reservations: The open offers to reserve a scheduled job, by offer ID.
        closed: The recently closed offers, oldest first. Unlike a dict, an OrderedDict stays fast when entries are
            deleted from the front.
        exclusions: How long a job is withheld from a courier, by job ID and courier ID.
    """

    open: dict[str, pb.Offer] = field(default_factory=dict)
    for_reservations: dict[str, pb.Offer] = field(default_factory=dict)
    closed: OrderedDict[str, ClosedOffer] = field(default_factory=OrderedDict)
    exclusions: dict[str, dict[str, Exclusion]] = field(default_factory=dict)

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.offers.extend(self.open.values())
        saved.reservation_offers.extend(self.for_reservations.values())

        for offer_id, closed in self.closed.items():
            saved.closed_offers.add(
                offer_id=offer_id,
                courier_id=closed.courier_id,
                outcome=closed.outcome,
                time=timestamp(closed.time_us),
                job_ids=closed.job_ids,
            )

        for job_id, exclusions in self.exclusions.items():
            for courier_id, exclusion in exclusions.items():
                saved.exclusions.add(
                    job_id=job_id,
                    courier_id=courier_id,
                    until=timestamp(exclusion.until_us),
                    times=exclusion.times,
                    unconfirmed=exclusion.unconfirmed,
                )

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        offers = cls(
            open={offer.offer_id: offer for offer in copy_messages(saved.offers)},
            for_reservations={offer.offer_id: offer for offer in copy_messages(saved.reservation_offers)},
        )

        for closed in saved.closed_offers:
            offers.closed[closed.offer_id] = ClosedOffer(
                closed.courier_id, closed.outcome, timestamp_us(closed.time), tuple(closed.job_ids)
            )

        for row in saved.exclusions:
            exclusion = Exclusion(timestamp_us(row.until), row.times, row.unconfirmed)
            offers.exclusions.setdefault(row.job_id, {})[row.courier_id] = exclusion
        return offers

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        for offers in self.open, self.for_reservations:
            for offer in select_records(offers, touched.offers).values():
                redact_record(offer, erased)

        for closed in select_records(self.closed, touched.offers).values():
            closed.courier_id = erased.rename(closed.courier_id)
        for by_courier in self.exclusions.values():
            rename_key_in_order(by_courier, erased)

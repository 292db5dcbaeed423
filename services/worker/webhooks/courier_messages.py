"""The webhook messages that an operator's backend forwards to couriers' phones, and how long each is of use."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from google.protobuf.json_format import MessageToDict

from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain.alerts import Alert
from dispatcher.explain.privacy import holds_job
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.worker.host.applied_event import AppliedEvent
from services.worker.host.pushes import describe_alert
from services.worker.host.responses import Recipient, finish
from services.worker.streams.messages import build_messages, build_offer_message, build_reservation_offer_message

OFFER_OPENED = "offer_opened"
OFFER_CLOSED = "offer_closed"
COURIER_ALERT = "courier_alert"
COURIER_KINDS = (OFFER_OPENED, OFFER_CLOSED, COURIER_ALERT)
# The kinds that tell a sleeping phone of an offer.
WAKING_KINDS = frozenset({OFFER_OPENED, COURIER_ALERT})
# The kind of webhook message for each message on a courier's stream.
_KINDS = {"offer": OFFER_OPENED, "reservation_offer": OFFER_OPENED, "offer_closed": OFFER_CLOSED}
_EVENTS = frozenset({"offer_made", "offer_answered", "reservation_offered", "reservation_answered"})

# How long it is worth telling a phone that an offer has closed, in market time.
CLOSED_TTL_US = 60 * SECOND

type CourierMessage = OfferMessage | AlertMessage


@dataclass(frozen=True, slots=True)
class OfferMessage:
    """A message about an offer, as it appears on the courier's stream, and the market time at which it was created."""

    courier_id: str
    content: pb.ConnectResponse
    time_us: int

    @property
    def kind(self) -> str:
        return _KINDS[self.content.WhichOneof("message") or ""]

    @property
    def subject(self) -> str:
        """Return the offer's ID. Messages with the same subject are delivered in order."""
        return self.content.offer_closed.offer_id or self._offer.offer_id

    @property
    def announces_offer(self) -> bool:
        return self.content.HasField("offer")

    @property
    def _offer(self) -> pb.Offer:
        return self.content.offer if self.content.HasField("offer") else self.content.reservation_offer.offer

    def is_current(self, market: Market, now_us: int) -> bool:
        """Return whether the message is still of use."""
        if self.kind == OFFER_CLOSED:
            return now_us < self.time_us + CLOSED_TTL_US and self.courier_id in queries.couriers(market)
        if queries.is_open_offer(market, self.subject):
            return now_us < timestamp_us(self._offer.expire_time)

        # An assignment is an offer that was accepted for the courier, who may not know about it yet.
        jobs = queries.jobs(market)
        return any(holds_job(self.courier_id, jobs.get(job.job_id)) for job in self._offer.jobs)

    def build_data(self, market: Market) -> dict[str, Any]:
        content = copy_message(self.content)
        content.ClearField("number")
        finish(content, Recipient(Role.COURIER, self.courier_id, market))
        return {"courier_id": self.courier_id, **MessageToDict(content, preserving_proto_field_name=True)}


@dataclass(frozen=True, slots=True)
class AlertMessage:
    """A notification to show on a courier's phone, from ``time_us`` until ``until_us`` in market time.

    Attributes:
        subject: A random ID, because alerts are independent of each other.
    """

    courier_id: str
    alert: Alert
    language: str
    time_us: int
    until_us: int
    subject: str
    kind: str = COURIER_ALERT

    @property
    def announces_offer(self) -> bool:
        return self.alert in (Alert.OFFER, Alert.ASSIGNMENT)

    def is_current(self, market: Market, now_us: int) -> bool:
        """Return whether the message is still of use."""
        courier = queries.couriers(market).get(self.courier_id)
        return courier is not None and now_us < self.until_us and bool(courier.offer_id or self.alert != Alert.OFFER)

    def build_data(self, _market: Market) -> dict[str, Any]:
        expire_time = timestamp(self.until_us).ToJsonString()
        return {"courier_id": self.courier_id, **describe_alert(self.alert, self.language), "expire_time": expire_time}


def build_offer_messages(applied: AppliedEvent) -> Iterator[OfferMessage]:
    """Yield a message for each offer that an event opens or closes."""
    if applied.kind in _EVENTS:
        for courier_id, content in build_messages(applied):
            if content.WhichOneof("message") in _KINDS:
                yield OfferMessage(courier_id, content, timestamp_us(applied.event.time))


def list_open_offers(market: Market) -> list[OfferMessage]:
    """Return a message for each open offer."""
    contents = [(offer, build_offer_message(offer)) for offer in queries.offers(market).values()]
    contents += [(offer, build_reservation_offer_message(offer)) for offer in queries.all_reservation_offers(market)]
    return [OfferMessage(offer.courier_id, content, market.time_us) for offer, content in contents]

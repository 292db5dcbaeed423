"""Collect a courier's positions and offers from the log, because no table contains them."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Any

import numpy as np
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from dispatcher.explain.privacy import offer_for_courier
from dispatcher.market.couriers.positions import logged_moves_e7, logged_numbers
from dispatcher.measures.records.distance_tracker import step_metres
from geo.units import E7, from_e7
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# --- Reduce an event to the facts about one courier from which their measures follow

# The fields to keep by name, each with the fields to keep of it. A field without any is kept whole.
Fields = dict[str, "Fields"]


def _fields(*whole: str, **partly: Fields) -> Fields:
    return {name: {} for name in whole} | partly


POSTINGS = _fields(legs=_fields("account", "holder_id", "minor_units", "line"))
OCCURRED = _fields("time")
STEP = _fields("job_id", "courier_id", occurred=OCCURRED)
PAYMENT = _fields(postings=POSTINGS)
RATING = _fields(rating=_fields("rater", "rated_id", "stars", "counted_stars", "cause", "rate_time", "score_after"))
# Only these fields leave the market, so a new field of an event stays out of exports until it is added here.
BODY_FIELDS: Fields = {
    "policy_set": _fields(
        policy=_fields(
            "version", "currency_code", "floor", "work", "ratings", standing=_fields("rules"), travel=_fields("planar")
        )
    ),
    "courier_online": _fields("courier_id", "latitude_e7", "longitude_e7", profile=_fields("vehicle_type")),
    "courier_offline": _fields("courier_id", occurred=OCCURRED) | PAYMENT,
    "queue_joined": _fields("courier_id"),
    "queue_left": _fields("courier_id"),
    "offer_made": _fields(
        offer=_fields("offer_id", "courier_id", "pickup_distance_metres", jobs=_fields("job_id", "kind", "waiting"))
    ),
    "offer_answered": _fields("offer_id", "courier_id", "job_ids", "outcome"),
    "courier_arrived": STEP,
    "job_picked_up": STEP,
    "job_released": STEP,
    "job_completed": STEP | PAYMENT,
    "job_failed": STEP | PAYMENT,
    "job_cancelled": STEP | PAYMENT | _fields("by"),
    "job_rated": RATING,
    "rating_revised": RATING,
    "standing_changed": _fields(change=_fields("person_id", "after")),
    "tip_added": PAYMENT,
    "period_settled": PAYMENT,
    "operator_acted": PAYMENT,
    "review_decided": PAYMENT,
    "subject_quarantined": _fields(
        "kind", "subject_id", jobs=_fields("job_id", "courier_id", "offer_id", "ended", "other_offers")
    ),
}
# The platform's leg of these events is its commission on the courier's job.
JOB_ENDS = ("job_completed", "job_failed", "job_cancelled")
PLATFORM = types_pb.ACCOUNT_PLATFORM
EVENT_FIELDS = _fields("sequence", "time") | BODY_FIELDS


def own_part(event: events_pb.Event, courier_id: str) -> events_pb.Event | None:
    """Return a copy of an event with only the courier's own facts, or None if it has none. Policies are public."""
    kind = event.WhichOneof("body")
    if kind not in BODY_FIELDS:
        return None
    own = events_pb.Event()
    own.CopyFrom(event)
    body = getattr(own, kind)
    if not _keep_own(kind, body, courier_id):
        return None
    _keep_fields(own, EVENT_FIELDS)
    return own


def _keep_own(kind: str, body: Any, courier_id: str) -> bool:
    """Remove other people from the body of an event. Return whether it is about the courier."""
    match kind:
        case "policy_set":
            return True
        case "offer_made":
            return bool(body.offer.courier_id == courier_id)
        case "job_rated" | "rating_revised":
            return bool(body.rating.rated_id == courier_id and body.rating.rater == job_pb.ACTOR_CLIENT)
        case "standing_changed":
            return bool(body.change.person_id == courier_id)
        case "subject_quarantined":
            return _keep_own_quarantine(body, courier_id)
    named = "courier_id" in BODY_FIELDS[kind] and body.courier_id == courier_id
    if "postings" not in BODY_FIELDS[kind]:
        return named

    def is_pay(leg: types_pb.Posting) -> bool:
        return leg.account == types_pb.ACCOUNT_COURIER and leg.holder_id == courier_id

    shows_commission = named and kind in JOB_ENDS
    _keep_rows(body.postings.legs, lambda leg: is_pay(leg) or (shows_commission and leg.account == PLATFORM))
    if "courier_id" in BODY_FIELDS[kind] and not named:
        body.ClearField("courier_id")
    return named or bool(body.postings.legs)


def _keep_own_quarantine(body: events_pb.SubjectQuarantined, courier_id: str) -> bool:
    for job in body.jobs:
        _keep_rows(job.other_offers, lambda offer: offer.courier_id == courier_id)
        if job.courier_id != courier_id:
            job.courier_id = job.offer_id = ""
    _keep_rows(body.jobs, lambda job: bool(job.courier_id or job.other_offers))
    if body.kind != types_pb.SUBJECT_KIND_COURIER or body.subject_id != courier_id:
        body.ClearField("subject_id")
    return bool(body.subject_id or body.jobs)


def _keep_rows(rows: Any, is_own: Callable[[Any], bool]) -> None:
    for place in reversed(range(len(rows))):
        if not is_own(rows[place]):
            del rows[place]


def _keep_fields(message: Message, kept: Fields) -> None:
    for descriptor, value in message.ListFields():
        if descriptor.name not in kept:
            message.ClearField(descriptor.name)
        elif kept[descriptor.name]:
            for part in value if descriptor.is_repeated else [value]:
                _keep_fields(part, kept[descriptor.name])


# --- Collect a courier's positions and offers from the log, because no table contains them

Row = dict[str, Any]


@dataclass(slots=True)
class CourierTrail:
    """Writes the positions, the offers and the work log of one courier as JSON Lines.

    Call ``add`` with the events in the order of the log, then ``finish``. ``number``, ``latitude_e7`` and
    ``longitude_e7`` are the courier's number and last position. ``open``: rows of offers without an answer, by id.
    ``dropoffs``: the drop-off of each job that the courier completed, in degrees. ``last_dropoff``: the one after which
    no position has been written yet.
    """

    person_id: str
    locations: IO[str]
    offers: IO[str]
    work_log: IO[str]
    dropoffs: Mapping[str, tuple[float, float]]
    last_dropoff: tuple[float, float] | None = None
    planar: bool = False
    number: int = 0
    latitude_e7: int = 0
    longitude_e7: int = 0
    open: dict[str, Row] = field(default_factory=dict)

    def add(self, bodies: Sequence[bytes]) -> None:
        """Read encoded events. Other events than those of the courier have no effect."""
        for body in bodies:
            self._add_event(events_pb.Event.FromString(body))

    def _add_event(self, event: events_pb.Event) -> None:
        if (own := own_part(event, self.person_id)) is not None:
            self._write(self.work_log, MessageToDict(own, preserving_proto_field_name=True))
        match event.WhichOneof("body"):
            case "policy_set":
                self.planar = event.policy_set.policy.travel.HasField("planar")
            case "job_completed" if event.job_completed.courier_id == self.person_id:
                self.last_dropoff = self.dropoffs.get(event.job_completed.job_id)
            case "courier_online" if event.courier_online.courier_id == self.person_id:
                online, self.last_dropoff = event.courier_online, None
                self.number, self.latitude_e7, self.longitude_e7 = (
                    online.courier_number,
                    online.latitude_e7,
                    online.longitude_e7,
                )
                self._write_location(event)
            case "round_settled" if self.number:
                self._add_round(event)
            case "offer_made" if event.offer_made.offer.courier_id == self.person_id:
                offer = event.offer_made.offer
                self.open[offer.offer_id] = {
                    "offer": MessageToDict(offer_for_courier(offer), preserving_proto_field_name=True)
                }
            case "offer_answered" if event.offer_answered.courier_id == self.person_id:
                answered = event.offer_answered
                row = self.open.pop(answered.offer_id, {})
                row["outcome"] = courier_pb.OfferOutcome.Name(answered.outcome)
                row["reason"], row["answer_time"] = answered.reason, event.time.ToJsonString()
                self._write(self.offers, row)

    def _add_round(self, event: events_pb.Event) -> None:
        """Add the courier's movement in a round, if there is one."""
        numbers = logged_numbers(event.round_settled)
        place = int(np.searchsorted(numbers, self.number))
        if place < numbers.size and numbers[place] == self.number:
            latitude, longitude = logged_moves_e7(event.round_settled)[:, place].tolist()
            self.latitude_e7 += latitude
            self.longitude_e7 += longitude
            self._write_location(event)

    def _write_location(self, event: events_pb.Event) -> None:
        position = from_e7(self.latitude_e7), from_e7(self.longitude_e7)
        row: Row = {"time": event.time.ToJsonString(), "latitude": position[0], "longitude": position[1]}
        row["sequence"] = event.sequence
        if self.last_dropoff is not None:
            # The measures count this way from the client's exact address, which the export leaves out.
            here = np.array([[self.latitude_e7], [self.longitude_e7]], np.float64)
            way = step_metres(np.array(self.last_dropoff)[:, None] * E7, here, self.planar)
            row["from_dropoff_metres"], self.last_dropoff = float(way[0]), None
        self._write(self.locations, row)

    def finish(self) -> None:
        """Write the offers that have no answer."""
        for row in self.open.values():
            self._write(self.offers, row)

    @staticmethod
    def _write(file: IO[str], row: Row) -> None:
        file.write(json.dumps(row) + "\n")

"""Build the work log for a courier's data export, reducing each event to the data that their measures depend on."""

from collections.abc import Callable
from typing import Any

from google.protobuf.message import Message

from dispatcher.core.messages import copy_message
from dispatcher.core.stops import has_handover
from gig.v1 import pb

# Maps each field to keep to the subfields to keep within it. A field with no listed subfields is kept whole.
Fields = dict[str, "Fields"]


def _fields(*whole: str, **partly: Fields) -> Fields:
    return {name: {} for name in whole} | partly


POSTINGS = _fields(legs=_fields("account", "holder_id", "minor_units", "line"))
OCCURRED = _fields("time")
STEP = _fields("job_id", "courier_id", occurred=OCCURRED)
OUTCOME = _fields("job_id", "courier_id", "state", "outcome", "end_time")
PAYMENT = _fields(postings=POSTINGS)
RATING = _fields(
    rating=_fields("rater", "rated_id", "stars", "counted_stars", "cause", "rate_time", "release_time", "score_after")
)
# An allowlist: a new event field is excluded from exports until it is added here.
BODY_FIELDS: Fields = {
    "policy_set": _fields(
        policy=_fields(
            "version",
            "currency_code",
            "time_zone",
            "floors",
            "pay_period",
            "work",
            "ratings",
            standing=_fields("rules"),
            travel=_fields("planar"),
        )
    ),
    "market_resumed": _fields("away", "is_unpaid"),
    "courier_online": _fields(
        "courier_id", "latitude_e7", "longitude_e7", "hourly_wage", profile=_fields("vehicle_type", "speed_mps")
    ),
    "courier_break_set": _fields("courier_id", "on_break", occurred=OCCURRED),
    "shift_revised": _fields("courier_id", "shift", "earlier_shift") | PAYMENT,
    "courier_offline": _fields("courier_id", "shift", occurred=OCCURRED) | PAYMENT,
    "idle_time_stopped": _fields("courier_id", "last_heard_time", "stop_time"),
    "idle_time_resumed": _fields("courier_id", "gap"),
    "queue_joined": _fields("courier_id"),
    "queue_left": _fields("courier_id"),
    "offer_made": _fields(
        offer=_fields(
            "offer_id", "courier_id", "pickup_distance_metres", jobs=_fields("job_id", "kind", "waiting", "handed_over")
        )
    ),
    "offer_answered": _fields("offer_id", "courier_id", "job_ids", "outcome"),
    "courier_arrived": STEP,
    "job_picked_up": STEP,
    "stop_reported": STEP,
    "job_released": STEP,
    "job_handed_over": STEP | PAYMENT | _fields("distance_metres"),
    "job_completed": STEP | PAYMENT,
    "job_failed": STEP | PAYMENT,
    "job_cancelled": STEP | PAYMENT | _fields("by"),
    "job_corrected": _fields(job=OUTCOME),
    "lost_job_completed": _fields(
        "courier_id",
        job=OUTCOME | _fields(stops=_fields("stop_id", "arrive_time", "end_time")),
        reports=_fields("stop", "step", "time", "is_timed"),
    ),
    "job_rated": RATING,
    "rating_revised": RATING,
    "standing_changed": _fields(change=_fields("person_id", "after")),
    "tip_added": PAYMENT,
    "period_settled": PAYMENT,
    "reservation_ended": PAYMENT,
    "operator_acted": PAYMENT | _fields(intervention=_fields("shift", "earlier_shift")),
    "review_decided": PAYMENT,
}
# In these events, the platform's ledger posting is its commission on the courier's job.
JOB_ENDS = ("job_completed", "job_failed", "job_cancelled")
PLATFORM = pb.ACCOUNT_PLATFORM
EVENT_FIELDS = _fields("sequence", "time", "driven", "floor") | BODY_FIELDS


def extract_own_part(event: pb.Event, courier_id: str) -> pb.Event | None:
    """Return an event with only the courier's own data, or None if it has none. Policies and outages are public."""
    kind = event.WhichOneof("body")
    if kind not in BODY_FIELDS:
        return None

    copy = copy_message(event)
    body = getattr(copy, kind)
    if not _keep_own(kind, body, courier_id):
        return None

    _keep_fields(copy, EVENT_FIELDS)
    if kind == "lost_job_completed" or not getattr(body, "courier_id", ""):  # this may be another courier's work
        copy.ClearField("driven")
        copy.ClearField("floor")
    return copy


def _keep_own(kind: str, body: Any, courier_id: str) -> bool:
    """Remove other people's data from an event body, and return whether the event concerns the courier."""
    match kind:
        case "policy_set" | "market_resumed":
            return True
        case "offer_made":
            return bool(body.offer.courier_id == courier_id)
        case "job_rated" | "rating_revised":
            return bool(body.rating.rated_id == courier_id and body.rating.rater == pb.ACTOR_CLIENT)
        case "job_corrected":
            return bool(body.job.courier_id == courier_id)
        case "lost_job_completed":
            if body.job.courier_id != courier_id:
                body.job.CopyFrom(pb.Job(job_id=body.job.job_id))
            elif has_handover(body.job):
                body.job.ClearField("stops")
            return bool(body.courier_id == courier_id)
        case "standing_changed":
            return bool(body.change.person_id == courier_id)

    names_courier = "courier_id" in BODY_FIELDS[kind] and body.courier_id == courier_id
    if "postings" not in BODY_FIELDS[kind]:
        return names_courier

    def is_pay(leg: pb.Posting) -> bool:
        return leg.account == pb.ACCOUNT_COURIER and leg.holder_id == courier_id

    shows_commission = names_courier and kind in JOB_ENDS
    _keep_rows(body.postings.legs, lambda leg: is_pay(leg) or (shows_commission and leg.account == PLATFORM))
    if "courier_id" in BODY_FIELDS[kind] and not names_courier:
        body.ClearField("courier_id")
    return names_courier or bool(body.postings.legs)


def _keep_rows(rows: Any, is_own: Callable[[Any], bool]) -> None:
    for index in reversed(range(len(rows))):
        if not is_own(rows[index]):
            del rows[index]


def _keep_fields(message: Message, fields: Fields) -> None:
    for descriptor, value in message.ListFields():
        if descriptor.name not in fields:
            message.ClearField(descriptor.name)
        elif fields[descriptor.name]:
            parts = value if descriptor.is_repeated else [value]
            for part in parts:
                _keep_fields(part, fields[descriptor.name])

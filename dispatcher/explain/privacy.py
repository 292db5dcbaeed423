"""Redact decisions and records so that the viewer cannot identify other people from them."""

from collections.abc import Collection

from google.protobuf.field_mask_pb2 import FieldMask
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.messages import copy_message
from dispatcher.core.safety_reports import is_report
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market.job_model.lifecycle import HELD, OFFERED, QUEUED, get_state_without_offer
from dispatcher.market.job_model.stops import FIRST, LAST, is_returning
from dispatcher.market.shared.reservations import RESERVED, is_reserved
from dispatcher.pricing.prices import TOP_UP, remove_lines
from gig.v1 import pb

# Decimal places kept in rounded coordinates. This is about 100 m, enough to identify a block but not an address.
BLOCK_DIGITS = 3

# The job, return and pickup fields that a vendor can see. The client, all other stops and all prices are excluded.
VENDOR_JOB_MASK = FieldMask(
    paths=[
        "job_id",
        "number",
        "state",
        "outcome",
        "courier_id",
        "kind",
        "vendor_id",
        "items",
        "place_time",
        "queue_time",
        "assign_time",
        "announced_pickup_time",
        "end_time",
        "ended_by",
        "due_pickup_time",
        "estimated_ready_time",
        "ready_time",
        "ready_report_time",
    ]
)
_VENDOR_RETURN_MASK = FieldMask(paths=["purpose", "state", "arrive_time", "end_time"])
_VENDOR_PICKUP_MASK = FieldMask(
    paths=[*_VENDOR_RETURN_MASK.paths, "stop_id", "place", "after", "loaded", "details", "proof", "code"]
)

# Fields that could identify a job's client. A series ID reveals which jobs have the same client.
_CLIENT_FIELDS = ("client_id", "entered_by", "series_id", "replaced_by", "replaces", "imported_cells")
# Fields that a courier sees only while the job is in progress. The same applies to stop details.
_CONTENT_FIELDS = ("reference", "items", "change", "client_name", "client_phone")

# Stop ETAs shown to clients and vendors are rounded to this interval.
ANNOUNCED_STEP_US = 60 * SECOND

# The offer reason fields and decision inputs that are public.
PUBLIC_REASON_MASK = FieldMask(paths=["gates", "binding_gate", "couriers_considered", "couriers_eligible", "matcher"])
PUBLIC_INPUTS = frozenset({"couriers_considered", "couriers_eligible"})


def redact_decision_for_person(decision: pb.Decision) -> pb.Decision:
    """Redact other people's IDs and addresses from a decision so that it can be shown to the person it affects."""
    if decision.HasField("rating"):
        decision.rating.ClearField("rater_id")
    if is_report(decision.review.rating):
        decision.review.ClearField("rating")
    elif decision.review.HasField("rating"):
        decision.review.rating.ClearField("rater_id")
    if decision.HasField("offer"):
        decision.offer.CopyFrom(copy_offer_for_courier(decision.offer))
        redact_closed_offer(decision.offer)
    return decision


def build_public_decision(decision: pb.Decision) -> pb.Decision:
    """Return a public version of an offer decision, for people it does not affect.

    The result includes the rule and courier counts, but no people, places, amounts or exact times. Costs are omitted
    too, because a client could place a few jobs and use the costs to triangulate the candidate couriers.
    """
    public = pb.Decision(
        decision_id=decision.decision_id,
        kind=decision.kind,
        decider=decision.decider,
        policy_version=decision.policy_version,
        rule=decision.rule,
    )

    public.time.seconds = decision.time.seconds // 60 * 60
    PUBLIC_REASON_MASK.MergeMessage(decision.offer.reason, public.offer.reason)
    public.inputs.extend(entry for entry in decision.inputs if entry.name in PUBLIC_INPUTS)
    return public


def holds_job(courier_id: str, job: pb.Job | None) -> bool:
    """Return whether a courier is working on a job or has reserved it. Only then may they see its addresses."""
    if job is None:
        return False
    if job.state in HELD:
        return job.courier_id == courier_id
    return job.reservation.courier_id == courier_id and is_reserved(job)


def redact_job_for_courier(job: pb.Job, courier_id: str, *, is_held: bool) -> None:
    """Redact a job in place for a courier. Callers must also call ``redact_change_for_courier``.

    A courier sees the job's content only while it is in progress, and never sees the client's ID or metadata.

    Args:
        job: The job, which may be an earlier version.
        courier_id: The courier who is viewing the job.
        is_held: Whether the courier currently has the job or has reserved it. If not, stops lose their addresses and
            are rounded to the block. Removed stops are always redacted in this way.
    """
    in_progress = is_held and job.courier_id == courier_id and job.state in HELD
    _clear(job, "agreed", "recorded", "link_version", "removed_phone", "metadata", *_CLIENT_FIELDS)
    if not in_progress:
        _clear(job, *_CONTENT_FIELDS)

    for stop in job.stops:
        is_removed = stop.state == pb.STOP_STATE_REMOVED
        if is_removed or not in_progress:
            stop.ClearField("details")
        if is_removed or not is_held:
            _round_to_block(stop.place)
            stop.ClearField("street_position")

    if job.courier_id not in ("", courier_id) and job.state != OFFERED:  # it has gone to another courier
        _clear(job, "courier_id", "offer_id", "pay", "money", "paid_by_hour", "superseded_hold_ids")
    elif job.paid_by_hour:
        hide_pay(job)

    if job.change.state != pb.JOB_CHANGE_STATE_MADE and job.change.courier_id != courier_id:
        job.ClearField("change")  # the client may never accept it, or it was sent to a previous courier


def hide_pay(record: pb.Job | pb.JobChange) -> None:
    """Zero a record's per-job pay for an hourly-paid courier, keeping the currency."""
    priced_records: tuple[pb.Job | pb.JobTerms, ...]
    if isinstance(record, pb.Job):
        priced_records = (record,)
    else:
        priced_records = (record.before, record.after)
        record.pay_difference_minor_units = 0

    for priced_record in priced_records:
        if priced_record.HasField("pay"):
            priced_record.pay.ClearField("lines")
            priced_record.pay.total.minor_units = 0


def redact_change_for_courier(change: pb.JobChange, *, is_held: bool) -> None:
    """Strip the job content from a change. The courier sees it in the job itself once the change takes effect.

    Unless the courier currently has the job (``is_held``), stops are also rounded to the block.
    """
    if change.HasField("attributes"):
        _clear(change.attributes, "items", "reference")

    for stop in change.stops:
        stop.ClearField("details")
        if not is_held:
            _round_to_block(stop.place)
            stop.ClearField("street_position")


def redact_closed_offer(offer: pb.Offer) -> None:
    """Round an offer's pickups to the block. A courier needs a shop's address only while the offer is open."""
    for job in offer.jobs:
        _round_to_block(job.pickup)


def redact_rating_for_courier(rating: pb.Rating) -> None:
    """Clear the client's ID from a rating."""
    rating.ClearField("rater_id" if rating.rater == pb.ACTOR_CLIENT else "rated_id")


def _clear(record: Message, *names: str) -> None:
    for name in names:
        record.ClearField(name)


def redact_job_for_client(job: pb.Job) -> None:
    """Redact courier data from a job in place for a client. Callers must also call ``redact_change_for_client``.

    Couriers may be at home when they accept, so a client could triangulate their home from a few pickup distances.
    A floor's top-up can reveal that distance, and the share of pay on hold how close the courier came to a stop.
    """
    _clear(job, "pickup_distance_metres", "entered_by", "paid_by_hour", "superseded_hold_ids", "imported_cells")
    _clear(job, "agreed", "recorded")
    if job.money.is_topped_up:
        remove_lines(job.pay, TOP_UP)
    if job.money.held_minor_units or job.money.refused_minor_units or job.money.is_topped_up:
        for field in (
            "is_topped_up",
            "pay_minor_units",
            "platform_minor_units",
            "surge_paid_minor_units",
            "held_minor_units",
            "refused_minor_units",
        ):
            job.money.ClearField(field)

    _hide_details_of_offer(job)


def redact_change_for_client(change: pb.JobChange) -> None:
    """Round a change's ETAs to the minute, because exact times would reveal how far away the courier is."""
    for stop in change.plan:
        stop.expected_time.CopyFrom(round_to_minute(stop.expected_time))

    for terms in (change.before, change.after):
        if terms.HasField("expected_dropoff_time"):
            terms.expected_dropoff_time.CopyFrom(round_to_minute(terms.expected_dropoff_time))


def _hide_details_of_offer(job: pb.Job) -> None:
    """Hide unaccepted offers and who has reserved the job, and round the pickup ETA.

    An offer would reveal that a courier is nearby, and a gap in sequence numbers would reveal that there was an offer.
    """
    if job.HasField("reservation"):
        if job.reservation.state in RESERVED:
            job.reservation.CopyFrom(pb.Reservation(state=job.reservation.state))
        else:
            job.ClearField("reservation")

    job.sequence = 0
    job.offers_made = 0
    if job.state == OFFERED:
        job.state = get_state_without_offer(job)
        job.courier_id = ""
        job.offer_id = ""

    if job.HasField("announced_pickup_time"):
        job.announced_pickup_time.CopyFrom(round_to_minute(job.announced_pickup_time))


def expand_state_filter(states: Collection[pb.JobState.ValueType]) -> list[pb.JobState.ValueType]:
    """Return the stored states of the jobs that may pass a client's or vendor's filter; see ``passes_state_filter``."""
    if QUEUED in states or OFFERED in states:
        return [*states, QUEUED, OFFERED]
    return [*states, OFFERED] if pb.JOB_STATE_SCHEDULED in states else list(states)


def passes_state_filter(job: pb.Job, states: Collection[pb.JobState.ValueType]) -> bool:
    """Return whether a job is in one of the states as a client sees it, so that a filter cannot reveal an offer."""
    state = get_state_without_offer(job)
    return not states or state in states or (state == QUEUED and OFFERED in states)


def round_to_minute(time: Timestamp) -> Timestamp:
    """Round a time to the nearest minute, which is the precision shown to clients."""
    steps = (timestamp_us(time) + ANNOUNCED_STEP_US // 2) // ANNOUNCED_STEP_US
    return timestamp(steps * ANNOUNCED_STEP_US)


def copy_job_for_vendor(job: pb.Job) -> pb.Job:
    """Return a vendor's view of a job, which includes the goods, pickup and progress but not the client or prices."""
    copy = pb.Job()
    VENDOR_JOB_MASK.MergeMessage(job, copy)
    _VENDOR_PICKUP_MASK.MergeMessage(job.stops[FIRST], copy.stops.add())
    if is_returning(job):
        _VENDOR_RETURN_MASK.MergeMessage(job.stops[LAST], copy.stops.add())

    _hide_details_of_offer(copy)
    return copy


def _round_to_block(place: pb.Place) -> None:
    """Clear a place's address and round its position."""
    place.ClearField("label")
    place.position.latitude = round(place.position.latitude, BLOCK_DIGITS)
    place.position.longitude = round(place.position.longitude, BLOCK_DIGITS)


def copy_offer_for_courier(offer: pb.Offer) -> pb.Offer:
    """Return a copy of an offer with other couriers, their jobs and ride pickup addresses hidden.

    Delivery pickups are kept, because the shop or restaurant matters when deciding whether to accept.
    """
    offer = copy_message(offer)
    for job in offer.jobs:
        if job.kind == pb.JOB_KIND_RIDE:
            _round_to_block(job.pickup)

    offer.ClearField("wave_offer_ids")
    offer.reason.ClearField("not_offered_decision_id")
    for number, alternative in enumerate(offer.reason.alternatives, start=1):
        alternative.courier_id = f"another courier ({number})"
        if alternative.chosen_for_job_id:
            alternative.chosen_for_job_id = "another job"

    return offer

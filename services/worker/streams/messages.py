"""Convert events to messages for courier apps, and buffer the most recent ones.

Buffered messages are delivered when an app reconnects after a restart or takeover.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from datetime import tzinfo

from dispatcher.core.events import Use, get_bodies_for
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.money import format_money, get_currency_digits
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.safety_reports import is_hidden_report
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.explain import sentences
from dispatcher.explain.privacy import copy_offer_for_courier
from dispatcher.explain.reviews import explain_review
from dispatcher.languages.reasons import format_record_reason
from dispatcher.ledger.journal import sum_earnings
from dispatcher.market.shared.plausibility import describe_consequence, describe_flag
from dispatcher.market.state.demand import is_advice
from gig.v1 import pb
from services.worker.host.applied_event import AppliedEvent

# --- Building messages

# Maximum number of messages per event. They are numbered from sequence * NUMBERS_PER_EVENT upwards.
NUMBERS_PER_EVENT = 8

CAN_APPEAL = "You can appeal this decision."

Message = pb.ConnectResponse
# A courier ID and an unnumbered message, or None if the event does not generate a message.
CourierMessage = tuple[str, Message] | None


def build_messages(applied: AppliedEvent) -> Iterator[tuple[str, Message]]:
    """Yield (courier ID, message) for each message that an event generates."""
    number = applied.event.sequence * NUMBERS_PER_EVENT
    build = _MESSAGES.get(applied.kind)
    courier_message = None
    if build is not None:
        arguments = [getattr(applied.event, applied.kind)]
        if applied.kind in _WITH_TIMES:
            arguments.append(applied.time_zone)
        courier_message = build(*arguments)

    if courier_message is not None:
        courier_id, message = courier_message
        message.number = number
        yield courier_id, message

    courier = applied.courier
    if courier is not None:
        for offset, job in enumerate(applied.jobs, start=1):
            yield courier.courier_id, Message(number=number + offset, job=job)
        yield courier.courier_id, Message(number=number + NUMBERS_PER_EVENT - 1, courier=courier)


def build_offer_message(offer: pb.Offer) -> Message:
    """Return the unnumbered message that shows an offer to its courier."""
    return Message(offer=copy_offer_for_courier(offer))


def build_reservation_offer_message(offer: pb.Offer) -> Message:
    """Return the unnumbered message that asks a courier to reserve a job."""
    return Message(reservation_offer=pb.ReservationOffer(offer=copy_offer_for_courier(offer)))


def _offer(body: pb.OfferMade) -> CourierMessage:
    return body.offer.courier_id, build_offer_message(body.offer)


def _offer_closed(body: pb.OfferAnswered | pb.ReservationAnswered) -> CourierMessage:
    reason = format_record_reason(body) if isinstance(body, pb.OfferAnswered) else body.reason
    closed = pb.OfferClosed(offer_id=body.offer_id, outcome=body.outcome, reason=reason)
    return body.courier_id, Message(offer_closed=closed)


def _reservation_offered(body: pb.ReservationOffered) -> CourierMessage:
    return body.offer.courier_id, build_reservation_offer_message(body.offer)


def _confirmation_requested(body: pb.ConfirmationRequested) -> CourierMessage:
    request = pb.ConfirmationRequest(
        job_id=body.job_id, pickup_time=body.pickup_time, confirm_by_time=body.confirm_by_time
    )
    return body.courier_id, Message(confirmation_request=request)


def _reservation_ended(body: pb.ReservationEnded) -> CourierMessage:
    """Build a notice that a reservation has ended, unless the courier handed the job back."""
    loss = pb.JOB_LOSS_UNSPECIFIED
    if body.postings.legs:  # the courier is compensated
        text = sentences.explain_late_reservation_end(body, sum_earnings(body.postings, body.courier_id))
    elif body.decision_id:
        text = sentences.explain_reservation_end(body)
    elif body.cause == pb.RESERVATION_END_CANCELLED:
        text = f"Job {body.job_id}, which you had reserved, was cancelled."
        loss = pb.JOB_LOSS_RESERVATION_CANCELLED
    elif body.cause == pb.RESERVATION_END_CHANGED:
        text = f"Job {body.job_id}, which you had reserved, has changed. You no longer have to do it."
        loss = pb.JOB_LOSS_RESERVATION_CHANGED
    elif body.cause == pb.RESERVATION_END_UNASSIGNED:
        text = f"Job {body.job_id} is no longer reserved for you. {sentences.NO_CONSEQUENCE}"
        loss = pb.JOB_LOSS_RESERVATION_UNASSIGNED
    else:
        return None

    notice = pb.Notice(text=text, decision_id=body.decision_id, job_id=body.job_id, loss=loss)
    return body.courier_id, Message(notice=notice)


def _change_accepted(body: pb.ChangeAccepted) -> CourierMessage:
    """Ask the courier to answer a change, or notify them if paid by the hour. Otherwise the job update is enough."""
    if body.change.state == pb.JOB_CHANGE_STATE_ASKED:
        return body.change.courier_id, Message(change=body.change)
    if not body.paid_by_hour:
        return None

    text = "A client changed one of your jobs. Check your stops."
    return body.change.courier_id, Message(notice=pb.Notice(text=text, kind=pb.NOTICE_KIND_JOB_CHANGED))


def _change_answered(body: pb.ChangeAnswered) -> CourierMessage:
    return body.change.courier_id, Message(change=body.change)


def _stop_changed(body: pb.StopChanged) -> CourierMessage:
    """Build a notice if a reserved job has changed. A job in progress is sent to its courier anyway."""
    job = body.job
    if job.state != pb.JOB_STATE_SCHEDULED or not job.reservation.HasField("agree_time"):
        return None

    text = f"Job {job.job_id}, which you have reserved, has changed. Check its times and stops."
    notice = pb.Notice(text=text, job_id=job.job_id, kind=pb.NOTICE_KIND_JOB_CHANGED)
    return job.reservation.courier_id, Message(notice=notice)


def _job_released(body: pb.JobReleased) -> CourierMessage:
    """Build a notice if the job was unassigned because the vehicle had no room for it."""
    if not body.no_room:
        return None

    text = f"Job {body.job_id} no longer fits in your vehicle, so it was unassigned. {sentences.NO_CONSEQUENCE}"
    return body.courier_id, Message(notice=pb.Notice(text=text, job_id=body.job_id, loss=pb.JOB_LOSS_NO_ROOM))


def _job_failed(body: pb.JobFailed) -> CourierMessage:
    """Build a notice if the job was failed automatically after lost contact, which is a contestable decision."""
    if body.by != pb.ACTOR_RULE or not body.decision_id:
        return None

    amount = sum_earnings(body.postings, body.courier_id)
    text = sentences.join_sentences(sentences.explain_lost_contact(body, amount), CAN_APPEAL)
    return body.courier_id, Message(notice=pb.Notice(text=text, decision_id=body.decision_id))


def _reported_late(body: pb.WorkReportedLate) -> CourierMessage:
    text = f"Job {body.job_id} was changed or reassigned, so an operator needs to review your report."
    return body.courier_id, Message(notice=pb.Notice(text=text, waiting_report_job_id=body.job_id))


def _standing_changed(body: pb.StandingChanged) -> CourierMessage:
    text = sentences.join_sentences(sentences.explain_standing(body.change), CAN_APPEAL)
    notice = pb.Notice(text=text, decision_id=body.decision_id, contest_by_time=body.contest_by_time)
    return body.change.person_id, Message(notice=notice)


def _rating_revised(body: pb.RatingRevised) -> CourierMessage:
    text = f"A reviewer changed the rating for job {body.rating.job_id}: {body.reason}"
    return body.rating.rated_id, Message(notice=pb.Notice(text=text, decision_id=body.rating.decision_id))


def _progress_flagged(body: pb.ProgressFlagged) -> CourierMessage:
    text = sentences.join_sentences(
        describe_flag(body.flag), describe_consequence(body.flag), "You can add your own statement."
    )
    return body.flag.courier_id, Message(notice=pb.Notice(text=text, decision_id=body.decision_id))


def _review_decided(body: pb.ReviewDecided) -> CourierMessage:
    review = body.review
    if is_hidden_report(review):
        return None
    decision_id = review.decision_id or body.decision_id
    notice = pb.Notice(text=explain_review(review), decision_id=decision_id, kind=pb.NOTICE_KIND_REVIEW_DECIDED)
    return review.subject_id, Message(notice=notice)


def _tip_added(body: pb.TipAdded) -> CourierMessage:
    job, currency = body.job, body.postings.currency_code
    amount = sum_earnings(body.postings, job.courier_id)
    tip = pb.Money(minor_units=amount, currency_code=currency, digits=get_currency_digits(currency))
    text = f"You got a tip of {format_money(amount, currency)} for job {job.job_id}."
    return job.courier_id, Message(notice=pb.Notice(text=text, job_id=job.job_id, tip=tip))


def _nudge(body: pb.NudgeSent) -> CourierMessage:
    if is_advice(body.nudge):  # already returned in the response to the courier's request
        return None
    notice = pb.Notice(text=sentences.describe_nudge(body.nudge), nudge=body.nudge)
    return body.nudge.courier_id, Message(notice=notice)


def _operator_acted(body: pb.OperatorActed) -> CourierMessage:
    """Build a notice for the courier affected by an intervention, unless a change of standing will notify them."""
    courier_id = body.intervention.courier_id
    if not courier_id or body.intervention.changes_standing:
        return None

    text = sentences.explain_intervention(body, sum_earnings(body.postings, courier_id))
    return courier_id, Message(notice=pb.Notice(text=text, decision_id=body.decision_id))


def _documents_expiring(body: pb.DocumentsExpiring, zone: tzinfo) -> CourierMessage:
    return body.courier_id, Message(notice=pb.Notice(text=sentences.describe_expiring_documents(body, zone)))


def _offline(body: pb.CourierOffline) -> CourierMessage:
    decision_id = body.decision_id if body.shift.needs_check else ""
    notice = pb.Notice(text="You're offline.", decision_id=decision_id, kind=pb.NOTICE_KIND_OFFLINE)
    return body.courier_id, Message(notice=notice)


# Events whose notice includes a time. Their builders take the market's time zone as a second argument.
_WITH_TIMES = frozenset({"documents_expiring"})
_MESSAGES: dict[str, Callable[..., CourierMessage]] = require_exhaustive(
    {
        "offer_made": _offer,
        "offer_answered": _offer_closed,
        "reservation_offered": _reservation_offered,
        "reservation_answered": _offer_closed,
        "confirmation_requested": _confirmation_requested,
        "reservation_ended": _reservation_ended,
        "change_accepted": _change_accepted,
        "change_answered": _change_answered,
        "stop_changed": _stop_changed,
        "job_released": _job_released,
        "job_failed": _job_failed,
        "work_reported_late": _reported_late,
        "standing_changed": _standing_changed,
        "rating_revised": _rating_revised,
        "progress_flagged": _progress_flagged,
        "review_decided": _review_decided,
        "tip_added": _tip_added,
        "nudge_sent": _nudge,
        "courier_offline": _offline,
        "operator_acted": _operator_acted,
        "documents_expiring": _documents_expiring,
    },
    get_bodies_for(Use.STREAM),
    "messages that events cause on a courier's stream",
)


# --- Recent messages

# Maximum number of buffered messages across all couriers.
MAX_RECENT_MESSAGES = 10_000
# Maximum number of messages redelivered to one courier.
MAX_PER_COURIER = 64
# The maximum age of a message, in market time.
MAX_AGE_US = 600 * SECOND
# How many recent events are read on load to rebuild their messages, even if the snapshot already includes them.
RECENT_EVENTS = 1_000


class RecentMessages:
    """A bounded buffer of messages, grouped by courier. The oldest messages are evicted first."""

    def __init__(self) -> None:
        self._by_courier: dict[str, deque[Message]] = {}
        # The time and courier ID of each message, oldest first.
        self._order: deque[tuple[int, str]] = deque()

    def add(self, applied: AppliedEvent) -> list[tuple[str, Message]]:
        """Buffer the messages that an event generates and return them as (courier ID, message) pairs."""
        time_us = timestamp_us(applied.event.time)
        new_messages = list(build_messages(applied))
        for courier_id, message in new_messages:
            self._by_courier.setdefault(courier_id, deque()).append(message)
            self._order.append((time_us, courier_id))

        while self._order and (len(self._order) > MAX_RECENT_MESSAGES or self._order[0][0] < time_us - MAX_AGE_US):
            self._drop_oldest()
        return new_messages

    def get_latest(self, courier_id: str) -> list[Message]:
        """Return a courier's most recent messages, oldest first."""
        return list(self._by_courier.get(courier_id, ()))[-MAX_PER_COURIER:]

    def after(self, number: int) -> Iterator[tuple[str, Message]]:
        """Yield (courier ID, message) for each message after ``number``, preserving each courier's order."""
        for courier_id, queue in self._by_courier.items():
            for message in queue:
                if message.number > number:
                    yield courier_id, message

    def drop(self, courier_id: str) -> None:
        """Discard a courier's buffered messages."""
        if self._by_courier.pop(courier_id, None) is not None:
            self._order = deque(entry for entry in self._order if entry[1] != courier_id)

    async def redact(self, erased: Erased) -> None:
        """Redact an erased client's data from the buffered messages."""
        for queue in list(self._by_courier.values()):
            for message in queue:
                if message.HasField("job") and message.job.client_id == erased.person_id:
                    redact_record(message, erased)
            await asyncio.sleep(0)

    def _drop_oldest(self) -> None:
        courier_id = self._order.popleft()[1]
        queue = self._by_courier[courier_id]
        queue.popleft()
        if not queue:
            del self._by_courier[courier_id]

"""Timeline descriptions for events about reservations and recurring jobs."""

from __future__ import annotations

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_duration
from dispatcher.core.times import duration_us
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.sentences import join_sentences
from dispatcher.explain.timeline.jobs import describe_offer_end, describe_payments, describe_reason
from dispatcher.languages import N_
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb

# --- Reservations

_ANSWERS = {
    courier_pb.OFFER_OUTCOME_ACCEPTED: N_("{courier} reserved the job."),
    courier_pb.OFFER_OUTCOME_DECLINED: N_("{courier} declined to reserve the job."),
    courier_pb.OFFER_OUTCOME_TIMED_OUT: N_("{courier} did not answer the offer to reserve the job."),
}
_END_CAUSES = require_exhaustive(
    {
        events_pb.RESERVATION_END_GIVEN_BACK: N_("the courier gave it back"),
        events_pb.RESERVATION_END_NOT_CONFIRMED: N_("the courier did not confirm it in time"),
        events_pb.RESERVATION_END_OFFLINE: N_("the courier went offline after confirming it"),
        events_pb.RESERVATION_END_TOO_FAR: N_("the courier would have been late"),
        events_pb.RESERVATION_END_UNABLE: N_("the courier can no longer do it in this shift or with this vehicle"),
        events_pb.RESERVATION_END_CANCELLED: N_("the courier no longer needs to do it, because it was cancelled"),
        events_pb.RESERVATION_END_CHANGED: N_("the courier no longer has to do it, because it was changed"),
        events_pb.RESERVATION_END_UNASSIGNED: N_("the courier was released from it by an operator"),
        events_pb.RESERVATION_END_MAY_NOT_WORK: N_("the courier is restricted or not admitted"),
    },
    get_enum_numbers(events_pb.ReservationEnd),
    "sentences about ended reservations",
)
_POSTPONEMENT_CAUSES = require_exhaustive(
    {
        events_pb.POSTPONED_BECAUSE_NO_COURIER: N_("nobody could reserve the job"),
        events_pb.POSTPONED_BECAUSE_COURIERS_NEAR: N_("a near courier is expected to need only {wait}"),
        events_pb.POSTPONED_BECAUSE_TOO_EARLY: N_("the courier who has reserved the job needs {wait} to the pickup"),
        events_pb.POSTPONED_BECAUSE_COURIER_BUSY: N_("the courier who has reserved the job has another job or offer"),
        events_pb.POSTPONED_BECAUSE_BREAK: N_("the courier who has reserved the job is on a break"),
        events_pb.POSTPONED_BECAUSE_PINNED: N_("the job stays with the courier who has reserved it"),
    },
    get_enum_numbers(events_pb.PostponedBecause),
    "sentences about postponed decisions",
)


def describe_reservation_offer(body: events_pb.ReservationOffered, narrator: Narrator) -> str:
    offer = body.offer
    message = N_("{courier} can reserve the job for {pay}, and answers by {time}.")
    if not offer.pay.minor_units:  # the courier is paid by the hour
        message = N_("The job was planned for {courier}.")
    elif offer.intervention_decision_id:  # the intervention's entry shows whether the courier has already agreed
        message = N_("{courier} was chosen by an operator to reserve the job, for {pay}.")
    return narrator.gettext(message, courier=offer.courier_id, pay=offer.pay, time=offer.expire_time)


def describe_reservation_answer(body: events_pb.ReservationAnswered, narrator: Narrator) -> str:
    return describe_offer_end(_ANSWERS.get(body.outcome), body, narrator)


def describe_confirmation_request(body: events_pb.ConfirmationRequested, narrator: Narrator) -> str:
    message = N_("The market asked {courier} to confirm by {time}.")
    return narrator.gettext(message, courier=body.courier_id, time=body.confirm_by_time)


def describe_confirmation(body: events_pb.ReservationConfirmed, narrator: Narrator) -> str:
    if body.paid_by_hour:
        return narrator.gettext("{courier} is paid by the hour, and need not confirm the job.", courier=body.courier_id)
    return narrator.gettext("{courier} confirmed the reserved job.", courier=body.courier_id)


def describe_reservation_end(body: events_pb.ReservationEnded, narrator: Narrator) -> str:
    why = narrator.gettext(_END_CAUSES[body.cause])
    if body.HasField("late_by"):
        why += f" ({format_duration(duration_us(body.late_by))})"

    sentence = narrator.gettext("{courier} no longer has the job reserved: {why}.", courier=body.courier_id, why=why)
    return join_sentences(sentence, describe_payments(body.postings, narrator), describe_reason(body.reason, narrator))


def describe_postponement(body: events_pb.SchedulingPostponed, narrator: Narrator) -> str:
    why = narrator.gettext(_POSTPONEMENT_CAUSES[body.because], wait=body.expected_wait)
    if body.HasField("next_time"):
        return narrator.gettext("The market looks again at {time}: {why}.", time=body.next_time, why=why)
    return narrator.gettext("The market waits: {why}.", why=why)


# --- Recurring jobs


def describe_new_series(body: events_pb.SeriesCreated, narrator: Narrator) -> str:
    return _describe_series(body, N_("{client} created a series of jobs: {rule} in the time zone {zone}."), narrator)


def describe_series_change(body: events_pb.SeriesChanged, narrator: Narrator) -> str:
    if body.only_pin:
        return narrator.gettext("An operator changed the courier of the series.")
    if day := body.skipped_date:
        return _describe_series(body, N_("{client} skipped the jobs on {date}."), narrator, day)
    return _describe_series(body, N_("{client} changed the series: {rule} in the time zone {zone}."), narrator)


def describe_series_job(body: events_pb.SeriesContinued, narrator: Narrator) -> str:
    message = N_("The market placed job {job} for {time}, as the series requires.")
    if body.reason:
        message = N_("The market could not place the job for {time}.")

    sentence = narrator.gettext(message, job=body.job_id, time=body.pickup_time)
    return join_sentences(sentence, describe_reason(body.reason, narrator))


def describe_series_end(body: events_pb.SeriesEnded, narrator: Narrator) -> str:
    return _describe_series(body, N_("{client} ended the series."), narrator)


def _describe_series(
    body: events_pb.SeriesCreated | events_pb.SeriesChanged | events_pb.SeriesEnded,
    message: str,
    narrator: Narrator,
    day: str = "",
) -> str:
    client_id = body.series.client_id
    recurrence = body.series.recurrence
    sentence = narrator.gettext(message, client=client_id, rule=recurrence.rule, zone=recurrence.time_zone, date=day)

    if not body.entered_by:
        return sentence
    return join_sentences(sentence, narrator.gettext("The order was entered by {operator}.", operator=body.entered_by))

"""Timeline descriptions for events about reservations and recurring jobs."""

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_duration
from dispatcher.core.times import duration_us
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.sentences import join_sentences
from dispatcher.explain.timeline.jobs import describe_offer_end, describe_payments, describe_reason
from dispatcher.languages import N_
from gig.v1 import pb

# --- Reservations

_ANSWERS = {
    pb.OFFER_OUTCOME_ACCEPTED: N_("{courier} reserved the job."),
    pb.OFFER_OUTCOME_DECLINED: N_("{courier} declined to reserve the job."),
    pb.OFFER_OUTCOME_TIMED_OUT: N_("{courier} didn't respond to the reservation offer."),
}
_END_CAUSES = require_exhaustive(
    {
        pb.RESERVATION_END_GIVEN_BACK: N_("the courier gave the job back"),
        pb.RESERVATION_END_NOT_CONFIRMED: N_("the courier didn't confirm in time"),
        pb.RESERVATION_END_OFFLINE: N_("the courier went offline after confirming"),
        pb.RESERVATION_END_TOO_FAR: N_("the courier would have been late"),
        pb.RESERVATION_END_UNABLE: N_("the courier can no longer do the job on this shift or with this vehicle"),
        pb.RESERVATION_END_CANCELLED: N_("the job was cancelled"),
        pb.RESERVATION_END_CHANGED: N_("the job was changed"),
        pb.RESERVATION_END_UNASSIGNED: N_("an operator unassigned the job"),
        pb.RESERVATION_END_MAY_NOT_WORK: N_("the courier's account is restricted or not approved"),
    },
    get_enum_numbers(pb.ReservationEnd),
    "sentences about ended reservations",
)
_POSTPONEMENT_CAUSES = require_exhaustive(
    {
        pb.POSTPONED_BECAUSE_NO_COURIER: N_("no courier was available to reserve the job"),
        pb.POSTPONED_BECAUSE_COURIERS_NEAR: N_("a nearby courier should only need {wait} to get there"),
        pb.POSTPONED_BECAUSE_TOO_EARLY: N_("the courier who reserved the job is only {wait} from the pickup"),
        pb.POSTPONED_BECAUSE_COURIER_BUSY: N_("the courier who reserved the job is busy with another job or offer"),
        pb.POSTPONED_BECAUSE_BREAK: N_("the courier who reserved the job is on a break"),
        pb.POSTPONED_BECAUSE_PINNED: N_("the job is being held for the courier who reserved it"),
    },
    get_enum_numbers(pb.PostponedBecause),
    "sentences about postponed decisions",
)


def describe_reservation_offer(body: pb.ReservationOffered, narrator: Narrator) -> str:
    offer = body.offer
    message = N_("{courier} has until {time} to reserve the job for {pay}.")
    if not offer.pay.minor_units:  # the courier is paid by the hour
        message = N_("The job was added to {courier}'s schedule.")
    elif offer.intervention_decision_id:  # the intervention's entry shows whether the courier has already agreed
        message = N_("An operator chose {courier} for this reservation, which pays {pay}.")
    return narrator.gettext(message, courier=offer.courier_id, pay=offer.pay, time=offer.expire_time)


def describe_reservation_answer(body: pb.ReservationAnswered, narrator: Narrator) -> str:
    return describe_offer_end(_ANSWERS.get(body.outcome), body, narrator)


def describe_confirmation_request(body: pb.ConfirmationRequested, narrator: Narrator) -> str:
    message = N_("{courier} was asked to confirm by {time}.")
    return narrator.gettext(message, courier=body.courier_id, time=body.confirm_by_time)


def describe_confirmation(body: pb.ReservationConfirmed, narrator: Narrator) -> str:
    if body.paid_by_hour:
        return narrator.gettext(
            "{courier} is paid by the hour and doesn't need to confirm the job.", courier=body.courier_id
        )
    return narrator.gettext("{courier} confirmed the reserved job.", courier=body.courier_id)


def describe_reservation_end(body: pb.ReservationEnded, narrator: Narrator) -> str:
    why = narrator.gettext(_END_CAUSES[body.cause])
    if body.HasField("late_by"):
        why += f" ({format_duration(duration_us(body.late_by))})"

    sentence = narrator.gettext("{courier}'s reservation ended because {why}.", courier=body.courier_id, why=why)
    return join_sentences(sentence, describe_payments(body.postings, narrator), describe_reason(body.reason, narrator))


def describe_postponement(body: pb.SchedulingPostponed, narrator: Narrator) -> str:
    why = narrator.gettext(_POSTPONEMENT_CAUSES[body.because], wait=body.expected_wait)
    if body.HasField("next_time"):
        return narrator.gettext("The system will check again at {time} because {why}.", time=body.next_time, why=why)
    return narrator.gettext("The system is waiting because {why}.", why=why)


# --- Recurring jobs


def describe_new_series(body: pb.SeriesCreated, narrator: Narrator) -> str:
    return _describe_series(
        body, N_("{client} created a series of jobs with the schedule {rule} ({zone} time)."), narrator
    )


def describe_series_change(body: pb.SeriesChanged, narrator: Narrator) -> str:
    if body.only_pin:
        return narrator.gettext("An operator changed the courier for the series.")
    if day := body.skipped_date:
        return _describe_series(body, N_("{client} skipped the recurring jobs for {date}."), narrator, day)
    return _describe_series(body, N_("{client} updated the series. Its schedule is {rule} ({zone} time)."), narrator)


def describe_series_job(body: pb.SeriesContinued, narrator: Narrator) -> str:
    message = N_("Job {job} was scheduled for {time} as part of the series.")
    if body.reason:
        message = N_("The job for {time} couldn't be created.")

    sentence = narrator.gettext(message, job=body.job_id, time=body.pickup_time)
    return join_sentences(sentence, describe_reason(body.reason, narrator))


def describe_series_end(body: pb.SeriesEnded, narrator: Narrator) -> str:
    return _describe_series(body, N_("{client} ended the series."), narrator)


def _describe_series(
    body: pb.SeriesCreated | pb.SeriesChanged | pb.SeriesEnded,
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

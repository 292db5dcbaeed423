"""Describe the events of reservations and of series of jobs."""

from __future__ import annotations

from dispatcher.core import money
from dispatcher.core.complete import complete, numbers_of
from dispatcher.core.formatting import duration_text
from dispatcher.core.times import span
from dispatcher.explain.timeline.jobs import NamedPeople, because, payments
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as pb
from gig.v1 import series_pb2 as series_pb

# --- Reservations

_ANSWERS = {
    courier_pb.OFFER_OUTCOME_ACCEPTED: "reserved the job",
    courier_pb.OFFER_OUTCOME_DECLINED: "declined to reserve the job",
    courier_pb.OFFER_OUTCOME_TIMED_OUT: "did not answer the offer to reserve the job",
}
_ENDS = complete(
    {
        pb.RESERVATION_END_GIVEN_BACK: "gave it back",
        pb.RESERVATION_END_NOT_CONFIRMED: "did not confirm it in time",
        pb.RESERVATION_END_OFFLINE: "went offline after confirming it",
        pb.RESERVATION_END_TOO_FAR: "would have been late",
        pb.RESERVATION_END_UNABLE: "can no longer do it in this shift or with this vehicle",
        pb.RESERVATION_END_CANCELLED: "no longer needs to do it, because it was cancelled",
        pb.RESERVATION_END_CHANGED: "no longer has to do it, because it was changed",
        pb.RESERVATION_END_UNASSIGNED: "was released from it by an operator",
    },
    numbers_of(pb.ReservationEnd),
    "sentences about ended reservations",
)
_POSTPONED = complete(
    {
        pb.POSTPONED_BECAUSE_NO_COURIER: "nobody could reserve the job",
        pb.POSTPONED_BECAUSE_COURIERS_NEAR: "a near courier is expected to need only {wait}",
        pb.POSTPONED_BECAUSE_TOO_EARLY: "the courier who has reserved the job needs {wait} to the pickup",
        pb.POSTPONED_BECAUSE_COURIER_BUSY: "the courier who has reserved the job has another job or offer",
    },
    numbers_of(pb.PostponedBecause),
    "sentences about postponed decisions",
)


def offered(body: pb.ReservationOffered, people: NamedPeople) -> str:
    pay = money.text(body.offer.pay.minor_units, body.offer.pay.currency_code)
    if body.offer.intervention_decision_id:  # the intervention says whether the courier has agreed or must answer
        return f"{people.courier(body.offer.courier_id)} was chosen by an operator to reserve the job, for {pay}."
    until = people.moment(body.offer.expire_time)
    return f"{people.courier(body.offer.courier_id)} can reserve the job for {pay}, and answers by {until}."


def answered(body: pb.ReservationAnswered, people: NamedPeople) -> str:
    courier, answer = people.courier(body.courier_id), _ANSWERS.get(body.outcome)
    if answer is None:
        return f"The offer to {courier} was withdrawn.{because(body.reason)}"
    is_declined = body.outcome == courier_pb.OFFER_OUTCOME_DECLINED
    return f"{courier} {answer}.{because(body.reason) if is_declined else ''}"


def confirmation_requested(body: pb.ConfirmationRequested, people: NamedPeople) -> str:
    return f"The market asked {people.courier(body.courier_id)} to confirm by {people.moment(body.confirm_by_time)}."


def confirmed(body: pb.ReservationConfirmed, people: NamedPeople) -> str:
    return f"{people.courier(body.courier_id)} confirmed the reserved job."


def reservation_ended(body: pb.ReservationEnded, people: NamedPeople) -> str:
    late = f" ({duration_text(span(body.late_by))})" if body.HasField("late_by") else ""
    courier = people.courier(body.courier_id)
    ended = f"{courier} no longer has the job reserved: the courier {_ENDS[body.cause]}{late}."
    return f"{ended}{payments(body.postings, people)}{because(body.reason)}"


def postponed(body: pb.SchedulingPostponed, people: NamedPeople) -> str:
    reason = _POSTPONED[body.because].format(wait=duration_text(span(body.expected_wait)))
    then = f"looks again at {people.moment(body.next_time)}" if body.HasField("next_time") else "waits"
    return f"The market {then}: {reason}."


# --- Series of jobs


def created(body: pb.SeriesCreated, people: NamedPeople) -> str:
    return f"{people.client(body.series.client_id)} created a series of jobs: {_rule(body.series)}."


def changed(body: pb.SeriesChanged, people: NamedPeople) -> str:
    client = people.client(body.series.client_id)
    if body.skipped_date:
        return f"{client} skipped the jobs on {body.skipped_date}."
    return f"{client} changed the series: {_rule(body.series)}."


def continued(body: pb.SeriesContinued, people: NamedPeople) -> str:
    pickup = people.moment(body.pickup_time)
    if body.reason:
        return f"The market could not place the job for {pickup}.{because(body.reason)}"
    return f"The market placed job {body.job_id} for {pickup}, as the series requires."


def series_ended(body: pb.SeriesEnded, people: NamedPeople) -> str:
    return f"{people.client(body.series.client_id)} ended the series."


def _rule(series: series_pb.JobSeries) -> str:
    return f"{series.recurrence.rule} in the time zone {series.recurrence.time_zone}"

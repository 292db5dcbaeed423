"""Summarise the effects of a manual intervention for the operator."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from dispatcher.core.events import BODIES
from dispatcher.core.exhaustive import require_known_keys
from dispatcher.explain.narrator import Describe, Narrator, capitalise, describe_as
from dispatcher.explain.sentences import join_sentences, name_stop
from dispatcher.explain.timeline.jobs import (
    describe_cash_taken,
    describe_correction,
    describe_keeping,
    describe_late_completion,
)
from dispatcher.languages import N_
from dispatcher.market.job_model.stops import is_returning
from gig.v1 import pb

_WITHDRAWN = N_("The offer to {courier} for {jobs} will be withdrawn.")


def describe_effects(events: Iterable[pb.Event], narrator: Narrator) -> list[str]:
    """Return a sentence for each effect, in order."""
    sentences = []
    events = list(events)
    is_late_work = any(event.HasField("lost_job_completed") for event in events)
    for event in events:
        kind = event.WhichOneof("body") or ""
        describe = _EFFECTS.get(kind)
        if describe is None:
            continue

        body = getattr(event, kind)
        if is_late_work and kind in ("job_failed", "job_cancelled"):  # the reports that follow give the true outcome
            sentences += [narrator.gettext("Job {job} will end.", job=body.job_id), _describe_payments(body, narrator)]
            continue

        sentences.append(capitalise(describe(body, narrator)))
        sentences.append(_describe_payments(body, narrator))
        if kind == "job_cancelled":
            sentences += _describe_unpaid_sides(body, narrator)

    return [sentence for sentence in sentences if sentence]


def _describe_payments(body: Any, narrator: Narrator) -> str:
    """Describe what each person pays or receives in an event. Return an empty string if no money moves."""
    postings = getattr(body, "postings", None)
    if postings is None:
        return ""

    amounts: dict[str, int] = {}
    for leg in postings.legs:
        if leg.holder_id:
            amounts[leg.holder_id] = amounts.get(leg.holder_id, 0) + leg.minor_units

    currency = postings.currency_code
    texts = [
        narrator.describe_payment(narrator.name_person(person_id), amount, currency)
        for person_id, amount in amounts.items()
        if amount
    ]
    return "; ".join(texts) + "." if texts else ""


def _describe_unpaid_sides(body: pb.JobCancelled, narrator: Narrator) -> Iterator[str]:
    """Say which side of a cancellation pays or receives nothing, so that the operator sees both."""
    accounts = {leg.account for leg in body.postings.legs}
    if pb.ACCOUNT_CLIENT not in accounts:
        yield narrator.gettext("The client pays no cancellation fee.")
    if body.courier_id and pb.ACCOUNT_COURIER not in accounts:
        yield narrator.gettext("{courier} gets no compensation.", courier=body.courier_id)


def _describe_intervention(body: pb.OperatorActed, narrator: Narrator) -> str:
    intervention = body.intervention
    if intervention.kind == pb.INTERVENTION_KIND_SEND_NOTICE:
        return narrator.gettext(
            "{courier} will get this message: “{notice}”", courier=intervention.courier_id, notice=intervention.notice
        )

    violations = narrator.describe_violations(intervention)
    if not violations:
        return ""
    return narrator.gettext("This plan has conflicts: {violations}.", violations=violations)


def _describe_offer_answer(body: pb.OfferAnswered, narrator: Narrator) -> str:
    is_accepted = body.outcome == pb.OFFER_OUTCOME_ACCEPTED
    message = N_("{courier} will take {jobs}.") if is_accepted else _WITHDRAWN
    return narrator.gettext(message, courier=body.courier_id, jobs=narrator.name_jobs(body.job_ids))


def _describe_reservation_answer(body: pb.ReservationAnswered, narrator: Narrator) -> str:
    is_accepted = body.outcome == pb.OFFER_OUTCOME_ACCEPTED
    message = N_("Job {jobs} will be reserved for {courier}.") if is_accepted else _WITHDRAWN
    return narrator.gettext(message, courier=body.courier_id, jobs=narrator.name_job(body.job_id))


def _describe_offer(body: pb.OfferMade | pb.ReservationOffered, narrator: Narrator) -> str:
    offer = body.offer
    jobs = narrator.name_jobs(job.job_id for job in offer.jobs)

    if offer.assigned:  # the courier is paid by the hour
        return narrator.gettext("{courier} will be assigned {jobs}.", courier=offer.courier_id, jobs=jobs)
    if not offer.pay.minor_units:
        return narrator.gettext("{courier} will get an offer for {jobs}.", courier=offer.courier_id, jobs=jobs)
    return narrator.gettext(
        "{courier} will get an offer of {pay} for {jobs}.", courier=offer.courier_id, jobs=jobs, pay=offer.pay
    )


def _describe_stop_report(body: pb.StopReported, narrator: Narrator) -> str:
    if body.step == pb.PROGRESS_STEP_COMPLETED:
        message = N_("{courier} will be marked as having completed {stop} for job {job}.")
    elif body.step == pb.PROGRESS_STEP_FAILED:
        message = N_("{courier} will skip {stop} for job {job}.")
    else:
        message = N_("{courier} will be marked as arrived at {stop} for job {job}.")

    stop = name_stop(body.purpose, body.stop, narrator.language)
    return narrator.gettext(message, courier=body.courier_id, stop=stop, job=body.job_id)


def _describe_stop_change(body: pb.StopChanged, narrator: Narrator) -> str:
    job = body.job
    message = N_("Job {job} will cover {distance}, with a fare of {fare} and courier pay of {pay}.")
    if job.paid_by_hour:
        message = N_("Job {job} will cover {distance}, with a fare of {fare}.")
    if job.follow_up.called_off_by and is_returning(job):
        message = N_("Job {job} will be cancelled and its goods will go back. The client will pay {fare}.")
    distance = narrator.format_distance(job.trip_distance_metres)
    return narrator.gettext(message, job=job.job_id, distance=distance, fare=job.fare.total, pay=job.pay.total)


def _describe_late_work(body: pb.LostJobCompleted, narrator: Narrator) -> str:
    totals = describe_correction(body, narrator) if body.job.HasField("end_time") else ""
    return join_sentences(describe_late_completion(body, narrator), totals)


_EFFECTS: Mapping[str, Describe] = require_known_keys(
    {
        "operator_acted": _describe_intervention,
        "courier_arrived": describe_as(N_("{courier} will be marked as arrived at the pickup for job {job}.")),
        "job_picked_up": describe_as(N_("Job {job} will be marked as picked up.")),
        "stop_reported": _describe_stop_report,
        "job_completed": describe_as(N_("Job {job} will be marked as completed.")),
        "cash_reported": lambda body, narrator: describe_cash_taken(body.report, narrator),
        "lost_job_completed": _describe_late_work,
        "job_corrected": describe_correction,
        "job_queued": describe_as(N_("Job {job} will go back in the queue at the same price.")),
        "job_handed_over": describe_as(N_("{courier} will hand over job {job}.")),
        "job_cancelled": describe_as(N_("Job {job} will be cancelled.")),
        "job_failed": describe_as(N_("Job {job} will be marked as failed.")),
        "job_released": describe_as(N_("Job {job} will be unassigned from {courier} and go back in the queue.")),
        "offer_made": _describe_offer,
        "offer_answered": _describe_offer_answer,
        "reservation_ended": describe_as(N_("Job {job} will no longer be reserved for {courier}.")),
        "reservation_offered": _describe_offer,
        "reservation_answered": _describe_reservation_answer,
        "matching_retried": describe_as(
            N_("All couriers will be considered for job {job} in the next matching round.")
        ),
        "stop_changed": _describe_stop_change,
        "courier_online": describe_as(N_("{courier} will get the job back, and the step will be recorded.")),
        "goods_kept": describe_keeping,
        "courier_closing": describe_as(N_("{courier}'s shift will end after the last drop-off.")),
        "courier_offline": describe_as(N_("{courier}'s shift will end.")),
    },
    BODIES,
    "effects of interventions",
)

"""Convert events into timeline entries that say what happened, why, and who did it."""

from collections.abc import Iterable
from dataclasses import dataclass

from dispatcher.core.events import BODIES
from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive, require_known_keys
from dispatcher.core.times import STEPS, event_occurred_us, timestamp, timestamp_us
from dispatcher.explain.narrator import Describe, Narrator, capitalise, describe_as
from dispatcher.explain.sentences import get_headline_and_explanation, join_sentences
from dispatcher.explain.timeline import jobs, people, scheduling
from dispatcher.explain.timeline.subjects import get_history_job_ids
from dispatcher.languages import N_
from gig.v1 import pb

_ACTIONS = require_exhaustive(
    {
        pb.INTERVENTION_KIND_CANCEL_JOB: N_("{operator} cancelled the job."),
        pb.INTERVENTION_KIND_SEND_NOTICE: N_("{operator} sent a message."),
        pb.INTERVENTION_KIND_ASSIGN_JOB: N_("{operator} assigned the job."),
        pb.INTERVENTION_KIND_UNASSIGN_JOB: N_("{operator} unassigned the job."),
        pb.INTERVENTION_KIND_REASSIGN_JOB: N_("{operator} reassigned the job to another courier."),
        pb.INTERVENTION_KIND_RETRY_MATCHING: N_("{operator} restarted matching for the job."),
        pb.INTERVENTION_KIND_CHANGE_STOP: N_("{operator} corrected a stop."),
        pb.INTERVENTION_KIND_EDIT_JOB: N_("{operator} edited the job."),
        pb.INTERVENTION_KIND_END_SHIFT: N_("{operator} ended the shift."),
        pb.INTERVENTION_KIND_COMPLETE_JOB: N_("{operator} marked the job as completed."),
        pb.INTERVENTION_KIND_ACCEPT_REPORT: N_("{operator} accepted a report that arrived late."),
        pb.INTERVENTION_KIND_REFUSE_REPORT: N_("{operator} rejected a report that arrived late."),
        pb.INTERVENTION_KIND_RECORD_STEP: N_("{operator} recorded progress on the job."),
        pb.INTERVENTION_KIND_REQUEUE_JOB: N_("{operator} put the expired job back in the queue."),
        pb.INTERVENTION_KIND_HAND_OVER_ROUTE: N_("{operator} gave the route to another courier."),
        pb.INTERVENTION_KIND_MARK_RESOLVED: N_("{operator} marked a problem as resolved."),
        pb.INTERVENTION_KIND_HAND_OVER_JOB: N_("{operator} arranged a handover."),
        pb.INTERVENTION_KIND_ADJUST_PAY: N_("{operator} adjusted the pay."),
        pb.INTERVENTION_KIND_CORRECT_SHIFT: N_("{operator} corrected the timesheet."),
        pb.INTERVENTION_KIND_REFUND: N_("{operator} issued a refund."),
        pb.INTERVENTION_KIND_CORRECT_CASH: N_("{operator} corrected the cash amount."),
        pb.INTERVENTION_KIND_CORRECT_FARE: N_("{operator} corrected the fare."),
        pb.INTERVENTION_KIND_ADD_CHARGE: N_("{operator} added a charge."),
        pb.INTERVENTION_KIND_TAKE_BACK_DELIVERY: N_("{operator} marked the job as not delivered."),
        pb.INTERVENTION_KIND_ADMIT_COURIER: N_("{operator} approved the courier."),
        pb.INTERVENTION_KIND_SUSPEND_ADMISSION: N_("{operator} asked for the courier's approval to be reviewed."),
        pb.INTERVENTION_KIND_PAUSE_INTAKE: N_("{operator} paused new jobs in a zone."),
        pb.INTERVENTION_KIND_RESUME_INTAKE: N_("{operator} reopened a zone to new jobs."),
        pb.INTERVENTION_KIND_SETTLE_ACCOUNT: N_("{operator} recorded a payment."),
        pb.INTERVENTION_KIND_RELEASE_ACCOUNT: N_("{operator} wrote off a balance."),
        pb.INTERVENTION_KIND_NET_ACCOUNTS: N_("{operator} used a balance owed to someone to pay off what they owed."),
        pb.INTERVENTION_KIND_REVERSE_ENTRY: N_("{operator} reversed an entry."),
        pb.INTERVENTION_KIND_SET_CLIENT_LIMITS: N_("{operator} set a client's limits."),
        pb.INTERVENTION_KIND_SET_CLIENT_TARIFF: N_("{operator} set a client's tariff."),
        pb.INTERVENTION_KIND_PIN_SERIES: N_("{operator} reserved a series of jobs for the courier."),
        pb.INTERVENTION_KIND_UNPIN_SERIES: N_("{operator} removed the courier from a series of jobs."),
    },
    get_enum_numbers(pb.InterventionKind),
    "sentences about interventions",
)


def describe_event(event: pb.Event, kind: str, narrator: Narrator) -> str:
    """Return a sentence describing an event, not necessarily capitalised. ``kind`` is the name of its body field."""
    describe = SENTENCES.get(kind)
    # Events without a dedicated sentence still appear in the history.
    if describe is None:
        return f"{kind.replace('_', ' ')}."

    body = getattr(event, kind)
    sentence = describe(body, narrator)
    if kind in STEPS and body.occurred.by_operator:
        return narrator.gettext("recorded by an operator: {step}", step=sentence)
    return sentence


def _describe_intervention(body: pb.OperatorActed, narrator: Narrator) -> str:
    intervention = body.intervention
    messages = [_ACTIONS.get(intervention.kind, N_("{operator} intervened."))]
    if intervention.mode == pb.ASSIGNMENT_MODE_OFFER:
        messages = [N_("{operator} offered the job.")]

    if intervention.notice:
        messages.append(N_("Message to {courier}: “{notice}”"))
    elif intervention.courier_id and intervention.job_ids and not body.postings.legs:
        messages.append(N_("This affects {courier}."))
    if intervention.evidence:
        messages.append(N_("The courier agreed: “{evidence}”."))
    if violations := narrator.describe_violations(intervention):
        messages.append(N_("The operator overrode these warnings: {violations}."))

    values = {
        "operator": body.operator_id,
        "courier": intervention.courier_id,
        "notice": intervention.notice,
        "evidence": intervention.evidence,
        "violations": violations,
    }
    sentences = [narrator.gettext(message, **values) for message in messages]
    return join_sentences(
        *sentences, jobs.describe_payments(body.postings, narrator), jobs.describe_reason(intervention.reason, narrator)
    )


_PLANNED = N_(
    "A courier was lined up for the job. They'll get the offer when it's time to leave, unless the plan changes."
)
SENTENCES: dict[str, Describe] = require_known_keys(
    {
        "job_quoted": jobs.describe_quote,
        "job_placed": jobs.describe_placement,
        "job_queued": jobs.describe_queueing,
        "job_expired": jobs.describe_expiry,
        "job_cancelled": jobs.describe_cancellation,
        "job_released": jobs.describe_release,
        "matching_retried": describe_as(N_("All couriers are being considered for the job again.")),
        "ready_reported": jobs.describe_ready_report,
        "metadata_updated": jobs.describe_metadata_update,
        "stop_changed": jobs.describe_stop_change,
        "change_quoted": jobs.describe_change_quote,
        "change_accepted": jobs.describe_accepted_change,
        "change_answered": jobs.describe_change_answer,
        "job_handed_over": jobs.describe_handover,
        "job_failed": jobs.describe_failure,
        "courier_arrived": describe_as(N_("{courier} arrived at the pickup.")),
        "stop_reported": jobs.describe_stop_report,
        "stop_chosen": describe_as(N_("{courier} changed the order of their stops.")),
        "job_picked_up": describe_as(N_("{courier} completed the pickup.")),
        "job_completed": jobs.describe_completion,
        "goods_kept": jobs.describe_keeping,
        "proof_added": jobs.describe_proof,
        "expense_added": jobs.describe_expense,
        "tip_added": jobs.describe_tip,
        "job_refunded": jobs.describe_refund,
        "job_corrected": jobs.describe_correction,
        "cash_reported": jobs.describe_cash_report,
        "work_reported_late": jobs.describe_late_report,
        "lost_job_completed": jobs.describe_late_completion,
        "progress_flagged": jobs.describe_flagged_progress,
        "series_created": scheduling.describe_new_series,
        "series_changed": scheduling.describe_series_change,
        "series_continued": scheduling.describe_series_job,
        "series_ended": scheduling.describe_series_end,
        "reservation_offered": scheduling.describe_reservation_offer,
        "reservation_answered": scheduling.describe_reservation_answer,
        "confirmation_requested": scheduling.describe_confirmation_request,
        "reservation_confirmed": scheduling.describe_confirmation,
        "reservation_ended": scheduling.describe_reservation_end,
        "scheduling_postponed": scheduling.describe_postponement,
        "policy_set": describe_as(N_("The policy file was published.")),
        "policy_announced": describe_as(N_("The policy file was published.")),
        "round_settled": describe_as(_PLANNED),
        "offer_made": jobs.describe_offer,
        "offer_answered": jobs.describe_offer_answer,
        "courier_admitted": people.describe_admission,
        "documents_expiring": people.describe_expiring_documents,
        "contact_lost": people.describe_lost_contact,
        "contact_regained": describe_as(N_("{courier}'s phone reconnected.")),
        "idle_time_stopped": describe_as(N_("{courier} is out of contact, so their time online stopped counting.")),
        "idle_time_resumed": people.describe_contact_gap,
        "courier_online": people.describe_shift_start,
        "shift_revised": describe_as(N_("A report that arrived late changed the end time of {courier}'s last shift.")),
        "courier_break_set": people.describe_break,
        "courier_closing": people.describe_shift_closing,
        "courier_offline": people.describe_shift_end,
        "courier_destination_set": people.describe_destination,
        "queue_joined": people.describe_queue_entry,
        "queue_left": people.describe_queue_exit,
        "nudge_sent": people.describe_nudge,
        "nudge_closed": people.describe_nudge_outcome,
        "period_settled": people.describe_settled_period,
        "job_rated": people.describe_rating,
        "rating_revised": people.describe_revised_rating,
        "review_opened": people.describe_new_review,
        "review_statement_added": people.describe_statement,
        "review_decided": people.describe_review_decision,
        "standing_changed": people.describe_standing_change,
        "pair_blocked": people.describe_pair_block,
        "profile_set": people.describe_profile_change,
        "person_invited": people.describe_invitation,
        "key_created": people.describe_new_key,
        "signed_out": people.describe_sign_out,
        "operator_acted": _describe_intervention,
    },
    BODIES,
    "sentences of timelines",
)


# The events that only repeat an intervention, if it was made on the same job at the same moment.
_CAUSES = {
    "job_cancelled": pb.INTERVENTION_KIND_CANCEL_JOB,
    "job_failed": pb.INTERVENTION_KIND_CANCEL_JOB,
    "job_queued": pb.INTERVENTION_KIND_REQUEUE_JOB,
    "matching_retried": pb.INTERVENTION_KIND_RETRY_MATCHING,
}


@dataclass
class Happening:
    """An event, and the operator's action that it carries out, if any."""

    event: pb.Event
    cause: pb.OperatorActed | None = None


def attach_causes(events: Iterable[pb.Event]) -> list[Happening]:
    """Return a history, newest first like ``events``, in which interventions are attached to their outcomes."""
    happenings = []
    outcomes: dict[tuple[int, int, frozenset[str]], Happening] = {}
    for event in events:
        kind = str(event.WhichOneof("body"))
        action = event.operator_acted.intervention.kind or _CAUSES.get(kind, pb.INTERVENTION_KIND_UNSPECIFIED)
        key = (action, timestamp_us(event.time), frozenset(get_history_job_ids(event, kind)))
        if kind == "operator_acted" and key in outcomes:
            outcomes[key].cause = event.operator_acted
            continue

        happenings.append(Happening(event))
        if kind in _CAUSES:
            outcomes[key] = happenings[-1]
    return happenings


def _describe_outcome(event: pb.Event, kind: str, cause: pb.OperatorActed, narrator: Narrator) -> str:
    if cause.intervention.kind == pb.INTERVENTION_KIND_CANCEL_JOB:
        return jobs.describe_cancellation_by(cause.operator_id, getattr(event, kind), narrator)
    return _describe_intervention(cause, narrator)


def build_timeline_entry(
    event: pb.Event, narrator: Narrator, cause: pb.OperatorActed | None = None
) -> pb.TimelineEntry:
    """Build the timeline entry for an event, and for the ``cause`` that ``attach_causes`` found for it.

    This resets ``narrator.ids``, the people mentioned so far.
    """
    kind = str(event.WhichOneof("body"))
    narrator.ids.clear()
    sentence = _describe_outcome(event, kind, cause, narrator) if cause else describe_event(event, kind, narrator)
    headline, explanation = get_headline_and_explanation(sentence)

    return pb.TimelineEntry(
        time=timestamp(event_occurred_us(event, kind)),
        sequence=event.sequence,
        event=kind,
        sentence=capitalise(sentence),
        headline=capitalise(headline),
        explanation=explanation,
        job_ids=get_history_job_ids(event, kind),
        subject_ids=narrator.ids,
    )

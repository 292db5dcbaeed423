"""Describe events in sentences for operators: what happened, why, and who did it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from dispatcher.complete import known
from dispatcher.event_kinds import BODIES
from dispatcher.formatting import choice_text
from dispatcher.timeline import accounts, jobs, offers, reservations, series, shifts
from dispatcher.timeline.payments import payments
from dispatcher.timeline.people import NamedPeople
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

Describe = Callable[[Any, NamedPeople], str]


def sentence_of(event: events_pb.Event, kind: str, people: NamedPeople) -> str:
    """Return the sentence of an event. ``kind``: the name of its body. ``people`` records whom it names."""
    describe = SENTENCES.get(kind)
    # An event without a sentence of its own still belongs to the history.
    return f"{kind.replace('_', ' ')}." if describe is None else describe(getattr(event, kind), people)


def _intervened(body: events_pb.OperatorActed, people: NamedPeople) -> str:
    about = body.intervention
    kind = choice_text(transparency_pb.InterventionKind, about.kind)
    sentence = f"{people.operator(body.operator_id)} intervened: {kind}."
    if about.notice:
        sentence += f" Notice to {people.courier(about.courier_id)}: “{about.notice}”"
    elif about.courier_id and about.job_ids and not body.postings.legs:
        sentence += f" It concerns {people.courier(about.courier_id)}."
    if about.evidence:
        sentence += f" The courier agreed: “{about.evidence}”."
    if about.accepted_violations:
        sentence += f" The operator accepted that: {'; '.join(about.accepted_violations)}."
    return f"{sentence}{payments(body.postings, people)}{jobs.because(about.reason)}"


SENTENCES: dict[str, Describe] = known(
    {
        "job_quoted": jobs.quoted,
        "job_placed": jobs.placed,
        "job_queued": jobs.queued,
        "job_expired": jobs.expired,
        "job_cancelled": jobs.cancelled,
        "job_released": jobs.released,
        "matching_retried": jobs.matching_retried,
        "stop_changed": jobs.stop_changed,
        "change_quoted": jobs.change_quoted,
        "change_accepted": jobs.change_accepted,
        "change_answered": jobs.change_answered,
        "job_failed": jobs.failed,
        "courier_arrived": jobs.arrived,
        "stop_reported": jobs.stop_reported,
        "job_picked_up": jobs.picked_up,
        "job_completed": jobs.completed,
        "proof_added": jobs.proof_added,
        "expense_added": jobs.expense_added,
        "tip_added": jobs.tipped,
        "job_refunded": jobs.refunded,
        "progress_flagged": jobs.flagged,
        "series_created": series.created,
        "series_changed": series.changed,
        "series_continued": series.continued,
        "series_ended": series.ended,
        "reservation_offered": reservations.offered,
        "reservation_answered": reservations.answered,
        "confirmation_requested": reservations.confirmation_requested,
        "reservation_confirmed": reservations.confirmed,
        "reservation_ended": reservations.ended,
        "scheduling_postponed": reservations.postponed,
        "offer_made": offers.made,
        "offer_answered": offers.answered,
        "courier_admitted": shifts.admitted,
        "documents_expiring": shifts.documents_expiring,
        "contact_lost": shifts.contact_lost,
        "contact_regained": shifts.contact_regained,
        "courier_online": shifts.online,
        "courier_closing": shifts.closing,
        "courier_offline": shifts.offline,
        "courier_destination_set": shifts.destination_set,
        "queue_joined": shifts.queue_joined,
        "queue_left": shifts.queue_left,
        "nudge_sent": shifts.nudged,
        "nudge_closed": shifts.nudge_closed,
        "period_settled": shifts.period_settled,
        "job_rated": accounts.rated,
        "rating_revised": accounts.rating_revised,
        "review_opened": accounts.review_opened,
        "review_statement_added": accounts.statement_added,
        "review_decided": accounts.review_decided,
        "standing_changed": accounts.standing_changed,
        "pair_blocked": accounts.pair_blocked,
        "subject_quarantined": accounts.quarantined,
        "operator_acted": _intervened,
    },
    BODIES,
    "sentences of timelines",
)

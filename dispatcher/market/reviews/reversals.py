"""Work out what a won appeal pays back, from the events that took the money and those that have since returned it.

Four kinds of decision have an exact amount: a cancellation or no-show fee, a courier's lost share of one, an added
charge and a negative adjustment. The platform funds the reversal, because the other party was not heard.

Amounts are in minor units, and events are oldest first.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from dispatcher.core import commands
from dispatcher.core.events import WITH_POSTINGS, event_body, get_posting_subjects
from dispatcher.core.reasons import Value, build_reason
from dispatcher.ledger import journal
from dispatcher.market.shared.job_checks import get_job_or_past
from dispatcher.market.shared.review_procedure import may_reverse_money
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.cancellation import find_cancellation_row
from dispatcher.pricing.tariffs import div_round_half_up
from gig.v1 import pb

FEE = pb.REVERSAL_KIND_FEE
FEE_SHARE = pb.REVERSAL_KIND_FEE_SHARE
CHARGE = pb.REVERSAL_KIND_CHARGE
ADJUSTMENT = pb.REVERSAL_KIND_ADJUSTMENT
# The account and the line on which each kind was posted, or would have been.
_LEGS = {
    FEE: (journal.CLIENT, journal.CANCELLATION),
    FEE_SHARE: (journal.COURIER, journal.CANCELLATION),
    CHARGE: (journal.CLIENT, journal.BASE),
    ADJUSTMENT: (journal.COURIER, journal.ADJUSTMENT),
}
# The interventions that can make up for a courier's lost share.
_PAYING_KINDS = (pb.INTERVENTION_KIND_ADJUST_PAY, pb.INTERVENTION_KIND_ACCEPT_REPORT)

_Cancellation = pb.JobCancelled | pb.JobFailed | pb.JobReleased | pb.ReservationEnded


@dataclass(slots=True)
class Loss:
    """What a decision still costs a person.

    Attributes:
        kind: The kind of decision.
        body: The body of the event that records it.
        amount: What has not been refunded or restored.
        held: The part of a fee that is not charged unless a reviewer releases a hold.
        hold_id: The decision ID of that hold.
    """

    kind: pb.ReversalKind.ValueType
    body: _Cancellation | pb.OperatorActed
    amount: int
    held: int = 0
    hold_id: str = ""


def find_loss(
    state: MarketState, review: pb.Review, history: Sequence[pb.Event], past: commands.PastJob | None
) -> Loss | None:
    """Return what an appealed decision still costs the appellant, or None if reversing it would move no money."""
    if not may_reverse_money(review):
        return None

    job_events = list(_select_job_events(history, review.job_id))
    losses = (
        *_list_client_losses(job_events, review.subject_id),
        *_list_lost_shares(job_events, review.subject_id, history),
        *_list_deductions(history, review.subject_id),
    )
    loss = next((loss for loss in losses if loss.body.decision_id == review.decision_id), None)
    if loss is None:
        return None

    if loss.kind in (FEE, CHARGE):  # the job is current, whereas a refund may have followed the history
        loss.amount = min(loss.amount, journal.compute_refundable(get_job_or_past(state, review.job_id, past)))
    return loss if loss.amount or loss.held else None


def fill_reversal(state: MarketState, event: pb.Event, loss: Loss, past: commands.PastJob | None) -> pb.Reversal:
    """Add the postings that undo a loss to a decided review's event, update its job, and return what was reversed."""
    body = event.review_decided
    review = body.review
    currency = state.policy.currency_code
    postings = _build_postings(review, loss, currency)
    if postings.legs:
        body.postings.MergeFrom(postings)

    if loss.kind != ADJUSTMENT:  # adjustments are not part of a job's totals
        body.job.CopyFrom(get_job_or_past(state, review.job_id, past))
        body.job.sequence = event.sequence
        journal.add_to_totals(body.job.money, postings)

    reversal = pb.Reversal(kind=loss.kind)
    for field, amount in ((reversal.paid, loss.amount), (reversal.waived, loss.held)):
        if amount:
            field.CopyFrom(pb.Money(minor_units=amount, currency_code=currency))
    return reversal


def drop_waived_fee(review: pb.Review, history: Sequence[pb.Event]) -> None:
    """Remove a fee from a review's held charges if the client has won an appeal against it. Held pay is kept."""
    job_events = list(_select_job_events(history, review.job_id))
    for event in job_events:
        appeal = event.review_decided.review
        if not appeal.effect.reversal.HasField("waived"):
            continue

        fees = _list_client_losses(job_events, appeal.subject_id)
        if any((fee.body.decision_id, fee.hold_id) == (appeal.decision_id, review.decision_id) for fee in fees):
            for index in reversed(range(len(review.held_charges))):
                if review.held_charges[index].kind == journal.CANCELLATION:
                    del review.held_charges[index]


def _build_postings(review: pb.Review, loss: Loss, currency: str) -> pb.Postings:
    """Return the opposite of the appellant's leg and of its tax, with the rest taken from the platform."""
    account, line = _LEGS[loss.kind]
    tax = 0
    if loss.kind == CHARGE:
        legs = loss.body.postings.legs
        charged_tax = sum(leg.minor_units for leg in legs if leg.account == journal.TAX)
        tax = div_round_half_up(charged_tax * loss.amount, -_sum_legs(legs, review.subject_id, account, line))

    why = build_reason(pb.REASON_CODE_REVERSED_ON_APPEAL, Value(name=review.review_id))
    reversed_legs = (
        pb.Posting(account=account, holder_id=review.subject_id, minor_units=loss.amount, line=line, why=why),
        pb.Posting(account=journal.TAX, minor_units=-tax, line=pb.PRICE_LINE_KIND_TAX),
        pb.Posting(account=journal.PLATFORM, minor_units=tax - loss.amount, line=line),
    )
    return pb.Postings(currency_code=currency, legs=[leg for leg in reversed_legs if leg.minor_units])


# --- Clients


def _list_client_losses(job_events: Iterable[pb.Event], client_id: str) -> list[Loss]:
    """Return a job's fees and added charges, less refunds, corrections and won appeals."""
    losses: list[Loss] = []
    for event in job_events:
        _record_hold(losses, event)
        if event.WhichOneof("body") not in WITH_POSTINGS:
            continue

        body = event_body(event)
        legs = body.postings.legs
        fee = -_sum_legs(legs, client_id, journal.CLIENT, journal.CANCELLATION)
        held = _sum_legs([leg for leg in legs if leg.held], client_id, journal.CLIENT, journal.CANCELLATION)
        kind = event.operator_acted.intervention.kind

        if isinstance(body, _Cancellation) and (fee > 0 or held > 0):
            losses.append(Loss(FEE, body, fee, held))
        elif isinstance(body, pb.ReviewDecided):
            _close_reversed(losses, body.review, client_id)
            for loss in losses:
                if loss.hold_id == body.review.decision_id and loss.held and held:  # the hold was released
                    loss.amount += fee
                    loss.held = 0
        elif kind == pb.INTERVENTION_KIND_ADD_CHARGE:
            if charge := -_sum_legs(legs, client_id, journal.CLIENT, journal.BASE):
                losses.append(Loss(CHARGE, body, charge))
        elif kind == pb.INTERVENTION_KIND_REFUND:
            _credit(losses, _sum_legs(legs, client_id, journal.CLIENT, journal.REFUND))
        elif kind == pb.INTERVENTION_KIND_TAKE_BACK_DELIVERY:
            losses = [loss for loss in losses if loss.kind != CHARGE]
        elif fee < 0 or held < 0:  # a new bill has replaced the fee for ending the job
            losses = [loss for loss in losses if not isinstance(loss.body, pb.JobCancelled | pb.JobFailed)]
    return losses


def _record_hold(losses: Sequence[Loss], event: pb.Event) -> None:
    """Link the latest fee to its hold, whose review is opened directly after it."""
    review = event.review_opened.review
    if review.held_charges and losses and losses[-1].held and not losses[-1].hold_id:
        losses[-1].hold_id = review.decision_id


# --- Couriers


def _list_lost_shares(job_events: Sequence[pb.Event], courier_id: str, history: Iterable[pb.Event]) -> list[Loss]:
    """Return what a courier was denied for not heading to a job's pickup, less what they were paid for it afterwards.

    That is their share of the fee, or the job's floor if it is higher. A share that was only put on hold is not
    lost, because the hold has its own review and appeal.
    """
    losses: list[Loss] = []
    for index, event in enumerate(job_events):
        body = event_body(event)
        intervention = event.operator_acted.intervention
        if isinstance(body, pb.JobCancelled | pb.JobReleased) and body.came_no_nearer and body.courier_id == courier_id:
            lost_floor = event.floor.forfeited_minor_units - journal.sum_earnings_with_held(body.postings, courier_id)
            losses.append(
                Loss(FEE_SHARE, body, max(_compute_lost_share(body, job_events[:index], history), lost_floor))
            )
        elif isinstance(body, pb.ReviewDecided):
            _close_reversed(losses, body.review, courier_id)
        elif intervention.kind in _PAYING_KINDS and not intervention.corrected_decision_id:
            _credit(losses, journal.sum_earnings_with_held(event.operator_acted.postings, courier_id))
    return losses


def _compute_lost_share(
    body: pb.JobCancelled | pb.JobReleased, earlier: Iterable[pb.Event], history: Iterable[pb.Event]
) -> int:
    """Return what the job's cancellation table would have paid the courier beyond what was posted."""
    job = pb.Job()
    job_state = pb.JOB_STATE_ASSIGNED
    for event in earlier:
        if event.WhichOneof("body") in ("job_placed", "stop_changed"):
            job = event_body(event).job
        elif event.HasField("courier_arrived"):
            job_state = pb.JOB_STATE_AT_PICKUP
        elif event.HasField("job_released"):
            job_state = pb.JOB_STATE_ASSIGNED

    if isinstance(body, pb.JobCancelled):
        by, fault, version = body.by, body.fault, body.policy_version
    elif any(leg.account == journal.CLIENT for leg in body.postings.legs):
        by, fault, version = pb.ACTOR_CLIENT, pb.FAULT_CLIENT, job.policy_version
    else:  # a postponement does not record who was at fault, and only its fee shows that the client was
        return 0

    policies = (event.policy_set.policy for event in history if event.HasField("policy_set"))
    policy = next((policy for policy in policies if policy.version == version), pb.Policy())
    row = find_cancellation_row(policy.cancellations, pb.Job(kind=job.kind, state=job_state), by, fault)
    due = journal.sum_earnings(
        journal.build_cancellation_postings(job, body.courier_id, row) or pb.Postings(), body.courier_id
    )
    return max(due - journal.sum_earnings_with_held(body.postings, body.courier_id), 0)


def _list_deductions(history: Iterable[pb.Event], courier_id: str) -> list[Loss]:
    """Return a courier's negative adjustments, less later payments for the same adjustment or job."""
    losses: list[Loss] = []
    for event in history:
        _close_reversed(losses, event.review_decided.review, courier_id)
        body = event.operator_acted
        if body.intervention.kind != pb.INTERVENTION_KIND_ADJUST_PAY:
            continue

        amount = _sum_legs(body.postings.legs, courier_id, journal.COURIER, journal.ADJUSTMENT)
        if amount < 0:
            losses.append(Loss(ADJUSTMENT, body, -amount))
        else:
            _credit([loss for loss in losses if _restores(body.intervention, loss)], amount)
    return losses


def _restores(adjustment: pb.Intervention, loss: Loss) -> bool:
    assert isinstance(loss.body, pb.OperatorActed)
    deduction = loss.body.intervention
    if adjustment.corrected_decision_id:
        return adjustment.corrected_decision_id == deduction.corrected_decision_id
    return bool(adjustment.job_ids) and adjustment.job_ids == deduction.job_ids


# --- Helpers


def _select_job_events(history: Iterable[pb.Event], job_id: str) -> Iterator[pb.Event]:
    """Yield the events that price a job, move its money, or change its state before the pickup."""
    for event in history if job_id else ():
        body = event_body(event)
        ids = (get_posting_subjects(body)[0], event.job_placed.job.job_id, event.stop_changed.job.job_id)
        if job_id in ids or job_id == event.review_opened.review.job_id:
            yield event


def _credit(losses: Sequence[Loss], amount: int) -> None:
    """Set a payment that names no decision against a loss of exactly that amount, or else against the latest ones."""
    latest_first = losses[::-1]
    for loss in sorted(latest_first, key=lambda loss: loss.amount != amount):
        part = max(min(loss.amount, amount), 0)
        loss.amount -= part
        amount -= part


def _close_reversed(losses: Iterable[Loss], review: pb.Review, person_id: str) -> None:
    """Clear the loss that a won appeal has reversed, so that later payments count towards other losses."""
    if review.subject_id == person_id and review.effect.HasField("reversal"):
        for loss in losses:
            if loss.body.decision_id == review.decision_id:
                loss.amount = 0
                loss.held = 0


def _sum_legs(
    legs: Iterable[pb.Posting], holder_id: str, account: pb.Account.ValueType, line: pb.PriceLineKind.ValueType
) -> int:
    return sum(leg.minor_units for leg in legs if (leg.holder_id, leg.account, leg.line) == (holder_id, account, line))

"""Put part of a payment on hold, notify the courier and open a review, then release or reject the held amount."""

from dataclasses import dataclass, field

from dispatcher.core import commands
from dispatcher.core.messages import copy_message
from dispatcher.core.price_lists import get_tax_rate
from dispatcher.ledger import journal
from dispatcher.market.shared.job_checks import get_job_or_past
from dispatcher.market.shared.plausibility import draft_flag
from dispatcher.market.shared.review_procedure import open_review
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from gig.v1 import pb


@dataclass(slots=True)
class Hold:
    """Money withheld pending human review.

    Attributes:
        courier_id: The courier whose work is under review.
        job: The job, or None if the hold is on a shift or pay-period floor.
        pay: The price lines withheld from the courier.
        charges: The price lines not yet charged to the client.
        facts: The implausible facts that caused the hold.
    """

    courier_id: str
    job: pb.Job | None = None
    pay: list[pb.PriceLine] = field(default_factory=list)
    charges: list[pb.PriceLine] = field(default_factory=list)
    facts: list[pb.ImplausibleFact] = field(default_factory=list)


def draft_hold(state: MarketState, hold: Hold, postings: pb.Postings, now_us: int, drafts: Drafts) -> None:
    """Add reversals of the held lines to ``postings``, then draft a flag and open a separate review for it."""
    currency = state.policy.currency_code
    job = hold.job or pb.Job()
    held_pay = pb.Money(minor_units=sum(line.minor_units for line in hold.pay), currency_code=currency)
    flag = pb.ProgressFlag(courier_id=hold.courier_id, job_id=job.job_id, facts=hold.facts, held=held_pay)
    flag_body, review = draft_flag(state, flag, drafts)

    review.held_pay.extend(hold.pay)
    review.held_charges.extend(hold.charges)

    postings.MergeFrom(journal.build_hold_postings(review, job.client_id, currency, get_tax_rate(state.policy)))
    flag_body.review_id = open_review(state, drafts, now_us, review).review_id


def drop_superseded_lines(review: pb.Review, job: pb.Job) -> None:
    """Remove a review's held lines if they have been superseded by a corrected bill.

    Expenses are kept unless the delivery was reversed. A previous courier's pay is always kept.
    """
    if review.decision_id not in job.superseded_hold_ids:
        return

    keeps_expenses = job.outcome != pb.JOB_OUTCOME_TAKEN_BACK
    is_billed_courier = review.subject_id == job.courier_id
    for lines in (review.held_charges, review.held_pay) if is_billed_courier else (review.held_charges,):
        expenses = [copy_message(line) for line in lines if keeps_expenses and line.kind == journal.EXPENSE]
        del lines[:]
        lines.extend(expenses)


def fill_release(state: MarketState, event: pb.Event, past: commands.PastJob | None) -> None:
    """Release or forfeit a decided review's held money by updating the event's postings and job."""
    body = event.review_decided
    review = body.review
    postings = pb.Postings()
    if review.job_id:
        body.job.CopyFrom(get_job_or_past(state, review.job_id, past))
        body.job.sequence = event.sequence
        drop_superseded_lines(review, body.job)
    if body.job.HasField("replaced_by"):  # reversing the delivery also reversed the hold
        return

    if review.outcome == pb.REVIEW_OUTCOME_OVERTURNED:
        postings = journal.build_release_postings(
            review, body.job.client_id, state.policy.currency_code, get_tax_rate(state.policy)
        )
        body.postings.MergeFrom(postings)

    if not review.job_id:
        return

    totals = body.job.money
    amount = journal.sum_held_pay(review)
    journal.add_to_totals(totals, postings)

    # A contest concerns money that was already denied, so it is no longer counted as held.
    if review.kind == pb.REVIEW_KIND_CONTEST:
        refused_change = -min(amount, totals.refused_minor_units) if postings.legs else 0
    else:
        totals.held_minor_units = max(totals.held_minor_units - amount, 0)
        refused_change = 0 if postings.legs else amount
    totals.refused_minor_units += refused_change

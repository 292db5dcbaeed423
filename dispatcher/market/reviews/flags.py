"""Flag implausible reports for a review by a human. The courier is notified and can add a statement."""

from __future__ import annotations

from dispatcher.core import commands, money
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.reviews.plausibility import FAILED, flag_sentence
from dispatcher.market.reviews.rules import fits_statement, open_review, parties
from dispatcher.money import ledger
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb


def flag_progress(
    state: MarketState,
    command: commands.ReportProgress,
    found: list[pb.ImplausibleFact],
    now_us: int,
    drafts: Drafts,
) -> None:
    """Flag a report that lies outside the plausibility bounds.

    ``found``: the bounds that it exceeds. Later flags are added to the open review of the courier's flags while its
    text has room. A failed job gets a review of its own, which holds its pay.
    """
    progress, job = command.progress, state.job(command.progress.job_id)
    flag = pb.ProgressFlag(
        courier_id=command.courier_id,
        job_id=job.job_id,
        step=progress.step,
        stop=progress.stop,
        facts=found,
        policy_version=state.policy.version,
    )
    event = drafts.add(progress_flagged=events_pb.ProgressFlagged(flag=flag))
    body = event.progress_flagged
    body.decision_id = drafts.new_id("flag", event)
    flag_review = pb.Review(
        kind=pb.REVIEW_KIND_PROGRESS,
        subject_id=command.courier_id,
        decision_id=body.decision_id,
        decision_kind=pb.DECISION_KIND_FLAG,
        job_id=job.job_id,
        statement=flag_sentence(flag),
    )
    review = find_flag_review(state, command.courier_id)
    if progress.step == FAILED:
        flag_review.held_pay.extend(ledger.held_pay(job))
        held = money.text(sum(line.minor_units for line in flag_review.held_pay), state.policy.currency_code)
        flag_review.statement += f" The courier gets {held} for it only if you overturn this flag."
    if review is None or flag_review.held_pay or not fits_statement(review, flag_review.statement):
        body.review_id = open_review(state, drafts, now_us, flag_review).review_id
        return
    body.review_id = review.review_id
    drafts.add(
        review_statement_added=events_pb.ReviewStatementAdded(
            review_id=review.review_id,
            person_id=command.courier_id,
            statement=flag_review.statement,
            party_ids=sorted(parties(state, flag_review)),
        )
    )


def find_flag_review(state: MarketState, courier_id: str, decision_id: str = "") -> pb.Review | None:
    """Return the open review that began with a flag, or else the courier's last one without held pay, or None."""
    reviews = [
        review
        for review in reversed(state.reviews.values())
        if review.kind == pb.REVIEW_KIND_PROGRESS and review.subject_id == courier_id
    ]
    own = (review for review in reviews if review.decision_id == decision_id)
    return next(own, None) or next((review for review in reviews if not review.held_pay), None)

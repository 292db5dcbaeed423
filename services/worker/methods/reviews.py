"""Submit review commands and list reviews, hiding any opinions that reviewers have already given."""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Any

from dispatcher.core.errors import NotFound, NotYours
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.reviews import describe_as_decided, describe_option, describe_outcome
from dispatcher.languages import Language
from dispatcher.languages.reasons import write_sentences
from dispatcher.log import lookups
from dispatcher.market import Market, queries
from dispatcher.market.shared.review_procedure import holds_money
from gig.v1 import pb
from services.calls.call import Call
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import TimeKey, page_by_sequence, page_by_time
from services.worker.methods.writes import build_command

MAX_CLOSED_REVIEWS = 10


def hide_opinions(review: pb.Review) -> pb.Review:
    """Return a copy of a review, hiding its opinions until it is decided so that reviewers judge independently."""
    copy = copy_message(review)
    if not copy.HasField("decide_time"):
        del copy.opinions[:]
    return copy


async def list_waiting_reviews(runtime: MarketRuntime, request: pb.ListReviewsRequest) -> pb.ListReviewsResponse:
    """Return a page of the reviews awaiting a decision, most urgent first."""

    def sort_key(review: pb.Review) -> TimeKey:
        return timestamp_us(review.answer_by_time), review.review_id

    def view(market: Market) -> pb.ListReviewsResponse:
        reviews = queries.reviews(market).values()
        page, next_page = page_by_time(reviews, sort_key, request.page_size, request.page_token)
        return pb.ListReviewsResponse(reviews=map(hide_opinions, page), next_page_token=next_page)

    return await runtime.read(view)


async def list_decided_reviews(runtime: MarketRuntime, request: pb.ListReviewsRequest) -> pb.ListReviewsResponse:
    """Return a page of decided reviews, newest first."""
    read_rows = partial(lookups.list_reviews, await runtime.wait_for_projections(), runtime.market_id)
    reviews, next_page = await page_by_sequence(read_rows, request.page_size, request.page_token)
    return pb.ListReviewsResponse(reviews=reviews, next_page_token=next_page)


def list_names(market: Market, reviews: Iterable[pb.Review]) -> list[pb.Profile]:
    """Return profiles with only the IDs and display names of the people in reviews."""
    person_ids = {name for review in reviews for name in (review.subject_id, review.rating.rater_id, review.claimed_by)}
    names = {person_id: queries.profile(market, person_id).display_name for person_id in sorted(person_ids)}
    return [pb.Profile(person_id=person_id, display_name=name) for person_id, name in names.items() if name]


async def fetch_evidence(runtime: MarketRuntime, review: pb.Review, language: Language) -> pb.ClaimReviewResponse:
    """Return a claimed review with its options, the decision's explanation and the person's closed reviews."""
    response = pb.ClaimReviewResponse(review=review, people=list_names(runtime.market, [review]))
    write_sentences(response.review, language)

    past = await runtime.fetch_past_job(review.job_id) if holds_money(review) and review.job_id else None
    options = await runtime.read(lambda market: queries.review_options(market, review, past, runtime.clock.now()))
    for option in options:
        option.sentence = describe_option(review, option, language)
    response.options.extend(options)

    pool = await runtime.wait_for_projections()
    for closed in await lookups.list_closed_reviews(pool, runtime.market_id, review.subject_id, MAX_CLOSED_REVIEWS):
        write_sentences(closed, language)
        response.closed_reviews.add(review=closed, sentence=describe_outcome(closed, language))

    found = await lookups.get_decision(pool, runtime.market_id, review.decision_id, review.subject_id)
    if found is not None:
        policy = queries.policy(runtime.market)
        response.decision.CopyFrom(explain(found.event, found.decision_id, review.subject_id, policy, language))
        if review.kind == pb.REVIEW_KIND_CONTEST:
            describe_as_decided(response.decision, language)
    return response


async def find_conflicts(runtime: MarketRuntime, reviewer_id: str, review_id: str) -> frozenset[str]:
    """Return the IDs of the open reviews in which the reviewer has a conflict of interest.

    Args:
        runtime: The market's runtime.
        reviewer_id: The reviewer's ID.
        review_id: The review to check. If empty, all open reviews are checked.

    Raises:
        NotYours: The reviewer has erased their data, so their conflicts can no longer be determined.
    """
    if await runtime.find_erased([reviewer_id]):
        text = (
            "you have erased your data, so the market cannot check for conflicts of interest: "
            "ask the operator to let another reviewer decide"
        )
        raise NotYours("DATA_ERASED", text)

    pool = await runtime.wait_for_projections()
    reviews = queries.reviews(runtime.market)
    candidates = [review for name, review in reviews.items() if review_id in ("", name)]
    return await lookups.find_reviews_with_conflict(pool, runtime.market_id, reviewer_id, candidates)


async def submit_for_review(
    runtime: MarketRuntime, call: Call[Any], conflicts: frozenset[str] = frozenset()
) -> pb.Review:
    """Submit a review command and return the review. ``conflicts`` is passed on as ``Command.conflicts``."""
    command = replace(build_command(runtime, call), conflicts=conflicts)

    def view(market: Market) -> tuple[str, pb.Review | None]:
        review_id = market.find_subject(command.request_key) or ""
        open_review = queries.reviews(market).get(review_id)
        return review_id, None if open_review is None else hide_opinions(open_review)

    review_id, review = await runtime.submit(command, view)
    if review is None:  # decided reviews exist only in the projections
        review = await lookups.get_review(await runtime.wait_for_projections(), runtime.market_id, review_id)
    if review is None:
        raise NotFound("review", review_id)

    call.report(review.subject_id)
    return review

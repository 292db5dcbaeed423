"""Submit review commands and list reviews, hiding any opinions that reviewers have already given."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from dispatcher.core.errors import NotFound, NotYours
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp_us
from dispatcher.log import lookups
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.calls.call import Call
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import TimeKey, page_by_sequence, page_by_time
from services.worker.methods.writes import build_command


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

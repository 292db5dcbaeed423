"""If a list changes between two pages, the next page still shows every item that is left."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.market.state.quarantine import QuarantinedItems
from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.worker.methods.oversight_service import OversightService
from services.worker.methods.page_tokens import encode_token
from tests.support.broken import BrokenMarket, broken_market, broken_policy

ListPage = Callable[[str], Awaitable[Any]]


def lists(market: BrokenMarket) -> tuple[ListPage, ListPage]:
    """Return functions that list the open reviews and the attention items from a token on, one on each page."""
    unused: Any = None
    service = OversightService(market.host.overview, unused, unused)
    olu = Caller("operator", "olu")

    async def reviews(token: str) -> pb.ListReviewsResponse:
        request = pb.ListReviewsRequest(page_size=1, page_token=token)
        return await service.list_reviews(Call("OversightService/ListReviews", olu, request))

    async def attention(token: str) -> pb.ListAttentionResponse:
        request = pb.ListAttentionRequest(page_size=1, page_token=token)
        return await service.list_attention(Call("OversightService/ListAttention", olu, request))

    return reviews, attention


async def test_no_open_review_is_skipped_if_an_earlier_one_is_decided_meanwhile(pool) -> None:
    chosen = broken_policy()
    chosen.reviews.second_opinion_basis_points = 0
    async with broken_market(pool, chosen=chosen) as market:
        await market.online(3)
        for number in range(3):
            await market.do(
                Command(pb.OpenReviewRequest(operator_id="olu", subject_id=f"c{number}", statement="a complaint"))
            )

        list_reviews, _ = lists(market)
        page = await list_reviews("")
        seen = [review.subject_id for review in page.reviews]

        review_id = page.reviews[0].review_id
        await market.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
        decision = Command(
            pb.DecideReviewRequest(
                reviewer_id="ria",
                review_id=review_id,
                outcome=pb.REVIEW_OUTCOME_UPHELD,
                reason="heard both sides",
                level=pb.STANDING_LEVEL_WATCH,
            )
        )
        await market.do(decision)

        while page.next_page_token:
            page = await list_reviews(page.next_page_token)
            seen += [review.subject_id for review in page.reviews]
        assert sorted(seen) == ["c0", "c1", "c2"]


async def test_no_attention_item_is_skipped_if_an_earlier_one_is_solved_meanwhile(pool) -> None:
    async with broken_market(pool) as market:
        quarantine = market.host.round_quarantine
        for number in range(3):
            quarantine.add(QuarantinedItems(jobs=frozenset({f"j{number}"})), OverflowError(), "testing")
            market.clock.wait(1)
        _, list_attention = lists(market)
        page = await list_attention("")
        seen = [item.subject for item in page.items]
        quarantine.keep_only(QuarantinedItems(jobs=frozenset({"j1", "j2"})))
        while page.next_page_token:
            page = await list_attention(page.next_page_token)
            seen += [item.subject for item in page.items]
        assert seen == ["j0", "j1", "j2"]


@pytest.mark.parametrize("token", ["x", "é", encode_token(50)])
async def test_a_token_of_another_list_is_refused(pool, token) -> None:
    async with broken_market(pool) as market:
        for list_page in lists(market):
            with pytest.raises(InvalidField, match="page_token"):
                await list_page(token)

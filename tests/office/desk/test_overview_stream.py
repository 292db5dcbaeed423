"""The viewers of a market share one overview, and each role sees its part."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from dispatcher import policy
from dispatcher.core.roles import Role
from dispatcher.core.times import timestamp
from gig.v1 import pb
from office.desk import history, overview_stream
from office.desk.overview_stream import PUBLIC, OverviewStream, compute_interval_s
from services.runtime.warm_process import WarmProcess
from tests.support.hand_market import HandMarket, hand_market
from tests.support.reasons import raises_reason
from tests.support.stream import go_online, place_request

AT = (40.75, -73.98)


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    """Serve a market in which the courier has an offer."""
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        online = pb.GoOnlineRequest(request_id="on", courier_id="courier-bo", online=go_online(AT))
        await market.couriers.GoOnline(online)
        await market.jobs.PlaceJob(place_request("client-ann", AT))
        await market.round()
        await market.pass_(0)
        yield market


async def accesses(market: HandMarket) -> list[str]:
    return [event.data_accessed.method for event in await market.log() if event.HasField("data_accessed")]


async def first(shared: OverviewStream, viewer: str) -> dict[str, Any]:
    return dict(json.loads((await anext(shared.watch(viewer, ""))).json))


async def test_a_new_viewer_gets_the_overview_that_others_have(market: HandMarket, monkeypatch) -> None:
    monkeypatch.setattr(overview_stream, "compute_interval_s", lambda _cost_s: 3600.0)
    shared = OverviewStream(market.host.overview)
    taken = await first(shared, PUBLIC)
    await market.pass_(1)
    assert (await first(shared, Role.OPERATOR))["time"] == taken["time"]


async def test_a_viewer_who_comes_back_later_does_not_get_an_old_overview(market: HandMarket, monkeypatch) -> None:
    monkeypatch.setattr(overview_stream, "compute_interval_s", lambda _cost_s: 0.0)
    shared = OverviewStream(market.host.overview)
    taken = await first(shared, PUBLIC)
    await market.pass_(1)
    assert (await first(shared, PUBLIC))["time"] > taken["time"]


async def test_each_viewer_gets_the_outline_of_a_cell_once(market: HandMarket, monkeypatch) -> None:
    monkeypatch.setattr(overview_stream, "compute_interval_s", lambda _cost_s: 0.0)
    shared = OverviewStream(market.host.overview)
    for viewer in (shared.watch(PUBLIC, ""), shared.watch(PUBLIC, "")):
        overview = await anext(viewer)
        (cell,) = json.loads(overview.json)["cells"]
        assert list(json.loads(overview.outlines_json)) == [cell["cell"]]
        assert (await anext(viewer)).outlines_json == "{}"


async def test_reviewers_see_people_and_only_operators_see_where_they_are(market: HandMarket) -> None:
    shared = OverviewStream(market.host.overview)
    public, reviewer, operator = [await first(shared, viewer) for viewer in (PUBLIC, Role.REVIEWER, Role.OPERATOR)]
    assert [row["kind"] for row in public["decisions"]] == ["offer"]
    assert "courier-bo" not in str(public)
    assert "client-ann" not in str(public)
    assert "courier-bo" in {row["person_id"] for row in reviewer["decisions"]}
    assert public.keys() == reviewer.keys() == operator.keys() - {"points", "needs", "versions"}
    assert [point[-1] for point in operator["points"]["couriers"]] == ["courier-bo"]


async def test_an_offer_is_explained_without_people_and_without_a_record_of_access(market: HandMarket) -> None:
    overview = (await market.pages.WatchPublicOverview(pb.WatchPublicOverviewRequest()).read()).overview
    (row,) = json.loads(overview.json)["decisions"]
    response = await market.pages.ExplainOffer(pb.ExplainOfferRequest(decision_id=row["decision_id"]))
    assert response.decision.offer.HasField("reason")
    assert "courier-bo" not in str(response)
    assert await accesses(market) == []


async def test_a_price_is_not_explained_as_an_offer(market: HandMarket) -> None:
    work = await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="courier-bo"))
    answer = pb.OfferAnswer(offer_id=work.offer.offer_id, answer=pb.ANSWER_ACCEPT)
    await market.couriers.AnswerOffer(pb.AnswerOfferRequest(request_id="yes", courier_id="courier-bo", answer=answer))
    listed = await market.transparency.ListDecisions(pb.ListDecisionsRequest(person_id="courier-bo"))
    (price,) = (decision for decision in listed.decisions if decision.kind == pb.DECISION_KIND_PRICE)
    assert "Your pay is" in price.sentence

    with raises_reason("OFFER_NOT_FOUND"):
        await market.pages.ExplainOffer(pb.ExplainOfferRequest(decision_id=price.decision_id))


async def test_an_earlier_moment_comes_after_its_progress_and_counts_as_one_access(
    market: HandMarket, monkeypatch
) -> None:
    monkeypatch.setattr(WarmProcess, "run", staticmethod(asyncio.to_thread))
    monkeypatch.setattr(history, "READ_LIMIT_S", -1.0)
    request = pb.ReplayOverviewRequest(time=timestamp(market.clock.now()))
    await market.pass_(1)
    *reading, last = [response async for response in market.pages.ReplayOverview(request)]
    assert {response.WhichOneof("response") for response in reading} == {"progress"}
    assert [point[-1] for point in json.loads(last.overview.json)["points"]["couriers"]] == ["courier-bo"]
    assert await accesses(market) == ["PageService/ReplayOverview"]


def test_costly_overviews_come_less_often_but_one_slow_overview_does_not_freeze_the_page() -> None:
    assert [compute_interval_s(cost_s) for cost_s in (0.001, 0.1, 3.0)] == [1.0, 4.0, 10.0]

"""A router finds out the kind of its server, keeps its answers, and stops asking it while it fails."""

import asyncio
from math import inf

import pytest

from geo.travel.models import Profile
from geo.travel.roads.model import Route, RouteQuery
from services.routing import router as router_module
from services.routing.client import MAX_RESPONSE_BYTES
from tests.support.hosting import calls_of
from tests.support.kit import HERE, north
from tests.support.valhalla import METRES, SECONDS, valhalla

MILAN = (45.46, 9.19)
LEGS = [RouteQuery(HERE, north(100 * number), Profile.CAR) for number in range(1, 5)]


async def test_valhalla_is_recognised_and_asked_with_the_costing_of_each_profile() -> None:
    async with valhalla() as (server, router):
        queries = [RouteQuery(HERE, north(900), profile) for profile in router.profiles]
        assert await router.fetch(queries, 60)
    assert [router.routes[query] for query in queries] == [Route(METRES, SECONDS, 2.487, 2.487, HERE)] * 3
    assert {request["costing"] for request in server.requests} == {"auto", "bicycle", "pedestrian"}


async def test_a_leg_without_a_route_says_which_end_has_no_street() -> None:
    async with valhalla() as (_, router):
        there = RouteQuery(HERE, MILAN, Profile.FOOT)
        back = RouteQuery(MILAN, HERE, Profile.FOOT)
        await router.fetch([there, back], 60)
        assert router.is_up(Profile.FOOT)
    assert router.routes == {there: Route(inf, inf, 2.487, inf), back: Route(inf, inf, inf, 2.487)}


async def test_a_leg_is_asked_for_once_and_only_the_newest_answers_are_kept(monkeypatch) -> None:
    monkeypatch.setattr(router_module, "MAX_ROUTES", 2)
    async with valhalla() as (server, router):
        for leg in LEGS:
            await asyncio.gather(router.fetch([leg], 60), router.fetch([leg], 60))
            await router.fetch([leg], 60)
    assert (len(server.requests), list(router.routes)) == (len(LEGS), LEGS[-2:])


async def test_a_flood_of_one_caller_neither_delays_others_nor_counts_as_a_failure() -> None:
    flood = [RouteQuery(HERE, north(0, number), Profile.CAR) for number in range(1, 40)]
    async with valhalla() as (server, router):
        server.responding.clear()
        flooding = asyncio.create_task(router.fetch(flood, 60, "eve"))
        await server.asked.wait()
        assert not await router.fetch(LEGS[1:], 0, "eve")
        waiting = asyncio.create_task(router.fetch(LEGS[:1], 60, "ann"))
        while len(server.requests) <= router_module.MAX_REQUESTS_PER_CALLER:
            server.asked.clear()
            await server.asked.wait()
        assert LEGS[0].end[0] in [request["locations"][1]["lat"] for request in server.requests]
        server.responding.set()
        assert all(await asyncio.gather(flooding, waiting))
        assert router.is_up(Profile.CAR)
    assert not router.routes.keys() & LEGS[1:], "nobody waited for them any more"


@pytest.mark.parametrize(
    "failure",
    [
        pytest.param("[" * 100_000, id="nested"),
        pytest.param(" " * MAX_RESPONSE_BYTES + '{"code": "NoRoute"}', id="long"),
        "<html>Bad Gateway</html>",
        "[]",
        '{"code": "Ok", "routes": [{"distance": NaN, "duration": 1}], "waypoints": [{"distance": 0}, {"distance": 0}]}',
    ],
)
async def test_a_failing_server_is_not_asked_until_a_probe_finds_it_back(failure: str, caplog) -> None:
    async with valhalla() as (server, router):
        server.failure = failure
        (watched,) = router.servers
        assert not await router.fetch(LEGS, 60)
        assert not router.is_up(Profile.CAR)
        with calls_of(watched._mark_up) as is_back:
            server.failure = None
            await router.fetch(LEGS, 60)
            assert not server.requests
            await is_back.wait()
        assert await router.fetch(LEGS, 60)
    (warning,) = (record.getMessage() for record in caplog.records if record.levelname == "WARNING")
    assert "/valhalla/ did not return an OSRM or Valhalla response (HTTP status 502)" in warning
    assert not any(secret in warning for secret in ("secret", "key=", "40.7"))

"""An edge holds the calls of a market that no worker serves, and answers those of others."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import NotServed
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.bus import MarketEntry, MemoryBus
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, Caller, make_visitor
from services.calls.methods import METHOD_TABLE
from services.edge.admit import AdmissionControl, Origin
from services.edge.auth.issuing import JWKS_FILE, load_development_issuer
from services.edge.auth.keys import KeyFile
from services.edge.auth.tokens import AUDIENCE, Tokens
from services.edge.limits.limits import Limits, Quotas
from services.edge.markets import router as router_module
from services.edge.markets.router import Router
from services.edge.serve import ContractMethod
from tests.support.echo import Echo

ANNA = Caller(Role.CLIENT, "anna", markets=frozenset({ALL_MARKETS}))
REQUEST = pb.GetJobRequest(job_id="7")


def get(market_id: str, seconds_left: float | None = None) -> Call[Any]:
    return Call("JobService/GetJob", ANNA, REQUEST, seconds_left=seconds_left, market=market_id)


@pytest.mark.parametrize("method", ["JobService/GetJob", "TransparencyService/ExplainWait"])
async def test_calls_that_wait_for_a_lost_market_leave_their_places_to_others(method: str, tmp_path: Path) -> None:
    bus = MemoryBus()
    limits = Limits(Quotas(calls_in_flight=2), CollectorRegistry())
    load_development_issuer(tmp_path)
    admission = AdmissionControl(Tokens(KeyFile(tmp_path / JWKS_FILE), AUDIENCE, ""), limits)
    served = ContractMethod(METHOD_TABLE[method], Router(bus), admission)

    async def answer(market_id: str) -> bytes:
        return await served.respond(ANNA, Origin(market_id), REQUEST.SerializeToString(), None)

    await bus.directory.put(MarketEntry("lost"))
    await bus.serve(MarketEntry("served"), Echo())
    waiting = [asyncio.create_task(answer("lost")) for _ in range(3)]
    assert await answer("served") == b"anna asks for 7"
    assert not any(call.done() for call in waiting)
    await bus.serve(MarketEntry("lost"), Echo())
    assert await asyncio.gather(*waiting) == [b"anna asks for 7"] * len(waiting)


async def test_a_limited_number_of_calls_waits_for_a_lost_market(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(router_module, "MAX_WAITING_CALLS", 1)
    bus = MemoryBus()
    await bus.directory.put(MarketEntry("lost"))
    router = Router(bus)
    first = asyncio.create_task(router.respond(get("lost")))
    await asyncio.sleep(0)
    with pytest.raises(NotServed):
        await router.respond(get("lost"))
    await bus.serve(MarketEntry("lost"), Echo())
    assert await first == b"anna asks for 7"


async def test_visitors_use_neither_the_places_nor_the_capacity_of_people_who_are_signed_in(tmp_path: Path) -> None:
    limits = Limits(Quotas(calls_in_flight=1, capacity=1), CollectorRegistry())
    method = "PageService/GetMapZones"
    load_development_issuer(tmp_path)
    admission = AdmissionControl(Tokens(KeyFile(tmp_path / JWKS_FILE), AUDIENCE, ""), limits)

    async def respond(_call: Call[Any]) -> bytes:
        with limits.in_flight(METHOD_TABLE["JobService/PlaceJob"]):
            return b"a place is free"

    served = ContractMethod(METHOD_TABLE[method], SimpleNamespace(respond=respond), admission)
    for address in ("10.0.0.1", "10.0.0.2", "10.0.0.3"):
        assert not admission.exceeds_capacity(METHOD_TABLE[method], make_visitor(address))
        assert await served.respond(make_visitor(address), Origin(), b"", None) == b"a place is free"
    assert not admission.exceeds_capacity(METHOD_TABLE["JobService/PlaceJob"], ANNA)

"""Keys of shops and of couriers' trackers, through both ports of an edge."""

import asyncio
import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import aiohttp
import pytest
from google.protobuf.json_format import MessageToDict
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.errors import InvalidField, MarketUnavailable, Unauthenticated
from dispatcher.core.times import DAY_US, SECOND, timestamp
from gig.client import AsyncRiderClient, NotAllowed, NotAuthenticated
from gig.v1 import pb
from services.calls.bus import MemoryBus
from services.calls.caller import Caller, bearer
from services.calls.methods import METHOD_TABLE
from services.edge.auth import devices
from services.edge.auth.devices import Devices
from services.edge.connect.osmand import read
from services.edge.edge import Edge, load_edge_config
from services.runtime.metrics import Registry
from services.runtime.settings import Settings
from services.worker.markets import build_directory_entry
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, spec
from tests.support.signing import WALLET
from tests.support.stream import go_online

CREATE, LIST, SIGN_OUT = (f"AccessService/{name}" for name in ("CreateKey", "ListDevices", "SignOut"))
ERASE = "TransparencyService/EraseMyData"
ROLES = {"bakery": "client", "eve": "client", "bo": "courier", "olu": "operator", "rita": "representative"}
NEARBY = round(HERE[0] + 0.0001, 6)


@dataclass
class Site:
    market: HandMarket
    http: aiohttp.ClientSession
    ports: dict[str, int]

    async def call(self, by: str, path: str, **fields: Any) -> Any:
        """Return the response, or the reason of the error. ``by``: a person or a key."""
        token = WALLET.issuer.token(ROLES[by], by, 600) if by in ROLES else by
        fields = {"requestId": uuid4().hex} | fields
        if "person_id" in METHOD_TABLE[path].descriptor.input_type.fields_by_name:
            fields.setdefault("personId", "(me)")
        async with self.http.post(f"/gig.v1.{path}", json=fields, headers=dict(bearer(token))) as response:
            content = await response.json()
        return content if response.ok else content["details"][0]["debug"]["reason"]

    async def works(self, key: str) -> bool:
        return isinstance(await self.call(key, "OversightService/GetPolicy"), dict)

    async def tracker(self) -> str:
        return str((await self.call("bo", CREATE, forTracker=True))["key"])

    async def go_online(self) -> None:
        await self.call("bo", "CourierService/GoOnline", courierId="bo", online=MessageToDict(go_online(HERE)))
        self.market.clock.wait(10)

    async def send(self, key: str, age_s: int = 0, **values: Any) -> int:
        usual = {"lat": NEARBY, "lon": HERE[1], "timestamp": self.market.clock.now() // SECOND - age_s}
        async with self.http.post(f"/osmand/{key}", data=usual | values) as response:
            assert key[-48:] not in await response.text()
            return response.status

    @property
    def accepted(self) -> int:
        return self.market.host.positions.intake.accepted


@asynccontextmanager
async def serving(pool, postgres, folder, market_id: str = "") -> AsyncIterator[Site]:
    async with hand_market(pool, postgres, folder, policy.load("plain"), market_id) as market:
        settings = Settings(data_dir=folder, grpc_address="127.0.0.1:0", http_address="127.0.0.1:0")
        bus = MemoryBus()
        await bus.serve(build_directory_entry(market.host), market.worker)
        edge = Edge(settings, load_edge_config(settings), bus, Registry())
        await edge.start()
        try:
            async with aiohttp.ClientSession(edge.devices.url) as http:
                yield Site(market, http, edge.ports)
        finally:
            await edge.stop()


@pytest.fixture
async def site(pool, postgres, tmp_path) -> AsyncIterator[Site]:
    async with serving(pool, postgres, tmp_path) as site:
        yield site


async def test_a_key_orders_until_its_owner_revokes_it(site: Site) -> None:
    made = await site.call("bakery", CREATE)
    revocation = {"requestId": "once", "deviceId": made["device"]["deviceId"]}
    assert await site.call("eve", SIGN_OUT, **revocation, personId="bakery") == "NOT_YOURS"
    assert "NOT_FOUND" in await site.call("eve", SIGN_OUT, **revocation)
    assert "NOT_FOUND" in await site.call("bakery", SIGN_OUT, operatorId="olu", allDevices=True)
    async with AsyncRiderClient(f"127.0.0.1:{site.ports['grpc']}", "(me)", made["key"]) as program:
        assert (await program.place(spec())).client_id == "bakery"
        assert "seenTime" in (await site.call("bakery", LIST))["devices"][0]
        assert len((await site.call("bakery", SIGN_OUT, **revocation))["devices"]) == 1
        assert await site.call("bakery", SIGN_OUT, **revocation) == {}
        with pytest.raises(NotAuthenticated):
            await program.place(spec())


async def test_a_key_outlasts_years_and_a_restart_but_is_not_shown_again(pool, postgres, tmp_path, monkeypatch) -> None:
    async with serving(pool, postgres, tmp_path) as site:
        made = await site.call("bakery", CREATE, requestId="first")
        assert await site.call("bakery", CREATE, requestId="first") == made
    later = SimpleNamespace(time_ns=lambda: time.time_ns() + 1000 * DAY_US * 1000)
    monkeypatch.setattr("services.worker.host.sign_outs.time", later)
    (tmp_path / "again").mkdir()
    async with serving(pool, postgres, tmp_path / "again", site.market.host.market_id) as site:
        await site.call("eve", CREATE)  # drops what has expired
        assert await site.works(made["key"])
        assert await site.call("bakery", CREATE, requestId="first") == "KEY_NOT_KEPT"


async def test_a_key_gives_no_further_access(site: Site) -> None:
    key = (await site.call("bakery", CREATE))["key"]
    tracker = await site.tracker()
    assert {await site.call(key, path) for path in (CREATE, LIST, SIGN_OUT)} == {"NOT_WITH_KEY"}
    assert await site.call(key, "WebhookService/SetWebhook", clientId="(me)", url="http://a") == "NOT_WITH_KEY"
    assert await site.call(key, ERASE) == "SIGN_IN_AGAIN"
    async with AsyncRiderClient(f"127.0.0.1:{site.ports['grpc']}", "(me)", key) as program:
        with pytest.raises(NotAllowed, match="an API key cannot"):
            await program.export_my_data()
    assert await site.call("bakery", CREATE, forTracker=True) == await site.call("bo", CREATE) == "NOT_YOUR_ROLE"
    assert (await site.send(key), await site.send(tracker)) == (401, 200)
    assert not any([await site.works(prefix + tracker[4:]) for prefix in ("gigt", "gigk", "gigd")])
    for secret in (key, tracker):
        for path in ("/session", "/session/token", "/session/codes"):
            assert (await site.http.post(path, data=secret, headers=dict(bearer(secret)))).status == 401


async def test_a_shop_has_five_keys_and_a_courier_only_the_newest(site: Site) -> None:
    assert [await site.call("bakery", CREATE) for _ in range(6)].index("TOO_MANY_KEYS") == 5
    old = await site.tracker()
    assert await site.send(old) == 200
    assert (await site.send(await site.tracker()), await site.send(old)) == (200, 401)


@pytest.mark.parametrize("erases", [False, True])
async def test_a_key_ends_with_the_sign_out_or_erasure_of_its_person(site: Site, erases: bool) -> None:
    key = (await site.call("bakery", CREATE))["key"]
    assert await site.works(key)
    await (
        site.call("bakery", ERASE)
        if erases
        else site.call("olu", SIGN_OUT, operatorId="olu", personId="bakery", allDevices=True)
    )
    assert not await site.works(key)
    assert ("bakery" not in str(await site.market.log())) == erases


async def test_a_tracker_passes_on_accuracy_and_validity(site: Site) -> None:
    key = await site.tracker()
    await site.go_online()
    coords = {"latitude": NEARBY, "longitude": HERE[1], "accuracy": 900}
    location = {"timestamp": site.market.clock.now() // SECOND, "coords": coords}
    assert (await site.http.post(f"/osmand/{key}", json={"location": location})).ok
    for values in ({"accuracy": 900}, {"valid": "false"}, {"accuracy": "8.5"}, {"accuracy": ""}):
        assert await site.send(key, **values) == 200
    assert +site.market.host.positions.intake.reasons == {"inaccurate": 2, "invalid": 1}
    assert site.accepted == 2


@pytest.mark.parametrize("form", ["osmand", "query", "form", "json"])
async def test_a_tracker_moves_its_courier_in_each_form(site: Site, form: str) -> None:
    key = await site.tracker()
    await site.go_online()
    taken_s = site.market.clock.now() // SECOND - 2
    values = {"id": "4711", "lat": NEARBY, "lon": HERE[1], "timestamp": taken_s, "speed": -1}
    coords = {"latitude": NEARBY, "longitude": HERE[1], "speed": -1, "heading": -1}
    location = {"timestamp": timestamp(taken_s * SECOND).ToJsonString(), "coords": coords}
    forms: dict[str, Any] = {
        "osmand": {"params": values | {"timestamp": taken_s * 1000}},
        "query": {"params": values},
        "form": {"data": values},
        "json": {"json": {"device_id": "4711", "location": location}},
    }
    assert (await site.http.request("GET" if form == "osmand" else "POST", f"/osmand/{key}", **forms[form])).ok
    seen = site.market.host.positions.seen("bo")
    assert seen is not None
    assert (round(seen.latitude, 6), seen.time_us) == (NEARBY, taken_s * SECOND)


async def test_positions_outside_a_shift_and_invalid_ones_are_acknowledged_and_thrown_away(site: Site) -> None:
    key = await site.tracker()
    statuses = [await site.send(key)]
    await site.go_online()
    statuses += [await site.send(key, age_s) for age_s in (20, 10**6, -3600)]
    statuses += [await site.send(key, **{name: bad}) for name in ("lat", "timestamp") for bad in (91, "nan", "", key)]
    await site.call("bo", "CourierService/GoOffline", courierId="bo")
    assert {*statuses, await site.send(key)} == {200}
    assert site.accepted == 0


async def test_late_positions_keep_a_shift_open_but_set_no_clock_and_make_nobody_reachable(site: Site) -> None:
    key = await site.tracker()
    await site.go_online()
    for _ in range(6):
        await site.market.pass_(100)
        await site.send(key, age_s=60)
    assert (site.accepted, site.market.host.positions.clock_offset_us("bo")) == (6, 0)
    live = site.market.host.positions.get_live_position("bo")
    assert live is not None
    assert live.unreachable


async def test_no_log_or_metric_holds_a_key(site: Site, caplog, monkeypatch) -> None:
    caplog.set_level("DEBUG")
    key = await site.tracker()
    await site.go_online()
    await site.send(key)
    reader, writer = await asyncio.open_connection("127.0.0.1", site.ports["http"])
    writer.write(f"GET /osmand/{key}?timestamp=2027-01-01 10:00 HTTP/1.1\r\n\r\n".encode())
    assert b" 400 " in await reader.readline()
    writer.close()
    monkeypatch.setattr("services.edge.connect.osmand.read", lambda *_: int(key))
    assert await site.send(key) == 500
    metrics = await (await site.http.get("/metrics")).text()
    assert "incident" in caplog.text
    assert key[-48:-16] not in f"{caplog.text} {metrics} {await site.market.log()}"


VALUES = st.none() | st.floats() | st.integers() | st.text() | st.datetimes().map(str) | st.lists(st.none())


@given(VALUES, VALUES, st.binary())
def test_any_request_is_a_position_or_an_invalid_field(place: Any, taken: Any, noise: bytes) -> None:
    location = {"coords": {"latitude": place, "longitude": 0}, "timestamp": taken}
    for body in (noise, *(json.dumps({"location": one}).encode() for one in (location, place))):
        with suppress(InvalidField):
            read({"lat": "1", "lon": "1", "timestamp": str(taken)}, pb.ReportLocationsRequest, body)


async def test_a_market_that_is_away_delays_no_other_sign_out_and_is_told_when_it_returns(monkeypatch) -> None:
    monkeypatch.setattr(devices, "SIGN_OUT_RETRY_S", 0)
    away = {"lyon"}
    told = {"lyon": asyncio.Event(), "paris": asyncio.Event()}

    async def ask(market_id: str, request: Any, _caller: Caller) -> Any:
        if market_id in away:
            raise MarketUnavailable("LOADING", "the market is loading")
        if request.sign_out:
            told[market_id].set()

    edge, ann = Devices(ask, lambda _name: None, lambda: told), Caller("client", "ann")
    await edge.sign_out(ann)
    assert (told["paris"].is_set(), told["lyon"].is_set()) == (True, False)
    with pytest.raises(Unauthenticated):
        await edge.check("lyon", ann)

    away.clear()
    await told["lyon"].wait()


async def test_only_a_representative_makes_the_key_of_a_witness_and_it_has_no_other_role(site: Site) -> None:
    assert await site.call("bakery", CREATE, forWitness=True) == await site.call("rita", CREATE) == "NOT_YOUR_ROLE"
    made = await site.call("rita", CREATE, forWitness=True)
    assert (made["device"]["roles"], "expireTime" in made["device"]) == (["representative"], False)
    assert await site.works(made["key"])
    assert await site.call("rita", SIGN_OUT, personId="bo", allDevices=True) == "NOT_YOURS"
    await site.call("rita", SIGN_OUT, deviceId=made["device"]["deviceId"])
    assert not await site.works(made["key"])

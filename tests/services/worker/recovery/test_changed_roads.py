"""If the files of a road network change, what is computed again from the log can differ, and the server says so."""

from __future__ import annotations

from dataclasses import dataclass

import asyncpg
import pytest
from prometheus_client import CollectorRegistry

from dispatcher import policy
from dispatcher.market import Market, queries
from geo.travel.models import StraightLine
from gig.v1 import policy_pb2 as policy_pb
from services.runtime.clock import MarketClock
from services.runtime.metrics import ServiceMetrics
from services.worker.market_host import MarketConfig, MarketHost
from services.worker.recovery.restoring import restore


@dataclass(frozen=True)
class Network(StraightLine):
    """A road network without the routing engine, which needs a newer Python."""

    digest: bytes = b""


OLD, NEW = ({"city": Network(1.3, (speed,), digest=bytes([speed]))} for speed in (7, 8))


def on_roads() -> policy_pb.Policy:
    chosen = policy.load("plain")
    chosen.travel.roads.network = "city"
    return chosen


async def serve(pool: asyncpg.Pool, networks: dict[str, Network], *, crash: bool = False) -> MarketHost:
    config = MarketConfig("on-roads", on_roads(), networks=networks)
    host = MarketHost(pool, config, MarketClock(), ServiceMetrics(CollectorRegistry()))
    await host.start()
    await (host.abandon() if crash else host.stop())
    return host


async def test_a_start_and_a_restore_report_changed_road_files(pool: asyncpg.Pool, caplog) -> None:
    def warned() -> bool:
        found = "the files of road network 'city' have changed" in caplog.text
        caplog.clear()
        return found

    for networks, crash, expected in (
        (OLD, False, False),
        (OLD, True, False),
        (NEW, True, True),
        (NEW, False, True),  # the last snapshot is from before the change
        (NEW, False, False),
    ):
        host = await serve(pool, networks, crash=crash)
        assert warned() == expected
    log = [event async for event in host.database.store.read()]
    await restore(pool, "restored-on-roads", log, NEW)
    assert warned()


def test_a_log_without_digests_gives_no_warning() -> None:
    """Earlier versions did not record them."""
    events = Market.new(OLD).opening("early", on_roads(), 0, secret=b"")
    next(event for event in events if event.HasField("policy_set")).policy_set.ClearField("roads_digest")
    assert queries.changed_network(Market.replay(events, NEW)) == ""


@pytest.mark.parametrize(("networks", "name"), [(OLD, ""), (NEW, "city")])
def test_a_snapshot_records_which_road_files_the_market_used(networks: dict[str, Network], name: str) -> None:
    market = Market.replay(Market.new(OLD).opening("saved", on_roads(), 0, secret=b""), OLD)
    assert queries.changed_network(Market.restore(market.snapshot(), networks)) == name

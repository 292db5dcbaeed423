"""A start warns about flags that only a new market reads."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import queries
from gig.v1 import pb
from services.runtime.settings import resolve
from services.server import find_ignored_settings
from services.worker.market_host import MarketConfig
from tests.support.kit import MarketHarness
from tests.support.policies import steady_policy

ZONES = '{"type": "FeatureCollection", "features": []}'


def warnings(harness: MarketHarness, opening: MarketConfig, **flags: object) -> list[str]:
    return [*find_ignored_settings(resolve(flags), opening, harness.market)]


def test_a_policy_in_force_or_by_default_needs_no_warning() -> None:
    harness = MarketHarness(policy.load("plain"))
    assert warnings(harness, MarketConfig(market_id="test", policy=policy.load("plain")), policy="plain") == []
    assert warnings(harness, MarketConfig(market_id="test", policy=policy.load("greedy"))) == []


def test_the_warning_names_both_policies_and_the_command_that_changes_them() -> None:
    harness = MarketHarness(policy.load("plain"))
    harness.do(Command(pb.SetPolicyRequest(policy=policy.load("prop22"), operator_id="olu")))
    (warning,) = warnings(harness, MarketConfig(market_id="test", policy=policy.load("plain")), policy="plain")
    in_force = queries.policy(harness.market)
    for part in ("'plain'", repr(in_force.name), f"version {in_force.version}", "gig policy publish"):
        assert part in warning


@pytest.mark.parametrize(("in_force", "warned"), [(ZONES, 0), ("", 1)])
def test_ignored_zones_are_reported(in_force, warned, tmp_path) -> None:
    file = tmp_path / "zones.geojson"
    file.write_text(ZONES, "utf-8")
    harness = MarketHarness(policy.load("plain"), in_force)
    found = warnings(
        harness, MarketConfig(market_id="test", policy=policy.load("plain"), zones_geojson=ZONES), zones=file
    )
    assert len(found) == warned
    assert all("SetZones" in warning for warning in found)


def test_an_ignored_time_zone_is_reported() -> None:
    chosen = policy.load("plain")
    chosen.time_zone = "Europe/Paris"
    (warning,) = warnings(
        MarketHarness(), MarketConfig(market_id="test", policy=chosen), policy="plain", time_zone="Europe/Paris"
    )
    assert "gig policy publish with --time-zone" in warning
    assert (
        warnings(MarketHarness(chosen), MarketConfig(market_id="test", policy=policy.load("plain")), policy="plain")
        == []
    )


def test_a_market_that_keeps_its_travel_model_needs_no_warning() -> None:
    opening = MarketConfig(market_id="test", policy=policy.load("plain"))
    assert warnings(MarketHarness(steady_policy()), opening, policy="plain") == []

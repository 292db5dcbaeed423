"""Traces, exported logs, policy files, settings files and prepared maps that released versions wrote still open."""

import json
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pyarrow.parquet as pq
import pytest
from typer.testing import CliRunner

from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.files import read_log
from dispatcher.market import Market, queries
from dispatcher.policy.loading import load
from geo.travel.roads.model import Roads
from geo.travel.roads.table import RoadTable
from gig.research import read_trace, replay
from gig.v1 import pb
from services.cli.main import app
from services.runtime.settings import resolve
from tests.support.kit import MarketHarness
from tests.support.logs import violations
from tests.support.street_maps import StreetMap
from tests.support.versions import V0_7_0, V0_8_0, V0_9_0

since_0_8_0 = pytest.mark.parametrize("recorded", [V0_8_0, V0_9_0], ids=lambda path: path.name)


def test_a_trace_keeps_every_stored_value(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_7_0 / "trace.zip", tmp_path)
    trace = read_trace(tmp_path / "town")

    assert (trace.metadata.name, trace.metadata.currency) == ("generated-12-3-7", "USD")
    assert (trace.requests.num_rows, trace.shifts.num_rows) == (12, 3)
    for name in ("requests", "shifts", "stops"):
        stored = pq.read_table(tmp_path / "town" / f"{name}.parquet")
        assert getattr(trace, name).select(stored.column_names).to_pylist() == stored.to_pylist()


def test_a_converted_tlc_trace_keeps_its_recorded_values(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_8_0 / "trace.zip", tmp_path)
    trace = read_trace(tmp_path / "tlc")
    requests = trace.requests.to_pydict()

    assert (trace.metadata.format, trace.metadata.currency) == ("tlc-hvfhv", "USD")
    assert requests["recorded_fare_minor"] == [2400, 1750, 1200, 1000, 2600]
    assert requests["recorded_pay_minor"] == [1800, 1325, 1100, 750, 2000]
    assert requests["recorded_tip_minor"] == [300, 0, 0, 100, 500]
    assert requests["recorded_distance_m"] == pytest.approx([miles * 1609.344 for miles in (4, 3, 3.5, 2.75, 4.25)])
    # The source has New York times from 08:00, which is 12:00 UTC.
    assert requests["request_time"] == [datetime(2025, 3, 12, 12, minute, tzinfo=UTC) for minute in (0, 2, 10, 12, 30)]

    stored = pq.read_table(tmp_path / "tlc" / "requests.parquet")
    assert trace.requests.select(stored.column_names).to_pylist() == stored.to_pylist()


def test_a_converted_tlc_trace_keeps_its_companies_flags_and_durations(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_9_0 / "trace.zip", tmp_path)
    trace = read_trace(tmp_path / "tlc")
    requests = trace.requests.to_pydict()

    assert requests["company"] == ["Uber", "Lyft", "Uber", "Uber"]
    assert requests["shared"] == [False, False, True, True]
    assert requests["accessible"] == [False, True, False, False]
    assert requests["recorded_duration_s"] == [1200, 1140, 1200, 1080]
    assert requests["recorded_pay_minor"] == [1800, 1325, 1100, 750]

    stored = pq.read_table(tmp_path / "tlc" / "requests.parquet")
    assert trace.requests.select(stored.column_names).to_pylist() == stored.to_pylist()


def test_a_converted_tlc_trace_replays(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_8_0 / "trace.zip", tmp_path)
    jobs = replay(tmp_path / "tlc", "plain").jobs

    assert jobs.height == 5
    assert "completed" in jobs["state"]


@since_0_8_0
def test_an_exported_log_keeps_its_jobs_and_amounts(recorded: Path) -> None:
    expected = json.loads((recorded / "expected.json").read_bytes())
    events = list(read_log(recorded / "events.log.gz"))
    ledger, wrong_amounts = check_ledger(events)

    assert len(events) == expected["events"]
    assert {"workers": ledger.workers, "accounts": ledger.accounts} == expected["ledger"]
    assert wrong_amounts == violations(events) == []

    job = queries.job(Market.replay(events), expected["job_ids"]["in progress"])
    assert (job.state, job.courier_id) == (pb.JOB_STATE_PICKED_UP, "cy")


@since_0_8_0
def test_an_exported_log_passes_the_ledger_check_command(recorded: Path) -> None:
    expected = json.loads((recorded / "expected.json").read_bytes())
    outcome = CliRunner().invoke(app(), ["ledger", "check", str(recorded / "events.log.gz"), "--json"])
    report = json.loads(outcome.stdout)

    assert (outcome.exit_code, report["faults"]) == (0, 0)
    assert report["accounts"] == expected["ledger"]["accounts"]


def test_a_settings_file_with_a_map_keeps_its_values() -> None:
    settings = resolve({}, V0_9_0 / "gig.toml")

    assert (settings.market, settings.first_operator) == (("gridley",), "operator")
    assert (settings.data_dir, Path(settings.policy)) == (V0_9_0 / "data", V0_9_0 / "policy.toml")
    assert settings.roads == V0_9_0 / "map" / "streets"


def test_a_settings_file_keeps_its_values() -> None:
    settings = resolve({}, V0_8_0 / "gig.toml")

    assert (settings.market, settings.first_operator) == (("gridley",), "operator")
    assert (settings.data_dir, Path(settings.policy)) == (V0_8_0 / "data", V0_8_0 / "policy.toml")
    assert (settings.http_address, settings.grpc_address) == ("127.0.0.1:9464", "127.0.0.1:50051")
    assert (settings.map_centre, settings.long_wait_seconds, settings.run_prometheus) == ("40.7,-74.0", 300, True)


@since_0_8_0
def test_a_policy_file_for_rides_keeps_its_prices_and_rules(recorded: Path) -> None:
    policy = load(str(recorded / "policy.toml"))

    assert (policy.time_zone, policy.currency_code, policy.tax_millionths) == ("America/New_York", "USD", 88_750)
    assert [(tariff.base, tariff.per_km) for tariff in (*policy.fares, *policy.pays)] == [(800, 200), (300, 100)]
    assert [(row.fee_minor_units, row.compensation_minor_units) for row in policy.cancellations] == [(300, 0), (0, 300)]
    assert [row.capacity.persons for row in policy.capacities] == [4]
    assert not policy.HasField("surge")


def test_a_policy_file_keeps_its_prices_and_rules() -> None:
    policy = load(str(V0_7_0 / "policy.toml"))

    assert (policy.time_zone, policy.currency_code, policy.tax_basis_points) == ("Europe/Berlin", "EUR", 1900)
    assert [(tariff.base, tariff.per_km) for tariff in (*policy.fares, *policy.pays)] == [(600, 150), (400, 100)]
    assert [row.capacity.weight_grams for row in policy.capacities] == [15_000]
    assert (policy.jobs.goods, policy.offers.backoff.most.seconds) == (pb.GOODS_EXPRESS, 600)
    assert not policy.HasField("surge")


def test_a_prepared_map_gives_the_same_leg_and_digest(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_7_0 / "map.zip", tmp_path)
    roads = RoadTable(tmp_path / "grid")
    grid = StreetMap()

    # Version 0.7.0 gave these metres and seconds for two blocks north and two east.
    assert roads.leg(*grid.place(0, 0), *grid.place(2, 2), 0.0) == pytest.approx((790.18, 114.56), abs=0.01)
    assert roads.digest.hex() == "a2df222190da0a8da6122a901c0cf86362a86978cb46cd9b797a860b33d08593"


@pytest.fixture
def on_the_map(tmp_path: Path) -> MarketHarness:
    """Return the market that 0.9.0 served on a prepared map with a no-entry zone."""
    shutil.unpack_archive(V0_9_0 / "map.zip", tmp_path)
    roads = RoadTable(tmp_path / "map" / "streets")
    events = list(read_log(V0_9_0 / "map.log.gz"))
    assert [event.market_resumed.roads_digest for event in events if event.HasField("market_resumed")] == [roads.digest]

    harness = MarketHarness.after(events)
    harness.market = Market.new(Roads(table=roads))
    harness.market.apply(events)
    return harness


def test_an_open_ride_through_a_no_entry_zone_keeps_its_price(on_the_map: MarketHarness) -> None:
    [job_id] = queries.jobs(on_the_map.market)
    on_the_map.wait(60)
    on_the_map.progress("COMPLETED", job_id, "cy")

    # The two blocks through the zone are 0.4 km, whereas the way around it is 0.8 km.
    ledger, wrong_amounts = check_ledger(on_the_map.log)
    assert (ledger.accounts["client"], ledger.workers) == (-(800 + 80), {"cy": 300 + 40})
    assert wrong_amounts == violations(on_the_map.log) == []


def test_a_no_entry_zone_still_prohibits_stops(on_the_map: MarketHarness) -> None:
    grid = StreetMap()
    on_the_map.online("di", grid.place(0, 0))
    on_the_map.place("inside", pickup=grid.place(0, 0), dropoff=grid.place(1, 1))
    on_the_map.round()
    assert on_the_map.state("inside") == "QUEUED"

    on_the_map.place("outside", pickup=grid.place(0, 0), dropoff=grid.place(0, 2))
    on_the_map.wait(60)
    on_the_map.round()
    assert (on_the_map.state("inside"), on_the_map.state("outside")) == ("QUEUED", "OFFERED")

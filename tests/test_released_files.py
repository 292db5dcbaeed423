"""Traces, policy files and prepared maps that version 0.7.0 wrote still open."""

import shutil
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from dispatcher.policy.loading import load
from geo.travel.roads.table import RoadTable
from gig.research import read_trace
from gig.v1 import pb
from tests.support.street_maps import StreetMap
from tests.support.versions import V0_7_0


def test_a_trace_keeps_every_stored_value(tmp_path: Path) -> None:
    shutil.unpack_archive(V0_7_0 / "trace.zip", tmp_path)
    trace = read_trace(tmp_path / "town")

    assert (trace.metadata.name, trace.metadata.currency) == ("generated-12-3-7", "USD")
    assert (trace.requests.num_rows, trace.shifts.num_rows) == (12, 3)
    for name in ("requests", "shifts", "stops"):
        stored = pq.read_table(tmp_path / "town" / f"{name}.parquet")
        assert getattr(trace, name).select(stored.column_names).to_pylist() == stored.to_pylist()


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

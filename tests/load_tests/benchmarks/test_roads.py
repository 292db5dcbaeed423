"""`gig bench roads` measures generated cities, extracts and Cargo networks."""

from __future__ import annotations

import json
from pathlib import Path

import numpy as np
import pytest
from typer.testing import CliRunner

from geo.travel.roads.building import build
from geo.travel.roads.routing import Router
from load_tests.benchmarks.roads import cargo_streets
from load_tests.research.traces.cargo import read_roads
from services.cli.main import app
from tests.support.street_maps import StreetMap

CARGO = Path(__file__).parents[4] / "shared/data/cargo/mny.rnet"


def bench(*paths: Path):
    return CliRunner().invoke(app(), ["bench", "roads", *map(str, paths), "--starts", "3", "--ends", "20", "--json"])


def test_every_network_of_a_folder_is_measured(tmp_path) -> None:
    StreetMap().grid(4).write(tmp_path / "grid.osm")
    (tmp_path / "line.rnet").write_text("0 0 1 -74 40 -74 40.01\n1 1 2 -74 40.01 -74 40.02\n")
    (tmp_path / "line.edges").write_text("3 2\n0 1 1112\n1 2 1112\n")
    networks = json.loads(bench(tmp_path).stdout)["networks"]
    assert [(each["name"], each["vertices"], each["no_route_share"]) for each in networks] == [
        ("grid.osm", 16, 0),
        ("line.rnet", 2, 0),
    ]


def test_without_a_path_a_generated_city_is_measured() -> None:
    assert [each["name"] for each in json.loads(bench().stdout)["networks"]] == ["generated"]


def test_a_folder_without_networks_is_refused(tmp_path) -> None:
    assert "has no file that ends with" in bench(tmp_path).stderr


@pytest.mark.skipif(not CARGO.exists(), reason="../shared/data/cargo is missing: copy the Cargo benchmark to it")
def test_routes_on_the_cargo_network_are_as_long_as_its_own() -> None:
    graph, rng = read_roads(CARGO, CARGO.with_suffix(".edges")), np.random.default_rng(1)
    start, end = rng.integers(graph.latitude.size, size=(200, 1)), rng.integers(graph.latitude.size, size=5)
    legs = graph.latitude[start], graph.longitude[start], graph.latitude[end], graph.longitude[end], 0.0
    metres, _ = Router(build(cargo_streets(CARGO)).network).legs(*legs)
    assert metres == pytest.approx(graph.legs(*legs)[0], rel=0.03)

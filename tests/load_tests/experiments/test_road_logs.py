"""The log of a market on roads is simulated on straight lines only if the user says so."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.log.files import write_log
from geo.travel.roads.model import Roads
from services.cli.main import app
from tests.support.kit import MarketHarness
from tests.support.street_maps import StreetMap

GRID = StreetMap().grid(4)
CHANGE = "--set", "matching.batch_window=30s", "--seeds", 1, "--processes", 1


@pytest.fixture(scope="module")
def log(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("roads")
    harness = MarketHarness(policy.load("plain"), roads=Roads(GRID.prepared(folder)))
    harness.online(at=GRID.place(0, 0))
    for job_id, start, end in (("there", 0, 3), ("back", 3, 0), ("again", 0, 3)):
        harness.serve(job_id, pickup=GRID.place(start, 0), dropoff=GRID.place(end, 0))
    write_log(folder / "events.log.gz", harness.log)
    return folder / "events.log.gz"


def run(*arguments: object):
    return CliRunner().invoke(app(), [*map(str, arguments)], catch_exceptions=False)


@pytest.mark.parametrize(
    "command",
    [("counterfactual", *CHANGE), ("replay",), ("calibrate",), ("sweep", "--vary", "matching.batch_window=2s,9s")],
    ids=lambda command: command[0],
)
def test_a_simulation_asks_which_roads_to_use(log, tmp_path, command) -> None:
    outcome = run(*command, log, "--out", tmp_path)
    assert outcome.exit_code != 0
    assert "set --roads, or add --without-roads" in outcome.stderr


def test_a_counterfactual_on_the_roads_has_the_fares_of_the_log(log, tmp_path) -> None:
    (network,) = log.parent.glob("*.roads")
    outcome = run("counterfactual", log, *CHANGE, "--roads", network.with_suffix(""), "--out", tmp_path, "--json")
    assert outcome.exit_code == 0, outcome.output
    assert json.loads(outcome.stdout)["fidelity"]["errors"]["fare"] == 0


def test_repricing_needs_no_roads(log, tmp_path) -> None:
    assert run("counterfactual", log, "--set", "pays.0.per_km=100", "--out", tmp_path).exit_code == 0

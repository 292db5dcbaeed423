"""`gig plan` prints a plan for people or as JSON, and refuses what it cannot use."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from services.cli.failures import FAILED, USAGE
from services.cli.main import app
from tests.matching.planning.days import day
from tests.street_maps import BLOCK_M, StreetMap

EXAMPLE = Path(__file__).parents[3] / "examples/day-plan.json"


def plan(file: Path, *options: object):
    return CliRunner().invoke(
        app(), ["plan", str(file), "--iterations", "10", *map(str, options)], env={"COLUMNS": "200"}
    )


def written(folder: Path, data: dict) -> Path:
    (folder / "day.json").write_text(json.dumps(data), "utf-8")
    return folder / "day.json"


def test_the_example_is_shown_with_routes_and_reasons() -> None:
    shown = plan(EXAMPLE).stdout
    assert "Vehicle 1 (van): " in shown
    assert "break 1 (coffee)" in shown
    assert "Every vehicle would be overloaded with this job alone." in shown
    assert "Unassigned tasks: 2." in shown


def test_the_file_and_the_printed_json_hold_the_same_plan(tmp_path) -> None:
    assert "Unassigned tasks: 2." in plan(EXAMPLE, "--seed", 3, "--out", tmp_path / "plan.json").stdout
    printed = json.loads(plan(EXAMPLE, "--seed", 3, "--json").stdout)
    assert printed == json.loads((tmp_path / "plan.json").read_text("utf-8"))
    assert (printed["code"], printed["summary"]["search"]) == (0, {"iterations": 10, "seed": 3})


def test_straight_lines_are_driven_at_the_given_speed(tmp_path) -> None:
    file = written(tmp_path, {"vehicles": [{"id": 1, "start": [0, 0]}], "jobs": [{"id": 1, "location": [0, 0.01]}]})
    summary = json.loads(plan(file, "--speed", 36, "--json").stdout)["summary"]
    assert (summary["distance"], summary["duration"]) == (1334, 133)


def test_on_roads_a_vehicle_follows_the_streets_and_a_far_job_is_named(tmp_path) -> None:
    streets = StreetMap().grid(4)
    roads = streets.prepared(tmp_path).path
    start, end = (list(streets.place(at, at))[::-1] for at in (0, 2))
    data = {"vehicles": [{"id": 1, "start": start}], "jobs": [{"id": 1, "location": end}]}
    summary = json.loads(plan(written(tmp_path, data), "--roads", roads, "--json").stdout)["summary"]
    assert summary["distance"] == pytest.approx(4 * BLOCK_M, rel=0.02)
    data["jobs"][0]["location"] = [end[0] + 1, end[1]]
    assert "jobs[0].location is " in plan(written(tmp_path, data), "--roads", roads).stderr


def test_timestamps_are_shown_as_dates_and_descriptions_cannot_control_the_terminal(tmp_path) -> None:
    data = day({"description": "[bold]a\x1b[2Jb"}, time_window=[1_800_000_000, 1_800_009_000])
    shown = plan(written(tmp_path, data)).stdout
    assert "2027-01-15 08:01:40" in shown
    assert "job 1 ([bold]a [2Jb)" in shown


@pytest.mark.parametrize(
    ("data", "options", "message"),
    [
        (day({"service": -1}), (), "jobs[0].service must be at least 0"),
        (day(), ("--speed", 30), "--speed cannot be used with matrices"),
        (day(), ("--roads", "city"), "--roads cannot be used with matrices"),
        (day(), ("--time-limit", "nan"), "Invalid value"),
        (day(), ("--out", "missing/plan.json"), "--out must be a file in an existing folder"),
    ],
)
def test_wrong_input_is_refused(tmp_path, data, options, message) -> None:
    ended = plan(written(tmp_path, data), *options)
    assert (ended.exit_code, ended.stdout) == (USAGE, "")
    assert message in ended.stderr


def test_a_search_that_its_time_limit_cuts_short_gets_a_warning() -> None:
    assert "ended the search after 0 iterations" in plan(EXAMPLE, "--time-limit", 0).stderr
    assert "ended the search" not in plan(EXAMPLE).stderr


@pytest.mark.parametrize(("limit", "is_warned"), [({}, True), ({"max_tasks": 9}, False)])
def test_many_shipments_for_a_vehicle_without_limits_get_a_warning(tmp_path, monkeypatch, limit, is_warned) -> None:
    monkeypatch.setattr("services.cli.plan.MANY_SHIPMENTS", 1)
    stops = [{"id": number, "location": [0, 0]} for number in range(2)]
    shipments = [{"pickup": stop, "delivery": stop} for stop in stops]
    file = written(tmp_path, {"vehicles": [{"id": 1, "start": [0, 0]} | limit], "shipments": shipments})
    assert ("vehicles[0] may get all 2 shipments" in plan(file).stderr) == is_warned


def test_a_missing_file_is_named(tmp_path) -> None:
    assert "day.json does not exist" in plan(tmp_path / "day.json").stderr


def test_an_output_name_that_the_system_refuses_is_named(tmp_path) -> None:
    assert "x: File name too long" in plan(EXAMPLE, "--out", tmp_path / ("x" * 300)).stderr


def test_without_the_extra_its_installation_is_explained(monkeypatch) -> None:
    for name in ("planner", "search", "solver"):
        monkeypatch.delitem(sys.modules, f"matching.planning.{name}", raising=False)
    monkeypatch.setitem(sys.modules, "vroom", None)
    ended = plan(EXAMPLE)
    assert ended.exit_code == FAILED
    assert "pip install 'gig-dispatch[plan]'" in ended.stderr

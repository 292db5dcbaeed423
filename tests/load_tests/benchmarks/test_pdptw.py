"""Li and Lim's instances are read, solved, checked and compared with the best known results."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
from typer.testing import CliRunner

from load_tests.simulation.instances.pdptw_check import distance, violations
from load_tests.traces.errors import TraceError
from load_tests.traces.pdptw import read_pdptw
from services.cli.failures import FAILED, USAGE
from services.cli.main import app

REAL = Path(__file__).parents[4] / "shared/data/pdptw"
needs_real = pytest.mark.skipif(not REAL.is_dir(), reason="../shared/data/pdptw is missing: copy the instances to it")
# Two routes are 80 long. One route must go east, west, east and west, and is 120 long.
SMALL = """2 10 1
0 0 0 0 0 500 0 0 0
1 10 0 5 0 10 1 0 2
2 20 0 -5 60 70 1 1 0
3 -10 0 5 30 40 1 0 4
4 -20 0 -5 100 110 1 3 0
"""


@pytest.fixture
def folder(tmp_path) -> Path:
    (tmp_path / "small.txt").write_text(SMALL, "utf-8")
    return tmp_path


def bench(path: Path, *options: object):
    return CliRunner().invoke(app(), ["bench", "instances", str(path), *map(str, options)], env={"COLUMNS": "200"})


def rows(path: Path, *options: object) -> list[dict]:
    return json.loads(bench(path, *options, "--json").stdout)["instances"]


def test_fewer_routes_win_against_a_shorter_distance_and_the_written_solution_passes_the_check(folder) -> None:
    [row] = rows(folder, "--iterations", 10, "--out", folder / "out")
    assert (row["feasible"], row["routes"], row["distance"], row["gap_pct"]) == (True, 1, 120, None)
    assert (folder / "out/small.sol").read_text("utf-8").endswith("Solution\nRoute 1 : 1 3 2 4\n")
    assert rows(folder, "--check", folder / "out")[0].items() <= row.items()


@pytest.mark.parametrize(
    ("solution", "extra_routes", "gap_pct", "shown"),
    [("Route 1 : 1 3 2 4", 0, 20, "20.00 %"), ("Route 1 : 1 2\nRoute 2 : 3 4", 1, None, "routes: +1")],
)
def test_distances_are_compared_only_at_equal_numbers_of_routes(folder, solution, extra_routes, gap_pct, shown) -> None:
    (folder / "best_known.csv").write_text("instance,routes,distance\nsmall,1,100\n", "utf-8")
    (folder / "small.sol").write_text(solution, "utf-8")
    [row] = rows(folder, "--check", folder)
    assert (row["extra_routes"], row["gap_pct"]) == (extra_routes, gap_pct)
    assert shown in bench(folder, "--check", folder).stdout


def test_an_invalid_solution_fails_the_command(folder) -> None:
    (folder / "small.sol").write_text("Route 1 : 1 2 9", "utf-8")
    ended = bench(folder, "--check", folder)
    assert ended.exit_code == FAILED
    assert "invalid: node 9 is not a task" in ended.stdout


@pytest.mark.parametrize(
    ("change", "solution", "violation"),
    [
        ({}, [[1, 2]], "node 3 is visited 0 times"),
        ({}, [[1, 2], [3, 4, 4]], "node 4 is visited 2 times"),
        ({}, [[1, 2, 3, 4]], "route 1: node 3 is reached at 91.0000, after its latest time 40"),
        ({}, [[1, 4], [3, 2]], "route 1: delivery 4 does not follow its pickup 3"),
        ({}, [[1, 2], [4, 3]], "route 2: pickup 3 is not followed by its delivery"),
        ({"capacity": 9}, [[1, 3, 2, 4]], "route 1: the load after node 3 is 10, above the capacity 9"),
        ({"vehicles": 1}, [[1, 2], [3, 4]], "there are 2 routes, but only 1 vehicles"),
    ],
)
def test_the_check_finds_each_violation(folder, change, solution, violation) -> None:
    assert violation in violations(replace(read_pdptw(folder / "small.txt"), **change), solution)


def test_the_check_counts_the_way_back_to_the_depot(folder) -> None:
    (folder / "small.txt").write_text(SMALL.replace("500", "120"), "utf-8")
    instance = read_pdptw(folder / "small.txt")
    assert violations(instance, [[1, 2], [3, 4]]) == [
        "route 2: node 0 is reached at 121.0000, after its latest time 120"
    ]
    assert distance(instance, [[1, 2], [3, 4]]) == 80


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (SMALL, "", "needs a header"),
        ("2 10 1\n", "2 10\n", "line 1: has 2 values, but needs 3"),
        ("2 10 1\n", "2 10 5\n", "line 1: speed must be 1"),
        ("1 10 0 5", "1 ten 0 5", "line 3: x must be a whole number"),
        ("1 10 0 5", "7 10 0 5", "line 3: node must be 1"),
        ("60 70", "70 60", "line 4: earliest must be"),
        ("1 0 2", "1 0 9", "line 3: delivery is 9, but the file has no such node"),
        ("20 0 -5 60", "20 0 -4 60", "line 3: demand"),
    ],
)
def test_a_damaged_instance_is_refused_with_its_line(folder, old, new, message) -> None:
    (folder / "small.txt").write_text(SMALL.replace(old, new), "utf-8")
    with pytest.raises(TraceError, match=message):
        read_pdptw(folder / "small.txt")


def test_the_progress_shows_a_name_with_brackets_as_it_is(folder) -> None:
    instance = (folder / "small.txt").rename(folder / "[bold]small.txt")
    assert "Planning [bold]small" in bench(instance, "--iterations", 0, "--json").stderr


def test_options_and_files_that_do_not_fit_are_refused(folder) -> None:
    assert "--policy applies only to MDRP" in bench(folder, "--policy", "mdrp").stderr
    (folder / "nothing").mkdir()
    assert "--seed needs instances of Li and Lim" in bench(folder / "nothing", "--seed", 1).stderr
    assert "Invalid value for 'folder'" in bench(folder / "misspelt", "--seed", 1).stderr
    for option in "--out", "--check":
        assert f"Invalid value for '{option}'" in bench(folder, option, folder / "small.txt").stderr
    (folder / "best_known.csv").write_text("instance,routes,distance\nsmall,one,100\n", "utf-8")
    ended = bench(folder)
    assert ended.exit_code == USAGE
    assert "best_known.csv, line 2" in ended.stderr


def test_too_many_tasks_are_refused_before_their_matrix_is_made(folder) -> None:
    pairs = (f"{node} 1 0 5 0 9 1 0 {node + 1}\n{node + 1} 2 0 -5 0 9 1 {node} 0" for node in range(1, 5_002, 2))
    (folder / "small.txt").write_text("\n".join([*SMALL.splitlines()[:2], *pairs]), "utf-8")
    assert "small has 5,002 tasks, and the planner takes at most 5,000" in bench(folder).stderr


@needs_real
def test_all_published_instances_are_read() -> None:
    assert all(len(read_pdptw(path).nodes) > 100 for path in REAL.glob("l*.txt"))


@needs_real
def test_the_search_spares_a_vehicle_that_the_first_routes_need_and_repeats_itself() -> None:
    first, once, again = (rows(REAL / "lrc104.txt", "--iterations", count)[0] for count in (0, 60, 60))
    assert (first["extra_routes"], once["extra_routes"]) == (1, 0)
    assert once["distance"] == again["distance"]
    assert once["gap_pct"] < 2

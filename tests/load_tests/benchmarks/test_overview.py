"""`gig bench all` knows every benchmark, goes on after a failure, and rewrites only the marked tables."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import date
from pathlib import Path
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

from load_tests.benchmarks.command import bench
from load_tests.benchmarks.commands.overview import SHORT_RUNS
from load_tests.benchmarks.overview import page
from load_tests.benchmarks.overview.runner import Outcome
from load_tests.benchmarks.overview.short_run import Peer

PAGE = Path(__file__).parents[3] / "docs" / "benchmarks.md"


def marked(name: str, text: str = "old") -> str:
    return f"{page.BEGIN.format(name)}\n{text}\n{page.END}\n"


def test_every_benchmark_has_a_short_run_whose_arguments_it_accepts(tmp_path) -> None:
    group: Any = typer.main.get_command(bench)
    assert set(group.commands) == {"all", *SHORT_RUNS}
    for name, short in SHORT_RUNS.items():
        assert group.commands[name].make_context(name, short.arguments(tmp_path)).params["as_json"]


def test_decide_names_a_policy_that_refuses_its_rides() -> None:
    done = CliRunner().invoke(bench, ["decide", "--jobs=1", "--policy=mdrp"])
    assert done.exit_code == 2
    assert "--policy mdrp refuses the rides of this benchmark" in done.stderr


def test_the_documentation_has_a_place_for_every_benchmark() -> None:
    assert page.unmarked(PAGE.read_text("utf-8"), SHORT_RUNS) == []


def test_a_failed_or_skipped_benchmark_keeps_its_table_and_does_not_stop_the_next(monkeypatch, tmp_path) -> None:
    peer = Peer("other", "jobs", lambda result: (result["jobs"], 40), "2026-01-02")
    monkeypatch.setitem(SHORT_RUNS, "routes", replace(SHORT_RUNS["routes"], options="--plans 0"))
    monkeypatch.setitem(SHORT_RUNS, "decide", replace(SHORT_RUNS["decide"], options="--jobs 20", peers=(peer,)))
    monkeypatch.setenv("PATH", str(tmp_path))
    names, file = ["console", "routes", "instances", "decide"], tmp_path / "page.md"
    file.write_text("".join(map(marked, names)) + "The end.\n", encoding="utf-8")

    done = CliRunner().invoke(bench, ["all", *(f"--only={name}" for name in names), f"--write={file}", "--json"])

    benches = json.loads(done.stdout)["benches"]
    assert [outcome["status"] for outcome in benches.values()] == ["skipped", "failed", "skipped", "passed"]
    assert "chromium is not installed" in benches["console"]["reason"]
    assert "--instances" in benches["instances"]["reason"]
    assert done.exit_code == 1
    assert "gig: routes: exit code 2" in done.stderr
    written = file.read_text("utf-8")
    assert written.startswith("".join(map(marked, names[:3])))
    assert written.endswith(f"{page.END}\nThe end.\n")
    assert f"| {benches['decide']['result']['place_us']:.0f} µs |" in written
    assert "| other | jobs | 20 | 40 | 0.50 | 2026-01-02 |" in written


def test_a_table_names_its_date_machine_and_command_and_can_be_written_again() -> None:
    outcome = Outcome("decide", "gig bench decide --json", "passed", tables=[[["figure", "value"], ["time", "3 s"]]])
    source = {"cores": 2, "cpu": "Z80", "python": "3.11.2"}, date(2026, 1, 2)
    written = page.rewritten(marked("decide"), [outcome], *source)
    assert written == marked(
        "decide",
        "\nMeasured on 2026-01-02, with 2 cores of Z80 and Python 3.11.2:\n`gig bench decide --json`\n\n"
        "| figure | value |\n|---|---|\n| time | 3 s |\n",
    )
    assert page.rewritten(written, [outcome], *source) == written


def test_a_mark_without_an_end_does_not_take_the_end_of_the_next() -> None:
    assert page.unmarked(f"{page.BEGIN.format('place')}\n{marked('decide')}", ["place", "decide"]) == ["place"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--only", "plaice"], "--only: unknown benchmark 'plaice'"),
        (["--skip", "all"], "--skip: unknown benchmark 'all'"),
        (["--only", "place", "--skip", "place"], "leaves no benchmark"),
        (["--write", __file__], "needs the lines <!-- bench place -->"),
    ],
)
def test_a_wrong_option_ends_the_command_before_any_benchmark_runs(arguments: list[str], message: str) -> None:
    done = CliRunner().invoke(bench, ["all", *arguments])
    assert done.exit_code == 2
    assert message in done.stderr

"""A benchmark that loses or doubles a job fails, after it has printed its result."""

import json
from typing import Any

import pytest
import typer
from typer.testing import CliRunner

from load_tests.benchmarks.command import BENCHMARKS
from load_tests.benchmarks.harness import Benchmark, build_command
from services.cli.failures import FAILED

CLEAN = {"lost": 0, "doubled": 0, "violations": [], "failed_calls_handover": 0, "handover_ms": {"max": 9_000}}


@pytest.mark.parametrize("name", ["crash", "failover"])
@pytest.mark.parametrize(
    ("found", "code"), [({}, 0), ({"lost": 1}, FAILED), ({"doubled": 1}, FAILED), ({"violations": ["a gap"]}, FAILED)]
)
def test_a_loss_fails_a_benchmark_and_a_long_wait_does_not(name: str, found: dict[str, Any], code: int) -> None:
    app = typer.Typer()
    app.command(name)(build_command(Benchmark(run=lambda: CLEAN | found, short="", problems=BENCHMARKS[name].problems)))
    done = CliRunner().invoke(app, ["--json"])
    assert done.exit_code == code
    assert json.loads(done.stdout).keys() == {*CLEAN, "machine"}

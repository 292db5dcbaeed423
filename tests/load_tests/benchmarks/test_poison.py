"""`gig bench poison` with few messages: its cases, and the problems that it reports."""

from __future__ import annotations

import os
from collections import Counter
from pathlib import Path
from textwrap import dedent

import numpy as np
import pytest

from load_tests.benchmarks.poison.cases import Case, random_cases
from load_tests.benchmarks.poison.runner import bench_poison, problems_of
from services.calls.methods import METHOD_TABLE

COUNTS = ("markets_stopped", "restarts_failed", "others_unserved", "unnamed_refusals", "unclear_answers")


@pytest.fixture(scope="module")
def cases() -> list[Case]:
    return random_cases(np.random.default_rng(1), 1200)


def test_half_of_the_cases_are_valid(cases: list[Case]) -> None:
    assert Counter(case.inside for case in cases) == {True: 600, False: 600}


def test_cases_change_one_field_or_two(cases: list[Case]) -> None:
    assert {len(case.changes) for case in cases if case.inside} == {1, 2}


def test_cases_cover_every_mutating_method_and_stream_message() -> None:
    every = random_cases(np.random.default_rng(1), 100_000)
    reached = {case.path for case in every}
    assert {"OversightService/SetPolicy", "OversightService/SetZones", "CourierService/ReportLocations"} <= reached
    assert {"CourierService/Connect/hello", "CourierService/Connect/locations", "JobService/PlaceJob"} <= reached
    assert {path.partition("/Connect")[0] for path in reached} - {"CourierService"} <= set(METHOD_TABLE)


async def test_a_market_survives_extreme_values() -> None:
    found = await bench_poison(24, seed=3, progress=lambda _text: None)
    assert found["attempts"] == found["accepted"] + found["refused"] == 24
    assert found["accepted"] > 0
    assert found.keys() >= {*COUNTS, "restarts"}
    assert (found["markets_stopped"], found["restarts_failed"], found["others_unserved"]) == (0, 0, 0)


async def test_a_server_that_exits_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    planted = """
        import os
        from services.worker.methods.oversight_service import OversightService

        set_zones = OversightService.set_zones

        async def planted(self, call):
            if "restoring" not in call.request.operator_id:
                os._exit(3)
            return await set_zones(self, call)

        OversightService.set_zones = planted
    """
    (tmp_path / "sitecustomize.py").write_text(dedent(planted), "utf-8")
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}:{os.environ.get('PYTHONPATH', '')}")
    every = random_cases(np.random.default_rng(1), 100_000)
    zones = [case for case in every if case.path.endswith("/SetZones") and case.inside and len(case.changes) == 1]
    monkeypatch.setattr("load_tests.benchmarks.poison.runner.random_cases", lambda *_: zones[:1])
    found = await bench_poison(1, seed=1, progress=lambda _text: None)
    assert found["markets_stopped"] == 1
    assert "SetZones" in found["markets_stopped_details"][0]
    assert problems_of(found)


@pytest.mark.parametrize("name", COUNTS)
def test_each_kind_of_problem_fails_the_run(name: str) -> None:
    good = {"accepted": 300, **dict.fromkeys(COUNTS, 0)}
    assert problems_of(good) == []
    assert problems_of(good | {name: 1}) == [f"{name}: 1"]
    assert problems_of(good | {"accepted": 299})

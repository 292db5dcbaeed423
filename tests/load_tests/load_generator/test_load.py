"""`gig load` does not wait for slow answers, measures from scheduled times, and reports each problem."""

from types import SimpleNamespace

import grpc
import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from load_tests.load_generator.playback.command import MAX_ID_LENGTH, map_invalid_ids
from load_tests.load_generator.playback.runner import Latencies, check_playable
from load_tests.load_generator.playback.summary import find_problems
from load_tests.simulation.behaviour import settings
from services.calls.caller import PERSON_ID
from services.cli.main import app


def test_latency_starts_at_the_scheduled_time(monkeypatch: pytest.MonkeyPatch) -> None:
    latencies = Latencies()
    now = 100.0
    monkeypatch.setattr("load_tests.load_generator.playback.runner.time", SimpleNamespace(monotonic=lambda: now))
    latencies.record_response("PlaceJob", due=now - 2.0, sent=now - 0.5)
    found = latencies.summary()["PlaceJob"]
    assert found["p50_ms"] == pytest.approx(2000, rel=0.01)
    assert found["late_p99_ms"] == pytest.approx(1500, rel=0.01)


@pytest.mark.parametrize("code", [code.name for code in grpc.StatusCode if code is not grpc.StatusCode.OK])
def test_a_failed_call_is_a_fault_a_refusal_or_too_late(code: str) -> None:
    latencies = Latencies()
    latencies.record_failure("PlaceJob", code)
    assert latencies.calls == 1
    assert latencies.server_errors + latencies.refused == (code != "FAILED_PRECONDITION")
    of_the_caller = ("UNAUTHENTICATED", "PERMISSION_DENIED", "INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS")
    of_the_caller += ("OUT_OF_RANGE", "UNIMPLEMENTED", "CANCELLED")
    assert latencies.refused == (code in of_the_caller)


def test_an_answer_to_an_expired_offer_is_too_late() -> None:
    latencies = Latencies()
    latencies.record_failure("Connect/answer", "NOT_FOUND")
    assert (latencies.calls, latencies.server_errors, latencies.refused) == (1, 0, 0)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"faults": 2}, "0.200% of calls failed or were refused, more than the budget"),
        ({"refused_calls": 1}, "0.200% of calls failed or were refused"),
        ({"calls": 60, "faults": 0, "refused_calls": 60}, "100.000% of calls failed or were refused"),
        ({"lost": 1}, "1 jobs or offers were lost"),
        ({"doubled": 3}, "3 jobs or offers were duplicated"),
        ({"violations": ["event 7: twice"]}, "event 7"),
    ],
)
def test_each_problem_is_reported(change: dict, problem: str) -> None:
    good = {
        "calls": 1000,
        "faults": 1,
        "refused_calls": 0,
        "error_budget": 0.001,
        "lost": 0,
        "doubled": 0,
        "violations": [],
    }
    assert find_problems(good) == []
    assert find_problems(good | {"violations": None}) == []
    (sentence,) = find_problems(good | change)
    assert problem in sentence


@pytest.mark.parametrize(
    ("preset", "names"),
    [
        ("lively", "couriers.repositioning.share, couriers.outside_work.share"),
        ("reactions", "couriers.supply"),
    ],
)
def test_a_setting_that_apps_cannot_play_is_refused_by_name(preset: str, names: str) -> None:
    done = CliRunner().invoke(app(), ["load", "--trace", "day", "--behaviour", preset])
    assert done.exit_code == 2
    assert names in done.stderr
    if "+live" in done.stderr:
        check_playable(settings.load(f"{preset}+live"))


@pytest.mark.parametrize(
    "options",
    [
        "--trace day --data-dir data",
        "--trace day --market north",
        "--trace day --target 127.0.0.1:9 --policy rides",
        "--rush-hour 10 --since 2026-01-05T17:00Z",
        "--trace day --edges 2",
        "--trace day --standbys 0",
    ],
)
def test_an_option_that_would_be_ignored_is_rejected(options: str) -> None:
    done = CliRunner().invoke(app(), ["load", *options.split()])
    assert done.exit_code == 2
    assert f"leave out {options.split()[-2]}" in " ".join(done.stderr.split())


@pytest.mark.parametrize(
    ("options", "advice"), [("--standbys 1", "add --edges"), ("--edges 1 --dashboards", "leave out --dashboards")]
)
def test_a_cluster_needs_edges_and_has_no_dashboards(options: str, advice: str) -> None:
    done = CliRunner().invoke(app(), ["load", "--rush-hour", "10", *options.split()])
    assert done.exit_code == 2
    assert advice in " ".join(done.stderr.split())


STRANGE = (
    "Anne Müller",
    "a/b",
    "",
    "x" * 129,
    "tab\there",
    "ok-1",
    "client-1",
    "client-2",
    "a b",
    "a b",
    "日本",
    "a,b\n",
)


def test_each_person_gets_a_unique_valid_id() -> None:
    found = map_invalid_ids(STRANGE, "client")
    played = [found.get(one, one) for one in STRANGE]
    assert all(PERSON_ID.fullmatch(f"{one}.1234567") for one in played)
    assert len(set(played)) == len(set(STRANGE))
    assert [one for one in STRANGE if one not in found] == ["ok-1", "client-1", "client-2"]


@given(st.lists(st.text(max_size=140) | st.from_regex(r"client-[1-9]", fullmatch=True), max_size=20))
def test_valid_ids_stay_and_others_are_mapped_one_to_one(ids: list[str]) -> None:
    found = map_invalid_ids(ids, "client")
    played = [found.get(one, one) for one in ids]
    assert all(PERSON_ID.fullmatch(one) for one in played)
    assert len(set(played)) == len(set(ids))
    assert all(len(one) > MAX_ID_LENGTH or not PERSON_ID.fullmatch(one) for one in found)

"""What ``gig.research`` promises to a researcher's program."""

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from gig import research
from services.cli.main import app

TRACE = research.generate_trace(6, 4, hours=(17, 18))
PATIENT = research.load_policy("plain", {"matching.batch_window": "60s"})


@pytest.fixture(scope="module")
def results() -> research.Results:
    return research.compare(TRACE, ["plain", research.Variant("<patient>", PATIENT)], seeds=3, behaviour="fixed")


def test_the_tables_agree_with_each_other(results: research.Results) -> None:
    means = dict(results.summary.filter(measure="wait_mean_s").select("policy", "mean").iter_rows())
    row = results.differences.filter(measure="wait_mean_s").row(0, named=True)
    assert row["difference"] == pytest.approx(means["<patient>"] - means["plain"])
    assert 0 < row["low"] <= row["difference"] <= row["high"]
    assert results.jobs.filter(policy="plain")["wait_s"].mean() == pytest.approx(means["plain"])
    assert results.couriers["jobs"].sum() == results.jobs.filter(state="completed").height


def test_results_show_differences_as_text_as_html_and_as_figures(results: research.Results) -> None:
    assert re.search(
        r"^Wait for pickup: mean( +\d+ min( \d+ s)?){2} +\+\d.* +\+\d.* to \+\d.* \*$", str(results), re.MULTILINE
    )
    assert "&lt;patient&gt; compared with plain" in results._repr_html_()
    assert [line.name for line in results.figures["Waiting"].data] == ["plain", "<patient>"]


def test_without_a_folder_the_report_lasts_as_long_as_the_results() -> None:
    kept = research.replay(TRACE, behaviour="fixed")
    report = kept.report
    assert report.is_file()
    del kept
    assert not report.parent.exists()


def test_the_command_and_python_give_the_same_results(tmp_path: Path) -> None:
    size = ("--requests", "6", "--couriers", "4", "--since-hour", "17", "--until-hour", "18")
    CliRunner().invoke(app(), ["trace", "generate", str(tmp_path / "day"), *size])
    ended = CliRunner().invoke(app(), ["replay", str(tmp_path / "day"), "--out", str(tmp_path / "out"), "--json"])
    assert json.loads(ended.stdout)["sha256"] == research.replay(TRACE).sha256


def test_a_folder_never_returns_the_results_of_another_label(tmp_path: Path) -> None:
    for label in ("a/b", "a_b"):
        found = research.replay(TRACE, research.Variant(label), behaviour="fixed", out=tmp_path)
        assert set(found.summary["policy"]) == {label}


def test_a_misleading_experiment_warns() -> None:
    nobody = replace(TRACE, shifts=TRACE.shifts.slice(0, 0), metadata=replace(TRACE.metadata, shifts_recorded=True))
    with pytest.warns(UserWarning, match="no courier works"):
        research.replay(nobody, behaviour="fixed")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"trace": TRACE.requests}, "trace must be"),
        ({"variants": "plain"}, "variants must be a list"),
        ({"variants": []}, "variants must be a list"),
        ({"variants": [PATIENT]}, "wrap the Policy in Variant"),
        ({"variants": [research.Variant("mine", len)]}, "matcher=function"),
        ({"variants": [research.Variant(PATIENT)]}, "is not a valid label"),
        ({"variants": [research.Variant("..")]}, "is not a valid label"),
        ({"variants": ["plain", research.Variant("plain", PATIENT)]}, "'plain' and 'plain' would share"),
        ({"variants": [research.Variant("a/b"), research.Variant("A_b")]}, "'a/b' and 'A_b' would share"),
        *(({"seeds": seeds}, "seeds must be") for seeds in (0, 2.5, [1, 1], [-1], "12")),
        ({"processes": 0}, "processes must be"),
        ({"ray": True}, "ray must be"),
        ({"roads": "nowhere"}, "roads: "),
        ({"behaviour": len}, r"Variant\('label', behaviour=function\)"),
    ],
)
def test_a_wrong_argument_is_named(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(research.ExperimentError, match=message):
        research.compare(**{"trace": TRACE, "variants": ["plain"], **arguments})


def test_wrong_inputs_are_named() -> None:
    with pytest.raises(research.TraceError, match=r"since: .* time zone"):
        research.read_trace("day", since="2026-01-05T17:00")
    with pytest.raises(research.TraceError, match="hours must be"):
        research.generate_trace(6, 4, hours=(18, 17))
    with pytest.raises(research.PolicyError, match=r"matching\.window"):
        research.load_policy("plain", {"matching.window": "60s"})


@pytest.mark.parametrize("wrong", [2.5, len, ["x"]])
@pytest.mark.parametrize(
    ("function", "valid", "names"),
    [
        (research.generate_trace, {"requests": 6, "couriers": 4}, "requests couriers seed hours stops_share"),
        (research.read_trace, {"path": "day"}, "path zones since until"),
        (research.load_policy, {}, "name changes"),
        (research.replay, {"trace": TRACE}, "variant seed behaviour out"),
        (research.compare, {"trace": TRACE, "variants": ["plain"]}, "trace behaviour roads processes"),
        (research.environment, {"trace": TRACE, "reward": "service_rate"}, "trace variant behaviour reward jobs"),
    ],
)
def test_an_object_of_a_wrong_kind_is_refused_by_the_name_of_its_argument(function, valid, names: str, wrong) -> None:
    for name in names.split():
        with pytest.raises((research.ExperimentError, research.TraceError, research.PolicyError), match=name):
            function(**valid | {name: wrong})

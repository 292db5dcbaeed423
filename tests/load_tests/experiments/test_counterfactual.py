"""`gig counterfactual` reprices changes to money and simulates the rest. Pay comparisons are marked as short-run."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

from dispatcher.log.files import open_log, read_log, write_event
from gig import research
from services.cli.main import app

LOG = "cells/was/seed-1/events.log.gz"
CUT = "--set pays.0.base=150"  # 50 cents less per ride


@pytest.fixture(scope="module")
def recorded(tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("recorded")
    day = research.generate_trace(8, 6, seed=5, all_day=True, hours=(12, 13))
    policy = research.load_policy("plain", {"pays.0.minimum": 0, "matching.batch_window": "30s", "surge": None})
    research.compare(day, [research.Variant("was", policy)], seeds=1, behaviour="fixed", out=out, logs=True)
    return out


def run(command: str, source: Path, out: Path) -> str:
    arguments = [*command.split(), str(source), "--out", str(out), "--seeds", "1", "--processes", "1"]
    done = CliRunner().invoke(app(), arguments, catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done.stdout


@pytest.mark.parametrize(
    ("window", "is_counted"),
    [
        ("", pl.lit(True)),
        ("--window 2026-01-05T12:40..", pl.col("end_time") >= datetime(2026, 1, 5, 12, 40, tzinfo=UTC)),
        ("--window ..2026-01-05T12:40", pl.col("end_time") <= datetime(2026, 1, 5, 12, 40, tzinfo=UTC)),
    ],
)
def test_a_pay_cut_costs_each_courier_the_cut_on_their_recorded_jobs(
    recorded: Path, tmp_path: Path, window: str, is_counted: pl.Expr
) -> None:
    shown = run(f"counterfactual {CUT} {window}", recorded / LOG, tmp_path)

    jobs = pl.read_parquet(recorded / "jobs.parquet").filter(is_counted, state="completed")
    expected = {courier_id: -50 * count for courier_id, count in jobs["courier_id"].value_counts().rows()}
    losers = pl.read_parquet(tmp_path / "earnings.parquet").filter(pl.col("difference_minor") != 0)
    assert dict(losers["courier_id", "difference_minor"].rows()) == expected != {}
    assert (losers["before_per_hour_minor"] * losers["hours"]).sum() == pytest.approx(jobs["pay_minor"].sum())
    assert "No simulation or seeds" in shown

    page = (tmp_path / "report.html").read_text("utf-8")
    assert all(f">{text}<" in page for text in ("Simulated:", *expected))


def test_a_law_added_to_the_policy_of_a_replay_is_repriced(tmp_path: Path) -> None:
    policy = tmp_path / "city.toml"
    policy.write_text('extends = "plain"\npays = [{ kind = "JOB_KIND_RIDE" }, { kind = "JOB_KIND_DELIVERY" }]')
    law = f"{policy}+statute=nyc-tlc"
    day = research.generate_trace(8, 6, seed=5, all_day=True, hours=(12, 13))
    day = replace(day, metadata=replace(day.metadata, time_zone="America/New_York"))
    with pytest.warns(UserWarning, match="prices or pay vary"):
        replayed = research.compare(day, [str(policy), law], seeds=1, behaviour="fixed", out=tmp_path, logs=True)

    log = tmp_path / "cells/city/seed-1/events.log.gz"
    result = json.loads(run(f"counterfactual --policy {law} --json", log, tmp_path / "out"))

    assert (result["method"], result["changes"]) == ("repricing", {"changed": ["floors (added)"]})
    earned = replayed.couriers.filter(policy="city+nyc-tlc")["earned_minor"].sum()
    assert pl.read_parquet(tmp_path / "out/earnings.parquet")["after_minor"].sum() == earned != 0


def test_a_live_log_is_repriced_from_its_last_policy_and_not_labelled_simulated(recorded: Path, tmp_path: Path) -> None:
    events = list(read_log(recorded / LOG))
    events[0].market_opened.simulated = False
    change = next(event for event in read_log(recorded / LOG) if event.HasField("policy_set"))
    change.sequence = len(events) + 1
    change.time.CopyFrom(events[-1].time)
    change.policy_set.policy.version += 1
    change.policy_set.policy.pays[0].base += 30
    with open_log(tmp_path / "live.log", "wb") as file:
        for event in (*events, change):
            write_event(file, event)

    result = json.loads(run("counterfactual --set fares.0.base=400 --json", tmp_path / "live.log", tmp_path))

    earnings = pl.read_parquet(tmp_path / "earnings.parquet")
    paid = pl.read_parquet(recorded / "jobs.parquet")["pay_minor"].sum()
    assert earnings["before_minor"].sum() - paid == 30 * result["completed_jobs"] > 0
    assert earnings["after_minor"].equals(earnings["before_minor"])
    assert "Simulated:" not in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("option", "reason"),
    [("--set matching.batch_window=60s", "matching.batch_window"), ("--behaviour fixed", "--behaviour")],
)
def test_a_simulation_names_its_reason_but_no_courier(recorded: Path, tmp_path: Path, option: str, reason: str) -> None:
    shown = run(f"counterfactual {CUT} {option}", recorded / LOG, tmp_path)

    assert f"Simulated because of {reason}." in shown
    assert not any(courier_id in shown for courier_id in pl.read_parquet(recorded / "couriers.parquet")["courier_id"])
    assert not (tmp_path / "earnings.parquet").exists()
    errors = json.loads((tmp_path / "counterfactual.json").read_text("utf-8"))["fidelity"]["errors"]
    assert errors.keys() == {"wait for the courier", "wait for the pickup", "fare", "pay"}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("command", "has_note"),
    [
        (f"counterfactual {CUT}", True),
        (f"counterfactual {CUT} --behaviour fixed", True),
        ("counterfactual --set matching.batch_window=60s", False),
        ("replay --policy plain --policy nyc-tlc", True),
        ("replay --policy plain --policy nyc-tlc --daily", True),
        ("sweep --vary pays.0.base=100,200", True),
        ("sweep --vary matching.batch_window=60s", False),
    ],
)
def test_results_have_the_short_run_note_only_if_prices_or_pay_vary(
    recorded: Path, tmp_path: Path, command: str, has_note: bool
) -> None:
    shown = run(command, recorded / LOG, tmp_path)

    (page,) = tmp_path.rglob("*.html")
    assert ["short-run effects" in text for text in (shown, page.read_text("utf-8"))] == [has_note] * 2
    assert "completed" in shown.lower()

"""`gig load` plays a trace against a server, and checks the log at the end."""

import json
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import polars as pl
import pyarrow as pa
import pytest
from typer.testing import CliRunner

from dispatcher.core.times import SECOND, timestamp, timestamp_us
from gig.v1 import pb
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.playback.runner import LoadPlan, run_load
from load_tests.load_generator.processes.server import running_server
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.day import prepare
from load_tests.traces.reading import Trace
from load_tests.traces.source import TraceSource
from load_tests.traces.writing import write_trace
from services.cli.main import app
from tests.support.hosting import calls_of
from tests.support.kit import START
from tests.support.patience import patient_policy

pytestmark = pytest.mark.throttled

GIG = str(Path(sys.executable).with_name("gig"))


def renamed(table: pa.Table, column: str, pattern: str) -> tuple[pa.Table, int]:
    """Return the table with other ids in a column, and how many different ones there are."""
    names = [pattern.format(one) for one in table[column].to_pylist()]
    place = table.schema.get_field_index(column)
    return table.set_column(place, table.schema.field(place), pa.array(names)), len(set(names))


@dataclass(frozen=True, slots=True)
class Played:
    """The output and files of `gig load`, and the number of ids in the trace that the contract does not allow."""

    found: dict[str, Any]
    kept: dict[str, Any]
    acknowledgements: str
    clients: int
    couriers: int
    log: Path


@pytest.fixture(scope="module")
def played(day: Trace, tmp_path_factory: pytest.TempPathFactory) -> Played:
    folder = tmp_path_factory.mktemp("load")
    requests, clients = renamed(day.requests, "client_id", "Client № {}")
    shifts, couriers = renamed(day.shifts, "courier_id", "{} / car")
    write_trace(
        TraceSource(
            metadata=day.metadata,
            batches=iter([requests]),
            tally=day.tally,
            shifts=lambda: shifts,
            offers=lambda: day.offers,
        ),
        folder / "day",
    )
    arguments = ["load", "--trace", str(folder / "day"), "--speed", "3600", "--seconds", "9", "--out", str(folder)]
    arguments += ["--policy", patient_policy(folder, "plain"), "--behaviour", "fixed", "--json"]
    arguments += ["--extra-couriers", "3"]
    done = subprocess.run([GIG, *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert "Waiting up to 0.3333 s" in done.stderr
    kept = json.loads((folder / "load.json").read_text("utf-8"))
    journal = (folder / "journal.jsonl").read_text("utf-8")
    return Played(json.loads(done.stdout), kept, journal, clients, couriers, folder / "events.log.gz")


def test_a_trace_runs_against_a_server_whose_log_is_then_checked(played: Played) -> None:
    found = played.found
    assert found["requests"] > 20
    assert (found["lost"], found["doubled"], found["violations"], found["faults"]) == (0, 0, [], 0)
    assert {"PlaceJob", "Connect/go_online", "Connect/answer", "Connect/progress"} <= found["methods"].keys()
    assert sum(count for _, count in played.kept["histograms"]["PlaceJob"]) > 0


def test_the_kept_log_agrees_with_the_results_and_can_be_audited(played: Played, tmp_path: Path) -> None:
    for arguments in (["audit", str(played.log)], ["tables", str(tmp_path), str(played.log)]):
        done = CliRunner().invoke(app(), arguments)
        assert done.exit_code == 0, done.output

    completed = pl.read_parquet(tmp_path / "jobs.parquet").filter(state="completed")
    assert played.found["outcome"]["service"]["completed"] == len(completed) > 0


def test_extra_couriers_work_beside_those_of_the_trace(played: Played) -> None:
    assert '"extra-' in played.acknowledgements


def test_invalid_ids_of_a_trace_are_replaced(played: Played) -> None:
    found = played.found
    assert found["ids_mapped"] == {"clients": played.clients, "couriers": played.couriers}
    assert (found["faults"], found["refused_calls"]) == (0, 0)
    assert found["states"]


def test_a_missing_server_is_reported_in_one_line(short_day_folder: Path) -> None:
    arguments = ["load", "--trace", str(short_day_folder), "--target", "127.0.0.1:9", "--speed", "3600"]
    done = CliRunner().invoke(app(), arguments)
    assert (done.exit_code, type(done.exception)) == (1, SystemExit)
    assert "is a server running there?" in done.stderr
    assert "Traceback" not in done.stderr


async def test_a_run_names_another_clock_speed_first_and_ends_soon_after_its_limit(day: Trace) -> None:
    behaviour = settings.load("fixed")
    prepared = prepare(day, behaviour, 1)
    said: list[str] = []
    async with running_server() as server:
        plan = LoadPlan(
            target=server.target,
            wallet=server.wallet,
            day=replace(prepared, start_us=prepared.requests.at_us[0] - 2 * SECOND),
            behaviour=behaviour,
            seed=1,
            speed=2,
            position_every_s=5,
            limit_s=0.1,
        )
        result = await run_load(plan, said.append)

    assert "clock runs at speed 1, the trace at 2" in said[0]
    assert said[1:-2] == result.not_applied
    assert "first request is due after 1.0 s" in said[-2]
    assert "Waiting up to 0.1 s" in said[-1]
    assert result.wall_s >= 1, "the limit counts from the first request"


def view_at(seconds: int) -> pb.MarketView:
    """Return the view of a market whose clock stands still, so that the test does not depend on its own speed."""
    return pb.MarketView(time=timestamp(START + seconds * SECOND), clock_speed=0)


async def test_a_scenario_whose_clock_is_behind_catches_up_with_the_server() -> None:
    async with running_server() as server:
        load = LoadScenario(server.target, server.wallet, 0)
        try:
            first = await load.connect()
            load.clock = MarketClock(view_at(0))
            assert load.clock.to_unix_us(0) < timestamp_us(first.time)
            with calls_of(load.clock.catch_up) as checked:
                await load.run_until(checked.wait(), load.keep_time())
            assert load.clock.to_unix_us(load.clock.seconds()) >= timestamp_us(first.time)
        finally:
            await load.close()


def test_a_rush_hour_reports_progress_and_the_load_of_its_server(tmp_path: Path) -> None:
    arguments = ["load", "--rush-hour", "30", "--speed", "60", "--seconds", "3", "--json"]
    done = subprocess.run(
        [GIG, *arguments, "--policy", patient_policy(tmp_path, "plain")], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr

    summary = json.loads(done.stdout)
    assert "jobs began" in done.stderr
    assert summary["methods"]["Connect/go_online"]["calls"] > 0
    assert summary["server"]["cores"] > 0
    assert summary["server"]["memory_mb"] > 50
    assert summary["violations"] == []


def test_a_rush_hour_on_a_cluster_reports_the_cpu_time_of_each_process(tmp_path: Path) -> None:
    arguments = ["load", "--rush-hour", "30", "--edges", "2", "--standbys", "1", "--speed", "60", "--seconds", "3"]
    arguments += ["--policy", patient_policy(tmp_path, "plain"), "--out", str(tmp_path / "out")]
    done = subprocess.run([GIG, *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr

    summary = json.loads((tmp_path / "out" / "load.json").read_text("utf-8"))
    processes = summary["server"]["processes"]
    busy = ["worker", "standby-1", "edge-1", "edge-2", "nats", "postgresql", "load generator"]
    assert set(processes) == {*busy, "solvers", "background"}
    assert all(processes[name]["cores"] > 0 for name in busy), processes
    assert all(name in done.stdout for name in processes)
    assert summary["methods"]["Connect/go_online"]["calls"] >= 30
    assert summary["violations"] == []

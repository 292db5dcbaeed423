"""Execute a single experiment run and read its results."""

import json
import shutil
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from gzip import GzipFile
from io import BytesIO
from typing import Any, BinaryIO, cast

import pyarrow as pa
import pyarrow.parquet as pq

from dispatcher.log.files import open_log
from dispatcher.policy.defaults import get_policy_time_zone
from gig.v1 import pb
from load_tests.experiments.design import Run
from load_tests.experiments.provenance import unpack_plugins
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.outcome import Record, evaluate_measures
from load_tests.simulation.replay.recorded_values import FARE, list_recorded_amounts
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay, replay_day
from load_tests.simulation.replay.window import WindowData, serialise_window
from load_tests.traces.reading import Trace
from services.runtime.progress import ProgressCallback, ignore_progress

# This file is written last, so its presence marks the run as complete.
OUTCOME_FILE = "outcome.json"
LOG_FILE = "events.log.gz"


def is_done(run: Run) -> bool:
    """Return whether the run already has complete results from the same inputs."""
    try:
        outcome = json.loads((run.folder / OUTCOME_FILE).read_text("utf-8-sig"))
    except OSError, json.JSONDecodeError:
        return False

    if outcome.get("digest") != run.digest:
        return False
    return not run.keeps_log or (run.folder / LOG_FILE).exists()


def execute_run(run: Run, trace: Trace, progress: ProgressCallback = ignore_progress) -> None:
    """Replay the trace and write the results to the run's directory."""
    _empty_folder(run)
    with open_log(run.folder / LOG_FILE, "wb") if run.keeps_log else nullcontext() as log:
        files = _replay(run, trace, log, progress)
    _write(run, files)


def execute_run_in_memory(run: Run, trace: Trace) -> dict[str, bytes]:
    """Replay the trace and return the result files keyed by name, to pass to ``write_results`` on another machine."""
    if not run.keeps_log:
        return _replay(run, trace)

    compressed = BytesIO()
    with GzipFile(fileobj=compressed, mode="wb") as log:
        files = _replay(run, trace, cast(BinaryIO, log))
    return {LOG_FILE: compressed.getvalue()} | files


def write_results(run: Run, files: Mapping[str, bytes]) -> None:
    """Write the results of a run that was executed on another machine."""
    _empty_folder(run)
    _write(run, files)


def _replay(
    run: Run, trace: Trace, log: BinaryIO | None = None, progress: ProgressCallback = ignore_progress
) -> dict[str, bytes]:
    """Replay the trace and return the result files keyed by name, excluding the event log."""
    scenario = prepare_scenario(
        trace,
        pb.Policy.FromString(run.policy_bytes),
        Behaviour.model_validate_json(run.behaviour_json),
        run.seed,
        own_travel=run.own_travel,
        zones=run.zones,
        roads=run.roads,
        plugins=unpack_plugins(run.plugins),
        window=run.window,
    )
    record, replay = replay_day(scenario, log=log, progress=progress)
    outcome = _build_outcome(run, record, replay)

    return {
        "jobs.parquet": to_parquet(record.jobs(), outcome["window"]),
        "couriers.parquet": to_parquet(record.couriers(), outcome["window"]),
        OUTCOME_FILE: (json.dumps(outcome, indent=1) + "\n").encode(),
    }


def to_parquet(table: pa.Table, window: WindowData) -> bytes:
    """Serialise a result table as Parquet, recording the measurement window in its metadata."""
    buffer = BytesIO()
    pq.write_table(table.replace_schema_metadata({"window": json.dumps(window)}), buffer, compression="zstd")
    return buffer.getvalue()


def _empty_folder(run: Run) -> None:
    shutil.rmtree(run.folder, ignore_errors=True)
    run.folder.mkdir(parents=True)


def _write(run: Run, files: Mapping[str, bytes]) -> None:
    """Write the files in order, because the last one marks the run as complete."""
    for name, content in files.items():
        (run.folder / name).write_bytes(content)


def _build_outcome(run: Run, record: Record, replay: TraceReplay) -> dict[str, Any]:
    money = record.measures.records.money
    measures = evaluate_measures(record.reading())
    if replay.policy.jobs.use_recorded_amounts and FARE not in list_recorded_amounts(replay.scenario.day.trace):
        # Recorded pay and modelled fares have no meaningful ratio.
        measures |= {name: (unit, None) for name, (unit, _) in measures.items() if name.startswith("Take rate")}

    return {
        "digest": run.digest,
        "policy": run.label,
        "seed": run.seed,
        "window": serialise_window(record.window, get_policy_time_zone(replay.policy)),
        "log_sha256": record.sha256,
        "events": record.events,
        "currency": replay.policy.currency_code,
        "service": record.service(),
        "fares_minor": money.fares,
        "margin_minor": money.net_fares - money.pay_without_tips(),
        "refused": replay.refused,
        "measures": measures,
    }


def read_outcome(run: Run) -> dict[str, Any]:
    """Read a completed run's outcome file, which contains its measures."""
    return dict(json.loads((run.folder / OUTCOME_FILE).read_text("utf-8-sig")))


def read_run_tables(runs: Sequence[Run], name: str) -> pa.Table:
    """Concatenate the ``jobs`` or ``couriers`` tables from all runs, prepending policy and seed columns."""
    parts = []
    for run in runs:
        table = pq.read_table(run.folder / f"{name}.parquet")
        labels = pa.array([run.label] * table.num_rows, pa.string())
        seeds = pa.array([run.seed] * table.num_rows, pa.int64())
        parts.append(table.add_column(0, "seed", seeds).add_column(0, "policy", labels))
    return pa.concat_tables(parts)

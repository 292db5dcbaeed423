"""Replay a benchmark instance under its own rules, then write and validate the solution files."""

import json
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import typer
from rich.table import Table

from dispatcher import policy as policies
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.files import open_log, write_event, write_log
from dispatcher.measures import Measures, Reading
from dispatcher.measures.report import compute_reading, serialise_reading
from gig.v1 import pb
from load_tests.simulation.instances import cargo_check, meal_days
from load_tests.simulation.instances.cargo import CargoSimulation, read_routes, summarise, write_routes
from load_tests.simulation.instances.cargo_check import apply_cargo_rules, get_limits
from load_tests.traces import cargo
from load_tests.traces.reading import read_trace
from services.cli.failures import FAILED
from services.cli.output import print_table
from services.runtime.progress import progress_bar

MAX_VIOLATIONS_SHOWN = 20
LOG = "events.log.gz"

# The summary, and a message for each rule violation.
Result = tuple[dict[str, Any], list[str]]


@dataclass(frozen=True, slots=True)
class Task:
    """An instance to replay. For Cargo, ``vehicles`` limits the fleet to the first N vehicles; None uses them all."""

    path: Path
    policy: pb.Policy
    out: Path
    vehicles: int | None


@dataclass(frozen=True, slots=True)
class InstanceFormat:
    """A trace format whose instances are replayed under their own rules."""

    default_policy: str
    replay: Callable[[Task], Result]


def replay_instance(format_name: str, path: Path, out: Path, policy: str | None, vehicles: int | None) -> Result:
    """Replay an instance, and write its solution, log, measures and summary.

    Args:
        format_name: A key in INSTANCE_FORMATS.
        path: The instance's file or directory.
        out: The output directory.
        policy: A preset name or file path, or None for the format's default policy.
        vehicles: For Cargo, use only the first N vehicles, or all of them if None.

    Returns:
        The summary, and a message for each rule violation.

    Raises:
        TraceError: The instance is invalid.
        PolicyError: The policy is invalid or incompatible with the instance.
    """
    started = time.perf_counter()
    instance_format = INSTANCE_FORMATS[format_name]
    loaded_policy = policies.load(policy or instance_format.default_policy)
    summary, violations = instance_format.replay(Task(path, loaded_policy, out, vehicles))

    summary["wall_s"] = round(time.perf_counter() - started, 3)
    (out / "summary.json").write_text(json.dumps(summary, indent=2) + "\n", "utf-8")
    return summary, violations


def show_result(result: Result, out: Path, as_json: bool) -> None:
    """Print the summary and any rule violations. Exit with code 1 if there are violations."""
    summary, violations = result
    if as_json:
        print(json.dumps(summary))
    else:
        table = Table(box=None, show_header=False, title=f"{summary['instance']} under {summary['policy']}")
        for name, value in summary.items():
            if name not in ("instance", "policy"):
                table.add_row(name, str(value))
        print_table(table)
        typer.echo(f"Solution, log, measures and summary: {out}")

    for sentence in violations[:MAX_VIOLATIONS_SHOWN]:
        typer.secho(f"gig: {sentence}", err=True, fg=typer.colors.RED)
    if violations:
        raise typer.Exit(FAILED)


def _replay_cargo(task: Task) -> Result:
    instance = cargo.read_instance(task.path)
    policy = apply_cargo_rules(task.policy, instance.network)

    started = time.perf_counter()
    with progress_bar(f"Replaying {instance.name}") as report:
        day = CargoSimulation(instance, policy, task.vehicles).run(report)
    dispatch_s = time.perf_counter() - started

    write_routes(day.waypoints, task.out)
    _write_log(day.events, task.out)

    violations = cargo_check.find_violations(instance, read_routes(task.out), get_limits(policy))
    _, ledger_errors = check_ledger(day.events)
    verdict = {"valid": not violations, "violations": len(violations), "ledger_faults": len(ledger_errors)}
    summary = {**verdict, **summarise(day)}

    # Covers routing, matching rounds and background work, from the first request to the last drop-off.
    summary["dispatch_s"] = round(dispatch_s, 3)
    summary["ms_per_request"] = round(dispatch_s / max(len(instance.customers), 1) * 1000, 3)
    return summary, [*violations, *ledger_errors]


def _replay_judged(format_name: str, task: Task) -> Result:
    """Replay an Ele.me or Rappi day. These can be large, so events are streamed to the log as they occur."""
    trace = read_trace(task.path, format_name=format_name)
    measures = Measures()
    task.out.mkdir(parents=True, exist_ok=True)

    with open_log(task.out / LOG, "wb") as log, progress_bar(f"Replaying {trace.metadata.name}") as report:

        def record(events: list[pb.Event]) -> None:
            for event in events:
                write_event(log, event)
                measures.apply(event)

        day = meal_days.replay_judged(trace, task.policy, record, report)

    measures.advance_to(measures.records.now_us)
    _write_measures(Reading(measures), task.out)

    violations = meal_days.check_solution(day, task.out)
    return {"feasible": not violations, "violations": len(violations), **meal_days.summarise(day)}, violations


def _write_log(events: Sequence[pb.Event], out: Path) -> None:
    """Write the event log and the measures computed from it."""
    write_log(out / LOG, events)
    _write_measures(compute_reading(events), out)


def _write_measures(reading: Reading, out: Path) -> None:
    (out / "measures.json").write_text(json.dumps(serialise_reading(reading), indent=2) + "\n", "utf-8")


# Keyed by trace format name.
INSTANCE_FORMATS = {
    "cargo": InstanceFormat("cargo-pooled", _replay_cargo),
    "eleme": InstanceFormat("delivery", partial(_replay_judged, "eleme")),
    "rappi": InstanceFormat("delivery", partial(_replay_judged, "rappi")),
}

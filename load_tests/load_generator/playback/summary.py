"""Summarise a load test's latencies and errors, and decide whether it passed."""

from typing import Any

from rich.console import Console
from rich.table import Column, Table

from dispatcher.core.formatting import pluralise
from load_tests.load_generator.playback.runner import LoadPlan, LoadResult, describe_speeds
from load_tests.load_generator.playback.rush_hour import describe_usage
from load_tests.simulation.replay.coverage import measure_coverage
from services.cli.output import print_table

COLUMNS = {
    "calls": "calls",
    "errors": "errors",
    "p50_ms": "p50",
    "p90_ms": "p90",
    "p99_ms": "p99",
    "p99.9_ms": "p99.9",
    "max_ms": "max",
    "late_p99_ms": "late p99",
}
# If the load generator falls further behind schedule than this, the measured latencies are distorted.
MAX_GENERATOR_DELAY_MS = 50


def summarise_run(plan: LoadPlan, result: LoadResult, violations: list[str] | None) -> dict[str, Any]:
    """Build the run's summary as a dict. ``violations`` is None if the log was not checked."""
    latencies = result.latencies
    couriers = result.couriers
    wall_s = max(result.wall_s, 1e-9)
    states = dict(result.states)

    return {
        "trace": plan.day.trace.metadata.name,
        "coverage": measure_coverage(plan.day.trace),
        "target": result.target,
        "not_applied": result.not_applied,
        "market": result.market_id,
        "speed": plan.speed,
        "clock_speed": result.clock_speed,
        "wall_s": round(result.wall_s, 2),
        "requests": result.acks.requested,
        "not_ordered": result.acks.not_ordered,
        "requests_per_s": round(result.acks.requested / wall_s, 2),
        "couriers_online_most": result.max_online,
        "offers": couriers.offers,
        "pings": couriers.positions,
        "calls": latencies.calls,
        "calls_per_s": round(latencies.calls / wall_s, 1),
        "faults": latencies.server_errors,
        # Requests rejected because of their caller or content. These also count against the error budget.
        "refused_calls": latencies.refused,
        "refused": result.acks.refused,
        "unanswered": result.acks.without_response,
        "lost": states.pop("lost", 0),
        "doubled": states.pop("doubled", 0) + couriers.offers_doubled,
        "states": states,
        "methods": latencies.summary(),
        "generator_late_p99_ms": latencies.get_generator_delay_ms(),
        "server": result.usage,
        "violations": violations,
        "histograms": latencies.list_histograms(),
    }


def find_problems(summary: dict[str, Any]) -> list[str]:
    """Return a message for each problem found, or an empty list if the run passed."""
    problems = []
    failed = summary["faults"] + summary["refused_calls"]
    if failed and failed > summary["error_budget"] * summary["calls"]:
        share = failed / summary["calls"]
        budget = summary["error_budget"]
        problems.append(f"{share:.3%} of calls failed or were refused, more than the budget of {budget:.3%}")

    for name, word in (("lost", "lost"), ("doubled", "duplicated")):
        if summary[name]:
            problems.append(f"{summary[name]} jobs or offers were {word}")

    problems += [f"event log violation: {sentence}" for sentence in summary["violations"] or []]
    return problems


def print_summary(summary: dict[str, Any]) -> None:
    """Print the latency table and a cluster's CPU times, followed by a short prose summary."""
    console = Console()
    title = f"{summary['trace']} on {summary['target']}"
    table = Table(box=None, title=f"{title}: latency in ms, from when a call was due")
    table.add_column("", no_wrap=True)
    for heading in COLUMNS.values():
        table.add_column(heading, justify="right")

    for method, row in summary["methods"].items():
        errors = ", ".join(f"{code} {count}" for code, count in row["errors"].items())
        latencies = [f"{row[name]:.1f}" if name in row else "" for name in list(COLUMNS)[2:]]
        table.add_row(method, f"{row['calls']:,}", errors, *latencies)

    print_table(table)
    if summary["server"] and (processes := summary["server"]["processes"]):
        _print_processes(processes)
    for sentence in _describe_summary(summary):
        console.print(sentence, highlight=False)


def _print_processes(processes: dict[str, dict[str, float]]) -> None:
    figures = [Column(heading, justify="right") for heading in ("cores", "cores per 1,000 couriers")]
    rows = [(name, f"{cpu['cores']:.3f}", f"{cpu['cores_per_1000_couriers']:.4f}") for name, cpu in processes.items()]
    print_table(Table("", *figures, box=None, title="CPU time by process"), rows)


def _describe_summary(summary: dict[str, Any]) -> list[str]:
    states = ", ".join(f"{count:,} {state.replace('_', ' ')}" for state, count in summary["states"].items())
    sentences = [
        f"{summary['requests']:,} requests in {summary['wall_s']:g} s ({summary['requests_per_s']:g}/s), with up to"
        f" {summary['couriers_online_most']:,} couriers online.",
        f"Jobs: {states or 'none'}. Lost {summary['lost']}, duplicated {summary['doubled']}."
        f" Chose not to order: {summary['not_ordered']:,}.",
        f"{summary['faults']:,} of {summary['calls']:,} calls failed, {summary['refused_calls']:,} were refused. The"
        f" combined error budget is {summary['error_budget']:.3%}.",
    ]

    errors = sum(sum(method["errors"].values()) for method in summary["methods"].values())
    if too_late := errors - summary["faults"] - summary["refused_calls"]:
        sentences.append(
            f"{pluralise(too_late, 'call')} arrived after the offer or job had changed. Try a lower --speed."
        )

    if summary["speed"] != summary["clock_speed"]:
        sentences.append(describe_speeds(summary["clock_speed"], summary["speed"]))

    if summary["server"]:
        usage = summary["server"]
        sentences.append(describe_usage(usage))
        restart = "" if usage["restart_s"] is None else f" A restart afterwards took {usage['restart_s']:g} s."
        sentences.append(f"The server saved {'a' if usage['snapshot'] else 'no'} snapshot meanwhile.{restart}")

    if (late_ms := summary["generator_late_p99_ms"]) > MAX_GENERATOR_DELAY_MS:
        sentences.append(
            f"Warning: the load generator could not keep up, and sent calls up to {late_ms:.0f} ms late (p99). The"
            " latencies include this delay. Give the generator a free CPU core, or reduce the load."
        )

    sentences += summary["not_applied"]
    if mapped_ids := summary["ids_mapped"]:
        sentences.append(
            f"{mapped_ids['clients']} clients and {mapped_ids['couriers']} couriers had invalid ids and got new"
            " ones, such as client-1."
        )

    violations = summary["violations"]
    if violations is None:
        sentences.append("The log was not checked. To check it, add --database-url or --data-dir.")
    elif not violations:
        sentences.append("The log has no violations.")
    return sentences

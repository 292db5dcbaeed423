"""`gig load`: replay a trace against a running server and summarise latencies and errors."""

import json
import sys
from collections.abc import Coroutine, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Annotated, Any

import typer
from rich.console import Console
from rich.table import Table

from dispatcher import policy as policies
from dispatcher.log.ack_log import write_ack_log
from gig.client import CallError
from load_tests.experiments.comparison import build_results_table
from load_tests.experiments.report.headlines import format_run_headlines
from load_tests.experiments.runs import LOG_FILE
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.playback.results import export_log, measure_log, prepare_trace_flags
from load_tests.load_generator.playback.runner import LoadPlan, LoadResult, check_playable, describe_speeds, run_load
from load_tests.load_generator.playback.rush_hour import (
    RIDES_PER_COURIER,
    ServerWatch,
    build_rush_hour,
    compute_warm_up_s,
    describe_usage,
)
from load_tests.load_generator.processes.server import ServerFailed, ServerProcess, running_server
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.replay.day import Day, prepare
from load_tests.traces.errors import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, build_read_options
from load_tests.traces.reading import read_trace
from services.calls.caller import PERSON_ID
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail
from services.cli.output import print_table
from services.cli.server.token import Key, load_issuer
from services.cli.stored_log import verify_stored
from services.edge.auth.issuing import Issuer, new_key
from services.runtime.process import rare_collections
from services.runtime.progress import progress_bar
from services.runtime.settings import Settings, resolve
from services.runtime.tasks import run_process

# --- The summary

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


def _summarise_run(plan: LoadPlan, result: LoadResult, violations: list[str] | None) -> dict[str, Any]:
    """Build the run's summary as a dict. ``violations`` is None if the log was not checked."""
    latencies = result.latencies
    couriers = result.couriers
    wall_s = max(result.wall_s, 1e-9)
    states = dict(result.states)

    return {
        "trace": plan.day.trace.metadata.name,
        "target": result.target,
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
        "histograms": latencies.encode_histograms(),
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


def _print_summary(summary: dict[str, Any]) -> None:
    """Print the latency table, followed by a short prose summary."""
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
    for sentence in _describe_summary(summary):
        console.print(sentence, highlight=False)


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
        sentences.append(f"{too_late:,} calls arrived after the offer or job had changed. Try a lower --speed.")

    if summary["speed"] != summary["clock_speed"]:
        sentences.append(describe_speeds(summary["clock_speed"], summary["speed"]))

    if summary["server"]:
        usage = summary["server"]
        sentences.append(describe_usage(usage))
        sentences.append(
            f"The server saved {'a' if usage['snapshot'] else 'no'} snapshot meanwhile."
            f" A restart afterwards took {usage['restart_s']:g} s."
        )

    if (late_ms := summary["generator_late_p99_ms"]) > MAX_GENERATOR_DELAY_MS:
        sentences.append(
            f"Warning: the load generator could not keep up, and sent calls up to {late_ms:.0f} ms late (p99). The"
            " latencies include this delay. Give the generator a free CPU core, or reduce the load."
        )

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


# --- IDs that the API does not accept

# The maximum ID length, leaving room for the shift number suffix.
MAX_ID_LENGTH = 128 - len(".1234567")


@dataclass(frozen=True, slots=True)
class MappedIds:
    """Counts of the clients and couriers whose IDs were replaced."""

    clients: int = 0
    couriers: int = 0

    def __bool__(self) -> bool:
        return bool(self.clients or self.couriers)


def _with_allowed_ids(day: Day) -> tuple[Day, MappedIds]:
    """Return a copy of the day with invalid IDs replaced, along with the replacement counts."""
    clients = map_invalid_ids(day.requests.clients, "client")
    couriers = map_invalid_ids(day.roster.courier_ids, "courier")

    client_ids = [clients.get(person_id, person_id) for person_id in day.requests.clients]
    courier_ids = [couriers.get(person_id, person_id) for person_id in day.roster.courier_ids]
    requests = replace(day.requests, clients=client_ids)
    roster = replace(day.roster, courier_ids=courier_ids)
    return replace(day, requests=requests, roster=roster), MappedIds(len(clients), len(couriers))


def map_invalid_ids(ids: Sequence[str], kind: str) -> dict[str, str]:
    """Map each invalid ID to a new, unique one of the form ``<kind>-<number>``."""
    used_ids = set(ids)
    new_ids = dict[str, str]()
    number = 0
    for person_id in ids:
        if person_id in new_ids or (len(person_id) <= MAX_ID_LENGTH and PERSON_ID.fullmatch(person_id)):
            continue

        number += 1
        while f"{kind}-{number}" in used_ids:
            number += 1
        new_ids[person_id] = f"{kind}-{number}"

    return new_ids


# --- The command

MARKET = "load"
# The fraction of calls that are allowed to fail or be refused.
ERROR_BUDGET = 0.001
# Wall-clock seconds between a courier's location updates.
POSITION_EVERY_S = 5.0

TraceFile = Annotated[Path | None, typer.Option("--trace", metavar="PATH", help="A trace in any format.")]
RushHour = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=50_000,
        metavar="COURIERS",
        help="Measure the server under a synthetic load instead of a trace. Each rider requests a quote and watches "
        "their ride. After a warm-up, it runs until it reaches a steady state, or for --seconds.",
    ),
]
Rides = Annotated[
    float | None,
    typer.Option(
        min=0.1, max=6, help="Rides per courier and hour in a rush hour.", show_default=f"{RIDES_PER_COURIER:g}"
    ),
]
Target = Annotated[
    str | None,
    typer.Option(help="gRPC address of a running server (host:port).", show_default="a new server for this run"),
]
Speed = Annotated[
    float | None,
    typer.Option(
        min=0.01, max=10_000, help="Trace seconds per wall-clock second.", show_default="10, or 1 for a rush hour"
    ),
]
Seconds = Annotated[
    float | None,
    typer.Option(
        min=1,
        help="Place jobs for this many seconds from the first request, then allow as long for them to finish.",
        show_default="whole trace",
    ),
]
ExtraCouriers = Annotated[
    int,
    typer.Option(
        min=0,
        max=100_000,
        help="Couriers to add to those in the trace. Each opens a stream and sends location updates.",
    ),
]
BehaviourName = Annotated[str, typer.Option(help="Behaviour model: a preset or a TOML file.")]
Seed = Annotated[int, typer.Option(min=0, help="Random seed.")]
Out = Annotated[
    Path | None,
    typer.Option(
        help="Output directory for load.json (results and histograms), journal.jsonl (all acknowledgements) and, "
        "for a new server, its event log."
    ),
]
PolicyName = Annotated[
    str | None, typer.Option(help="Policy for the new server: a preset or a TOML file.", show_default=policies.DEFAULT)
]


@options.with_stored_log()
def load(
    settings: Settings,
    trace: TraceFile = None,
    rush_hour: RushHour = None,
    rides: Rides = None,
    target: Target = None,
    key: Key = None,
    speed: Speed = None,
    seconds: Seconds = None,
    extra_couriers: ExtraCouriers = 0,
    behaviour: BehaviourName = "lively+live",
    seed: Seed = 1,
    out: Out = None,
    policy: PolicyName = None,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    as_json: options.Json = False,
) -> None:
    """Replay a trace against a server over gRPC, with one stream per courier, and measure latency.

    To avoid coordinated omission, clients do not wait for slow responses, and latency is measured from the time each
    request was scheduled to be sent.

    The event log is checked after the run, which requires --database-url or --data-dir if you target an existing
    server. With --out, a new server's log is kept and summarised like a replay. Exits with code 1 if too many requests
    failed, a job was lost or duplicated, or the log is inconsistent.
    """
    server_flags = {name: settings.origin(name) == "flag" for name in ("database_url", "data_dir", "market")}
    if rush_hour:
        given = {
            "trace": trace,
            "target": target,
            "format": format_name,
            "zones": zones,
            "since": since,
            "until": until,
        }
        _reject_options(given, "--rush-hour has its own trace and server")
    else:
        _reject_options({"rides": rides}, "only --rush-hour has a ride rate")
    if target:
        _reject_options({"policy": policy}, "the server at --target has its own policy")
    else:
        _reject_options(
            server_flags | {"key": key}, "without --target, a temporary server is used; --out keeps its log"
        )

    rides = rides or RIDES_PER_COURIER
    if speed is None:
        speed = 1.0 if rush_hour else 10.0

    with exit_on_trace_error():
        behaviour_settings = behaviours.load(behaviour)
        check_playable(behaviour_settings)
        if rush_hour:
            recorded_trace = build_rush_hour(rush_hour, rides, seed, (seconds or 0) * speed)
        elif trace is None:
            fail("specify a trace with --trace, or a number of couriers with --rush-hour", USAGE)
        else:
            with progress_bar(f"Reading {trace.name}") as report:
                recorded_trace = read_trace(trace, build_read_options(zones, 0, since, until), format_name, report)
            for line in recorded_trace.tally.lines():
                typer.echo(line, err=True)
        if recorded_trace.metadata.plane is not None:
            fail("this trace has planar coordinates; a server requires latitudes and longitudes", USAGE)
        day, mapped_ids = _with_allowed_ids(prepare(recorded_trace, behaviour_settings, seed))

        issuer = load_issuer(key, settings) if target else Issuer(new_key())
        wallet = Wallet(issuer, settings.named_market if target else "")
        plan = LoadPlan(
            target=target or "",
            wallet=wallet,
            day=day,
            behaviour=behaviour_settings,
            seed=seed,
            speed=speed,
            position_every_s=POSITION_EVERY_S,
            limit_s=seconds,
            extra_couriers=extra_couriers,
            is_rush_hour=bool(rush_hour),
            warm_up_s=compute_warm_up_s(rush_hour, rides) if rush_hour else 0.0,
        )

        if out is not None:
            out.mkdir(parents=True, exist_ok=True)
        if target:
            has_log = server_flags["database_url"] or server_flags["data_dir"]
            result, violations = _run(plan, _run_on_target(plan, settings if has_log else None))
        else:
            work = _run_on_new_server(plan, policy or policies.DEFAULT, out)
            result, violations = _run(plan, work)

    summary = _summarise_run(plan, result, violations) | {"error_budget": ERROR_BUDGET}
    summary["ids_mapped"] = asdict(mapped_ids) if mapped_ids else None
    summary["wrong"] = find_problems(summary)

    outcome = measure_log(out / LOG_FILE) if out is not None and not target else None
    summary["outcome"] = outcome

    if out is not None:
        (out / "load.json").write_text(json.dumps(summary, indent=2) + "\n", "utf-8")
        write_ack_log(out / "journal.jsonl", result.acks.lines())
    _show(summary, out, as_json)


def _reject_options(given: Mapping[str, object], reason: str) -> None:
    """Exit with a usage error if any of the given options is set, since it would have no effect."""
    if names := [f"--{name.replace('_', '-')}" for name, value in given.items() if value]:
        fail(f"{reason}: leave out {' and '.join(names)}", USAGE)


def _say(sentence: str) -> None:
    print(sentence, file=sys.stderr)


def _show(summary: dict[str, Any], out: Path | None, as_json: bool) -> None:
    """Print the summary and any problems. Exit with code 1 if there are problems."""
    if as_json:
        print(json.dumps({name: value for name, value in summary.items() if name != "histograms"}))
    else:
        _print_summary(summary)
        if out is not None and (outcome := summary["outcome"]):
            table = format_run_headlines("Results, as in a replay", build_results_table([outcome]), outcome["currency"])
            typer.echo(f"\n{table}\n\nJobs that were still in progress at the end are missing from these results.")
            typer.echo(f"Event log, for gig audit and gig tables: {out / LOG_FILE}")
        if out is not None:
            typer.echo(f"Histograms: {out / 'load.json'}")

    for sentence in summary["wrong"]:
        typer.secho(f"gig: {sentence}", err=True, fg=typer.colors.RED)
    if summary["wrong"]:
        raise typer.Exit(FAILED)


Run = Coroutine[Any, Any, tuple[LoadResult, list[str] | None]]


def _run(plan: LoadPlan, work: Run) -> tuple[LoadResult, list[str] | None]:
    """Run the plan, and return its result and the log violations (None if the log is unavailable).

    Exits with code 1 if the server fails to start or is unreachable.
    """
    try:
        # The generator's own GC pauses would otherwise be counted as server latency.
        with rare_collections():
            return run_process(work)
    except CallError as error:
        fail(f"{plan.target}: {error.code.name}: {error}; is a server running there?", FAILED)
    except ServerFailed as error:
        fail(str(error), FAILED)


async def _run_on_target(plan: LoadPlan, log_settings: Settings | None) -> tuple[LoadResult, list[str] | None]:
    with progress_bar(f"Playing {plan.day.trace.metadata.name}") as report:
        result = await run_load(plan, _say, report)
    if log_settings is None:
        return result, None

    verification = await verify_stored(log_settings, result.acks.lines())
    return result, verification.first_violations


async def _run_on_new_server(plan: LoadPlan, policy: str, out: Path | None) -> tuple[LoadResult, list[str] | None]:
    with TemporaryDirectory() as folder:
        flags = ["--policy", policy] if plan.is_rush_hour else prepare_trace_flags(policy, plan.day, Path(folder))
        async with running_server("--market", MARKET, "--clock-speed", f"{plan.speed:g}", *flags) as server:
            server_plan = replace(plan, target=server.target, wallet=server.wallet)
            if plan.is_rush_hour:
                watch = ServerWatch(server, plan.speed, plan.warm_up_s, plan.limit_s, _say)
                result = await run_load(server_plan, _say, until=watch.measure)
                result = replace(result, usage=watch.summarise() | {"restart_s": await _time_restart(server)})
            else:
                with progress_bar(f"Playing {plan.day.trace.metadata.name}") as report:
                    result = await run_load(server_plan, _say, report)
            await server.stop()

            log_settings = resolve({"data_dir": server.data_dir, "market": MARKET})
            if out is not None:
                await export_log(log_settings, out / LOG_FILE)
            verification = await verify_stored(log_settings, result.acks.lines())
            return result, verification.first_violations


async def _time_restart(server: ServerProcess) -> float:
    """Stop and start the server, and return the seconds until it is ready again."""
    began_s = monotonic()
    await server.stop()
    await server.start()
    return round(monotonic() - began_s, 1)

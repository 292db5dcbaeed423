"""`gig load`: replay a trace against a running server and summarise latencies and errors."""

import json
import sys
from collections.abc import Coroutine, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from dispatcher import policy as policies
from dispatcher.log.ack_log import write_ack_log
from dispatcher.policy.defaults import STREET_DISTANCE_M
from geo.travel.roads.table import RoadTable
from gig.client import CallError
from load_tests.cities.routes import run_routers
from load_tests.experiments.comparison import build_results_table
from load_tests.experiments.options import WithoutRoads
from load_tests.experiments.preparing import check_roads_option, print_warning, read_roads
from load_tests.experiments.report.headlines import format_run_headlines
from load_tests.experiments.runs import LOG_FILE
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.playback.own_server import (
    Finish,
    OwnServer,
    load_trace_policy,
    run_on_own_cluster,
    run_on_own_server,
)
from load_tests.load_generator.playback.results import measure_log
from load_tests.load_generator.playback.runner import LoadPlan, LoadResult, check_playable, run_load
from load_tests.load_generator.playback.rush_hour import (
    RIDES_PER_COURIER,
    build_rush_hour,
    compute_warm_up_s,
)
from load_tests.load_generator.playback.summary import find_problems, print_summary, summarise_run
from load_tests.load_generator.processes.server import ServerFailed
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.replay.coverage import describe_coverage
from load_tests.simulation.replay.day import Day, prepare
from load_tests.traces.columns import get_places
from load_tests.traces.errors import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, build_read_options
from load_tests.traces.reading import Trace, read_trace
from services.calls.caller import PERSON_ID
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail
from services.cli.server.token import Key, load_issuer
from services.cli.stored_log import verify_stored
from services.edge.auth.issuing import Issuer, new_key
from services.local.nats_programs import find_nats_server
from services.runtime.process import rare_collections
from services.runtime.progress import progress_bar
from services.runtime.settings import Settings
from services.runtime.tasks import run_process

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
Roads = Annotated[
    Path | None,
    typer.Option(
        help="Road network from `gig travel roads`. Couriers drive on its streets, and a new server uses it.",
        show_default="straight lines",
    ),
]
Edges = Annotated[
    int | None,
    typer.Option(
        min=1,
        max=16,
        help="Run the rush hour on a local cluster with this many edges, and report each process's CPU time. Needs "
        "`gig nats install`.",
        show_default="a single server",
    ),
]
Standbys = Annotated[
    int | None,
    typer.Option(min=0, max=16, help="Standby workers in the cluster that --edges starts.", show_default="0"),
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
    str | None,
    typer.Option(
        help="Policy for the new server: a preset or a TOML file. With a trace, you can add a pay law as in "
        "recorded+statute=nyc-tlc.",
        show_default="as in gig replay",
    ),
]
Dashboards = Annotated[
    bool,
    typer.Option(
        "--dashboards", help="Run Prometheus, print a link to the dashboards, and keep them up until you press Ctrl-C."
    ),
]


@options.with_stored_log()
def load(
    settings: Settings,
    trace: TraceFile = None,
    rush_hour: RushHour = None,
    rides: Rides = None,
    roads: Roads = None,
    without_roads: WithoutRoads = False,
    edges: Edges = None,
    standbys: Standbys = None,
    target: Target = None,
    key: Key = None,
    speed: Speed = None,
    seconds: Seconds = None,
    extra_couriers: ExtraCouriers = 0,
    behaviour: BehaviourName = "lively+live",
    seed: Seed = 1,
    out: Out = None,
    policy: PolicyName = None,
    dashboards: Dashboards = False,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    as_json: options.Json = False,
) -> None:
    """Replay a trace against a server over gRPC, with one stream per courier, and measure latency.

    To avoid coordinated omission, clients do not wait for slow responses, and latency is measured from the time each
    request was scheduled to be sent.

    A new server is opened as simulated, with the trace's travel model, start time and recorded values. For a server at
    --target, the output says which of these it cannot apply.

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
        _reject_options({"edges": edges, "standbys": standbys is not None}, "only --rush-hour starts a cluster")
    if edges:
        _reject_options({"dashboards": dashboards}, "the cluster that --edges starts has no dashboards")
    elif standbys is not None:
        fail("--standbys needs a cluster: add --edges 1 or more", USAGE)
    if target:
        _reject_options({"policy": policy}, "the server at --target has its own policy")
        _reject_options({"dashboards": dashboards}, "the server at --target has its own dashboards")
    else:
        _reject_options(
            server_flags | {"key": key}, "without --target, a temporary server is used; --out keeps its log"
        )

    rides = rides or RIDES_PER_COURIER
    if speed is None:
        speed = 1.0 if rush_hour else 10.0

    with exit_on_trace_error(), ExitStack() as stack:
        network = read_roads(roads)
        if edges:
            find_nats_server()  # fail before generating the trace
        behaviour_settings = behaviours.load(behaviour)
        check_playable(behaviour_settings)
        if rush_hour:
            recorded_trace = build_rush_hour(rush_hour, rides, seed, (seconds or 0) * speed, roads)
        elif trace is None:
            fail("specify a trace with --trace, or a number of couriers with --rush-hour", USAGE)
        else:
            with progress_bar(f"Reading {trace.name}") as report:
                recorded_trace = read_trace(trace, build_read_options(zones, 0, since, until), format_name, report)
            for line in [*recorded_trace.tally.lines(), describe_coverage(recorded_trace)]:
                typer.echo(line, err=True)
        if recorded_trace.metadata.plane is not None:
            fail("this trace has planar coordinates; a server requires latitudes and longitudes", USAGE)
        check_roads_option(recorded_trace, roads, without_roads=without_roads)
        trace_network = None if rush_hour else network
        if trace_network:
            _warn_of_far_stops(recorded_trace, trace_network)
        day, mapped_ids = _with_allowed_ids(prepare(recorded_trace, behaviour_settings, seed, trace_network))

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
            routers=stack.enter_context(run_routers(roads)),
        )

        if out is not None:
            out.mkdir(parents=True, exist_ok=True)
        finish = partial(_finish, plan, mapped_ids, out, as_json=as_json)
        if target:
            has_log = server_flags["database_url"] or server_flags["data_dir"]
            work = _run_on_target(plan, settings if has_log else None, finish)
        else:
            chosen = policies.load(policy or policies.DEFAULT) if rush_hour else load_trace_policy(policy, day)
            server = OwnServer(policy=chosen, roads=roads, out=out, has_dashboards=dashboards)
            if edges:
                work = run_on_own_cluster(plan, server, edges, standbys or 0, _say, finish)
            else:
                work = run_on_own_server(plan, server, _say, finish)

        if not _run(plan, work):
            raise typer.Exit(FAILED)


def _reject_options(given: Mapping[str, object], reason: str) -> None:
    """Exit with a usage error if any of the given options is set, since it would have no effect."""
    if names := [f"--{name.replace('_', '-')}" for name, value in given.items() if value]:
        fail(f"{reason}: leave out {' and '.join(names)}", USAGE)


def _warn_of_far_stops(trace: Trace, network: RoadTable) -> None:
    ends = get_places(trace.requests).reshape(-1, 2)
    is_far = network.street_distances_m(*ends.T).reshape(-1, 2).max(axis=1) > STREET_DISTANCE_M
    if is_far.any():
        print_warning(
            f"{is_far.sum():,} of {is_far.size:,} requests begin or end over {STREET_DISTANCE_M} m from the streets of"
            f" {network.name}. Unless its policy allows that, the server refuses them, and the results leave them out"
        )


def _say(sentence: str) -> None:
    print(sentence, file=sys.stderr)


def _finish(
    plan: LoadPlan,
    mapped_ids: MappedIds,
    out: Path | None,
    result: LoadResult,
    violations: list[str] | None,
    *,
    as_json: bool,
) -> bool:
    """Save and print the results, and return whether the run passed."""
    summary = summarise_run(plan, result, violations) | {"error_budget": ERROR_BUDGET}
    summary["ids_mapped"] = asdict(mapped_ids) if mapped_ids else None
    summary["wrong"] = find_problems(summary)
    summary["outcome"] = measure_log(out / LOG_FILE) if out is not None and not plan.target else None

    if out is not None:
        (out / "load.json").write_text(json.dumps(summary, indent=2) + "\n", "utf-8")
        write_ack_log(out / "journal.jsonl", result.acks.lines())
    _show(summary, out, as_json)
    return not summary["wrong"]


def _show(summary: dict[str, Any], out: Path | None, as_json: bool) -> None:
    if as_json:
        print(json.dumps({name: value for name, value in summary.items() if name != "histograms"}))
    else:
        print_summary(summary)
        if out is not None and (outcome := summary["outcome"]):
            table = format_run_headlines("Results, as in a replay", build_results_table([outcome]), outcome["currency"])
            typer.echo(f"\n{table}\n\nWindow: from the first order to the last. The dashboards count whole shifts.")
            typer.echo("Jobs that were still in progress at the end are missing from these results.")
            typer.echo(f"Event log, for gig audit and gig tables: {out / LOG_FILE}")
        if out is not None:
            typer.echo(f"Histograms: {out / 'load.json'}")

    for sentence in summary["wrong"]:
        typer.secho(f"gig: {sentence}", err=True, fg=typer.colors.RED)
    sys.stdout.flush()  # the dashboards may keep the process running


def _run(plan: LoadPlan, work: Coroutine[Any, Any, bool]) -> bool:
    """Run the plan, and return whether it passed. Exits with code 1 if the server fails to start or is unreachable."""
    try:
        # The generator's own GC pauses would otherwise be counted as server latency.
        with rare_collections():
            return run_process(work)
    except CallError as error:
        fail(f"{plan.target}: {error.code.name}: {error}; is a server running there?", FAILED)
    except ServerFailed as error:
        fail(str(error), FAILED)


async def _run_on_target(plan: LoadPlan, log_settings: Settings | None, finish: Finish) -> bool:
    with progress_bar(f"Playing {plan.day.trace.metadata.name}") as report:
        result = await run_load(plan, _say, report)
    if log_settings is None:
        return finish(result, None)

    verification = await verify_stored(log_settings, result.acks.lines())
    return finish(result, verification.first_violations)

"""`gig load`: play a trace against a running server."""

from __future__ import annotations

import asyncio
import json
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated, Any

import typer

from dispatcher import policy as policies
from dispatcher.log.ack_log import write_ack_log
from load_tests.clients.live.wallet import Wallet
from load_tests.clients.load.ids import with_allowed_ids
from load_tests.clients.load.runner import LoadPlan, LoadResult, run_load
from load_tests.clients.load.summary import print_summary, problems_of, summary_of
from load_tests.clients.server.process import ServerFailed
from load_tests.clients.server.running import running_server
from load_tests.progress import progress_bar
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.replay.day import prepare
from load_tests.traces.exits import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, read_options
from load_tests.traces.reading import read_trace
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail
from services.cli.stored_log import verify_stored
from services.cli.token import Key, issuer_of
from services.client import CallError
from services.edge.auth.issuing import Issuer, new_key
from services.runtime.settings import Settings, resolve

MARKET = "load"
# One call in a thousand.
ERROR_BUDGET = 0.001

TraceFile = Annotated[Path, typer.Option("--trace", metavar="PATH", help="A trace in any format.")]
Target = Annotated[
    str | None,
    typer.Option(help="gRPC address of a running server, host:port.", show_default="a new server for this run"),
]
Speed = Annotated[float, typer.Option(min=0.01, max=10_000, help="Trace seconds per wall-clock second.")]
Seconds = Annotated[
    float | None, typer.Option(min=1, help="Stop placing jobs after this many seconds.", show_default="whole trace")
]
PositionEvery = Annotated[float, typer.Option("--ping-every", min=0.05, help="Seconds between a courier's positions.")]
ExtraCouriers = Annotated[
    int, typer.Option(min=0, max=100_000, help="More couriers than the trace has, each with a stream and positions.")
]
ErrorBudget = Annotated[float, typer.Option(min=0.0, max=1.0, help="Share of calls that may fail or be refused.")]
BehaviourName = Annotated[str, typer.Option(help="How people behave: a preset or a TOML file.")]
Seed = Annotated[int, typer.Option(help="Random seed.")]
Out = Annotated[
    Path | None,
    typer.Option(help="Folder for load.json with histograms, and journal.jsonl with all acknowledgements."),
]
PolicyName = Annotated[str, typer.Option(help="Policy of the new server: a preset or a TOML file.")]


@options.with_stored_log()
def load(
    trace: TraceFile,
    settings: Settings,
    target: Target = None,
    key: Key = None,
    speed: Speed = 10.0,
    seconds: Seconds = None,
    position_every: PositionEvery = 5.0,
    extra_couriers: ExtraCouriers = 0,
    error_budget: ErrorBudget = ERROR_BUDGET,
    behaviour: BehaviourName = "lively",
    seed: Seed = 1,
    out: Out = None,
    policy: PolicyName = policies.DEFAULT,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    as_json: options.Json = False,
) -> None:
    """Play a trace against a server over gRPC, with one stream for each courier, and measure latencies.

    Clients do not wait for slow answers, and latencies count from when a call was due. A slow server therefore cannot
    hide its own delays.

    At the end, the command checks the market's log. For a server that is already running, this needs --database-url or
    --data-dir. Exit code 1: too many calls failed, a job was lost or duplicated, or the log is wrong.
    """
    with exit_on_trace_error():
        people = behaviours.load(behaviour)
        with progress_bar(f"Reading {trace.name}") as report:
            recorded = read_trace(trace, read_options(zones, 0, since, until), format_name, report)
        if recorded.metadata.plane is not None:
            fail("this trace has positions on a plane; a server needs positions on the globe", USAGE)
        day, mapped = with_allowed_ids(prepare(recorded, people, seed))
        wallet = Wallet(issuer_of(key, settings), settings.named_market) if target else Wallet(Issuer(new_key()))
        plan = LoadPlan(target or "", wallet, day, people, seed, speed, position_every, seconds, extra_couriers)
        log = settings if "flag" in (settings.origin("database_url"), settings.origin("data_dir")) else None
        result, violations = _run(plan, policy, log)
    summary = summary_of(plan, result, violations) | {"error_budget": error_budget}
    summary["ids_mapped"] = asdict(mapped) if mapped else None
    summary["wrong"] = problems_of(summary)
    if out is not None:
        out.mkdir(parents=True, exist_ok=True)
        (out / "load.json").write_text(json.dumps(summary, indent=2) + "\n", "utf-8")
        write_ack_log(out / "journal.jsonl", result.acks.lines())
    _show(summary, out, as_json)


def _show(summary: dict[str, Any], out: Path | None, as_json: bool) -> None:
    """Print the summary and its problems. Exits with code 1 if there are any."""
    if as_json:
        print(json.dumps({name: value for name, value in summary.items() if name != "histograms"}))
    else:
        print_summary(summary)
        if out is not None:
            typer.echo(f"Histograms: {out / 'load.json'}")
    for sentence in summary["wrong"]:
        typer.secho(f"gig: {sentence}", err=True, fg=typer.colors.RED)
    if summary["wrong"]:
        raise typer.Exit(FAILED)


def _run(plan: LoadPlan, policy: str, log: Settings | None) -> tuple[LoadResult, list[str] | None]:
    """Run the plan, and return its result and the violations of the log; None if the log is not available.

    Exits with code 1 if the server does not start or cannot be reached.
    """
    try:
        return asyncio.run(_on_target(plan, log) if plan.target else _on_new_server(plan, policy))
    except CallError as error:
        fail(f"{plan.target}: {error.code.name}: {error}; does a server run there?", FAILED)
    except ServerFailed as error:
        fail(str(error), FAILED)


async def _on_target(plan: LoadPlan, log: Settings | None) -> tuple[LoadResult, list[str] | None]:
    with progress_bar(f"Playing {plan.day.trace.metadata.name}") as report:
        result = await run_load(plan, report)
    return result, (await verify_stored(log, result.acks.lines())).first_faults if log is not None else None


async def _on_new_server(plan: LoadPlan, policy: str) -> tuple[LoadResult, list[str] | None]:
    flags = ("--market", MARKET, "--policy", policy, "--clock-speed", f"{plan.speed:g}")
    async with running_server(*flags) as server:
        server_plan = replace(plan, target=server.target, wallet=server.wallet)
        with progress_bar(f"Playing {plan.day.trace.metadata.name}") as report:
            result = await run_load(server_plan, report)
        await server.stop()
        log = resolve({"data_dir": server.data_dir, "market": MARKET})
        return result, (await verify_stored(log, result.acks.lines())).first_faults

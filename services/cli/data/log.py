"""`gig log`: export, show, check and audit a market's event log."""

import asyncio
import json
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import asdict
from datetime import UTC, tzinfo
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from dispatcher.core.formatting import format_moment, pluralise
from dispatcher.core.times import timestamp_us
from dispatcher.log.ack_log import AckCheck, AckLogError, read_ack_log
from dispatcher.log.audit import find_acts
from dispatcher.log.event_texts import as_data, format_event_line
from dispatcher.log.files import open_log, read_log, write_event
from dispatcher.log.privacy import retention
from dispatcher.log.privacy.pseudonyms import InvalidKey, Pseudonyms
from dispatcher.log.verification import MAX_LISTED_VIOLATIONS, LogVerifier, verify_log
from dispatcher.policy.defaults import time_zone_after
from gig.v1 import pb
from services.cli import options
from services.cli.data.proofs import ProofCheck, ProofFiles, receipt, witness
from services.cli.failures import USAGE, fail, report_violations, warn
from services.cli.output import print_table, show_progress
from services.cli.stored_log import (
    check_stored_log,
    fetch_log_length,
    format_log_name,
    open_log_as_of_now,
    open_stored_log,
    read_log_events,
)
from services.runtime.progress import progress_bar
from services.runtime.settings import Settings

log_app = typer.Typer(help="Export, show, check or audit a market's event log.", no_args_is_help=True)

REBUILD_TABLES = (
    "Do not pay or bill from these tables. To rebuild them from the log, stop the server and run `gig backup`. "
    "Then, in an empty folder, run `gig restore` with --until and the last event reported by the backup."
)

Out = Annotated[Path, typer.Argument(help="Output file, compressed if its name ends in .gz.")]
After = Annotated[int, typer.Option(help="Show only events after this sequence number.", min=0)]
KeyFile = Annotated[
    Path | None,
    typer.Option(
        help="Replace personal IDs with keyed hashes and remove free text. The file must contain a key of 16 to 64 "
        "bytes.",
        show_default="no pseudonymisation",
    ),
]
AckLogs = Annotated[
    list[Path] | None,
    typer.Option(
        "--journal",
        help="Check the log against the acknowledgements recorded by `gig load --out`.",
        show_default="none",
    ),
]
Person = Annotated[str | None, typer.Option(help="Show only what this operator or reviewer did.", show_default="all")]
Last = Annotated[int | None, typer.Option(help="Show only the last N events.", min=1)]
EventsAsJson = Annotated[bool, typer.Option("--json", help="Print full events, one JSON object per line.")]


@log_app.command()
@options.with_stored_log()
async def export(out: Out, settings: Settings, pseudonymise: KeyFile = None, as_json: options.Json = False) -> None:
    """Export a market's entire event log to a file. Safe to use while the server is running."""
    pseudonyms = _load_pseudonyms(pseudonymise)
    async with open_log_as_of_now(settings) as log:
        event_count = 0
        length = await fetch_log_length(log)
        out.touch(0o600)  # the export may contain personal data and the market's secret
        with show_progress("exporting", length) as report, open_log(out, "wb") as file:
            async for event in log.read():
                write_event(file, event if pseudonyms is None else pseudonyms.rewrite(event))
                event_count += 1
                report(event_count)

    if as_json:
        print(json.dumps({"events": event_count, "path": str(out)}))
    else:
        typer.echo(f"Wrote {pluralise(event_count, 'event')} to {out}.")


@log_app.command()
@options.with_stored_log()
def show(
    settings: Settings,
    source: options.LogFile = None,
    after: After = 0,
    last: Last = None,
    as_json: EventsAsJson = False,
) -> None:
    """Print one line per event: sequence number, UTC time, type and subject (such as a job or courier)."""
    to_text = _to_json if as_json else format_event_line
    if source is None:
        asyncio.run(_show_stored(settings, after, last, to_text))
        return

    events: Iterable[pb.Event] = (event for event in read_log(source) if event.sequence > after)
    if last is not None:
        events = deque(events, maxlen=last)
    for event in events:
        print(to_text(event))


async def _show_stored(settings: Settings, after: int, last: int | None, to_text: Callable[[pb.Event], str]) -> None:
    async with open_stored_log(settings) as store:
        length = await fetch_log_length(store)
        if last is not None:
            after = max(after, length - last)
        async for event in store.read(after):
            print(to_text(event))


@log_app.command()
@options.with_stored_log()
async def check(
    settings: Settings,
    source: options.LogFile = None,
    ack_logs: AckLogs = None,
    proof_files: ProofFiles = None,
    as_json: options.Json = False,
) -> None:
    """Check that an event log is complete and consistent.

    Verifies that no event is missing, jobs move through their states in order, no courier is in two places at once,
    each offer has one answer, and all amounts balance. With --journal, every acknowledged change must also appear
    exactly once. If no file is given, the projections used for payouts and billing are checked against the log too.

    Detecting a rewritten log requires --proof. Exits with code 1 if any check fails.
    """
    try:
        acks = [ack for path in ack_logs or () for ack in read_ack_log(path)]
    except (AckLogError, OSError) as error:
        fail(str(error), USAGE)

    proofs = ProofCheck(proof_files)
    if source is None:
        verifier = LogVerifier(AckCheck(acks))
        async with open_stored_log(settings) as store:
            tables = await check_stored_log(store, verifier, proofs.add)
    else:
        compared_events = (proofs.add(event) async for event in read_log_events(source, settings, "checking"))
        verifier, tables = await verify_log(compared_events, acks), None

    fault_count = len(proofs.faults()) + verifier.violation_count
    first_faults = [*proofs.faults()[:MAX_LISTED_VIOLATIONS], *verifier.first_violations]
    if tables and tables.fault_count:
        fault_count += tables.fault_count
        first_faults += [*tables.first_faults, REBUILD_TABLES]
    if tables and tables.unprojected_events:
        warn(f"the last {pluralise(tables.unprojected_events, 'event')} with pay may not be projected yet: try again")

    if as_json:
        summary = {
            "events": verifier.events,
            "jobs": verifier.jobs,
            "acknowledged": len(acks),
            "proved_events": proofs.proved_events,
            "faults": fault_count,
            "first_faults": first_faults,
        }
        print(json.dumps(summary))
    else:
        ack_note = f", all {len(acks)} acknowledgements found" if acks and not fault_count else ""
        events = pluralise(verifier.events, "event")
        jobs = pluralise(verifier.jobs, "job")
        typer.echo(
            f"{format_log_name(source, settings)}: {events}, {jobs}, {pluralise(fault_count, 'fault')}{ack_note}"
        )
        if not fault_count:
            typer.echo(proofs.summary(verifier.events))

    report_violations(first_faults, fault_count, "faults")


log_app.command()(witness)
log_app.command()(receipt)


@log_app.command()
@options.with_stored_log()
async def audit(
    settings: Settings, source: options.LogFile = None, person: Person = None, as_json: options.Json = False
) -> None:
    """Show the audit trail of what operators and reviewers changed, decided and viewed, about whom and when."""
    table = Table("event", "time", "who", "role", "did", "about")
    zone: tzinfo = UTC
    async for event in read_log_events(source, settings, "reading"):
        zone = time_zone_after(event, zone)
        for act in find_acts(event):
            if person is not None and act.person_id != person:
                continue
            if as_json:
                print(json.dumps({"sequence": event.sequence, "time": event.time.ToJsonString(), **asdict(act)}))
            else:
                moment = format_moment(timestamp_us(event.time), zone)
                table.add_row(str(event.sequence), moment, act.person_id, act.role, act.did, act.about)

    if as_json:
        return
    if table.rows:
        print_table(table)
    else:
        typer.echo("The log contains no operator or reviewer actions.")


@log_app.command()
@options.with_stored_log()
async def retain(settings: Settings, as_json: options.Json = False) -> None:
    """Coarsen and delete old location data as the current policy requires. A running server does this hourly."""
    # Apply the policy in force at the log's last event, as of the time of that event.
    async with open_stored_log(settings) as store:
        policy = pb.Policy()
        now_us = 0
        numbers: dict[str, int] = {}
        with show_progress("reading", await fetch_log_length(store)) as report:
            async for event in store.read():
                now_us = timestamp_us(event.time)
                if event.HasField("policy_set"):
                    policy = event.policy_set.policy
                if event.HasField("courier_online"):
                    numbers[event.courier_online.courier_id] = event.courier_online.courier_number
                report(event.sequence)

        with progress_bar("applying retention"):
            counts = await retention.apply_retention(store.pool, store.market_id, policy.privacy, now_us, numbers)

    if as_json:
        print(json.dumps(counts))
    else:
        summary = ", ".join(f"{pluralise(count, 'event')} {stage}" for stage, count in counts.items())
        typer.echo(summary or "Nothing to do: the policy keeps all positions.")


def _load_pseudonyms(path: Path | None) -> Pseudonyms | None:
    if path is None:
        return None
    try:
        return Pseudonyms(path.read_bytes().strip())
    except InvalidKey as error:
        fail(f"{path}: {error}", USAGE)


def _to_json(event: pb.Event) -> str:
    return json.dumps(as_data(event))

"""`gig log repair`: make a log with damaged events usable again."""

from __future__ import annotations

import asyncio
import getpass
import json
import sys
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Annotated, Any

import typer
from rich.table import Table

from dispatcher.core.formatting import plural
from dispatcher.core.messages import value_name
from dispatcher.log.ownership import hold_market
from dispatcher.log.upgrading import upgrade_log
from gig.v1 import types_pb2 as types_pb
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail
from services.cli.output import print_table, progress
from services.cli.stored_log import length_of, stored_log
from services.runtime.clock import MarketClock
from services.runtime.settings import Settings
from services.worker.recovery.repair import Repair, carry_out, survey
from services.worker.recovery.trial import RepairFailed

# Connections to the database: for the lock, for reading and for writing.
CONNECTIONS = 3

DryRun = Annotated[bool, typer.Option("--dry-run", help="Show what the repair would do, and change nothing.")]
Yes = Annotated[bool, typer.Option("--yes", help="Repair without asking for confirmation.")]
Reason = Annotated[str, typer.Option(help="Reason for the repair, for the log.")]
Operator = Annotated[str | None, typer.Option("--by", help="Your name, for the log.", show_default="your user name")]


@options.with_stored_log("roads")
def repair(
    settings: Settings,
    dry_run: DryRun = False,
    yes: Yes = False,
    reason: Reason = "events about it cannot be applied",
    operator: Operator = None,
    as_json: options.Json = False,
) -> None:
    """Repair a log with events that cannot be applied.

    The repair reads the log from its first event and skips each event that cannot be applied. It quarantines the
    subject of that event (a job, a courier or a policy): the subject leaves the market, and a new event records this.
    Everything else stays. Stop the market's server first; --dry-run also works while it runs.
    """
    asks = not yes and not dry_run
    if asks and (as_json or not sys.stdin.isatty()):
        fail("cannot ask for confirmation here: use --dry-run to see the repair, or --yes to carry it out", USAGE)
    try:
        plan, applied = asyncio.run(
            _repair(settings, reason, operator or getpass.getuser(), _Choice(dry_run, yes, as_json))
        )
    except RepairFailed as error:
        fail(f"{error}; restore the market from a backup, or report this with the output of --dry-run", FAILED)
    if as_json:
        print(json.dumps(_as_json(settings.only_market, plan, applied)))
    elif applied:
        typer.echo(
            f"Repaired: {plural(len(plan.skipped), 'event')} skipped, "
            f"{plural(len(plan.quarantined), 'subject')} quarantined."
        )
    elif plan.needed:
        typer.echo("Nothing was changed.")


@dataclass(frozen=True, slots=True)
class _Choice:
    """Options of the command."""

    dry_run: bool
    yes: bool
    as_json: bool

    def confirm(self, plan: Repair) -> bool:
        """Show the repair, and return whether to carry it out."""
        if not self.as_json:
            _show(plan)
        if self.dry_run or not plan.needed:
            return False
        return self.yes or typer.confirm("Repair the log?")


async def _repair(settings: Settings, reason: str, operator: str, choice: _Choice) -> tuple[Repair, bool]:
    async with stored_log(settings, CONNECTIONS) as store:
        length = await length_of(store)
        # A dry run needs no lock, so it also works while the server runs.
        async with nullcontext() if choice.dry_run else hold_market(store.pool, store.market_id, "log repair"):
            with progress("replaying", length) as report:
                now_us = MarketClock().now()
                plan = await survey(store, reason=reason, operator_id=operator, now_us=now_us, report=report)
            if not choice.confirm(plan):
                return plan, False
            await store.acquire()
            await upgrade_log(store)
            with progress("writing", length) as report:
                await carry_out(store, plan, report)
    return plan, True


def _show(plan: Repair) -> None:
    typer.echo(f"{len(plan.failed_events)} of {plan.events} events cannot be applied.")
    if plan.broken_snapshots:
        typer.echo(f"Damaged snapshots: {', '.join(map(str, plan.broken_snapshots))}")
    if plan.failed_events:
        table = Table("event", "kind", "subject", "error")
        for event in plan.failed_events:
            subject = f"{event.subject.kind_name} {event.subject.id}".strip()
            table.add_row(str(event.sequence), event.kind, subject, event.where)
        print_table(table)
    if not plan.quarantined:
        return
    out = Table("quarantined", "id", "skipped events", "jobs ended", "jobs back in the queue")
    for row in _quarantined(plan):
        ends = sum(job["ended"] for job in row["jobs"])
        skipped = ", ".join(map(str, row["skipped_sequences"]))
        out.add_row(row["subject_kind"], row["subject_id"], skipped, str(ends), str(len(row["jobs"]) - ends))
    print_table(out)


def _quarantined(plan: Repair) -> list[dict[str, Any]]:
    bodies = (event.subject_quarantined for event in plan.quarantined)
    return [
        {
            "subject_kind": value_name(types_pb.SubjectKind, body.kind),
            "subject_id": body.subject_id,
            "skipped_sequences": list(body.skipped_sequences),
            "jobs": [{"job_id": job.job_id, "ended": job.ended} for job in body.jobs],
        }
        for body in bodies
    ]


def _as_json(market: str, plan: Repair, applied: bool) -> dict[str, Any]:
    return {
        "market": market,
        "events": plan.events,
        "unfoldable": [
            {
                "sequence": event.sequence,
                "kind": event.kind,
                "subject_kind": event.subject.kind_name,
                "subject_id": event.subject.id,
                "where": event.where,
            }
            for event in plan.failed_events
        ],
        "quarantined": _quarantined(plan),
        "dropped_snapshots": list(plan.broken_snapshots),
        "applied": applied,
    }

"""`gig month`: show, export and settle what people owe or are owed for a month."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Sequence
from datetime import tzinfo
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.formatting import choice_text, plural
from gig.v1 import months_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from services.cli import options
from services.cli.connection import RunningServer, with_server
from services.cli.failures import USAGE, fail
from services.cli.operate import finding
from services.cli.operate.interventions import MAX_IDS, Reason, minor_units
from services.cli.output import print_table

month_app = typer.Typer(help="Show, export or settle a month.", no_args_is_help=True)


def _checked(month: str) -> str:
    if not re.fullmatch(r"(2\d{3}-(0[1-9]|1[0-2]))?", month, re.ASCII):
        fail(f"MONTH: {month!r} is not a month: write it as 2027-01", USAGE)
    return month


Month = Annotated[
    str, typer.Argument(metavar="MONTH", help="Such as 2027-01.", show_default="this month", callback=_checked)
]
Person = Annotated[str, typer.Option(help="Id of a client or courier.", show_default="everybody")]


@month_app.command()
@with_server
def show(server: RunningServer, month: Month = "", person: Person = "", as_json: options.Json = False) -> None:
    """Show what each client owes, and what each courier is owed."""
    with server.client() as client:
        found, zone = client.month(month, person), client.time_zone()
    if as_json:
        print(json.dumps(finding.as_data(found)))
        return
    if not found.periods:
        typer.echo(f"There are no amounts in {found.month}.")
    for total in found.totals:
        _print_periods(found, total.account, [one for one in found.periods if one.account == total.account], zone)
        sums = total.amounts.total, total.amounts.open
        typer.echo("Total {}, open {}\n".format(*(money.text(amount, found.currency_code) for amount in sums)))


@month_app.command()
@with_server
def export(
    server: RunningServer,
    month: Month = "",
    person: Person = "",
    by_job: Annotated[bool, typer.Option("--by-job", help="A row for each job, not for each person.")] = False,
    decimal_comma: Annotated[
        bool, typer.Option("--decimal-comma", help="Write 12,50 and semicolons, for French or German spreadsheets.")
    ] = False,
    out: Annotated[Path | None, typer.Option(help="The file to write.", show_default="standard output")] = None,
) -> None:
    """Write a month as CSV, for an accounting program."""
    with server.client() as client:
        content = client.export_month(month, person, by_job=by_job, decimal_comma=decimal_comma)
    if out is None:
        sys.stdout.buffer.write(content)
        return
    try:
        out.write_bytes(content)
    except OSError as error:
        fail(f"--out: cannot write {out}: {error.strerror}", USAGE)


@month_app.command()
@with_server
def settle(
    server: RunningServer,
    month: Month = "",
    person: Person = "",
    amount: Annotated[
        str | None, typer.Option(help="Only this part, such as 12.50. Needs --person.", show_default="all that is open")
    ] = None,
    reference: Annotated[
        str, typer.Option(help="The number of the payment or invoice. Write no names.", show_default="the month")
    ] = "",
    write_off: Annotated[bool, typer.Option("--write-off", help="Nobody pays the amounts.")] = False,
    reason: Reason = "End of the month",
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask.")] = False,
) -> None:
    """Show what is open of a month, ask, and mark it as settled. Later amounts go to the next period."""
    with server.client() as client:
        found, zone = client.month(month, person), client.time_zone()
    periods = [one for one in found.periods if one.amounts.open]
    if not periods:
        typer.echo(f"Nothing is open in {found.month}.")
        return
    part = 0 if amount is None else minor_units("--amount", amount, found.currency_code)
    if part and not (person and len(periods) == 1 and 0 < part <= abs(periods[0].amounts.open)):
        fail("--amount: needs --person with one open period, and must lie between 0 and what is open", USAGE)
    for account in dict.fromkeys(one.account for one in periods):
        _print_periods(found, account, [one for one in periods if one.account == account], zone)
    what = money.text(part, found.currency_code) if part else plural(len(periods), "period")
    outcome = "written off" if write_off else "settled"
    if not yes:
        typer.confirm(f"Mark {what} as {outcome}?", abort=True)
    with server.client() as client:
        for start in range(0, len(periods), MAX_IDS):
            chosen = periods[start : start + MAX_IDS]
            client.settle_month(found.month, chosen, reason, reference, part, release=write_off)
    typer.echo(f"Marked {what} of {found.month} as {outcome}.")


def _print_periods(
    month: pb.GetMonthResponse, account: types_pb.Account, periods: Sequence[pb.Period], zone: tzinfo
) -> None:
    """Print the periods of one role."""
    is_client = account == types_pb.ACCOUNT_CLIENT
    title = f"{month.month}: what {choice_text(types_pb.Account, account)}s {'owe' if is_client else 'are owed'}"
    # The column of amounts that never went on account is left out if it is empty.
    at_once = ["paid at once"] if any(one.amounts.paid_at_once for one in periods) else []
    headers = ("jobs", *at_once, "total", "tax in it" if is_client else "held", "open")
    numbers = (Column(header, justify="right", no_wrap=True) for header in headers)
    table = Table("id", "name", *numbers, "settled", title=title, title_justify="left", box=None)
    for one in periods:
        amounts = [one.amounts.total, one.amounts.tax if is_client else one.amounts.held, one.amounts.open]
        settled = f"{one.settle_time.ToDatetime(zone):%Y-%m-%d}" if one.settle_sequence else ""
        texts = (
            money.text(amount, month.currency_code) for amount in [-one.amounts.paid_at_once] * len(at_once) + amounts
        )
        table.add_row(one.person_id, one.display_name, str(one.jobs), *texts, settled)
    print_table(table)

"""`gig month`: show, export and settle monthly balances."""

import json
import re
import sys
from collections.abc import Sequence
from datetime import tzinfo
from pathlib import Path
from typing import Annotated, Literal

import typer
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.formatting import pluralise
from dispatcher.core.messages import value_name
from dispatcher.ledger.accounts import NETS_AGAINST
from gig.v1 import pb
from services.cli import options
from services.cli.connection import RunningServer, with_server
from services.cli.failures import USAGE, fail
from services.cli.operate import lookups
from services.cli.output import print_table

month_app = typer.Typer(help="Show, export or settle monthly balances.", no_args_is_help=True)

# API limits: the maximum amount in minor units, and the maximum number of periods settled per request.
MAX_AMOUNT = 1_000_000_000
MAX_PERIODS = 500


def _validate_month(month: str) -> str:
    if not re.fullmatch(r"(2\d{3}-(0[1-9]|1[0-2]))?", month, re.ASCII):
        fail(f"MONTH: {month!r} is not a valid month: use the format 2027-01", USAGE)
    return month


def _parse_amount(amount: str, currency: str) -> int:
    """Convert an amount such as "12.50" to minor units. Exit with a usage error if it is invalid, 0 or too large."""
    try:
        return money.parse_decimal(amount, money.get_currency_digits(currency), minimum=1, maximum=MAX_AMOUNT)
    except ValueError as error:
        fail(f"--amount: {error}", USAGE)


Month = Annotated[
    str,
    typer.Argument(
        metavar="MONTH", help="Month, such as 2027-01.", show_default="this month", callback=_validate_month
    ),
]
Person = Annotated[str, typer.Option(help="Client or courier ID.", show_default="everybody")]
_TITLES = {
    pb.ACCOUNT_CLIENT: "fares that clients owe",
    pb.ACCOUNT_COURIER: "pay that couriers are owed",
    pb.ACCOUNT_REVIEWER: "pay that reviewers are owed",
    pb.ACCOUNT_COURIER_CASH: "cash that couriers hold",
    pb.ACCOUNT_CLIENT_CASH: "cash that you hold for clients",
}


@month_app.command()
@with_server
def show(server: RunningServer, month: Month = "", person: Person = "", as_json: options.Json = False) -> None:
    """Show each person's fares, pay, wages and cash."""
    with server.client() as client:
        response = client.month(month, person)
        zone = client.time_zone()

    if as_json:
        print(json.dumps(lookups.to_dict(response)))
        return

    if response.wages:
        _print_wages(response)
    elif not response.periods:
        typer.echo(f"There are no amounts in {response.month}.")

    for total in response.totals:
        _print_periods(response, total.account, response.periods, zone)
        total_amount = money.format_money(total.amounts.total, response.currency_code)
        open_amount = money.format_money(total.amounts.open, response.currency_code)
        typer.echo(f"Total {total_amount}, open {open_amount}\n")


@month_app.command()
@with_server
def export(
    server: RunningServer,
    month: Month = "",
    person: Person = "",
    by_job: Annotated[bool, typer.Option("--by-job", help="Write one row per job instead of per person.")] = False,
    decimal_comma: Annotated[
        bool,
        typer.Option(
            "--decimal-comma", help="Use decimal commas (12,50) and semicolons for French or German spreadsheets."
        ),
    ] = False,
    out: Annotated[Path | None, typer.Option(help="Output file.", show_default="standard output")] = None,
) -> None:
    """Export a month as CSV for accounting software."""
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
    person: Annotated[str, typer.Option(help="Client or courier ID.", show_default=False)] = "",
    everybody: Annotated[bool, typer.Option("--all", help="Settle everybody's balances.")] = False,
    account: Annotated[
        Literal["client", "courier", "reviewer", "courier_cash", "client_cash"] | None,
        typer.Option(
            help="Limit to one account: client, courier, reviewer, courier_cash or client_cash.",
            metavar="NAME",
            show_default="all",
        ),
    ] = None,
    amount: Annotated[
        str | None,
        typer.Option(help="Partial amount, such as 12.50. Requires --person.", show_default="the full balance"),
    ] = None,
    reference: Annotated[
        str,
        typer.Option(help="Payment or invoice number. Do not include names.", metavar="TEXT", show_default="the month"),
    ] = "",
    write_off: Annotated[bool, typer.Option("--write-off", help="Write off the amounts as unpaid.")] = False,
    net: Annotated[bool, typer.Option("--net", help="Only offset cash against pay or fares.")] = False,
    reason: options.Reason = "End of the month",
    yes: Annotated[bool, typer.Option("--yes", help="Skip the confirmation prompt.")] = False,
) -> None:
    """Show a month's outstanding balances and mark them as settled once you confirm.

    Amounts recorded later are carried over to the next period.
    """
    if bool(person) == everybody:
        fail("specify either --person or --all", USAGE)

    with server.client() as client:
        response = client.month(month, person)
        zone = client.time_zone()

    periods = [period for period in response.periods if period.amounts.open]
    if net:
        periods = _find_periods_to_net(periods, account)
    elif account:
        periods = [period for period in periods if value_name(pb.Account, period.account) == account]
    if not periods:
        typer.echo(f"Nothing {'can be netted' if net else 'is open'} in {response.month}.")
        return

    partial_amount = None if amount is None else _parse_amount(amount, response.currency_code)
    max_amount = abs(periods[0].amounts.open) if person and len(periods) == 1 else 0
    if partial_amount and not max_amount:
        fail("--amount settles one account: add --person, and --account if they have several", USAGE)
    if partial_amount and partial_amount > max_amount:
        fail(f"--amount cannot exceed the balance of {money.format_money(max_amount, response.currency_code)}", USAGE)

    for open_account in dict.fromkeys(period.account for period in periods):
        _print_periods(response, open_account, periods, zone)

    description = (
        money.format_money(partial_amount, response.currency_code)
        if partial_amount
        else pluralise(len(periods), "period")
    )
    if write_off:
        outcome = "written off"
    elif net:
        outcome = "netted"
    else:
        outcome = "settled"
    if not yes:
        typer.confirm(f"Mark {description} as {outcome}?", abort=True)

    with server.client() as client:
        for start in range(0, len(periods), MAX_PERIODS):
            batch = periods[start : start + MAX_PERIODS]
            client.settle_month(response.month, batch, reason, reference, partial_amount, release=write_off, net=net)
    typer.echo(f"Marked {description} of {response.month} as {outcome}.")


def _find_periods_to_net(periods: Sequence[pb.Period], account: str | None) -> list[pb.Period]:
    """Pair each cash period with the pay or fares period that offsets it, and return the smaller of each pair.

    Args:
        periods: The month's open periods.
        account: If set, only pairs that include this account are considered.
    """
    by_account = {(period.person_id, period.account): period for period in periods}

    smaller_periods = []
    for cash in periods:
        if cash.account not in (pb.ACCOUNT_COURIER_CASH, pb.ACCOUNT_CLIENT_CASH):
            continue
        other = by_account.get((cash.person_id, NETS_AGAINST[cash.account]))
        if other is None or cash.amounts.open * other.amounts.open <= 0:
            continue

        account_names = [value_name(pb.Account, period.account) for period in (cash, other)]
        if account is None or account in account_names:
            smaller_periods.append(min(cash, other, key=lambda period: abs(period.amounts.open)))
    return smaller_periods


@month_app.command()
@with_server
def reverse(
    server: RunningServer,
    person: Annotated[str, typer.Argument(metavar="PERSON", help="Client or courier ID.")],
    entry: Annotated[
        int,
        typer.Argument(metavar="ENTRY", min=1, max=2**63 - 1, help="Entry, as listed by `gig month export --by-job`."),
    ],
    reason: options.Reason,
) -> None:
    """Reverse an incorrect payment, write-off or netting entry. The amount becomes outstanding again."""
    with server.client() as client:
        client.call(pb.ReverseEntryRequest(person_id=person, sequence=entry, reason=reason))
    typer.echo(f"Reversed entry {entry}.")


def _print_wages(month: pb.GetMonthResponse) -> None:
    title = f"{month.month}: wages, for payroll"
    number_columns = (Column(header, justify="right") for header in ("hours", "gross wages", "shifts to check"))
    table = Table("id", "name", *number_columns, title=title, title_justify="left", box=None)

    for wage in month.wages:
        hours = f"{wage.worked.seconds / 3600:.2f}"
        gross = money.format_money(wage.gross_minor_units, month.currency_code)
        table.add_row(wage.person_id, wage.display_name, hours, gross, str(wage.shifts_to_check or ""))
    print_table(table)


def _print_periods(
    month: pb.GetMonthResponse,
    account: pb.Account.ValueType,
    periods: Sequence[pb.Period],
    zone: tzinfo,
) -> None:
    """Print a table of the periods that belong to ``account``."""
    periods = [period for period in periods if period.account == account]
    is_client = account == pb.ACCOUNT_CLIENT
    # Show the "paid at once" column only if it is non-zero for some period.
    has_paid_at_once = any(period.amounts.paid_at_once for period in periods)

    title = f"{month.month}: {_TITLES[account]}"
    headers = ["jobs", "total", "tax on all fares" if is_client else "held", "open"]
    if has_paid_at_once:
        headers.insert(1, "paid at once")
    number_columns = (Column(header, justify="right", no_wrap=True) for header in headers)
    table = Table("id", "name", *number_columns, "settled", title=title, title_justify="left", box=None)

    for period in periods:
        amounts = [period.amounts.total, period.amounts.tax if is_client else period.amounts.held, period.amounts.open]
        if has_paid_at_once:
            amounts.insert(0, -period.amounts.paid_at_once)
        cells = [money.format_money(amount, month.currency_code) for amount in amounts]
        settle_day = f"{period.settle_time.ToDatetime(zone):%Y-%m-%d}" if period.settle_sequence else ""
        table.add_row(period.person_id, period.display_name, str(period.jobs), *cells, settle_day)
    print_table(table)

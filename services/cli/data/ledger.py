"""`gig ledger`: check that a market's ledger balances."""

import json
from collections.abc import Mapping

import typer
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.formatting import pluralise
from dispatcher.ledger.ledger_check import LedgerCheck
from dispatcher.log.verification import MAX_LISTED_VIOLATIONS
from services.cli import options
from services.cli.failures import report_violations
from services.cli.output import print_table
from services.cli.stored_log import format_log_name, read_log_events
from services.runtime.settings import Settings

ledger_app = typer.Typer(help="Check that every ledger entry balances; report any that doesn't.", no_args_is_help=True)


@ledger_app.command()
@options.with_stored_log()
async def check(settings: Settings, source: options.LogFile = None, as_json: options.Json = False) -> None:
    """Verify the ledger entries for every event in a log.

    Each event must sum to zero across the client, courier, reviewer, platform and tax accounts. Completed jobs must
    charge the quoted fare and pay the offered amount, and tips must reach the courier in full. Exits with code 1 if any
    amount is wrong.
    """
    ledger = LedgerCheck()
    violations: list[str] = []
    async for event in read_log_events(source, settings, "checking"):
        violations.extend(ledger.check(event))

    if as_json:
        owed_to_people, owed_by_people = _sum_open_balances(ledger)
        summary = {
            "events": ledger.events,
            "postings": ledger.postings,
            "workers": len(ledger.workers),
            "refunded": ledger.refunded,
            "held": ledger.held.total(),
            "open_accounts": sum(map(len, ledger.balances.values())),
            "owed_to_people": owed_to_people,
            "owed_by_people": owed_by_people,
            "accounts": dict(ledger.accounts),
            "lines": dict(ledger.lines),
            "currency": ledger.currency,
            "faults": len(violations),
            "first_faults": violations[:MAX_LISTED_VIOLATIONS],
        }
        print(json.dumps(summary))
    else:
        postings = pluralise(ledger.postings, "posting")
        events = pluralise(ledger.events, "event")
        workers = pluralise(len(ledger.workers), "worker")
        typer.echo(f"{format_log_name(source, settings)}: {postings} in {events}, for {workers}")
        _print_ledger(ledger)

    report_violations(violations[:MAX_LISTED_VIOLATIONS], len(violations), "amounts are wrong")


def _sum_open_balances(ledger: LedgerCheck) -> tuple[int, int]:
    """Return the totals owed by the platform and owed to the platform, in minor units."""
    balances = [account.balance.minor_units for accounts in ledger.balances.values() for account in accounts.values()]
    owed_to_people = sum(amount for amount in balances if amount > 0)
    owed_by_people = -sum(amount for amount in balances if amount < 0)
    return owed_to_people, owed_by_people


def _print_ledger(ledger: LedgerCheck) -> None:
    accounts = _build_table("account", ledger.accounts, ledger.currency)
    accounts.add_section()
    accounts.add_row("total", money.format_money(sum(ledger.accounts.values()), ledger.currency))

    owed_to_people, owed_by_people = _sum_open_balances(ledger)
    other_sums = {
        "refunds to clients": ledger.refunded,
        "held or refused by a review": ledger.held.total(),
        "open: owed to people": owed_to_people,
        "open: owed by people": owed_by_people,
    }
    for name, amount in other_sums.items():
        if amount:
            accounts.add_row(name, money.format_money(amount, ledger.currency))

    print_table(accounts)
    print_table(_build_table("pay line", ledger.lines, ledger.currency))


def _build_table(header: str, sums: Mapping[str, int], currency: str) -> Table:
    table = Table(header, Column("sum", justify="right"))
    for name, amount in sorted(sums.items()):
        table.add_row(name, money.format_money(amount, currency))
    return table

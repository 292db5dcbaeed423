"""`gig account`: list open accounts, and settle or release them."""

from __future__ import annotations

from itertools import islice
from typing import Annotated

import typer
from rich.table import Column, Table

from dispatcher.core.formatting import choice_text, moment_text
from dispatcher.core.times import micros
from dispatcher.money.accounts import balance_text
from gig.v1 import types_pb2 as types_pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.failures import USAGE, fail
from services.cli.operate import finding
from services.cli.operate.interventions import Desk, by_operator, minor_units
from services.cli.output import print_table
from services.runtime.settings import Settings

account_app = typer.Typer(help="List open accounts, and settle or release them.")

Person = Annotated[str, typer.Argument(metavar="PERSON", help="Id of a client, courier or reviewer.")]
Reference = Annotated[str, typer.Option(help="The number of the payment, invoice or receipt.")]
Amount = Annotated[
    str | None, typer.Option(help="An amount such as 12.50, without a sign.", show_default="the whole balance")
]


@account_app.command("list")
@options.with_server()
def list_accounts(
    settings: Settings,
    limit: finding.Limit = 50,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """List the people who owe money or are owed money, the oldest account first."""
    with RunningServer(target, token, tls_ca, settings).client("operator", operator) as client:
        accounts, time_zone = list(islice(client.open_accounts(), limit)), client.time_zone()
    if as_json:
        finding.print_json("accounts", accounts)
        return
    if not accounts:
        typer.echo("No account is open.")
        return
    table = Table(Column("person", no_wrap=True), "role", "balance", "open since", "erasure due")
    for one in accounts:
        role, since = choice_text(types_pb.Account, one.account), moment_text(micros(one.open_time), time_zone)
        due_us = micros(one.postponed_erasure.due_time)
        table.add_row(one.person_id, role, balance_text(one), since, moment_text(due_us, time_zone) if due_us else "")
    print_table(table)


@account_app.command()
@by_operator
def settle(desk: Desk, person: Person, reference: Reference, amount: Amount = None) -> None:
    """Record that a person has paid what they owe, or that you have paid what they are owed."""
    _settle(desk, person, reference, amount, release=False)


@account_app.command()
@by_operator
def release(desk: Desk, person: Person, amount: Amount = None) -> None:
    """Write a balance off: nobody pays it."""
    _settle(desk, person, "", amount, release=True)


def _settle(desk: Desk, person: str, reference: str, amount: str | None, *, release: bool) -> None:
    with desk.client() as client:
        units = 0 if amount is None else minor_units("--amount", amount, client.policy().policy.currency_code)
        if units < 0:
            fail("--amount: must be above 0: the balance decides who pays", USAGE)
        response = client.settle_account(person, reference, desk.reason, units, release=release)
    typer.echo(f"{person} {balance_text(response.account)} now (decision {response.decision_id})")

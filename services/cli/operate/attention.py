"""`gig attention`: list what needs an operator's attention."""

from __future__ import annotations

from itertools import islice

import typer
from rich.table import Column, Table

from dispatcher.core.formatting import choice_text, moment_text
from dispatcher.core.times import micros
from gig.v1 import oversight_service_pb2 as pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.operate import finding
from services.cli.output import print_table
from services.runtime.settings import Settings


@options.with_server()
def attention(
    settings: Settings,
    limit: finding.Limit = 50,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """List what needs an operator's attention, the most urgent first, and what to do."""
    server = RunningServer(target, token, tls_ca, settings)
    with server.client("operator", operator) as caller:
        items, time_zone = list(islice(caller.attention(), limit)), caller.time_zone()
    if as_json:
        finding.print_json("items", items)
        return
    if not items:
        typer.echo("Nothing needs attention.")
        return
    table = Table(Column("kind", no_wrap=True), "since", "what to do")
    for item in items:
        table.add_row(
            choice_text(pb.AttentionKind, item.kind), moment_text(micros(item.since), time_zone), item.sentence
        )
    print_table(table)

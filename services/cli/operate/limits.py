"""`gig limits`: show, set and reset the limits of one client on a running server."""

from __future__ import annotations

import json
from typing import Annotated

import typer
from google.protobuf.json_format import MessageToDict
from rich.table import Table

from gig.v1 import operations_service_pb2 as operations_pb
from gig.v1 import policy_pb2 as policy_pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.failures import USAGE, fail
from services.cli.operate import finding
from services.cli.operate.interventions import LARGEST, Desk, by_operator
from services.cli.output import print_table
from services.runtime.settings import Settings

limits_app = typer.Typer(help="Show, raise or reset the limits of a client.", no_args_is_help=True)

ClientId = Annotated[str, typer.Argument(metavar="CLIENT", help="Id of the client.", show_default=False)]
OpenJobs = Annotated[int | None, typer.Option(min=1, max=LARGEST, help="Placed jobs that have not ended.")]
OpenQuotes = Annotated[int | None, typer.Option(min=1, max=LARGEST, help="Quotes that have not expired.")]
Series = Annotated[int | None, typer.Option(min=1, max=LARGEST, help="Active series of jobs.")]
FreeCancellations = Annotated[int | None, typer.Option(min=0, max=LARGEST, help="Recent uses of the grace period.")]
TrustedJobs = Annotated[int | None, typer.Option(min=1, max=LARGEST, help="Waiting jobs that count in full at once.")]


@limits_app.command()
@options.with_server()
def show(
    settings: Settings,
    client_id: ClientId,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Show the limits of a client, and who has set each."""
    with RunningServer(target, token, tls_ca, settings).client("operator", operator) as client:
        status = client.client_limits(client_id)
    if as_json:
        shown = MessageToDict(status, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
        print(json.dumps(shown))
    else:
        _print(status)


@limits_app.command("set")
@by_operator
def set_limits(
    desk: Desk,
    client_id: ClientId,
    open_jobs: OpenJobs = None,
    open_quotes: OpenQuotes = None,
    series: Series = None,
    free_cancellations: FreeCancellations = None,
    trusted_jobs: TrustedJobs = None,
) -> None:
    """Set limits for one client. The others stay as they are."""
    limits = policy_pb.ClientLimits(
        open_jobs=open_jobs,
        open_quotes=open_quotes,
        series=series,
        free_cancellations=free_cancellations,
        trusted_jobs=trusted_jobs,
    )
    if not limits.ListFields():
        fail("name at least one limit, such as --open-jobs 500", USAGE)
    with desk.client() as client:
        _print(client.set_client_limits(client_id, limits, desk.reason))


@limits_app.command()
@by_operator
def reset(desk: Desk, client_id: ClientId) -> None:
    """Let the limits of the policy apply to a client again."""
    with desk.client() as client:
        _print(client.reset_client_limits(client_id, desk.reason))


def _print(status: operations_pb.ClientLimitStatus) -> None:
    table = Table("limit", "value", "set by", box=None, caption=f"Open jobs now: {status.open_job_count}")
    own = {field.name for field, _ in status.own_limits.ListFields()}
    for field, value in status.limits.ListFields():
        table.add_row(field.name, str(value), "an operator" if field.name in own else "the policy")
    print_table(table)

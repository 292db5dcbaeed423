"""`gig job list` and `gig job show`."""

from __future__ import annotations

from itertools import islice
from typing import Annotated

import typer
from rich.table import Column, Table

from dispatcher.formatting import choice_text, duration_text, moment_text
from dispatcher.times import micros
from gig.v1 import job_pb2 as job_pb
from gig.v1 import operations_lists_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from services.cli import finding, options
from services.cli.job_status import sentences_about
from services.cli.server import ADDRESS, RunningServer, Target, Token
from services.cli.tables import print_table
from services.runtime.settings import Settings

States = Annotated[
    list[str] | None, typer.Option("--state", help="State of the job, such as queued. Repeatable.", show_default="all")
]
JobId = Annotated[str, typer.Argument(metavar="JOB", help="Id of the job.")]


@options.with_server()
def list_jobs(
    settings: Settings,
    text: finding.Text = "",
    state: States = None,
    zone: finding.Zone = "",
    vehicle: finding.Vehicle = "",
    courier: Annotated[str, typer.Option(help="Id of the courier.", show_default=False)] = "",
    client: Annotated[str, typer.Option(help="Id of the client.", show_default=False)] = "",
    vendor: Annotated[str, typer.Option(help="Id of the vendor.", show_default=False)] = "",
    since: finding.Since = None,
    until: finding.Until = None,
    late: finding.Late = False,
    lost_contact: finding.LostContact = False,
    limit: finding.Limit = 50,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """List and search jobs: first those in progress, the most urgent first, then those that have ended."""
    wanted = pb.JobFilter(
        states=[finding.value_of(job_pb.JobState, "--state", name) for name in state or ()],
        zone=zone,
        vehicle_type=finding.value_of(types_pb.VehicleType, "--vehicle", vehicle),
        courier_id=courier,
        client_id=client,
        vendor_id=vendor,
        start_time=finding.moment(since),
        end_time=finding.moment(until),
        late=late,
        lost_contact=lost_contact,
        text=text,
    )
    server = RunningServer(target, token, tls_ca, settings)
    with server.client("operator", finding.operator_id(operator)) as caller:
        jobs = list(islice(caller.find_jobs(wanted), limit))
        now_us = micros(caller.market().time)
    if as_json:
        finding.print_json("jobs", jobs)
        return
    table = Table(Column("job", no_wrap=True), "state", "placed", "late", "client", "courier", "from", "to")
    for job in jobs:
        table.add_row(
            job.job_id,
            choice_text(job_pb.JobState, job.state),
            moment_text(micros(job.place_time)),
            _lateness(job, now_us),
            job.client_id,
            job.courier_id,
            job.spec.pickup.label,
            job.spec.dropoff.label,
        )
    print_table(table)


@options.with_server()
def show_job(
    job_id: JobId,
    settings: Settings,
    limit: finding.Limit = 500,
    operator: finding.Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Show what happened to a job, when, why and by whom."""
    server = RunningServer(target, token, tls_ca, settings)
    with server.client("operator", finding.operator_id(operator)) as caller:
        job, history = caller.job(job_id), caller.history_of_job(job_id)
        if as_json:
            finding.print_json("history", islice(history, limit), job=finding.as_data(job))
            return
        courier = f", courier {job.courier_id}" if job.courier_id else ""
        typer.echo(f"Job {job.job_id}: {choice_text(job_pb.JobState, job.state)}, client {job.client_id}{courier}")
        for sentence in sentences_about(job):
            typer.echo(sentence)
        finding.print_history(history, limit)


def _lateness(job: job_pb.Job, now_us: int) -> str:
    """Return how much later than promised a job is or ended; empty if it is not late."""
    end_us = micros(job.end_time) if job.HasField("end_time") else now_us
    late_us = end_us - micros(job.promise_time) if job.HasField("promise_time") else 0
    return duration_text(late_us) if late_us > 0 else ""

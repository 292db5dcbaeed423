"""`gig job`: place, find and cancel jobs on a running server."""

import json
from collections.abc import Iterator
from contextlib import suppress
from datetime import tzinfo
from itertools import islice
from typing import Annotated

import typer
from google.protobuf.json_format import MessageToDict
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.formatting import format_choice, format_duration, format_moment, pluralise
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.languages.quantities import describe_trip_estimate
from dispatcher.market.job_model.stops import (
    FIRST,
    due_pickup_us,
    format_stop_name,
    get_dropoff,
    get_route,
    has_ready_time,
    is_ready_time_estimated,
    ready_us,
)
from gig.client import WrongState
from gig.v1 import pb
from services.cli import options
from services.cli.connection import RunningServer, to_command_terms, with_server
from services.cli.failures import FAILED, USAGE, fail, report_violations, warn
from services.cli.operate import lookups
from services.cli.operate.lookups import describe_reservation_and_change
from services.cli.output import print_table

job_app = typer.Typer(help="Place, import, find, cancel or track jobs.", no_args_is_help=True)

# --- Search

States = Annotated[
    list[str] | None, typer.Option("--state", help="Job state, such as queued. Repeatable.", show_default="all")
]
JobId = Annotated[str, typer.Argument(metavar="JOB", help="Job number or ID.")]


@job_app.command("list")
@with_server
def list_jobs(
    server: RunningServer,
    text: lookups.Text = "",
    state: States = None,
    zone: lookups.Zone = "",
    courier: Annotated[str, typer.Option(help="Courier ID.", show_default=False)] = "",
    client: Annotated[str, typer.Option(help="Client ID.", show_default=False)] = "",
    late: Annotated[bool, typer.Option("--late", help="Only jobs that are later than promised.")] = False,
    limit: lookups.Limit = 50,
    as_json: options.Json = False,
) -> None:
    """List or search jobs. Active jobs are listed first, in order of urgency, followed by finished jobs."""
    job_filter = pb.JobFilter(
        states=[lookups.parse_enum_option(pb.JobState, "--state", name) for name in state or ()],
        zone=zone,
        courier_id=courier,
        client_id=client,
        late=late,
        text=text,
    )
    with server.client() as caller:
        time_zone = caller.time_zone()
        jobs = list(islice(caller.find_jobs(job_filter), limit))
        now_us = timestamp_us(caller.market().time)
        courier_ids = () if as_json else {job.courier_id for job in jobs if job.courier_id}
        names = {courier_id: caller.profile(courier_id).display_name for courier_id in courier_ids}

    if as_json:
        lookups.print_json("jobs", jobs)
        return

    table = Table(Column("job", no_wrap=True), "state", "placed", "late", "client", "courier", "from", "to")
    for job in jobs:
        table.add_row(
            f"#{job.number}",
            _format_state(job, time_zone),
            format_moment(timestamp_us(job.place_time), time_zone),
            _format_lateness(job, now_us),
            job.client_name or job.client_id,
            names.get(job.courier_id) or job.courier_id,
            lookups.format_place(job.stops[FIRST].place),
            lookups.format_place(get_dropoff(job).place),
        )
    print_table(table)


@job_app.command("show")
@with_server
def show_job(
    job_id: JobId,
    server: RunningServer,
    limit: lookups.Limit = 500,
    as_json: options.Json = False,
) -> None:
    """Show a job's stops and history, including when and why each change was made and who made it."""
    with server.client() as caller:
        job_id = lookups.resolve_job_id(caller, job_id)
        job = caller.job(job_id)
        history = caller.history_of_job(job_id)

        if as_json:
            lookups.print_json("history", islice(history, limit), job=lookups.to_dict(job))
            return

        time_zone = caller.time_zone()
        courier = f", courier {job.courier_id}" if job.courier_id else ""
        typer.echo(f"Job {job.job_id}: {format_choice(pb.JobState, job.state)}, client {job.client_id}{courier}")
        if job.number:
            reference = f", reference {job.reference}" if job.reference else ""
            typer.echo(f"Number {job.number}{reference}")

        print_table(_build_stops_table(job))
        for sentence in (*_describe_terms(job, time_zone), *describe_reservation_and_change(job, time_zone)):
            typer.echo(sentence)
        if job.state == pb.JOB_STATE_QUEUED:
            with suppress(WrongState):  # the job may have just been offered to a courier
                typer.echo(caller.call(pb.ExplainWaitRequest(job_id=job_id)).sentence)

        lookups.print_history(history, limit, time_zone)


def _build_stops_table(job: pb.Job) -> Table:
    table = Table("stop", "purpose", "state", "name", "address", box=None)
    for stop in job.stops:
        table.add_row(
            str(stop.stop_id),
            format_choice(pb.StopPurpose, stop.purpose),
            format_choice(pb.StopState, stop.state),
            stop.details.contact_name,
            lookups.format_place(stop.place),
        )
    return table


def _describe_terms(job: pb.Job, time_zone: tzinfo) -> Iterator[str]:
    """Yield lines describing each stop's time window, service time and cash on delivery, followed by any estimates."""
    for stop in get_route(job):
        terms = []
        if stop.HasField("after"):
            terms.append(f"from {format_moment(timestamp_us(stop.after), time_zone)}")
        if stop.HasField("before"):
            terms.append(f"by {format_moment(timestamp_us(stop.before), time_zone)}")
            if stop.hard_window:
                terms.append("hard limit")
        if stay_us := duration_us(stop.service_time):
            terms.append(f"stay of {format_duration(stay_us)}")
        if stop.collect_minor_units:
            terms.append(
                f"{money.format_money(stop.collect_minor_units, job.fare.total.currency_code)} cash on delivery"
            )

        if terms:
            yield f"{format_stop_name(stop).capitalize()}: {', '.join(terms)}"

    if has_ready_time(job):
        source = "estimated" if is_ready_time_estimated(job) else "reported"
        yield f"Goods ready: {format_moment(ready_us(job), time_zone)} ({source})"
    if sentence := describe_trip_estimate(job.trip_source):
        yield sentence


def _format_state(job: pb.Job, time_zone: tzinfo) -> str:
    """Format a job's state, including the pickup time if it is scheduled."""
    if job.state == pb.JOB_STATE_SCHEDULED:
        return f"scheduled for {format_moment(due_pickup_us(job), time_zone)}"
    if job.HasField("replaced_by"):
        return f"taken back, see #{job.replaced_by.number}"
    return format_choice(pb.JobState, job.state)


def _format_lateness(job: pb.Job, now_us: int) -> str:
    """Format how far past its promised time a job is or was, or return an empty string if it is not late."""
    if not job.HasField("promise_time"):
        return ""

    end_us = timestamp_us(job.end_time) if job.HasField("end_time") else now_us
    late_us = end_us - timestamp_us(job.promise_time)
    return format_duration(late_us) if late_us > 0 else ""


# --- Cancellation and tracking links

JobIds = Annotated[list[str] | None, typer.Argument(metavar="JOB", help="Job numbers or IDs.", show_default=False)]
Fault = Annotated[
    str, typer.Option(help="Who is at fault: nobody, client, courier or platform. Determines the fee and compensation.")
]


@job_app.command()
@with_server
def cancel(
    server: RunningServer,
    reason: options.Reason,
    job_ids: JobIds = None,
    state: Annotated[list[str] | None, typer.Option(help="Jobs in this state, such as queued. Repeatable.")] = None,
    of_courier: Annotated[str, typer.Option(help="Jobs assigned to this courier.", show_default=False)] = "",
    zone: Annotated[str, typer.Option(help="Jobs with a pickup in this zone.", show_default=False)] = "",
    text: Annotated[str, typer.Option(help="Jobs with this text in an ID or a place.", show_default=False)] = "",
    fault: Fault = "platform",
    preview: options.Preview = False,
    as_json: options.Json = False,
) -> None:
    """Cancel jobs in any state. After pickup, the courier is paid in full and the client pays for completed stops."""
    at_fault = lookups.parse_enum_option(pb.Fault, "--fault", fault)
    states = [lookups.parse_enum_option(pb.JobState, "--state", name) for name in state or ()]
    selection = pb.JobSelection(states=states, courier_id=of_courier or None, zone=zone or None, text=text or None)
    if bool(job_ids) == bool(selection.ListFields()):
        fail("either specify jobs by ID, or select them with --state, --of-courier, --zone or --text", USAGE)

    with server.client(changes=True) as caller:
        response = caller.intervene(
            pb.INTERVENTION_KIND_CANCEL_JOB,
            reason,
            job_ids=[lookups.resolve_job_id(caller, name) for name in job_ids or ()],
            selection=None if job_ids else selection,
            fault=at_fault,
            preview=preview,
        )

    if as_json:
        data = MessageToDict(response, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
        print(json.dumps(data))
    else:
        _print_cancellations(response, preview=preview)

    if response.left_out:
        count = pluralise(response.left_out, "more item")
        warn(f"{count} left: run the command again without the completed items")

    refusals = [f"{result.id}: {to_command_terms(result.error)}" for result in response.results if result.error]
    count = pluralise(len(response.results), "item")
    report_violations(() if as_json else refusals, len(refusals), f"of {count} refused")
    if response.left_out:
        raise typer.Exit(FAILED)


def _print_cancellations(response: pb.InterveneResponse, *, preview: bool) -> None:
    if not response.results:
        typer.echo("Nothing matches.")
    for result in response.results:
        if not result.error:
            typer.echo(f"{result.id}: {' '.join(result.effects) if preview else 'done'}")


@job_app.command()
@with_server
def link(
    job_id: JobId,
    server: RunningServer,
) -> None:
    """Print a link that lets the recipient track and rate a job without signing in."""
    with server.client() as caller:
        typer.echo(caller.tracking_link(lookups.resolve_job_id(caller, job_id)))

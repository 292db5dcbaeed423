"""`gig job place` and `gig job import`: enter orders for a client."""

import shlex
from collections import Counter
from datetime import datetime, tzinfo
from pathlib import Path
from typing import Annotated

import typer
from buf.validate import validate_pb2
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import format_moment, pluralise
from dispatcher.core.messages import find_messages
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.pricing.tariffs import get_default_kind
from gig.client import InvalidRequest, OperatorClient
from gig.client.messages import new_request_id
from gig.v1 import pb
from matching.loads import PASSENGER_FIELDS
from office.imports.cells import tidy
from office.imports.columns import COLUMNS, find_column_by_field
from office.imports.orders import ParseContext, parse_job_spec
from services.cli import options
from services.cli.connection import RunningServer, with_server
from services.cli.failures import FAILED, USAGE, fail
from services.cli.operate import lookups
from services.cli.operate.lookups import format_place, format_price, parse_place
from services.cli.output import print_table, show_progress

Client = Annotated[str, typer.Option(help="ID of the paying client.", show_default=False)]
Kind = Annotated[
    str, typer.Option(help="Job type: ride or delivery.", show_default="delivery, if the market supports it")
]
AcceptApproximate = Annotated[
    bool, typer.Option("--accept-approximate", help="Use the middle of the street for a house that is not on the map.")
]
_PLACE = "an address or LATITUDE,LONGITUDE."
_TIME = "such as 14:30 or 2027-01-05T14:30, in the market's time zone."


def _option(text: str, metavar: str = "TEXT", default: str | bool = False) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(help=text, metavar=metavar, show_default=default)
    return option


@with_server
def place(
    server: RunningServer,
    address: Annotated[str, typer.Argument(help=f"Drop-off location: {_PLACE}", show_default=False)],
    client: Client,
    pickup: Annotated[str, _option(f"Pickup location: {_PLACE}", "PLACE", "the client's usual pickup")] = "",
    stop: Annotated[list[str] | None, _option("A stop before the drop-off. Repeatable.", "PLACE")] = None,
    reference: Annotated[str, _option("The client's own number for the order.")] = "",
    contact: Annotated[str, _option("Name of the recipient or passenger.")] = "",
    phone: Annotated[str, _option("Their phone number.")] = "",
    notes: Annotated[str, _option("Instructions for the courier.")] = "",
    pickup_after: Annotated[str, _option(f"Earliest pickup, {_TIME}", "TIME", "now")] = "",
    pickup_before: Annotated[str, _option("Latest pickup.", "TIME")] = "",
    deliver_after: Annotated[str, _option("Earliest drop-off.", "TIME")] = "",
    deliver_before: Annotated[str, _option("Latest drop-off.", "TIME")] = "",
    parcels: Annotated[str, _option("Number of parcels.", "NUMBER", "1")] = "",
    weight: Annotated[str, _option("Total weight, such as 2.5kg.", "WEIGHT")] = "",
    cash: Annotated[str, _option("Cash to collect at the drop-off, such as 12.50.", "AMOUNT")] = "",
    proof: Annotated[str, _option("Proof of delivery: code, photo or signature.", "KIND")] = "",
    goods: Annotated[
        str, _option("meal, express (ready and urgent) or parcel (in a tour).", "KIND", default="as usual")
    ] = "",
    kind: Kind = "",
    accept_approximate: AcceptApproximate = False,
    preview: Annotated[bool, typer.Option("--preview", help="Show the price without placing the job.")] = False,
    as_json: options.Json = False,
) -> None:
    """Place a job on behalf of a client. The event log records that you entered it."""
    # The options have the same names as the `gig job import` columns, so they can be parsed as a spreadsheet row.
    cells = {key: text for key, text in locals().items() if key in COLUMNS and text}

    with server.client(changes=True) as operator:
        _check_client_id(operator, client)
        policy = operator.policy().policy
        zone = operator.time_zone()
        context = ParseContext(zone, policy.currency_code, timestamp_us(operator.market().time))
        try:
            job_kind = lookups.parse_enum_option(pb.JobKind, "--kind", kind) or get_default_kind(policy)
            spec = parse_job_spec(cells, job_kind, context)
        except InvalidField as error:
            fail(f"{_get_option_name(error.field)}: {error.description}", USAGE)

        spec.stops.extend(pb.Stop(place=parse_place(text, "--stop")) for text in stop or ())
        for stop_place in find_messages(spec, pb.Place):
            stop_place.approximate = accept_approximate and bool(stop_place.address)
        if not pickup:
            spec.pickup.CopyFrom(operator.profile(client).place)
            if not spec.pickup.HasField("position"):
                fail(f"--pickup is required, because the client {client!r} has no default pickup", USAGE)

        try:
            if preview:
                result = operator.call(pb.QuoteJobRequest(client_id=client, spec=spec)).quote
            else:
                result = operator.call(pb.PlaceJobRequest(client_id=client, spec=spec)).job
        except InvalidRequest as error:
            errors = (
                f"{_get_option_name(find_column_by_field(path) or path)}: {text}" for path, text in error.fields.items()
            )
            fail("; ".join(errors) or error.message, USAGE)

    if as_json:
        lookups.print_json("quotes" if preview else "jobs", [result])
    elif isinstance(result, pb.Quote):
        typer.echo(f"The job would cost {format_price(result.fare.total)}.")
    else:
        places = f"from {format_place(result.stops[0].place)} to {format_place(result.stops[-1].place)}"
        typer.echo(f"Placed job {result.number} ({result.job_id}) {places}, for {format_price(result.fare.total)}.")


def _check_client_id(operator: OperatorClient, client_id: str) -> None:
    """Exit if --client is a client's name rather than an ID, because that would bill a new account."""
    profiles = operator.call(pb.ListProfilesRequest(role="client", text=client_id, page_size=500)).profiles
    matches = [profile.person_id for profile in profiles if tidy(profile.display_name) == tidy(client_id)]
    if matches and all(profile.person_id != client_id for profile in profiles):
        fail(f"--client: {client_id!r} is a client's name; use the ID {' or '.join(matches)}", USAGE)


def _get_option_name(key: str) -> str:
    """Return the option name that corresponds to a COLUMNS key or request field."""
    if key.startswith("spec.stops"):
        return "--stop"

    special_names = {"address": "ADDRESS", "client_id": "--client", "spec.kind": "--kind"}
    if key in special_names:
        return special_names[key]
    return f"--{key.replace('_', '-')}" if key in COLUMNS else key


@with_server
def import_jobs(
    server: RunningServer,
    file: Annotated[Path, typer.Argument(help="A CSV or XLSX file.", exists=True, dir_okay=False, show_default=False)],
    client: Client,
    kind: Kind = "",
    pickup: Annotated[
        str, _option(f"Pickup for rows without one: {_PLACE}", "PLACE", "the client's usual pickup")
    ] = "",
    column: Annotated[list[str] | None, _option("Column mapping, such as Due=cash. Repeatable.", "NAME=KIND")] = None,
    deliver: Annotated[list[str] | None, _option("A status of orders to deliver. Repeatable.", "STATUS")] = None,
    skip: Annotated[list[str] | None, _option("A status of orders to skip. Repeatable.", "STATUS")] = None,
    preview: options.Preview = False,
    apply_changes: Annotated[
        bool, typer.Option("--apply-changes", help="Update jobs whose rows have changed.")
    ] = False,
    repeat: Annotated[
        bool, typer.Option("--repeat", help="Treat a reference reused on another day as a new order.")
    ] = False,
    accept_approximate: AcceptApproximate = False,
    as_json: options.Json = False,
) -> None:
    """Place a job for each row of a spreadsheet. Previously imported rows are compared with the existing jobs.

    The first row must contain the column names. Only address is required; the optional columns are reference, pickup,
    contact, phone, notes, date, pickup from, pickup by, deliver from, deliver by, parcels, weight, goods, cash, proof
    and client. Exits with code 1 if any row has an error.
    """
    _check_file_size(file)
    request = pb.ImportJobsRequest(
        request_id=new_request_id(),
        client_id=client,
        content=file.read_bytes(),
        preview=preview,
        apply_changes=apply_changes,
        repeat_orders=repeat,
        accept_approximate=accept_approximate,
        kind=lookups.parse_enum_option(pb.JobKind, "--kind", kind),
    )
    if pickup:
        request.default_pickup.CopyFrom(parse_place(pickup, "--pickup"))
        request.default_pickup.approximate = accept_approximate and bool(request.default_pickup.address)
    for mapping in column or ():
        heading, _, key = mapping.rpartition("=")
        request.columns.add(heading=heading, column=key)
    if both := {*map(tidy, deliver or ())} & {*map(tidy, skip or ())}:
        fail(f"--deliver and --skip both name the status {min(both)!r}", USAGE)
    for texts, is_open in (deliver, True), (skip, False):
        request.statuses.extend(pb.StatusMeaning(text=text, is_open=is_open) for text in texts or ())

    response = pb.ImportJobsResponse()
    with server.client(changes=True) as operator:
        _check_client_id(operator, client)
        zone = operator.time_zone()
        try:
            with show_progress("Checking" if preview else "Importing", 100, every=1) as report:
                while request.page_token or not response.rows:
                    page = operator.call(request)
                    request.page_token = page.next_page_token
                    response.rows.extend(page.rows)
                    response.ignored_columns[:] = page.ignored_columns
                    response.suggested_cash_heading = page.suggested_cash_heading
                    response.columns.extend(
                        column
                        for column in page.columns
                        if column.column in page.guessed_columns and not page.next_page_token
                    )
                    report(min(100, 100 * len(response.rows) // page.total_rows))
        except InvalidRequest as error:
            names = {"content": str(file), "columns": "--column", "client_id": "--client", "default_pickup": "--pickup"}
            names["default_pickup.address"] = "--pickup"
            fail("; ".join(f"{names.get(path, path)}: {text}" for path, text in error.fields.items()), USAGE)

    if as_json:
        lookups.print_json("rows", response.rows, ignored_columns=list(response.ignored_columns))
    else:
        _print_import(response, zone)

    if any(row.HasField("error") for row in response.rows):
        raise typer.Exit(FAILED)


def _check_file_size(file: Path) -> None:
    """Exit if the file is too large to import. Sending a very large one would only give a transport error."""
    options = pb.ImportJobsRequest.DESCRIPTOR.fields_by_name["content"].GetOptions()
    rules = options.Extensions[validate_pb2.field]
    if file.stat().st_size > rules.bytes.max_len:
        fail(f"{file} is larger than {rules.bytes.max_len // 1024} KiB: split it, or delete unused columns", USAGE)


_STATUSES = {
    pb.IMPORT_STATUS_NEW: "new",
    pb.IMPORT_STATUS_PLACED: "placed",
    pb.IMPORT_STATUS_ALREADY_IMPORTED: "already imported",
    pb.IMPORT_STATUS_DIFFERS: "different",
    pb.IMPORT_STATUS_CHANGED: "changed",
    pb.IMPORT_STATUS_CHANGE_ASKED: "waiting for the courier",
    pb.IMPORT_STATUS_ERROR: "not placed",
    pb.IMPORT_STATUS_SKIPPED: "hidden and skipped",
    pb.IMPORT_STATUS_MISSING: "no longer in the file",
    pb.IMPORT_STATUS_CANCELLED: "cancelled in the file",
    pb.IMPORT_STATUS_CLOSED: "skipped by status",
}


def _print_import(result: pb.ImportJobsResponse, zone: tzinfo) -> None:
    table = Table(Column("row", justify="right"), "reference", "to", "read as", "price", "job", "result", box=None)
    for row in result.rows:
        outcome = _STATUSES[row.status]
        if row.status == pb.IMPORT_STATUS_CLOSED:
            outcome = f"skipped: {row.status_text}"
        if any(match.approximate for match in row.matches):
            outcome += ", approximate"
        table.add_row(
            str(row.row or ""),
            row.spec.reference,
            format_place(row.spec.dropoff),
            _format_times_and_amounts(row, zone) if row.HasField("fare") else "",
            format_price(row.fare) if row.HasField("fare") else "",
            str(row.number or ""),
            outcome,
        )
    print_table(table)

    for row in result.rows:
        _print_row_notes(row, zone)

    counts = Counter(row.status for row in result.rows)
    summary = ", ".join(f"{counts[status]} {name}" for status, name in _STATUSES.items() if counts[status])
    typer.echo(f"{pluralise(sum(bool(row.row) for row in result.rows), 'order')}: {summary}.")
    if counts[pb.IMPORT_STATUS_DIFFERS]:
        typer.echo("To change the jobs that differ, import the file with --apply-changes.")
    if any(row.is_moved and row.status == pb.IMPORT_STATUS_DIFFERS for row in result.rows):
        typer.echo("If the rows with another date are new orders, import the file with --repeat.")
    if counts[pb.IMPORT_STATUS_MISSING]:
        typer.echo("Jobs that are no longer in the file stay, unless you cancel them.")
    if guesses := ", ".join(f"{column.heading}={column.column}" for column in result.columns):
        typer.echo(f"Check these columns, and correct them with --column: {guesses}", err=True)
    if result.ignored_columns:
        typer.echo(f"Unknown columns, not imported: {', '.join(result.ignored_columns)}", err=True)

    for row in result.rows:
        if row.HasField("error"):
            parts = (f"Row {row.row}", row.error.heading, row.error.message)
            typer.echo(": ".join(part for part in parts if part), err=True)
    reasons = {row.error.reason for row in result.rows}
    if "STATUS_UNKNOWN" in reasons:
        typer.echo("Answer once for each unknown status, with --deliver STATUS or --skip STATUS.", err=True)
    if "NO_CASH" in reasons and result.suggested_cash_heading:
        option = shlex.quote(f"{result.suggested_cash_heading}=cash")
        typer.echo(f"To collect that amount for orders paid on delivery only, add --column {option}", err=True)
    if any(row.error.has_approximate_match for row in result.rows):
        typer.echo("To accept all approximate positions, import the file with --accept-approximate.", err=True)
    if counts[pb.IMPORT_STATUS_ERROR]:
        typer.echo("Correct these rows and import the file again. No row is placed twice.", err=True)


def _print_row_notes(row: pb.ImportedRow, zone: tzinfo) -> None:
    """Print how a row differs from the existing job, and any addresses that the geocoder did not match exactly."""
    if row.status == pb.IMPORT_STATUS_CANCELLED and row.job_state == lifecycle.PICKED_UP:
        typer.echo(f"Row {row.row}: job #{row.number} has already been picked up.")
    elif row.status_text and row.job_id and row.job_state not in (*lifecycle.TERMINAL, lifecycle.PICKED_UP):
        command = f"gig job cancel {row.number} --fault client --reason TEXT --operator ID"
        typer.echo(
            f'Row {row.row}: job #{row.number} is still booked, but the file says "{row.status_text}". '
            f"To cancel it, run: {command}"
        )

    for difference in row.differences:
        old = _format_value(difference.field, difference.old, row.fare.currency_code, zone)
        new = _format_value(difference.field, difference.new, row.fare.currency_code, zone)
        typer.echo(f'Row {row.row}: {difference.field.replace("_", " ")}: "{old}" in the job, "{new}" in the file.')

    for match in row.matches:
        if match.approximate:
            typer.echo(f'Row {row.row}: house "{match.text}" is not on the map. The job uses {match.found}.')
        elif match.text != match.found:
            typer.echo(f'Row {row.row}: "{match.text}" is {match.found}.')


def _format_times_and_amounts(row: pb.ImportedRow, zone: tzinfo) -> str:
    """Format a row's times and amounts, one per line."""
    spec = row.spec
    lines = []
    for name in ("pickup_after", "pickup_before", "dropoff_after", "dropoff_before"):
        if spec.HasField(name):
            time = format_moment(timestamp_us(getattr(spec, name)), zone)
            lines.append(f"{name.replace('_', ' ')} {time}")

    if spec.collect_minor_units:
        lines.append(f"cash {money.format_money(spec.collect_minor_units, row.fare.currency_code)}")
    lines += [f"{name} {getattr(spec.load, name)}" for name in PASSENGER_FIELDS if getattr(spec.load, name)]
    if spec.load.weight_grams:
        lines.append(f"{spec.load.weight_grams / 1000:g} kg")
    return "\n".join(lines)


def _format_value(key: str, text: str, currency_code: str, zone: tzinfo) -> str:
    """Format a RowDifference value for display."""
    if key == "cash":
        return money.format_money(int(text), currency_code)
    if text and key.endswith(("_after", "_before")):
        return f"{datetime.fromisoformat(text).astimezone(zone):%Y-%m-%d %H:%M}"
    return f"{int(text) / 1000:g} kg" if key == "weight" else text

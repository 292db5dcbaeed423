"""Shared search options and output formatting for job and courier histories and pending changes."""

import json
import re
from collections.abc import Iterable, Mapping
from datetime import tzinfo
from itertools import islice
from typing import Annotated, Any

import typer
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from dispatcher.core import money
from dispatcher.core.formatting import format_moment
from dispatcher.core.messages import value_names
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model.stops import due_pickup_us
from gig.client import OperatorClient
from gig.v1 import pb
from services.cli.failures import FAILED, USAGE, fail

Text = Annotated[
    str,
    typer.Argument(help="Full or partial ID, job number or free text to search for.", show_default="everything"),
]
Limit = Annotated[int, typer.Option(min=1, max=100_000, help="Maximum number of rows.")]
Zone = Annotated[str, typer.Option(help="Zone name.", show_default=False)]


def parse_enum_option(enum: Any, option: str, name: str) -> Any:
    """Return the enum value with this short name, or 0 if the name is empty. Exit if the name is unknown."""
    values = {short_name: number for number, short_name in value_names(enum).items() if number}
    if name and name not in values:
        fail(f"{option}: unknown value {name!r}; known values: {', '.join(values)}", USAGE)
    return values.get(name, 0)


def parse_place(text: str, option: str) -> pb.Place:
    """Parse an option as an address if it contains a letter, and as latitude and longitude otherwise."""
    if any(character.isalpha() for character in text):
        return pb.Place(address=text)

    try:
        latitude, longitude = map(float, text.split(","))
    except ValueError:
        fail(f"{option}: invalid position {text!r}: use latitude,longitude in degrees, such as 40.75,-73.98", USAGE)
    return pb.Place(position=pb.Position(latitude=latitude, longitude=longitude))


def resolve_job_id(client: OperatorClient, name: str) -> str:
    """Resolve a job ID or job number to an ID. Exit if there is no job with that number."""
    if not re.fullmatch("#?[0-9]{1,10}", name):
        return name

    jobs = list(client.find_jobs(pb.JobFilter(text=f"#{name.lstrip('#')}")))
    if not jobs:
        fail(f"there is no job with the number {name}: see `gig job list`", FAILED)
    return jobs[0].job_id


def format_price(amount: pb.Money) -> str:
    return money.format_money(amount.minor_units, amount.currency_code)


def print_json(name: str, records: Iterable[Message], **extra_fields: Any) -> None:
    """Print a JSON object with the messages listed under the key ``name``, plus any extra fields."""
    print(json.dumps({**extra_fields, name: [to_dict(record) for record in records]}))


def to_dict(record: Message) -> Mapping[str, Any]:
    """Convert a message to a JSON-serialisable dict, keeping the protobuf field names."""
    return MessageToDict(record, preserving_proto_field_name=True)


def print_history(entries: Iterable[pb.TimelineEntry], limit: int, time_zone: tzinfo) -> None:
    """Print the ``limit`` most recent history entries in chronological order."""
    for entry in reversed(list(islice(entries, limit))):
        typer.echo(f"{format_moment(timestamp_us(entry.time), time_zone)}  {entry.sentence}")


_RESERVATIONS = {
    pb.RESERVATION_STATE_OFFERED: "Courier {courier} can reserve {job} until {next}.",
    pb.RESERVATION_STATE_AGREED: "Courier {courier} has reserved {job}, and is asked to confirm at {next}.",
    pb.RESERVATION_STATE_CONFIRMING: "Courier {courier} has reserved {job}, and must confirm by {next}.",
    pb.RESERVATION_STATE_CONFIRMED: "Courier {courier} has reserved {job}, and has confirmed it.",
}


def describe_reservation_and_change(job: pb.Job, time_zone: tzinfo) -> list[str]:
    """Describe the job's reservation and pending change, if any, in one sentence each."""
    sentences = []

    reservation = job.reservation
    if template := _RESERVATIONS.get(reservation.state):
        pickup_time = format_moment(due_pickup_us(job), time_zone)
        next_time = format_moment(timestamp_us(reservation.next_time), time_zone)
        name = f"job {job.job_id} (pickup at {pickup_time})"
        sentences.append(template.format(courier=reservation.courier_id, job=name, next=next_time))

    change = job.change
    if change.state == pb.JOB_CHANGE_STATE_ASKED:
        old_pay = format_price(change.before.pay.total)
        new_pay = format_price(change.after.pay.total)
        sentences.append(
            f"Courier {change.courier_id} can answer a change of job {job.job_id} until "
            f"{format_moment(timestamp_us(change.expire_time), time_zone)}: pay {new_pay} instead of {old_pay}."
        )

    return sentences


def format_place(place: pb.Place) -> str:
    """Return a place's name or address, falling back to its coordinates."""
    if name := place.label or place.address:
        return name
    if place.HasField("position"):
        return f"{place.position.latitude:.5f},{place.position.longitude:.5f}"
    return ""

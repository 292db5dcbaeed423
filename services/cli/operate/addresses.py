"""`gig address`: search addresses and name positions on a running server. Also read the places that options name."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import typer
from rich.table import Table

from dispatcher.core.messages import value_name
from gig.v1 import job_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.failures import USAGE, fail
from services.cli.operate import finding
from services.cli.output import print_table
from services.runtime.settings import Settings

address_app = typer.Typer(help="Search addresses, and name positions.", no_args_is_help=True)

POSITION = "LATITUDE,LONGITUDE"
Operator = Annotated[str, typer.Option(help="Your id.", show_default="your login name")]


@address_app.command()
@options.with_server()
def search(
    settings: Settings,
    text: Annotated[str, typer.Argument(help="An address or a name, or its start.", show_default=False)],
    near: Annotated[
        str, typer.Option(metavar=POSITION, help="Prefer results near here.", show_default="the service area")
    ] = "",
    limit: Annotated[int, typer.Option(min=1, max=10, help="Largest number of results.")] = 5,
    operator: Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """List the addresses and places that match a text, the best first."""
    focus = _position(near, "--near") if near else None
    with RunningServer(target, token, tls_ca, settings).client("operator", operator) as client:
        _print(client.search_addresses(text, focus, limit), as_json)


# A negative latitude is no option.
@address_app.command(context_settings={"ignore_unknown_options": True})
@options.with_server()
def at(
    settings: Settings,
    position: Annotated[str, typer.Argument(metavar=POSITION, help="The position.", show_default=False)],
    operator: Operator = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Show the house, place or street at a position."""
    point = _position(position, POSITION)
    with RunningServer(target, token, tls_ca, settings).client("operator", operator) as client:
        found = client.reverse_geocode(point)
    _print([] if found is None else [found], as_json)


def place_of(text: str, option: str, label: str) -> types_pb.Place:
    """Return the place that an option names: an address if it has a letter, and otherwise a position."""
    if any(letter.isalpha() for letter in text):
        return types_pb.Place(address=text, label=label)
    return types_pb.Place(position=_position(text, option), label=label)


def _position(text: str, option: str) -> types_pb.Position:
    try:
        latitude, longitude = (float(part) for part in text.split(","))
    except ValueError:
        fail(f"{option}: {text!r} is no position: write latitude and longitude in degrees, such as 40.75,-73.98", USAGE)
    return types_pb.Position(latitude=latitude, longitude=longitude)


def _print(addresses: Sequence[pb.Address], as_json: bool) -> None:
    if as_json:
        finding.print_json("addresses", addresses)
    elif not addresses:
        typer.echo("No address found.")
    else:
        table = Table("address", "kind", "position", box=None)
        for address in addresses:
            point = f"{address.place.position.latitude:.6f},{address.place.position.longitude:.6f}"
            table.add_row(address.place.label, value_name(pb.AddressKind, address.kind), point)
        print_table(table)

"""Describe a road network that `gig travel roads` has prepared."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

import typer

from dispatcher.formatting import plural
from geo.roads.building import Built
from geo.roads.islands import Island

# The most islands, and the most fragments, that the text lists.
LISTED = 10


def summary_of(built: Built) -> dict[str, Any]:
    """Return the description for --json. Lengths are in metres."""
    return {
        "metres": round(float(built.network.metres.sum())),
        "dead_end_metres": round(built.dead_end_metres),
        "restrictions": built.restrictions,
        "unused_restrictions": built.unused_restrictions,
        "islands": [asdict(island) | {"metres": round(island.metres)} for island in built.islands],
    }


def print_summary(built: Built) -> None:
    """Print the size of the network and its islands."""
    restrictions = plural(built.restrictions, "turn restriction")
    typer.echo(f"The network has {_length(built.network.metres.sum())} of streets and {restrictions}.")
    if built.unused_restrictions:
        unused = plural(built.unused_restrictions, "turn restriction")
        typer.echo(f"Left out {unused}: those via several ways, or with a way that is closed or missing.")
    islands = [island for island in built.islands if not island.is_fragment]
    _list(islands, "island", "Jobs between an island and other streets are refused unless a route leads there.")
    fragments = [island for island in built.islands if island.is_fragment]
    _list(fragments, "fragment", "Points on a fragment move to the nearest connected street.")
    if round(built.dead_end_metres):
        length = _length(built.dead_end_metres)
        typer.echo(f"No route leads back to {length} of one-way streets. Points there move to other streets.")


def _list(islands: Sequence[Island], noun: str, effect: str) -> None:
    if not islands:
        return
    typer.echo(f"Found {plural(len(islands), noun)} without a route to the other streets and back. {effect}")
    for island in islands[:LISTED]:
        name = "".join(filter(str.isprintable, island.name)) or "Streets without a name"
        typer.echo(f"  {name}: {_length(island.metres)} at {island.latitude:.5f}, {island.longitude:.5f}")
    if len(islands) > LISTED:
        typer.echo(f"  and {len(islands) - LISTED:,} more, which --json lists")


def _length(metres: float) -> str:
    return f"{metres:.0f} m" if metres < 1000 else f"{metres / 1000:,.1f} km"

"""Price the served part of a job that ends early: a share of each line of its fare."""

from __future__ import annotations

from typing import NamedTuple

from dispatcher import money
from dispatcher.formatting import exact_duration_text, exact_km_text, plural
from dispatcher.pricing.amounts import rounded
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

DISTANCE, TIME = types_pb.PRICE_LINE_KIND_DISTANCE, types_pb.PRICE_LINE_KIND_TIME
STOPS = types_pb.PRICE_LINE_KIND_STOPS
_OF_TRIP = frozenset({types_pb.PRICE_LINE_KIND_BASE, DISTANCE, TIME, STOPS})
# Lines that raise or lower the sum of the trip's lines.
_ON_TOP = frozenset({types_pb.PRICE_LINE_KIND_MINIMUM, types_pb.PRICE_LINE_KIND_SURGE})


class Served(NamedTuple):
    """The planned way up to the last served stop, and the number of served stops."""

    metres: int
    seconds: int
    stops: int


def served_fare(job: job_pb.Job, served: Served) -> list[types_pb.PriceLine]:
    """Return the lines that the client pays for the served part. Their sum is never more than the fare.

    Distance, time and stops count by their served share. Minimum and surge count by the share of the trip's price that
    results. The base and what happened before the pickup count in full. Without a served stop, there are no lines.
    """
    if not served.stops:
        return []
    currency, metres, seconds = job.fare.total.currency_code, job.trip_distance_metres, job.trip_duration.seconds
    stops = len(job.spec.stops)
    shares = {
        DISTANCE: _Share(served.metres, metres, f"{exact_km_text(served.metres)} of {exact_km_text(metres)}"),
        TIME: _Share(
            served.seconds, seconds, f"{exact_duration_text(served.seconds)} of {exact_duration_text(seconds)}"
        ),
        STOPS: _Share(served.stops, stops, f"{served.stops} of {plural(stops, 'stop')}"),
    }
    trip = [line for line in job.fare.lines if line.kind in _OF_TRIP]
    part = sum(_part(line, shares.get(line.kind), currency).minor_units for line in trip)
    whole = sum(line.minor_units for line in trip)
    text = f"{money.text(part, currency)} of {money.text(whole, currency)}"
    shares |= dict.fromkeys(_ON_TOP, _Share(part, whole, text))
    return [_part(line, shares.get(line.kind), currency) for line in job.fare.lines]


class _Share(NamedTuple):
    part: int
    whole: int
    text: str


def _part(line: types_pb.PriceLine, share: _Share | None, currency: str) -> types_pb.PriceLine:
    """Return a share of a line. A discount is a negative line."""
    if share is None or share.part >= share.whole:
        return line
    amount = rounded(abs(line.minor_units) * share.part, share.whole) * (-1 if line.minor_units < 0 else 1)
    rule = f"{share.text} × {money.text(line.minor_units, currency)} ({line.rule})"
    return types_pb.PriceLine(kind=line.kind, minor_units=amount, rule=rule)

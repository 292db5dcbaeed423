"""Price a job: fare and pay by their own tariffs, surge, waiting, the served part, and a detour to a moved pickup."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple, Protocol

from dispatcher.core import money
from dispatcher.core.formatting import exact_duration_text, exact_km_text, percent_text, plural
from dispatcher.core.times import SECOND, span
from dispatcher.money.surge import NO_SURGE_PERCENT
from dispatcher.money.tariffs import BASIS_POINTS, Rates, add_line, capped, price, rounded, saturated
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

# --- The whole job

SURGE = types_pb.PRICE_LINE_KIND_SURGE
WAITING = types_pb.PRICE_LINE_KIND_WAITING


@dataclass(frozen=True, slots=True)
class Surge:
    """The surge multiplier at the place and time at which a job is priced.

    ``rule``: "demand", or the name of another cause. ``sequence``: the sequence of the surge tick, or 0.
    ``demand``, ``supply``: jobs and couriers of the cell at that tick.
    """

    percent: int
    cell: str = ""
    rule: str = "demand"
    sequence: int = 0
    demand: float = 0.0
    supply: float = 0.0


def price_job(job: job_pb.Job, fare: Rates, pay: Rates, policy: policy_pb.Policy, surge: Surge) -> int:
    """Fill in fare, pay and surge of a job that has none, by its trip and its stops. Return the higher total.

    Multiplicative surge raises the fare by (multiplier - 1) x the fare. Additive surge raises it by (multiplier - 1) x
    a fixed amount, the same for short and long trips; source: Garg and Nazerzadeh, "Driver surge pricing", Management
    Science 68 (2022). The courier gets the policy's share of what surge adds. The platform alone bears a discount.
    """
    metres, seconds, stops = job.trip_distance_metres, job.trip_duration.seconds, len(job.spec.stops)
    highest = max(price(job.fare, fare, metres, seconds, stops), price(job.pay, pay, metres, seconds, stops))
    if surge.percent == NO_SURGE_PERCENT:
        return highest
    currency = policy.currency_code
    _record_surge(job, surge, policy)
    additive = job.surge.mode == job_pb.SURGE_MODE_ADDITIVE
    basis = policy.surge.additive_minor_units if additive else job.fare.total.minor_units
    change = surge.percent - NO_SURGE_PERCENT
    amount = rounded(basis * abs(change), 100) * (1 if change > 0 else -1)
    basis_text = money.text(basis, currency) if additive else f"the {money.text(basis, currency)} fare"
    rule = f"{change} % of {basis_text}"
    largest_discount = min(fare.minimum - job.fare.total.minor_units, 0)
    if amount < largest_discount:
        amount, rule = largest_discount, f"{rule}, down to the minimum of {money.text(fare.minimum, currency)}"
    job.fare.total.minor_units += add_line(job.fare, SURGE, amount, rule)
    share = policy.surge.pass_through_basis_points if policy.HasField("surge") else BASIS_POINTS
    if amount > 0 and share:
        passed = rounded(amount * share, BASIS_POINTS)
        rule = f"{percent_text(share)} of the {money.text(amount, currency)} that surge adds to the fare"
        job.pay.total.minor_units += add_line(job.pay, SURGE, passed, rule)
    return max(job.fare.total.minor_units, job.pay.total.minor_units)


def _record_surge(job: job_pb.Job, surge: Surge, policy: policy_pb.Policy) -> None:
    """Record the multiplier on the job, with its origin and the prices without it."""
    applied = job.surge
    applied.multiplier_percent, applied.cell, applied.rule = surge.percent, surge.cell, surge.rule
    applied.sequence, applied.demand, applied.supply = surge.sequence, surge.demand, surge.supply
    applied.base_fare_minor_units, applied.base_pay_minor_units = job.fare.total.minor_units, job.pay.total.minor_units
    applied.mode = policy.surge.mode if policy.HasField("surge") else job_pb.SURGE_MODE_MULTIPLICATIVE


def surge_of(priced: types_pb.Price) -> int:
    """Return what surge adds to a fare or pay, in minor units."""
    return sum(line.minor_units for line in priced.lines if line.kind == SURGE)


def waiting_terms(tariff: policy_pb.Tariff | None) -> job_pb.WaitingTerms | None:
    """Return what waiting at a stop costs or pays, or None if it does not."""
    if tariff is None or not tariff.waiting_per_minute:
        return None
    return job_pb.WaitingTerms(free=tariff.waiting_free, per_minute=tariff.waiting_per_minute)


def waiting(tariff: policy_pb.Tariff | None, currency: str, from_us: int, until_us: int) -> types_pb.PriceLine | None:
    """Return the line for waiting at a stop, or None if the wait is free."""
    if tariff is None or not tariff.waiting_per_minute:
        return None
    seconds = max(until_us - from_us - span(tariff.waiting_free), 0) // SECOND
    amount = rounded(tariff.waiting_per_minute * seconds, 60)
    if not amount:
        return None
    free_s = span(tariff.waiting_free) // SECOND
    after = f" after the first {exact_duration_text(free_s)}" if free_s else ""
    rule = f"{exact_duration_text(seconds)} of waiting{after} × {money.text(tariff.waiting_per_minute, currency)}/min"
    amount, rule = capped(amount, rule, currency)
    return types_pb.PriceLine(kind=WAITING, minor_units=amount, rule=rule)


class Waiting(Protocol):
    """An event that ends a stop, with the lines for waiting there."""

    @property
    def fare_waiting(self) -> types_pb.PriceLine: ...
    @property
    def pay_waiting(self) -> types_pb.PriceLine: ...


def add_waiting(job: job_pb.Job, waited: Waiting) -> None:
    """Add the lines for waiting at a stop to the fare and the pay of a job."""
    append_line(job.fare, waited.fare_waiting)
    append_line(job.pay, waited.pay_waiting)


def append_line(priced: types_pb.Price, line: types_pb.PriceLine) -> None:
    """Add a line to a price and its total, unless its amount is 0."""
    if line.minor_units:
        priced.lines.append(line)
        priced.total.minor_units = saturated(priced.total.minor_units + line.minor_units)


# --- The served part of a job that ends early

DISTANCE, TIME = types_pb.PRICE_LINE_KIND_DISTANCE, types_pb.PRICE_LINE_KIND_TIME
STOPS = types_pb.PRICE_LINE_KIND_STOPS
_OF_TRIP = frozenset({types_pb.PRICE_LINE_KIND_BASE, DISTANCE, TIME, STOPS})
# Lines that raise or lower the sum of the trip's lines.
_ON_TOP = frozenset({types_pb.PRICE_LINE_KIND_MINIMUM, types_pb.PRICE_LINE_KIND_SURGE})


class Served(NamedTuple):
    """The planned route up to the last served stop, and the number of served stops."""

    metres: int
    seconds: int
    stops: int


def served_fare(job: job_pb.Job, served: Served) -> list[types_pb.PriceLine]:
    """Return the lines that the client pays for the served part. Their sum is never more than the fare.

    Distance, time and stops are prorated by their served share. Minimum and surge are prorated by the resulting share
    of the trip's price. The base and charges from before the pickup apply in full. Without a served stop, there are no
    lines.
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


# --- The detour to a moved pickup

MOVED_PICKUP = types_pb.PRICE_LINE_KIND_MOVED_PICKUP


def add_detour(
    earlier: types_pb.Price, priced: types_pb.Price, tariff: policy_pb.Tariff, metres: int, seconds: int
) -> int:
    """Add this detour, and the detour lines of the ``earlier`` price, to a new price. Return their total."""
    lines = (line for line in earlier.lines if line.kind == MOVED_PICKUP)
    total = sum(add_line(priced, MOVED_PICKUP, line.minor_units, line.rule) for line in lines)
    metres, seconds, currency = max(metres, 0), max(seconds, 0), priced.total.currency_code
    if amount := rounded(tariff.per_km * metres, 1000) + rounded(tariff.per_minute * seconds, 60):
        rule = (
            f"{exact_km_text(metres)} × {money.text(tariff.per_km, currency)}/km and {exact_duration_text(seconds)} × "
            f"{money.text(tariff.per_minute, currency)}/min more to the new pickup"
        )
        total += add_line(priced, MOVED_PICKUP, amount, rule)
    priced.total.minor_units += total
    return total


def remove_detour(job: job_pb.Job) -> None:
    """Remove the lines for a courier's detour to a moved pickup from fare and pay, in place."""
    if job.HasField("surge"):
        job.surge.base_fare_minor_units -= detour_amount(job.fare)
        job.surge.base_pay_minor_units -= detour_amount(job.pay)
    for priced in (job.fare, job.pay):
        priced.total.minor_units -= detour_amount(priced)
        for place in reversed(range(len(priced.lines))):
            if priced.lines[place].kind == MOVED_PICKUP:
                del priced.lines[place]


def detour_amount(priced: types_pb.Price) -> int:
    """Return how much of a price is for a courier's detour to a moved pickup."""
    return sum(line.minor_units for line in priced.lines if line.kind == MOVED_PICKUP)

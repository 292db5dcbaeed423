"""Price a trip from a tariff's base, distance and time rates, surcharges and minimum. All amounts are integers."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, tzinfo
from functools import lru_cache
from typing import NamedTuple

from dispatcher.core.reasons import Value, build_reason, nest_reason, to_money_value
from dispatcher.core.tariff_hours import get_hours, is_timed
from dispatcher.core.times import SECOND, duration_us
from dispatcher.languages import N_
from gig.v1 import pb

# --- Integer arithmetic

# 100 %, in hundredths of a percent.
BASIS_POINTS = 10_000
# Per-job limit on the fare, pay, wait time line, top-up or total tips, in minor units.
MAX_JOB_AMOUNT = 10**12
# Sums saturate at this value, which is more than three million times MAX_JOB_AMOUNT.
MAX_SUM = 2**62


def div_round_half_up(numerator: int, denominator: int) -> int:
    """Round a non-negative ratio to the nearest integer, rounding halves up."""
    return (2 * numerator + denominator) // (2 * denominator)


def cap_amount(amount: int, why: pb.Reason, currency: str, limit: int = MAX_JOB_AMOUNT) -> tuple[int, pb.Reason]:
    """Return the capped amount and its reason, which is extended to mention the cap if it was exceeded."""
    if amount <= limit:
        return amount, why
    return limit, build_reason(pb.REASON_CODE_AT_MOST, nest_reason(why), to_money_value(limit, currency))


def saturate(amount: int) -> int:
    """Clamp a sum between -MAX_SUM and MAX_SUM."""
    if -MAX_SUM <= amount <= MAX_SUM:
        return amount
    return MAX_SUM if amount > 0 else -MAX_SUM


# --- Tariffs

BASE = pb.PRICE_LINE_KIND_BASE
DISTANCE = pb.PRICE_LINE_KIND_DISTANCE
TIME = pb.PRICE_LINE_KIND_TIME
PARCELS = pb.PRICE_LINE_KIND_PARCELS
WEIGHT = pb.PRICE_LINE_KIND_WEIGHT


class Term(NamedTuple):
    """Describes a tariff rate: its price line kind, its reason code and its wording in the notice."""

    kind: pb.PriceLineKind.ValueType
    code: pb.ReasonCode.ValueType
    words: str


# Keyed by tariff field name.
TRIP_TERMS = {
    "base": Term(BASE, pb.REASON_CODE_BASE, N_("a base rate of {amount}")),
    "per_km": Term(DISTANCE, pb.REASON_CODE_DISTANCE, N_("{amount} a kilometre")),
    "per_minute": Term(TIME, pb.REASON_CODE_TIME, N_("{amount} a minute")),
    "per_stop": Term(pb.PRICE_LINE_KIND_STOPS, pb.REASON_CODE_STOPS, N_("{amount} for each extra stop")),
}
_PER_PARCEL = Term(PARCELS, pb.REASON_CODE_PARCELS, N_("per parcel above {number}"))
_PER_KG = Term(WEIGHT, pb.REASON_CODE_WEIGHT, N_("per kg or part of a kg above {number} kg"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Rates:
    """A tariff's rates, in minor units. ``extras`` is the full tariff if it has distance bands or surcharges."""

    currency: str
    base: int
    per_km: int
    per_minute: int
    per_stop: int
    minimum: int
    name: str = ""
    extras: pb.Tariff | None = field(default=None, hash=False)


def to_rates(tariff: pb.Tariff, currency: str) -> Rates:
    """Extract the rates from a tariff."""
    has_extras = tariff.zone_prices or tariff.distance_bands or tariff.per_parcel or tariff.per_kg or tariff.urgent
    return Rates(
        currency=currency,
        base=tariff.base,
        per_km=tariff.per_km,
        per_minute=tariff.per_minute,
        per_stop=tariff.per_stop,
        minimum=tariff.minimum,
        name=tariff.name,
        extras=tariff if has_extras else None,
    )


def find_tariff(kind: pb.JobKind.ValueType, tariffs: Iterable[pb.Tariff], name: str = "") -> pb.Tariff | None:
    """Return the named tariff for a job kind, falling back to the one with no time restrictions, or None."""
    for tariff in tariffs:
        if tariff.kind == kind and (tariff.name == name or not is_timed(tariff)):
            return tariff
    return None


def choose_tariff(kind: pb.JobKind.ValueType, tariffs: Iterable[pb.Tariff], pickup: datetime) -> str:
    """Return the name of the first tariff that matches the job kind and local pickup time."""
    hour = f"{pickup:%H:%M}"
    for tariff in tariffs:
        start, end = get_hours(tariff)
        is_in_hours = start <= hour < end if start < end else not end <= hour < start
        is_on_day = pickup.isoweekday() in tariff.weekdays or str(pickup.date()) in tariff.holidays
        if tariff.kind == kind and is_in_hours and (is_on_day or not (tariff.weekdays or tariff.holidays)):
            return tariff.name
    return ""


def choose_tariffs(
    job: pb.Job, policy: pb.Policy, client_fares: Sequence[pb.Tariff], pickup_us: int, zone: tzinfo
) -> None:
    """Record on a job the names of its fare and pay tariffs. Any ``client_fares`` replace the policy's fares."""
    pickup = datetime.fromtimestamp(pickup_us // SECOND, zone)
    job.fare_tariff_name = choose_tariff(job.kind, client_fares or policy.fares, pickup)
    job.pay_tariff_name = choose_tariff(job.kind, policy.pays, pickup)


def get_default_kind(policy: pb.Policy) -> pb.JobKind.ValueType:
    """Return the default job kind: delivery if the policy has a delivery fare, otherwise ride."""
    if find_tariff(pb.JOB_KIND_DELIVERY, policy.fares) is None:
        return pb.JOB_KIND_RIDE
    return pb.JOB_KIND_DELIVERY


def fill_price(
    into: pb.Price,
    rates: Rates,
    metres: int,
    seconds: int,
    stops: int = 0,
    surcharge_lines: Sequence[pb.PriceLine] = (),
) -> int:
    """Populate an empty price with a trip's line items.

    Args:
        into: The price to populate.
        rates: The tariff.
        metres: The trip distance.
        seconds: The trip duration.
        stops: The number of stops between pickup and drop-off.
        surcharge_lines: The zone, parcel, weight and urgency lines. If these include a flat price, it replaces the
            base, distance, time and minimum.

    Returns:
        The sum of all lines, in minor units.
    """
    # The template starts with the base line, followed by distance and time lines if the tariff has those rates.
    into.CopyFrom(_build_blank_price(rates))
    total = rates.base
    lines = into.lines

    if surcharge_lines and is_flat(surcharge_lines):
        del lines[:]
        lines.extend(surcharge_lines)
        total = sum(line.minor_units for line in surcharge_lines)
        rates = to_flat_rates(rates)

    if rates.per_km:
        line = lines[1]
        amount = div_round_half_up(rates.per_km * metres, 1000)
        line.minor_units = amount
        line.why.values[0].metres = metres
        total += amount

    if rates.per_minute:
        line = lines[-1]
        amount = div_round_half_up(rates.per_minute * seconds, 60)
        line.minor_units = amount
        line.why.values[0].seconds = seconds
        total += amount

    if stops and rates.per_stop:
        term = TRIP_TERMS["per_stop"]
        stop_rate = to_money_value(rates.per_stop, rates.currency)
        if stops == 1:
            why = build_reason(pb.REASON_CODE_ONE_STOP, stop_rate)
        else:
            why = build_reason(term.code, Value(count=stops), stop_rate)
        total += add_line(into, term.kind, rates.per_stop * stops, why)

    if rates.extras:
        reached_bands = [band for band in rates.extras.distance_bands if band.from_metres <= metres]
        band = max(reached_bands, key=lambda band: band.from_metres, default=None)
        if band and band.amount:
            total += add_line(into, DISTANCE, band.amount, explain_distance_band(band))
        lines.extend(surcharge_lines)
        total += sum(line.minor_units for line in surcharge_lines)

    if total < rates.minimum:
        why = build_reason(pb.REASON_CODE_MINIMUM, to_money_value(rates.minimum, rates.currency))
        total += add_line(into, pb.PRICE_LINE_KIND_MINIMUM, rates.minimum - total, why)

    into.total.minor_units = total
    return total


def is_flat(lines: Iterable[pb.PriceLine]) -> bool:
    """Return whether the lines include a flat zone price."""
    return any(line.why.code == pb.REASON_CODE_FLAT for line in lines)


def to_flat_rates(rates: Rates) -> Rates:
    """Return the rates that still apply on top of a flat price."""
    return replace(rates, base=0, per_km=0, per_minute=0, minimum=0, extras=None)


def _name_tariff(why: pb.Reason, name: str) -> pb.Reason:
    """Add the tariff's name, if any, to a reason."""
    return build_reason(pb.REASON_CODE_NAMED_TARIFF, nest_reason(why), Value(name=name)) if name else why


@lru_cache(maxsize=1024)  # copying these lines is much faster than rebuilding them
def _build_blank_price(rates: Rates) -> pb.Price:
    """Build a price template with the tariff's base line and placeholders for distance and time."""
    blank = pb.Price(total=pb.Money(currency_code=rates.currency))
    currency = rates.currency
    base = TRIP_TERMS["base"]
    add_line(blank, base.kind, rates.base, _name_tariff(build_reason(base.code), rates.name))

    for term, rate in (TRIP_TERMS["per_km"], rates.per_km), (TRIP_TERMS["per_minute"], rates.per_minute):
        if rate:
            add_line(blank, term.kind, 0, build_reason(term.code, Value(), to_money_value(rate, currency)))
    return blank


def add_line(into: pb.Price, kind: pb.PriceLineKind.ValueType, amount: int, why: pb.Reason) -> int:
    """Add a line and return its amount."""
    into.lines.add(kind=kind, minor_units=amount, why=why)
    return amount


# --- Surcharges

ZONE = pb.PRICE_LINE_KIND_ZONE
URGENT = pb.PRICE_LINE_KIND_URGENCY
# A pair of (fare lines, pay lines).
Surcharges = tuple[Sequence[pb.PriceLine], Sequence[pb.PriceLine]]
NO_SURCHARGES: Surcharges = ((), ())


class Shipment(NamedTuple):
    """A job's pickup and drop-off zone names, and its total load."""

    from_zones: Container[str]
    to_zones: Container[str]
    parcels: int
    grams: int


def build_surcharge_lines(tariff: pb.Tariff, currency: str, shipment: Shipment, *, urgent: bool) -> list[pb.PriceLine]:
    """Return the zone, parcel, weight and urgency lines. Zero amounts are omitted, except for a flat price."""
    extras = pb.Price()

    # The first matching zone price applies. An empty zone name matches any location.
    for row in tariff.zone_prices:
        from_matches = not row.from_zone or row.from_zone in shipment.from_zones
        to_matches = not row.to_zone or row.to_zone in shipment.to_zones
        if from_matches and to_matches:
            why = explain_zone_price(row)
            if row.flat:
                why = build_reason(pb.REASON_CODE_FLAT, nest_reason(_name_tariff(why, tariff.name)))
            add_line(extras, ZONE, row.amount, why)
            break

    started_kg = (shipment.grams + 999) // 1000
    counts = (shipment.parcels, started_kg)
    for (term, rate, included_count), count in zip(list_load_terms(tariff), counts, strict=True):
        excess = count - included_count
        if excess > 0:
            why = build_reason(
                term.code, Value(count=excess), to_money_value(rate, currency), Value(count=included_count)
            )
            add_line(extras, term.kind, rate * excess, why)

    if urgent:
        add_line(extras, URGENT, tariff.urgent, explain_urgency(tariff))

    return [line for line in extras.lines if line.minor_units or is_flat([line])]


def list_load_terms(tariff: pb.Tariff) -> list[tuple[Term, int, int]]:
    """Return (term, rate, quantity included in the base price) for parcels and for kilograms."""
    return [(_PER_PARCEL, tariff.per_parcel, tariff.included_parcels), (_PER_KG, tariff.per_kg, tariff.included_kg)]


def is_urgent(tariff: pb.Tariff, left_us: float) -> bool:
    """Return whether a job is urgent, given the time ``left_us`` between its order and its deadline."""
    return left_us <= duration_us(tariff.urgent_within)


def explain_zone_price(row: pb.ZonePrice) -> pb.Reason:
    """Explain a zone price, giving its origin and destination."""
    anywhere = nest_reason(build_reason(pb.REASON_CODE_ANYWHERE))
    origin = Value(name=row.from_zone) if row.from_zone else anywhere
    destination = Value(name=row.to_zone) if row.to_zone else anywhere
    return build_reason(pb.REASON_CODE_ZONES, origin, destination)


def explain_distance_band(band: pb.DistanceBand) -> pb.Reason:
    """Explain a distance band's amount, giving the distance at which the band starts."""
    return build_reason(pb.REASON_CODE_DISTANCE_BAND, Value(metres=band.from_metres))


def explain_urgency(tariff: pb.Tariff) -> pb.Reason:
    """Explain an urgency surcharge, giving the tariff's time limit."""
    return build_reason(pb.REASON_CODE_URGENT, Value(seconds=tariff.urgent_within.seconds))

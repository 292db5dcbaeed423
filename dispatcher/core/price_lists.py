"""Read a policy's price list: the conditions of tariffs and extras, the tax rate, and stored tariffs' surcharges."""

from collections.abc import Collection, Iterable
from datetime import datetime

from google.protobuf.message import Message

from dispatcher.core.messages import clear_fields, copy_message
from gig.v1 import pb

# --- Conditions

# The fields that distinguish the rows in a list of extras.
EXTRA_KEY = (
    "name",
    "from_zone",
    "to_zone",
    "from_hour",
    "until_hour",
    "weekdays",
    "holidays",
    "due_within",
    "booked",
    "per",
)


def is_timed(row: pb.Tariff | pb.Extra) -> bool:
    """Return whether a tariff or an extra is limited to certain hours or days."""
    return bool(row.from_hour or row.until_hour or row.weekdays or row.holidays)


def has_conditions(tariff: pb.Tariff) -> bool:
    """Return whether a tariff is limited to certain times, or is a class for certain vehicles, skills or loads."""
    return is_timed(tariff) or bool(tariff.vehicle_types or tariff.skill or tariff.load_over.ListFields())


def get_hours(row: pb.Tariff | pb.Extra) -> tuple[str, str]:
    """Return a row's local start and end times. If the start is after the end, the range spans midnight."""
    return row.from_hour or "00:00", row.until_hour or "24:00"


def is_in_hours(row: pb.Tariff | pb.Extra, pickup: datetime) -> bool:
    """Return whether a local pickup time falls within a row's hours and days."""
    hour = f"{pickup:%H:%M}"
    start, end = get_hours(row)
    is_in_range = start <= hour < end if start < end else not end <= hour < start
    is_on_day = pickup.isoweekday() in row.weekdays or str(pickup.date()) in row.holidays
    return is_in_range and (is_on_day or not (row.weekdays or row.holidays))


def find_priced_skills(policy: pb.Policy) -> set[str]:
    """Return the skills that select one of a policy's tariffs."""
    return {tariff.skill for tariff in (*policy.fares, *policy.pays) if tariff.skill}


# --- Tax

# 100 %, in the unit of tax rates.
MILLIONTHS = 1_000_000


def get_tax_rate(record: pb.Policy | pb.Postings) -> int:
    """Return the rate of the tax included in fares, in millionths."""
    return record.tax_millionths or 100 * record.tax_basis_points


def set_tax_rate(record: pb.Policy | pb.Postings, millionths: int) -> None:
    """Set a tax rate, in basis points if they can express it."""
    basis_points, rest = divmod(millionths, 100)
    record.tax_basis_points = 0 if rest else basis_points
    record.tax_millionths = millionths if rest else 0


# --- Stored policies and tariffs

# Stored policies and policy files can use these tariff fields instead of ``extras``.
SURCHARGE_FIELDS = (
    "zone_prices",
    "per_parcel",
    "included_parcels",
    "per_kg",
    "included_kg",
    "urgent",
    "urgent_within",
)


def convert_tariffs(tariffs: Iterable[pb.Tariff]) -> None:
    """Replace the SURCHARGE_FIELDS of tariffs with extras that give the same price lines."""
    for tariff in tariffs:
        rows = [
            pb.Extra(from_zone=row.from_zone, to_zone=row.to_zone, amount=row.amount, flat=row.flat)
            for row in tariff.zone_prices
        ]
        if tariff.per_parcel:
            rows.append(pb.Extra(amount=tariff.per_parcel, per=pb.EXTRA_UNIT_PARCEL, included=tariff.included_parcels))
        if tariff.per_kg:
            rows.append(pb.Extra(amount=tariff.per_kg, per=pb.EXTRA_UNIT_KG, included=tariff.included_kg))
        if tariff.urgent and not tariff.HasField("urgent_within"):
            continue  # leave it for validation to reject
        if tariff.urgent:
            rows.append(pb.Extra(amount=tariff.urgent, due_within=tariff.urgent_within))

        keys = [get_row_key(row) for row in rows]
        rows += [copy_message(row) for row in tariff.extras if get_row_key(row) not in keys]
        clear_fields(tariff, (*SURCHARGE_FIELDS, "extras"))
        tariff.extras.extend(rows)


def convert_policy(policy: pb.Policy) -> None:
    """Convert a policy's tariffs, and remove its deprecated matching parameters without changing their effect."""
    convert_tariffs((*policy.fares, *policy.pays))

    matching = policy.matching
    if matching.adaptive_reach.min_fraction == 1:  # this turned the pickup limits off
        matching.ClearField("adaptive_reach")
    if matching.HasField("adaptive_reach"):
        clear_fields(matching.adaptive_reach, ("min_fraction", "available_share"))
    if matching.plan_open_windows:
        matching.ClearField("plan_open_windows")


def read_prices[PriceList: (pb.Policy, pb.ClientTariff)](stored: PriceList) -> PriceList:
    """Return a copy of a stored policy or client tariff, converted to its current form."""
    converted = copy_message(stored)
    if isinstance(converted, pb.Policy):
        convert_policy(converted)
    else:
        convert_tariffs(converted.fares)
    return converted


def get_row_key(row: Message, names: Collection[str] = EXTRA_KEY) -> list[object]:
    """Return the values that identify a row in its list. An unset duration differs from a duration of zero."""
    return [(field.name, value) for field, value in row.ListFields() if field.name in names]

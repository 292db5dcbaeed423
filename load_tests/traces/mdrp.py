"""Instances of the Meal Delivery Routing Problem: a day of orders, restaurants and courier shifts on a plane.

Format and rules: Reyes, Erera, Savelsbergh, Sahasrabudhe, O'Neil, "The Meal Delivery Routing Problem" (2018).
"""

import csv
import math
from dataclasses import dataclass
from pathlib import Path

from dispatcher.core.times import MINUTE_US, SECOND
from load_tests.traces.errors import TraceError

# 2018-01-01T00:00:00Z: minute 0 of every instance's day.
DAY_START_US = 1_514_764_800 * SECOND

# The upper limit for distances in metres and times in minutes.
MAX_INSTANCE_NUMBER = 1e9
# The valid range of times, in minutes. A market plans at most seven days ahead.
FIRST_MINUTE = -1_440
LAST_MINUTE = 8_640


def minute_to_us(minute: float) -> int:
    """Convert a minute of the instance's day to market time, in microseconds."""
    return DAY_START_US + round(minute * MINUTE_US)


@dataclass(frozen=True, slots=True, kw_only=True)
class MealOrder:
    """A meal order. Times are in minutes of the day, and ``x`` and ``y`` are the drop-off coordinates in metres."""

    name: str
    x: float
    y: float
    placement: float
    restaurant: str
    ready: float


@dataclass(frozen=True, slots=True)
class Restaurant:
    """A restaurant and its position in metres."""

    name: str
    x: float
    y: float


@dataclass(frozen=True, slots=True)
class Shift:
    """A courier's shift, with times in minutes of the day and the start position in metres."""

    name: str
    x: float
    y: float
    on: float
    off: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameters:
    """The parameters of an instance. Times are in minutes and amounts are in dollars."""

    metres_per_minute: float
    pickup_service: float
    dropoff_service: float
    target_click_to_door: float
    pay_per_order: float
    guaranteed_pay_per_hour: float


@dataclass(frozen=True, slots=True)
class Instance:
    """One day of orders, restaurants and shifts. ``restaurants`` is keyed by name."""

    name: str
    orders: tuple[MealOrder, ...]
    restaurants: dict[str, Restaurant]
    shifts: tuple[Shift, ...]
    parameters: Parameters

    def travel_minutes(self, from_x: float, from_y: float, to_x: float, to_y: float) -> int:
        """Return the straight-line travel time at constant speed, rounded up to a whole minute."""
        return math.ceil(math.hypot(to_x - from_x, to_y - from_y) / self.parameters.metres_per_minute)


def read_instance(folder: Path) -> Instance:
    """Read an instance from a folder of four text files, raising TraceError if any is missing or invalid."""
    if not folder.is_dir():
        raise TraceError(f"{folder} is not a folder. An MDRP instance is a folder with orders.txt and three more files")

    restaurants = {
        name: Restaurant(name, row.number("x"), row.number("y"))
        for name, row in read_rows_by_name(folder / "restaurants.txt", "restaurant").items()
    }

    return Instance(
        name=folder.resolve().name,
        orders=tuple(
            _parse_order(row, restaurants) for row in read_rows_by_name(folder / "orders.txt", "order").values()
        ),
        restaurants=restaurants,
        shifts=tuple(_parse_shift(row) for row in read_rows_by_name(folder / "couriers.txt", "courier").values()),
        parameters=_read_parameters(folder / "instance_parameters.txt"),
    )


class Row:
    """One row of a table, with accessors that report the file, line and column of an invalid value."""

    def __init__(self, where: str, values: dict[str, str | None]) -> None:
        self.where = where
        self._values = values

    def text(self, column: str) -> str:
        """Return a cell's text, raising TraceError if it is missing or empty."""
        value = self._values.get(column)
        if value is None or not value.strip():
            raise TraceError(f"{self.where}: column {column!r} is missing or empty")
        return value.strip()

    def number(self, column: str, minimum: float = -MAX_INSTANCE_NUMBER, maximum: float = MAX_INSTANCE_NUMBER) -> float:
        """Parse a cell as a number, raising TraceError unless it is between ``minimum`` and ``maximum`` inclusive."""
        text = self.text(column)
        try:
            value = float(text)
        except ValueError:
            value = math.nan

        if not math.isfinite(value):
            raise TraceError(f"{self.where}: column {column!r} must be a number, not {text[:40]!r}")
        if not minimum <= value <= maximum:
            raise TraceError(
                f"{self.where}: column {column!r} must be from {minimum:,.12g} to {maximum:,.12g}, not {value:g}"
            )
        return value

    def minute(self, column: str) -> float:
        """Parse a cell as a time in minutes of the day."""
        return self.number(column, FIRST_MINUTE, LAST_MINUTE)


def read_rows(path: Path, delimiter: str = "\t") -> list[Row]:
    """Return a table's data rows, raising TraceError if the file cannot be read."""
    try:
        with path.open(encoding="utf-8-sig", newline="") as file:
            rows = list(csv.DictReader(file, delimiter=delimiter))
    except (OSError, UnicodeDecodeError, csv.Error) as error:
        raise TraceError(f"{path}: cannot be read: {error}") from error

    return [Row(f"{path}, line {number}", row) for number, row in enumerate(rows, start=2)]


def _parse_order(row: Row, restaurants: dict[str, Restaurant]) -> MealOrder:
    order = MealOrder(
        name=row.text("order"),
        x=row.number("x"),
        y=row.number("y"),
        placement=row.minute("placement_time"),
        restaurant=row.text("restaurant"),
        ready=row.minute("ready_time"),
    )

    if order.restaurant not in restaurants:
        raise TraceError(f"{row.where}: restaurant {order.restaurant!r} is not in restaurants.txt")
    if order.name in restaurants:
        raise TraceError(f"{row.where}: order {order.name!r} has the same name as a restaurant: rename one of them")
    if order.ready < order.placement:
        raise TraceError(f"{row.where}: ready_time is before placement_time")

    return order


def _parse_shift(row: Row) -> Shift:
    shift = Shift(
        name=row.text("courier"),
        x=row.number("x"),
        y=row.number("y"),
        on=row.minute("on_time"),
        off=row.minute("off_time"),
    )

    if shift.off < shift.on:
        raise TraceError(f"{row.where}: off_time is before on_time")
    return shift


def _read_parameters(path: Path) -> Parameters:
    rows = read_rows(path)
    if len(rows) != 1:
        raise TraceError(f"{path}: must have a header and exactly one data row")

    row = rows[0]
    return Parameters(
        metres_per_minute=row.number("meters_per_minute", 1, 100_000),
        pickup_service=row.number("pickup service minutes", 0, 1_440),
        dropoff_service=row.number("dropoff service minutes", 0, 1_440),
        target_click_to_door=row.number("target click-to-door", 0),
        pay_per_order=row.number("pay per order", 0, 1_000_000),
        guaranteed_pay_per_hour=row.number("guaranteed pay per hour", 0, 1_000_000),
    )


def read_rows_by_name(path: Path, column: str, delimiter: str = "\t") -> dict[str, Row]:
    """Return a table's rows keyed by ``column``. Raise TraceError if a key is missing, repeated or contains spaces."""
    rows: dict[str, Row] = {}
    for row in read_rows(path, delimiter):
        name = row.text(column)
        if name in rows:
            raise TraceError(f"{row.where}: {column} {name!r} appears twice")
        # Solution files are space-separated.
        if len(name.split()) > 1:
            raise TraceError(f"{row.where}: {column} {name!r} must not contain spaces")
        rows[name] = row

    return rows

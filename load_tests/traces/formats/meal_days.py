"""Read real meal delivery data from the Ele.me dispatch competition and from Rappi as traces.

In both formats, an instance is a directory with an order table and a courier table, and a ``Judge`` defines the replay
rules.
"""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from dispatcher.core.times import DAY_US, HOUR_US, SECOND
from load_tests.traces.columns import MAX_COURIER_SPEED_MPS, MAX_PARCELS, MIN_COURIER_SPEED_MPS
from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import Row, read_rows_by_name
from load_tests.traces.schema import REQUESTS, SHIFTS, Tally, build_table, build_table_from_rows
from load_tests.traces.source import Format, Judge, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback

Position = tuple[float, float]


class _Order(NamedTuple):
    """An order. Times are in microseconds since the epoch."""

    placed_us: int
    ready_us: int
    promise_us: int
    restaurant: Position
    dropoff: Position


class _Shift(NamedTuple):
    """A row in the SHIFTS schema."""

    courier_id: str
    online_us: int
    offline_us: int
    latitude: float
    longitude: float
    vehicle: str
    speed_mps: float
    capacity: int | None


class _Folder(Format):
    """A format in which each trace is a directory containing the order and courier files listed in ``files``."""

    name: str
    files: tuple[str, str]
    separator: str

    def recognises(self, path: Path) -> bool:
        """Return whether the path appears to be in this format."""
        return all((path / name).is_file() for name in self.files)

    def _read_rows(
        self, folder: Path, order_id_column: str, courier_id_column: str
    ) -> tuple[dict[str, Row], dict[str, Row]]:
        """Return the order rows and the courier rows, each keyed by the given ID column."""
        orders, couriers = self.files
        if not self.recognises(folder):
            raise TraceError(f"{folder}: the format {self.name} needs a folder with the files {orders} and {couriers}")

        return (
            read_rows_by_name(folder / orders, order_id_column, self.separator),
            read_rows_by_name(folder / couriers, courier_id_column, self.separator),
        )


def _parse_position(row: Row, latitude_column: str, longitude_column: str) -> Position:
    return row.number(latitude_column, -90, 90), row.number(longitude_column, -180, 180)


def _build_source(metadata: TraceMetadata, orders: Mapping[str, _Order], shifts: Sequence[_Shift]) -> TraceSource:
    """Build the trace, treating each restaurant as a client."""
    rows = list(orders.values())
    tally = Tally(rows=len(orders))
    end_us = max((shift.offline_us for shift in shifts if shift.offline_us > shift.online_us), default=0)
    tally.note("orders that are ready after the last shift has ended", sum(row.ready_us > end_us for row in rows))
    tally.note("orders that are ready after their promised time", sum(row.ready_us > row.promise_us for row in rows))

    restaurants = dict.fromkeys(row.restaurant for row in rows)
    client_ids = {position: f"restaurant-{number}" for number, position in enumerate(restaurants, 1)}

    requests = build_table(
        REQUESTS,
        {
            "request_id": list(orders),
            "kind": ["delivery"] * len(rows),
            "client_id": [client_ids[row.restaurant] for row in rows],
            "request_time": [row.placed_us for row in rows],
            "pickup_after": [max(row.ready_us, row.placed_us) for row in rows],
            "dropoff_before": [row.promise_us for row in rows],
            "pickup_latitude": [row.restaurant[0] for row in rows],
            "pickup_longitude": [row.restaurant[1] for row in rows],
            "dropoff_latitude": [row.dropoff[0] for row in rows],
            "dropoff_longitude": [row.dropoff[1] for row in rows],
        },
    )

    return TraceSource(
        metadata=metadata, batches=iter([requests]), tally=tally, shifts=lambda: build_table_from_rows(SHIFTS, shifts)
    )


# --- Ele.me

ELEME_JUDGE = Judge(circuity=1.4, earth_radius_m=6_367_000.0, round_s=60)
# The competition's couriers never go offline, but shifts need an end, so use this long after the last order is ready.
STAY_HOURS = 4
# The range of times that a market accepts (the years 2000 to 2099), in seconds since the epoch.
FIRST_SECOND = 946_684_800
LAST_SECOND = 4_102_444_800


class ElemeFormat(_Folder):
    """A directory containing the tab-separated files ``order`` and ``courier``."""

    name = "eleme"
    title = "a district of Ele.me's dispatch competition of 2020"
    files = ("order", "courier")
    separator = "\t"
    mapping = f"""\
request_time: createtime. pickup_after: estimatedpreparecompletedtime. dropoff_before: promisedelivertime. client_id:
one for each restaurant's position. Shifts: from onlinetime until {STAY_HOURS} h after the last order is ready, with the
courier's speed, and maxload as capacity. Replays follow the rules of the competition's judge."""

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - small file
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        order_rows, courier_rows = self._read_rows(path, "id", "id")
        orders = {name: _parse_eleme_order(row) for name, row in order_rows.items()}
        last_us = max((max(order.placed_us, order.ready_us) for order in orders.values()), default=0)
        shifts = [_parse_eleme_shift(name, row, last_us + STAY_HOURS * HOUR_US) for name, row in courier_rows.items()]

        source = "Ele.me's dispatch competition of 2020 (Tianchi 231777)"
        metadata = TraceMetadata(
            name=path.resolve().name,
            format=self.name,
            source=source,
            instance_set=True,
            shifts_recorded=True,
            judge=ELEME_JUDGE,
        )
        return _build_source(metadata, orders, shifts)


def _parse_eleme_order(row: Row) -> _Order:
    return _Order(
        placed_us=_parse_epoch_us(row, "createtime"),
        ready_us=_parse_epoch_us(row, "estimatedpreparecompletedtime"),
        promise_us=_parse_epoch_us(row, "promisedelivertime"),
        restaurant=_parse_position(row, "srclatitude", "srclongitude"),
        dropoff=_parse_position(row, "dstlatitude", "dstlongitude"),
    )


def _parse_eleme_shift(name: str, row: Row, offline_us: int) -> _Shift:
    online_us = _parse_epoch_us(row, "onlinetime")
    latitude, longitude = _parse_position(row, "latitude", "longitude")
    return _Shift(
        courier_id=name,
        online_us=online_us,
        offline_us=offline_us,
        latitude=latitude,
        longitude=longitude,
        vehicle="motorcycle",
        speed_mps=row.number("speed", MIN_COURIER_SPEED_MPS, MAX_COURIER_SPEED_MPS),
        capacity=int(row.number("maxload", 1, MAX_PARCELS)),
    )


def _parse_epoch_us(row: Row, column: str) -> int:
    return round(row.number(column, FIRST_SECOND, LAST_SECOND) * SECOND)


# --- Rappi

RAPPI_JUDGE = Judge(circuity=1.4, earth_radius_m=6_371_000.0, round_s=60)
# 2020-01-01T00:00:00Z. The files contain only times of day.
RAPPI_DAY_US = 1_577_836_800 * SECOND
# Maps each vehicle name in the files to the schema's vehicle type and its speed in km/h.
RAPPI_VEHICLES = {
    "walking": ("foot", 5),
    "bicycle": ("bicycle", 15),
    "motorcycle": ("motorcycle", 23),
    "car": ("car", 25),
}
# The files truncate shifts at 23:58, though some orders are ready after midnight, so such shifts get an extra hour.
RAPPI_CUT_US = RAPPI_DAY_US + DAY_US - 120 * SECOND
CLOCK = re.compile(r"([01]?[0-9]|2[0-3]):([0-5][0-9]):([0-5][0-9])")


class RappiFormat(_Folder):
    """A directory containing the files ``orders.csv`` and ``couriers.csv``."""

    name = "rappi"
    title = "a day of Rappi's deliveries in a Colombian city"
    files = ("orders.csv", "couriers.csv")
    separator = ","
    mapping = """\
request_time: placement_time, on 2020-01-01 in UTC. pickup_after: ready_time. dropoff_before: expected_drop_off_time.
client_id: one for each restaurant's position. Shifts: on_time to off_time, at 5, 15, 23 or 25 km/h on foot, by bicycle,
motorcycle or car. A time that is more than 12 h before its placement_time or on_time is on the next day. Shifts that
the files cut off at 23:58 last an hour longer."""

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - small file
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        order_rows, courier_rows = self._read_rows(path, "order_id", "courier_id")
        orders = {name: _parse_rappi_order(row) for name, row in order_rows.items()}
        shifts = [_parse_rappi_shift(name, row) for name, row in courier_rows.items()]

        source = "public instances by Rappi (repository sebastian-quintero/mdrp-sim)"
        metadata = TraceMetadata(
            name=path.resolve().name,
            format=self.name,
            source=source,
            instance_set=True,
            shifts_recorded=True,
            judge=RAPPI_JUDGE,
        )
        return _build_source(metadata, orders, shifts)


def _parse_rappi_order(row: Row) -> _Order:
    placed_us = _parse_clock_us(row, "placement_time")
    return _Order(
        placed_us=placed_us,
        ready_us=_parse_clock_us(row, "ready_time", placed_us),
        promise_us=_parse_clock_us(row, "expected_drop_off_time", placed_us),
        restaurant=_parse_position(row, "pick_up_lat", "pick_up_lng"),
        dropoff=_parse_position(row, "drop_off_lat", "drop_off_lng"),
    )


def _parse_rappi_shift(name: str, row: Row) -> _Shift:
    vehicle_name = row.text("vehicle")
    if vehicle_name not in RAPPI_VEHICLES:
        choices = ", ".join(RAPPI_VEHICLES)
        raise TraceError(f"{row.where}: column 'vehicle' must be one of {choices}, not {vehicle_name[:40]!r}")
    vehicle, km_per_hour = RAPPI_VEHICLES[vehicle_name]

    online_us = _parse_clock_us(row, "on_time")
    offline_us = _parse_clock_us(row, "off_time", online_us)
    if 0 <= offline_us - RAPPI_CUT_US < 60 * SECOND:
        offline_us += HOUR_US

    latitude, longitude = _parse_position(row, "on_lat", "on_lng")
    return _Shift(
        courier_id=name,
        online_us=online_us,
        offline_us=offline_us,
        latitude=latitude,
        longitude=longitude,
        vehicle=vehicle,
        speed_mps=km_per_hour / 3.6,
        capacity=None,
    )


def _parse_clock_us(row: Row, column: str, follows_us: int = RAPPI_DAY_US) -> int:
    """Parse a time of day as market time, rolling over to the next day if it is over 12 h before ``follows_us``."""
    match = CLOCK.fullmatch(row.text(column))
    if match is None:
        excerpt = row.text(column)[:40]
        raise TraceError(f"{row.where}: column {column!r} must be a time of day such as 18:30:00, not {excerpt!r}")

    hours, minutes, seconds = map(int, match.groups())
    at_us = RAPPI_DAY_US + (3600 * hours + 60 * minutes + seconds) * SECOND
    if at_us < follows_us - DAY_US // 2:
        at_us += DAY_US
    return at_us

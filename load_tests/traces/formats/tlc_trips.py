"""Read every row of a TLC file as a trip, for audits. This needs no zone boundaries."""

from collections.abc import Iterator

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.times import SECOND
from load_tests.traces.checks import clean_distances, clean_durations
from load_tests.traces.columns import (
    ARROW_ERRORS,
    METRES_PER_MILE,
    MISSING_US,
    note_unreadable,
    parse_amounts,
    require_columns,
    to_floats,
)
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.tlc_columns import OUTSIDE_ZONES, ColumnNames
from load_tests.traces.formats.tlc_files import (
    NEW_YORK,
    TlcFile,
    parse_companies,
    parse_ride_flags,
    parse_seconds,
    read_column_names,
)
from load_tests.traces.schema import FLAGS, Tally, get_columns
from load_tests.traces.time_columns import DateOrder, parse_local_times, parse_start_times, resolve_trip_times
from load_tests.traces.trips import measure_seconds
from services.runtime.progress import ProgressCallback


def read_trips(file: TlcFile, tally: Tally, report: ProgressCallback) -> Iterator[pa.Table]:
    """Yield the batches of ``RecordedTrips``. Raise TraceError if the file is unreadable."""
    names = file.names
    duration = names.seconds if names.seconds.lower() in read_column_names(file.path) else names.dropoff
    zones = names.places if names.has_zones else ()
    columns = [
        names.arrive,
        names.pickup,
        duration,
        *zones,
        names.miles,
        names.fare,
        names.pay,
        names.tip,
        *names.labels,
    ]
    date_order = file.build_date_order(None, tally)

    for _, table in file.read(list(filter(None, columns)), tally, report):
        require_columns(file.path, table, [names.pickup])
        try:
            yield _build_trips(table, names, date_order, tally)
        except ARROW_ERRORS as error:
            raise TraceError(f"{file.path}, row {tally.rows + 1} or later: {error}") from error
        tally.rows += table.num_rows


def _build_trips(table: pa.Table, names: ColumnNames, date_order: DateOrder, tally: Tally) -> pa.Table:
    cells = get_columns(table)
    trips = {"time": parse_start_times(cells[names.pickup], NEW_YORK, date_order, tally)}

    seconds = np.full(table.num_rows, np.nan)
    if names.seconds in cells:
        seconds = parse_seconds(table, names, tally)
    elif names.dropoff in cells:
        times = (parse_local_times(cells[name], NEW_YORK, date_order) for name in (names.pickup, names.dropoff))
        pickup, dropoff = resolve_trip_times(*times)
        seconds = np.where((pickup == MISSING_US) | (dropoff == MISSING_US), np.nan, (dropoff - pickup) / SECOND)
    trips["seconds"] = clean_durations(seconds, tally)

    if names.arrive in cells:
        arrive = parse_start_times(cells[names.arrive], NEW_YORK, date_order, Tally())
        trips["waited_s"] = measure_seconds(arrive, trips["time"])

    if names.miles in cells:
        metres = to_floats(cells[names.miles]) * METRES_PER_MILE
        note_unreadable(cells[names.miles], metres, names.miles, tally)
        trips["metres"] = clean_distances(metres, np.where(seconds > 0, seconds * SECOND, np.inf), tally, names.miles)
    for amount, name in (("fare", names.fare), ("pay", names.pay), ("tip", names.tip)):
        if name in cells:
            trips[amount] = parse_amounts(cells[name], name, tally, is_signed=True)

    if (companies := parse_companies(table, names)) is not None:
        trips["company"] = companies
    trips |= {FLAGS[name]: flags for name, flags in parse_ride_flags(table, names, tally).items()}

    if names.seconds and names.seconds not in cells:
        tally.note(f"no {names.seconds}: durations run from pickup to drop-off, without paid waiting", table.num_rows)
    if names.shared and names.pay in cells:
        unknown = cells[names.shared].null_count if names.shared in cells else table.num_rows
        tally.note(f"no {names.shared}: taken as not shared, which overstates a law's cost for shared rides", unknown)
    # A total that a spreadsheet added, or the header of a second file, has neither a time nor a place.
    if trips["time"].null_count and names.places[0] in cells:
        has_place = np.abs(to_floats(cells[names.places[0]])) <= max(OUTSIDE_ZONES)
        trips["left_out"] = pc.if_else(pc.or_(trips["time"].is_valid(), has_place), None, "no time and no place")
    return pa.table(trips)

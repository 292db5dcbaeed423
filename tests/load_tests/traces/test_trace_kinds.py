"""Traces with the same content in different notations give the same result, and every dropped value is counted."""

import gzip
import math
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from dispatcher.core.times import SECOND
from geo.travel.models import great_circle_m
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.replay.day import prepare
from load_tests.traces.columns import MAX_AMOUNT_MINOR, to_minor_units, to_whole_numbers
from load_tests.traces.describing import Box, find_location_warnings
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.parquet import SHIFT_FILE
from load_tests.traces.reading import open_trace, read_trace
from load_tests.traces.schema import SHIFTS, Tally, build_table_from_rows
from load_tests.traces.source import ReadOptions
from load_tests.traces.time_columns import parse_local_times, resolve_before, resolve_trip_times
from load_tests.traces.writing import write_trace
from load_tests.traces.zones import read_zones
from tests.support.fuzz.samples import CARGO
from tests.support.trip_records import CENTROIDS, TRIP_1, TRIP_2, high_volume

with_folder = settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
NEW_YORK = ZoneInfo("America/New_York")
HEADER = ("request_id", "request_time", "pickup_latitude", "pickup_longitude", "dropoff_latitude", "dropoff_longitude")
ROWS = [
    ("a", "2026-05-01T10:00:00Z", "50.0", "8.25", "50.125", "8.1"),
    ("b", "2026-05-01T10:01:00Z", "50.5", "-8.25", "50.25", "8.1"),
]


def csv_of(rows: list[tuple[str, ...]], separator: str = ",", ending: str = "\n") -> str:
    return ending.join(separator.join(row) for row in [HEADER, *rows]) + ending


@pytest.fixture
def zones(tmp_path: Path) -> Path:
    path = tmp_path / "zones.csv"
    path.write_text(CENTROIDS, "utf-8")
    return path


@with_folder
@given(
    separator=st.sampled_from([",", ";", "\t", "|"]),
    ending=st.sampled_from(["\n", "\r\n"]),
    codec=st.sampled_from(["utf-8", "utf-8-sig"]),
    time=st.sampled_from(["{}Z", "{}z", "{} UTC", "{}UTC", "{} utc", "{} GMT", "{}+00:00", "{}+0000", " {}Z "]),
    space=st.sampled_from(["T", " "]),
    commas=st.booleans(),
    before=st.lists(st.sampled_from(["", " ", "# by hand", "sep={}", '"sep={}"']), max_size=3),
    unnamed=st.integers(0, 3),
)
def test_any_notation_of_a_csv_reads_the_same(
    tmp_path: Path,
    separator: str,
    ending: str,
    codec: str,
    time: str,
    space: str,
    commas: bool,
    before: list[str],
    unnamed: int,
) -> None:
    def written(row: tuple[str, ...]) -> tuple[str, ...]:
        numbers = [text.replace(".", ",") if commas and separator != "," else text for text in row[2:]]
        return (row[0], time.format(row[1].removesuffix("Z").replace("T", space)), *numbers)

    plain = tmp_path / "plain.csv"
    other = tmp_path / "other.csv"
    plain.write_text(csv_of(ROWS), "utf-8")
    # Spreadsheets leave empty columns at the end of each line.
    text = csv_of([written(row) for row in ROWS], separator, ending).replace(ending, separator * unnamed + ending)
    other.write_bytes(("".join(line.format(separator) + ending for line in before) + text).encode(codec))
    assert read_trace(other).requests.equals(read_trace(plain).requests)


@pytest.mark.parametrize("separator", [",", ";", "\t", "|"])
@pytest.mark.parametrize("point", [".", ","])
def test_any_notation_of_centroids_reads_the_same(tmp_path: Path, zones: Path, separator: str, point: str) -> None:
    path = tmp_path / "other.csv"
    text = CENTROIDS.replace(",", separator)
    path.write_text(text.replace(".", point) if separator != "," else text, "utf-8-sig")
    assert np.array_equal(read_zones(path, 1).points, read_zones(zones, 1).points)


@pytest.mark.parametrize(
    ("row", "message"),
    [
        ("7,40.8", "row 5 has 2 columns, the header has 3"),
        ("7,40.8,", "row 5: longitude must be a number from -180 to 180"),
        ("7,north,-73.9", "row 5: latitude must be a number from -90 to 90"),
        ("7,-73.9,240.8", "row 5: longitude must be a number from -180 to 180"),
        (",40.8,-73.9", "row 5: locationid must be a whole number"),
    ],
)
def test_a_faulty_centroid_is_refused_with_its_row(zones: Path, row: str, message: str) -> None:
    zones.write_text(f"{CENTROIDS}{row}\n", "utf-8")
    with pytest.raises(TraceError, match=rf"^{zones}\W+{message}"):
        read_zones(zones, 1)


@with_folder
@given(widths=st.lists(st.integers(1, 9), min_size=1, max_size=12))
def test_rows_with_another_number_of_columns_are_dropped_and_counted(tmp_path: Path, widths: list[int]) -> None:
    rows = [((str(number), *ROWS[0][1:]) + ("more",) * 3)[:width] for number, width in enumerate(widths)]
    path = tmp_path / "mine.csv"
    path.write_text(csv_of(rows), "utf-8")
    trace = read_trace(path)
    whole = [str(number) for number, width in enumerate(widths) if width == len(ROWS[0])]
    assert trace.requests["request_id"].to_pylist() == whole
    assert trace.tally.rows == len(widths)
    assert trace.tally.dropped == Counter({"not as many columns as the header": len(widths) - len(whole)}) + Counter()


@with_folder
@given(row=st.integers(0, 6), column=st.integers(0, len(ROWS[0]) - 1))
def test_a_stray_quote_does_not_swallow_the_following_rows(tmp_path: Path, row: int, column: int) -> None:
    rows = [[str(number), *ROWS[0][1:]] for number in range(8)]
    rows[row][column] = f"QUOTE{rows[row][column]}"
    path = tmp_path / "mine.csv"
    path.write_text(csv_of(rows).replace("QUOTE", '"'), "utf-8")

    with pytest.raises(TraceError, match=f"row {row + 1}: has a quote"):
        read_trace(path)


@with_folder
@given(field=st.integers(1, 5), sign=st.sampled_from([-1, 1]), value=st.integers(min_value=10**9 + 1))
def test_a_number_too_large_for_a_cargo_instance_is_refused_with_its_line(
    tmp_path: Path, field: int, sign: int, value: int
) -> None:
    for name, text in CARGO.items():
        (tmp_path / name).write_text(text, "utf-8")
    path = tmp_path / "day.instance"
    *lines, customer = path.read_text("utf-8").rstrip("\n").split("\n")
    numbers = customer.split()
    numbers[field] = str(sign * value)
    path.write_text("\n".join([*lines, " ".join(numbers)]), "utf-8")
    with pytest.raises(TraceError, match=f"line {len(lines) + 1}: numbers must not exceed"):
        read_trace(path)


@with_folder
@given(before=st.integers(0, 5), width=st.sampled_from([1, 4, 6, 9]))
def test_a_shift_with_another_number_of_columns_is_an_error_with_its_row(
    tmp_path: Path, before: int, width: int
) -> None:
    shift = ("carl", "2026-05-01T10:00:00Z", "2026-05-01T12:00:00Z", "50.0", "8.25", "", "", "", "")
    rows = [shift[:5]] * before + [shift[:width], shift[:5]]
    (tmp_path / "mine.csv").write_text(csv_of(ROWS), "utf-8")
    names = "courier_id,online_time,offline_time,latitude,longitude"
    (tmp_path / "mine.shifts.csv").write_text("\n".join([names, *map(",".join, rows)]), "utf-8")
    with pytest.raises(TraceError, match=f"row {before + 1} has {width} columns, the header has 5"):
        read_trace(tmp_path / "mine.csv")


@with_folder
@given(ids=st.lists(st.sampled_from(["a", "b", "c", "é", "", "row-1", "row-2"]), min_size=1, max_size=12))
def test_a_repeated_id_is_kept_once_and_counted(tmp_path: Path, ids: list[str]) -> None:
    path = tmp_path / "mine.csv"
    path.write_text(csv_of([(name, *ROWS[0][1:]) for name in ids]), "utf-8")
    found = read_trace(path)
    # A row without an id gets its row number.
    named = [name or f"row-{place}" for place, name in enumerate(ids, start=1)]
    repeated = len(named) - len(set(named))
    assert found.tally.dropped.total() == repeated
    assert found.requests.num_rows == len(ids) - repeated
    kept = found.requests["request_id"].to_pylist()
    assert len(set(kept)) == len(kept)


@with_folder
@given(st.lists(st.floats() | st.floats(-1e9, 1e9), max_size=20))
@example([1.797693134862316e306])
def test_amounts_are_exact_or_null_and_counted(amounts: list[float]) -> None:
    tally = Tally()
    found = to_minor_units(np.array(amounts, float), "pay", tally).to_pylist()
    for amount, units in zip(amounts, found, strict=True):
        possible = math.isfinite(amount * 100) and 0 <= round(amount * 100) <= MAX_AMOUNT_MINOR
        assert (units is not None) == possible
        assert units is None or units == pytest.approx(amount * 100, abs=0.5)
    nothing = sum(math.isnan(amount) for amount in amounts)
    assert tally.noted.total() == found.count(None) - nothing


@with_folder
@given(st.lists(st.floats() | st.integers(-300, 300).map(float), max_size=20))
def test_persons_are_whole_numbers_in_their_range_or_none(numbers: list[float]) -> None:
    found = to_whole_numbers(pa.chunked_array([pa.array(numbers, pa.float64())]), 0, 100).tolist()
    assert found == [int(number) if 0 <= number <= 100 and number == int(number) else -1 for number in numbers]


@with_folder
@given(
    start=st.integers(-6 * 3600, 6 * 3600),
    seconds=st.integers(1, 3599),
    change=st.sampled_from([datetime(2025, 11, 2, 6, tzinfo=UTC), datetime(2025, 3, 9, 7, tzinfo=UTC)]),
)
def test_trips_over_a_clock_change_keep_their_duration(start: int, seconds: int, change: datetime) -> None:
    left = change + timedelta(seconds=start)
    over = left + timedelta(seconds=seconds)
    walls = [moment.astimezone(NEW_YORK).replace(tzinfo=None) for moment in (left, over)]
    columns = [
        parse_local_times(pa.chunked_array([pa.array([wall], pa.timestamp("us"))]), NEW_YORK.key) for wall in walls
    ]
    begins, ends = resolve_trip_times(*columns)
    assert int(ends[0] - begins[0]) == seconds * SECOND
    assert int(resolve_before(columns[0], ends)[0]) <= int(ends[0])


OPTIONAL = ("on_scene_datetime", "trip_miles", "base_passenger_fare", "tips", "driver_pay")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("year", "kept"), [("0001", 0), ("1969", 0), ("1970", 1), ("2026", 1), ("2189", 1), ("2190", 0), ("9999", 0)]
)
@pytest.mark.parametrize("column", ["request_time", "pickup_after", "online_time", "offline_time"])
def test_times_that_a_market_cannot_store_are_dropped_and_counted(
    tmp_path: Path, year: str, kept: int, column: str
) -> None:
    at = {"request_time": "2026-05-01T10:00:00Z", "pickup_after": "", column: f"{year}-05-01T10:00:00Z"}
    # The other end of the shift lies a day before or after.
    at = {"online_time": f"{year}-04-30T10:00:00Z", "offline_time": f"{year}-05-02T10:00:00Z"} | at
    if column in ("request_time", "pickup_after"):
        at |= {"online_time": "2026-05-01T09:00:00Z", "offline_time": "2026-05-01T12:00:00Z"}
    rows = [(*HEADER, "pickup_after"), ("a", at["request_time"], *ROWS[0][2:], at["pickup_after"])]
    shifts = [("courier_id", "online_time", "offline_time", "latitude", "longitude")]
    shifts.append(("k", at["online_time"], at["offline_time"], "50", "8"))
    for name, table in (("day.csv", rows), ("day.shifts.csv", shifts)):
        (tmp_path / name).write_text("\n".join(",".join(row) for row in table), "utf-8")
    found = read_trace(tmp_path / "day.csv")
    of_requests = column in ("request_time", "pickup_after")
    assert found.requests.num_rows == (kept if of_requests else 1)
    assert found.shifts.num_rows == (1 if of_requests else kept)
    assert found.tally.dropped.total() + found.tally.noted.total() == 1 - kept


@pytest.mark.parametrize("kind", ["ride", "RIDE", " Ride ", "delivery", "\tDelivery"])
def test_a_kind_is_read_in_any_case_and_with_spaces(tmp_path: Path, kind: str) -> None:
    rows = [(*HEADER, "kind"), (*ROWS[0], kind)]
    (tmp_path / "day.csv").write_text("\n".join(",".join(row) for row in rows), "utf-8")
    assert read_trace(tmp_path / "day.csv").requests["kind"].to_pylist() == [kind.strip().lower()]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "the file is empty"),
        (b" \r\n\n", "the file is empty"),
        (gzip.compress(b"a,b\n", mtime=0), "the file is compressed: unpack it first"),
        (b"PK\x03\x04\x14\x00", "the file is compressed: unpack it first"),
        (bytes([1, 2, 0, 0, 0, 255, 254, 3]) * 20, "the file has no readable header line: save it as UTF-8"),
        (b"a,b\n1,2\n", "use --format to see which columns are missing"),
    ],
)
def test_a_file_in_an_unknown_format_is_refused_with_the_reason(tmp_path: Path, content: bytes, message: str) -> None:
    (tmp_path / "day.csv").write_bytes(content)
    with pytest.raises(TraceError, match=f"not in any of the formats .*; {message}"):
        read_trace(tmp_path / "day.csv")


@pytest.mark.parametrize("name", ["request_datetime", "PULocationID", "trip_miles"])
def test_a_column_name_that_is_not_utf_8_is_refused(tmp_path: Path, zones: Path, name: str) -> None:
    path = high_volume(tmp_path / "day.parquet", [TRIP_1, TRIP_2])
    path.write_bytes(path.read_bytes().replace(name.encode(), b"\xf0" + name.encode()[1:]))
    with pytest.raises(TraceError):
        read_trace(path, ReadOptions(zones=zones))
    with pytest.raises(TraceError, match="cannot be read as Parquet"):
        read_trace(path, ReadOptions(zones=zones), "tlc-hvfhv")


@pytest.mark.parametrize("name", OPTIONAL)
def test_an_empty_column_counts_as_absent(tmp_path: Path, zones: Path, name: str) -> None:
    table = pq.read_table(high_volume(tmp_path / "day.parquet", [TRIP_1, TRIP_2]))
    without = table.drop_columns([name])
    pq.write_table(without, tmp_path / "day.parquet")
    expected = read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones))
    for kind in (pa.null(), table.schema.field(name).type):
        pq.write_table(without.append_column(name, pa.nulls(2, kind)), tmp_path / "day.parquet")
        assert read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones)).requests.equals(expected.requests)


@pytest.mark.parametrize("kind", [pa.null(), pa.float64(), pa.string()], ids=str)
@pytest.mark.parametrize("name", ["trip_miles", "TRIP_MILES"])
def test_a_duplicate_column_is_named(tmp_path: Path, zones: Path, name: str, kind: pa.DataType) -> None:
    table = pq.read_table(high_volume(tmp_path / "day.parquet", [TRIP_1]))
    pq.write_table(table.append_column(name, pa.nulls(1, kind)), tmp_path / "day.parquet")
    with pytest.raises(TraceError, match=r"(?i)duplicate columns: trip_miles"):
        read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones))


COLUMN_TYPES = {
    "times": [pa.int64(), pa.float64(), pa.date32(), pa.bool_(), pa.binary(), pa.list_(pa.int64())],
    "numbers": [pa.timestamp("us"), pa.date32(), pa.duration("s"), pa.binary(), pa.struct([("a", pa.int64())])],
}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "wanted", "kind"),
    [
        (name, wanted, kind)
        for name, wanted in (("request_datetime", "times"), ("on_scene_datetime", "times"), ("trip_miles", "numbers"))
        for kind in COLUMN_TYPES[wanted]
    ],
    ids=str,
)
def test_a_column_of_another_type_is_named(
    tmp_path: Path, zones: Path, name: str, wanted: str, kind: pa.DataType
) -> None:
    table = pq.read_table(high_volume(tmp_path / "day.parquet", [TRIP_1]))
    pq.write_table(table.drop_columns([name]).append_column(name, pa.nulls(1, kind)), tmp_path / "day.parquet")
    with pytest.raises(TraceError, match=rf"day\.parquet: column {name} must contain {wanted}, not "):
        read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones))


def test_columns_of_categories_read_as_their_values(tmp_path: Path, zones: Path) -> None:
    table = pq.read_table(high_volume(tmp_path / "day.parquet", [TRIP_1, TRIP_2]))
    expected = read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones))
    coded = {name: table[name].dictionary_encode() for name in table.column_names}
    pq.write_table(pa.table(coded), tmp_path / "day.parquet")
    assert read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones)).requests.equals(expected.requests)


def test_an_empty_required_column_is_named(tmp_path: Path, zones: Path) -> None:
    table = pq.read_table(high_volume(tmp_path / "day.parquet", [TRIP_1]))
    empty = table.drop_columns(["PULocationID"]).append_column("PULocationID", pa.nulls(1))
    pq.write_table(empty, tmp_path / "day.parquet")
    with pytest.raises(TraceError, match="missing or empty columns: PULocationID"):
        read_trace(tmp_path / "day.parquet", ReadOptions(zones=zones))


@with_folder
@given(st.lists(st.tuples(st.integers(0, 4), st.booleans()), min_size=1, max_size=12))
def test_a_trip_and_its_reversal_count_once(tmp_path: Path, zones: Path, rows: list[tuple[int, bool]]) -> None:
    """This holds for any order of the rows. Each trip has a different fare."""
    at = [datetime(2025, 7, 1, 8 + number) for number, _ in rows]
    columns = {
        "lpep_pickup_datetime": at,
        "lpep_dropoff_datetime": [moment + timedelta(minutes=20) for moment in at],
        "PULocationID": [230] * len(rows),
        "DOLocationID": [152] * len(rows),
        "fare_amount": [(-1.0 if reverse else 1.0) * (10 + number) for number, reverse in rows],
    }
    pq.write_table(pa.table(columns), tmp_path / "green.parquet")
    found = read_trace(tmp_path / "green.parquet", ReadOptions(zones=zones))
    paid = {number for number, reverse in rows if not reverse}
    reversals = sum(reverse and number in paid for number, reverse in rows)
    assert found.tally.dropped["reverses the fare of another row"] == reversals
    assert found.requests.num_rows == len(rows) - reversals


@pytest.mark.parametrize("column", ["PULocationID", "DOLocationID"])
def test_a_reversal_is_found_among_rows_without_a_zone(tmp_path: Path, zones: Path, column: str) -> None:
    """The trip and its reversal are in different batches. Columns with nulls hold floats, all others integers."""
    at = [datetime(2025, 7, 1, 8), datetime(2025, 7, 1, 9), datetime(2025, 7, 1, 8)]
    columns = {
        "lpep_pickup_datetime": at,
        "lpep_dropoff_datetime": [moment + timedelta(minutes=20) for moment in at],
        "PULocationID": [230, 230, 230],
        "DOLocationID": [152, 152, 152],
        "fare_amount": [10.0, 8.0, -10.0],
    }
    columns[column][1] = None
    pq.write_table(pa.table(columns), tmp_path / "green.parquet")
    found = read_trace(tmp_path / "green.parquet", ReadOptions(zones=zones))
    assert dict(found.tally.dropped) == {"a zone is unknown": 1, "reverses the fare of another row": 1}


@pytest.mark.parametrize(
    ("miles", "minutes", "metres", "kept"),
    [
        (2.0, 20, 2 * 1609.344, 1),
        (0.0, 20, None, 1),
        (172_274.0, 20, None, 1),
        (60.0, 20, None, 1),
        (0.0, 0.1, None, 0),
    ],
)
def test_implausible_trips_are_dropped(
    tmp_path: Path, zones: Path, miles: float, minutes: float, metres: float | None, kept: int
) -> None:
    at = [datetime(2025, 7, 1, 8)]
    columns = {
        "lpep_pickup_datetime": at,
        "lpep_dropoff_datetime": [at[0] + timedelta(minutes=minutes)],
        "PULocationID": [230],
        "DOLocationID": [152],
        "trip_distance": [miles],
    }
    pq.write_table(pa.table(columns), tmp_path / "green.parquet")
    found = read_trace(tmp_path / "green.parquet", ReadOptions(zones=zones))
    assert found.requests["recorded_distance_m"].to_pylist() == [pytest.approx(metres) if metres else None] * kept
    assert found.tally.dropped.total() == 1 - kept
    assert (found.tally.noted.total() > 0) == (kept == 1 and metres is None)


@pytest.mark.parametrize(
    ("given", "kind", "noted"),
    [("car", "car", 0), ("", "car", 0), ("Scooter", "motorcycle", 1), ("e-bike", "bicycle", 1), ("sled", "car", 1)],
)
def test_other_names_of_vehicles_are_mapped_and_noted(tmp_path: Path, given: str, kind: str, noted: int) -> None:
    path = tmp_path / "mine.csv"
    path.write_text(csv_of(ROWS), "utf-8")
    path.with_suffix(".shifts.csv").write_text(
        "courier_id,online_time,offline_time,latitude,longitude,vehicle\n"
        f"k,2026-05-01T09:00:00Z,2026-05-01T12:00:00Z,50.0,8.0,{given}\n",
        "utf-8",
    )
    found = read_trace(path)
    assert found.shifts["vehicle"].to_pylist() == [kind]
    assert found.tally.noted.total() == noted


def with_shifts(path: Path, *shifts: tuple[str, str]) -> Path:
    """Return a trace of ROWS with shifts between two times."""
    path.write_text(csv_of(ROWS), "utf-8")
    rows = [f"k{number},{begin},{end},50.0,8.25" for number, (begin, end) in enumerate(shifts)]
    lines = ["courier_id,online_time,offline_time,latitude,longitude", *rows]
    path.with_suffix(".shifts.csv").write_text("\n".join(lines), "utf-8")
    return path


@with_folder
@given(since=st.integers(0, 24), until=st.integers(0, 24))
def test_only_shifts_that_overlap_the_time_range_are_kept(tmp_path: Path, since: int, until: int) -> None:
    """There is a shift of half an hour at each full hour."""
    day = datetime(2026, 5, 1, tzinfo=UTC)
    begins = [day + timedelta(hours=hour) for hour in range(24)]
    times = [(begin.isoformat(), (begin + timedelta(minutes=30)).isoformat()) for begin in begins]
    path = with_shifts(tmp_path / "mine.csv", *times)
    options = ReadOptions(since=day + timedelta(hours=since), until=day + timedelta(hours=until))
    found = read_trace(path, options)
    assert found.shifts.num_rows == max(until - since, 0)
    assert found.tally.noted["shifts: outside the time range, ignored"] == 24 - found.shifts.num_rows


def test_a_repeated_shift_is_counted_in_csv_and_parquet(tmp_path: Path) -> None:
    path = with_shifts(tmp_path / "mine.csv", ("2026-05-01T09:00:00Z", "2026-05-01T12:00:00Z"))
    write_trace(open_trace(path), tmp_path / "converted")
    for shifts in (path.with_suffix(".shifts.csv"), tmp_path / "converted" / SHIFT_FILE):
        if shifts.suffix == ".csv":
            header, row = shifts.read_text("utf-8").splitlines()
            shifts.write_text("\n".join([header, row, row, row]), "utf-8")
        else:
            pq.write_table(pa.concat_tables([pq.read_table(shifts)] * 3), shifts)
    for trace in (path, tmp_path / "converted"):
        found = read_trace(trace)
        assert found.shifts["courier_id"].to_pylist() == ["k0"]
        assert dict(found.tally.noted) == {"shifts: repeated or within another shift of the courier, ignored": 2}


@pytest.mark.parametrize("late", ["request", "shift"])
@pytest.mark.parametrize(("year", "taken"), [(2029, True), (2030, False), (2126, False)])
def test_a_trace_too_long_to_replay_is_refused(tmp_path: Path, late: str, year: int, taken: bool) -> None:
    shifts = [("2026-05-01T09:00:00Z", f"{year if late == 'shift' else 2026}-05-01T12:00:00Z")]
    path = with_shifts(tmp_path / "mine.csv", *shifts)
    if late == "request":
        path.write_text(csv_of([ROWS[0], ("b", f"{year}-05-01T10:00:00Z", *ROWS[1][2:])]), "utf-8")
    trace = read_trace(path)
    if taken:
        assert prepare(trace, behaviours.load("fixed"), 1).requests.ids == ["a", "b"]
    else:
        with pytest.raises(TraceError, match=f"run from 2026-05-01 to {year}-05-01: .* --since and --until"):
            prepare(trace, behaviours.load("fixed"), 1)


def test_drawn_couriers_seat_the_largest_party(tmp_path: Path) -> None:
    path = tmp_path / "mine.csv"
    rows = [(*row, persons) for row, persons in zip(ROWS, ("9", "1"), strict=True)]
    path.write_text("\n".join(",".join(row) for row in [(*HEADER, "persons"), *rows]) + "\n", "utf-8")
    assert prepare(read_trace(path), behaviours.load("fixed"), 1).seats == 9


def couriers_at(*places: tuple[float, float]) -> pa.Table:
    rows = [(f"k{number}", 0, 1, *place, "car") for number, place in enumerate(places)]
    return build_table_from_rows(SHIFTS, rows)


PLACE = st.tuples(st.floats(-80, 80), st.floats(-180, 180))


@with_folder
@given(requests=PLACE, couriers=PLACE, others=st.lists(PLACE, max_size=4))
def test_most_couriers_far_from_most_requests_cause_a_warning(
    requests: tuple[float, float], couriers: tuple[float, float], others: list[tuple[float, float]]
) -> None:
    """A few places elsewhere, right or wrong, change nothing."""
    metres = float(great_circle_m(*(np.array([value]) for value in (*requests, *couriers)))[0])
    found = find_location_warnings(np.array([*others, *[requests] * 5]), couriers_at(*others, *[couriers] * 5))
    assert bool(list(found)) == (metres > 1_000_000)


NEW_YORK_PLACE = (40.7, -74.0)
FRANKFURT = (50.1, 8.7)
NEW_YORK_ZONES = (40.5, -74.5, 40.9, -73.5)
FRANKFURT_ZONES = (50.0, 8.5, 50.2, 8.8)


@pytest.mark.parametrize(
    ("place", "zones", "swapped", "named"),
    [
        (NEW_YORK_PLACE, None, "requests", "requests"),
        (NEW_YORK_PLACE, None, "couriers", "couriers"),
        (FRANKFURT, None, "requests", "requests or couriers"),
        (FRANKFURT, None, "couriers", "requests or couriers"),
        (FRANKFURT, FRANKFURT_ZONES, "requests", "requests"),
        (FRANKFURT, FRANKFURT_ZONES, "couriers", "couriers"),
    ],
)
def test_a_warning_names_whose_coordinates_are_swapped(
    place: tuple[float, float], zones: Box | None, swapped: str, named: str
) -> None:
    """One correct row among sixty changes nothing."""
    wrong = [place[::-1]] * 59 + [place]
    requests = wrong if swapped == "requests" else [place]
    couriers = wrong if swapped == "couriers" else [place]
    *_, message = find_location_warnings(np.array(requests), couriers_at(*couriers), zones)
    assert message.endswith(f"; latitude and longitude of the {named} seem to be swapped")


def test_most_requests_outside_the_zones_cause_a_warning() -> None:
    none = couriers_at()
    right = [NEW_YORK_PLACE]
    wrong = [NEW_YORK_PLACE[::-1]]
    assert list(find_location_warnings(np.zeros((0, 2)), none, NEW_YORK_ZONES)) == []
    assert list(find_location_warnings(np.array(right * 59 + wrong), none, NEW_YORK_ZONES)) == []
    (message,) = find_location_warnings(np.array(right + wrong * 59), none, NEW_YORK_ZONES)
    assert "most requests start outside the zones" in message
    assert "requests seem to be swapped" in message


CHICAGO = (
    "trip_start_timestamp,trip_seconds,trip_miles,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,"
    'fare,tips\n2014-05-16 19:45:00 UTC,3600,"{miles}",41.88,-87.63,41.90,-87.65,"{amount}","{amount}"\n'
)
TAXI = (
    "tpep_pickup_datetime,tpep_dropoff_datetime,trip_distance,PULocationID,DOLocationID,fare_amount,tip_amount\n"
    '2019-03-23 20:21:09.000,2019-03-23 21:21:09 UTC,"{miles}",152,230,"{amount}","{amount}"\n'
)


@pytest.mark.sampled
@pytest.mark.parametrize("text", [CHICAGO, TAXI], ids=["chicago", "taxi"])
@pytest.mark.parametrize(
    ("written", "cents"),
    [
        ("12.45", 1245),
        ("$12.45", 1245),
        (" $ 12.45 ", 1245),
        (".5", 50),
        ("$1,234.5", 123_450),
        ("1,234", 123_400),
        ("", None),
        ("-$5.00", None),
        ("$-5.00", None),
        ("12.45 USD", 1245),
        ("1,23", 123),
        ("1,2,3", None),
        ("n/a", None),
    ],
)
def test_each_amount_is_read_or_counted(
    tmp_path: Path, zones: Path, text: str, written: str, cents: int | None
) -> None:
    path = tmp_path / "trips.csv"
    path.write_text(text.format(miles="2.5", amount=written), "utf-8")
    found = read_trace(path, ReadOptions(zones=zones))
    (row,) = found.requests.to_pylist()
    assert (row["recorded_fare_minor"], row["recorded_tip_minor"]) == (cents, cents)
    assert found.tally.noted.total() == (2 if written and cents is None else 0)


@pytest.mark.parametrize("text", [CHICAGO, TAXI], ids=["chicago", "taxi"])
@pytest.mark.parametrize(
    ("written", "metres", "reason"),
    [
        (".5", 0.5 * 1609.344, None),
        ("1,234.5", None, "above 1,000 km or 50 m/s"),
        ("far", None, "not a number"),
        ("", None, None),
    ],
)
def test_each_distance_is_read_or_counted(
    tmp_path: Path, zones: Path, text: str, written: str, metres: float | None, reason: str | None
) -> None:
    path = tmp_path / "trips.csv"
    path.write_text(text.format(miles=written, amount="5"), "utf-8")
    found = read_trace(path, ReadOptions(zones=zones))
    assert found.requests["recorded_distance_m"].to_pylist() == [pytest.approx(metres) if metres else None]
    assert dict(found.tally.noted) == ({f"recorded_distance_m: {reason}, ignored": 1} if reason else {})

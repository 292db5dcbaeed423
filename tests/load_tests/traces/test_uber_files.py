"""The files of an Uber archive are found in any dialect, and damaged or oversized archives are rejected."""

import contextlib
import io
import re
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from load_tests.traces.errors import TraceError
from load_tests.traces.formats import uber_files
from load_tests.traces.formats.uber_records import Archive, read_archive
from load_tests.traces.reading import find_format
from load_tests.traces.schema import Tally
from load_tests.traces.source import ReadOptions
from tests.sizes import costly
from tests.support.generated_archives import csv_text, generated_archive, generated_work, zipped

TABLES = generated_work(5, 8).tables
WHOLE = generated_archive(5, 8)
TRIPS = "status,request_timestamp_utc,original_fare_local\ncompleted,2022-01-03 10:00,12.50\n"

Read = Callable[[bytes], Archive]


@pytest.fixture(scope="module")
def read(tmp_path_factory: pytest.TempPathFactory) -> Read:
    path = tmp_path_factory.mktemp("uber") / "a.zip"

    def read_content(content: bytes) -> Archive:
        path.write_bytes(content)
        return read_archive(path, ReadOptions(), Tally())

    return read_content


@costly()
@given(
    delimiter=st.sampled_from(",;\t"),
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "latin-1"]),
    null=st.sampled_from(["", "\\N", "NULL"]),
    point=st.sampled_from(".,"),
    line_end=st.sampled_from(["\n", "\r\n", "\r", "\n\n"]),
    header=st.sampled_from([str, str.upper, lambda name: name.replace("_", " ").title() + " "]),
    time_suffix=st.sampled_from([".000Z", "", " UTC", "+00:00", " +0000 UTC", ".000 +0000 UTC"]),
    nested=st.booleans(),
)
def test_every_dialect_gives_the_same_records(
    read: Read,
    *,
    delimiter: str,
    encoding: str,
    null: str,
    point: str,
    line_end: str,
    header: Callable[[str], str],
    time_suffix: str,
    nested: bool,
) -> None:
    def cell(text: str) -> str:
        text = text.replace(".", point) if re.fullmatch(r"-?\d+\.\d+", text) else text
        return text.replace(".000Z", time_suffix) or null

    files = {"__MACOSX/data/._0.csv": b"\0\5\26\7", "data/.DS_Store": b"\0"}
    for number, rows in enumerate(TABLES.values()):
        written = [{header(name): cell(text) for name, text in row.items()} | {"Ville": "Genève"} for row in rows]
        files[f"data/{number}.CSV"] = csv_text(written, delimiter).replace("\r\n", line_end).encode(encoding)
    assert read(zipped({"inner.zip": zipped(files)} if nested else files)) == read(WHOLE)


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("title", ["My data\n", "Data, May; by hand\n\n", ";;Data;;\n# a note\n", "sep=;\nFrom,To\n"])
def test_titles_above_the_header_change_nothing(read: Read, title: str, delimiter: str) -> None:
    files = {name: (title + csv_text(rows, delimiter)).encode() for name, rows in TABLES.items()}
    assert read(zipped(files)) == read(WHOLE)


@pytest.mark.parametrize("second", ["with its header", "with a BOM and other columns", "without its header"])
@pytest.mark.parametrize("shares", [(0, 1, 0, 1), (0, 0.8, 0.2, 1), (0.2, 1, 0, 0.8), (0, 0.5, 0.5, 1)])
def test_two_exports_in_one_file_count_once(read: Read, second: str, shares: tuple[float, ...]) -> None:
    files = {}
    for name, rows in TABLES.items():
        a, b, c, d = (round(share * len(rows)) for share in shares)
        if second == "without its header":
            files[name] = csv_text(rows[a:b] + rows[c:d]).encode()
        elif second == "with its header":
            files[name] = (csv_text(rows[a:b]) + csv_text(rows[c:d])).encode()
        else:
            reordered = [dict(reversed(row.items())) for row in rows[c:d]]
            files[name] = csv_text(rows[a:b]).encode() + csv_text(reordered).encode("utf-8-sig")
    assert read(zipped(files)).workers[0].trips == read(WHOLE).workers[0].trips


def test_a_folder_with_a_zip_file_and_its_content_counts_everything_once(read: Read, tmp_path: Path) -> None:
    (tmp_path / "uber.zip").write_bytes(WHOLE)
    zipfile.ZipFile(io.BytesIO(WHOLE)).extractall(tmp_path / "uber")
    assert find_format(tmp_path).name == "worker-archive"
    assert read_archive(tmp_path, ReadOptions(), Tally()) == read(WHOLE)


def test_rides_as_a_passenger_are_not_work(read: Read) -> None:
    files = {
        "Driver/driver_lifetime_trips-0.csv": TRIPS,
        "Rider/rider_lifetime_trips-0.csv": TRIPS.replace("10:00", "11:00"),
        "Rider/trips.csv": TRIPS.replace("10:00", "12:00").replace("original_fare_local", "fare_amount"),
    }
    assert len(read(zipped({name: text.encode() for name, text in files.items()})).workers[0].trips) == 1


def test_a_truncated_row_is_ignored_and_noted(tmp_path: Path) -> None:
    (tmp_path / "trips.csv").write_text(TRIPS + "completed,2022-01-03 1")
    tally = Tally()
    assert len(read_archive(tmp_path, ReadOptions(), tally).workers[0].trips) == 1
    assert tally.noted == {"trips: rows with missing columns, ignored": 1}


def test_a_stray_quotation_mark_does_not_silently_swallow_rows(read: Read) -> None:
    with pytest.raises(TraceError, match=r"a\.zip: trips\.csv: the file is damaged"):
        read(zipped({"trips.csv": f'{TRIPS}"completed,2022-01-03 11:00,9\ncompleted,2022-01-03 12:00,9\n'.encode()}))


@given(st.lists(st.tuples(st.integers(-500, 4000), st.integers(0, 255)), max_size=4), st.none() | st.integers(0, 3000))
def test_a_damaged_archive_is_read_or_rejected_with_a_message(
    read: Read, changes: list[tuple[int, int]], end: int | None
) -> None:
    archive = bytearray(WHOLE)
    for at, byte in changes:
        archive[at % len(archive)] = byte
    with contextlib.suppress(TraceError):
        read(bytes(archive[:end]))


def test_archives_that_would_exhaust_memory_are_rejected(read: Read, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(TraceError, match=r"zeros\.csv: the archive is too large to unpack"):
        read(zipped({"inner.zip": zipped({"zeros.csv": bytes(40 << 20)})}))

    archive = WHOLE
    for _ in range(4):
        archive = zipped({"inner.zip": archive})
    with pytest.raises(TraceError, match="nested more than 4 deep"):
        read(archive)

    monkeypatch.setattr(uber_files, "MAX_ROWS", 5)
    with pytest.raises(TraceError, match="more than 5 rows"):
        read(WHOLE)

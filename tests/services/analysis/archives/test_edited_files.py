"""Files that a person has edited, that have only local times, or that name only some money give true figures."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from services.analysis.archives.reading.archive import is_archive
from services.analysis.archives.reading.files import ArchiveError
from services.analysis.archives.reading.options import ReadOptions
from services.analysis.archives.report_json import report_json
from tests.support.archives import PAYMENTS, STATEMENT, read, reported
from tests.support.generated_archives import csv_text, generated_archive, generated_work, zipped

TABLES = generated_work(5, 30).tables
WHOLE = replace(read(generated_archive(5, 30)), files=[])
PARIS = ZoneInfo("Europe/Paris")


@pytest.mark.sampled
@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("title", ["My data\n", "Data, May; by hand\n\n", ";;Data;;\n# a note\n", "sep=;\nFrom,To\n"])
def test_titles_above_the_header_change_nothing(tmp_path: Path, title: str, delimiter: str) -> None:
    archive = zipped({name: (title + csv_text(rows, delimiter)).encode() for name, rows in TABLES.items()})
    (tmp_path / "a.zip").write_bytes(archive)
    assert is_archive(tmp_path / "a.zip")
    assert replace(read(archive), files=[]) == WHOLE


def test_an_unknown_file_is_named_with_the_columns_below_its_title() -> None:
    with pytest.raises(ArchiveError, match="has the columns day, colour"):
        read("My data\nday;colour\n1;red\n")


@pytest.mark.sampled
@pytest.mark.parametrize("second", ["with its header", "with a mark and other columns", "without its header"])
@pytest.mark.parametrize("shares", [(0, 1, 0, 1), (0, 0.8, 0.2, 1), (0.2, 1, 0, 0.8), (0, 0.5, 0.5, 1)])
def test_two_exports_in_one_file_count_once(second: str, shares: tuple[float, ...]) -> None:
    files = {}
    for name, rows in TABLES.items():
        a, b, c, d = (round(share * len(rows)) for share in shares)
        if len(rows) < 5:  # Too short for a run of three shared rows.
            files[name] = csv_text(rows).encode()
        elif second == "without its header":
            files[name] = csv_text(rows[a:b] + rows[c:d]).encode()
        elif second == "with its header":
            files[name] = (csv_text(rows[a:b]) + csv_text(rows[c:d])).encode()
        else:
            turned = [dict(reversed(row.items())) for row in rows[c:d]]
            files[name] = csv_text(rows[a:b]).encode() + csv_text(turned).encode("utf-8-sig")
    records = read(zipped(files))
    assert replace(records, files=[], payments=[]) == replace(WHOLE, payments=[])
    assert sorted(records.payments, key=repr) == sorted(WHOLE.payments, key=repr)
    assert {flaw for file in records.files for flaw in file.skipped} <= {"duplicate"}


@pytest.mark.parametrize("copies", [1, 2])
def test_the_equal_lines_of_a_batch_stay(copies: int) -> None:
    trip = "".join(f"Reno,t,{amount},USD,x,tip,2022-01-03 {hour}:00\n" for amount, hour in ((1, 10), (2, 10), (3, 11)))
    assert len(read((PAYMENTS + trip * 3) * copies).payments) == 9


def local(time: datetime) -> str:
    return f"{time.astimezone(PARIS):%Y-%m-%d %H:%M}"


@given(st.sets(st.integers(-20, 140)), st.booleans(), st.booleans())
@example({10, 40, 70, 100}, False, False)
def test_periods_in_the_hour_that_occurs_twice_lose_no_time(cuts: set[int], newest_first: bool, timed: bool) -> None:
    # Without durations, the local times of a period of an hour or more have another reading.
    minutes = sorted(cuts | {-90, -60, -30, 150, 180, 210} | (set() if timed else {10, 40, 70, 100, 125}))
    times = [datetime(2021, 10, 31, tzinfo=UTC) + timedelta(minutes=minute) for minute in minutes]
    rows = [
        f"open,{local(start)},{local(end)},{(end - start).seconds * 1000 if timed else ''}\n"
        for start, end in pairwise(times)
    ]
    text = "earner_state,begin_timestamp_local,end_timestamp_local,duration_ms\n"
    records = read(text + "".join(rows[:: -1 if newest_first else 1]), ReadOptions(time_zone=PARIS.key))
    found = [(period.start_us / 1e6, period.end_us / 1e6) for period in records.periods]
    assert found == list(pairwise(time.timestamp() for time in times))


@pytest.mark.parametrize(
    ("text", "nulls"),
    [
        (PAYMENTS + "Reno,t,9,USD,x,driver_payment_fares,2022-01-03 10:00\n", {"commission"}),
        (PAYMENTS + "Reno,t,0,USD,x,commission,2022-01-03 10:00\n", set()),
        (STATEMENT, {"tolls", "adjustments", "taxes"}),
        (
            "recognize_timestamp_local,amount_local,currency_code\n2022-01-03 10:00,12.50,EUR\n",
            {"fares", "waiting", "tips", "tolls", "commission", "adjustments", "taxes"},
        ),
    ],
)
def test_money_that_the_files_cannot_name_is_null(text: str, nulls: set[str]) -> None:
    report = report_json(reported(read(text)))
    assert {key for key, amount in report["money"].items() if amount is None} == nulls
    weekly = {"commission", "tips", "tolls"}
    assert {key for key in weekly if report["weeks"][0][key] is None} == nulls & weekly

"""A sheet of deliveries is read as a spreadsheet saves it, with the help of a layout file."""

import unicodedata
from datetime import UTC, datetime
from pathlib import Path

import pytest

from load_tests.traces.errors import TraceError
from load_tests.traces.reading import read_trace

LAYOUT = """\
time_zone = "Europe/Paris"
time_format = "%d/%m/%Y %H:%M"
currency = "EUR"
kind = "delivery"
[columns]
request_time = ["Date", "Heure"]
pickup_latitude = "Lat départ"
pickup_longitude = "Lon départ"
dropoff_latitude = "Lat arrivée"
dropoff_longitude = "Lon arrivée"
fare = "Prix"
[shift_columns]
courier_id = "Nom"
"""


def sheet(folder: Path, time: str = "12:30", price: str = "7,50 €", layout: str = LAYOUT) -> Path:
    lines = [
        "Livraisons;;;;;;",
        ";;;;;;",
        "",
        "Date;Heure;Lat départ;Lon départ;Lat arrivée;Lon arrivée;Prix",
        ";;;;;;",
        f"25/10/2026;{time};48,85;2,35;48,86;2,36;{price}",
        "",
        ";;;;;;",
    ]
    (folder / "day.layout.toml").write_text(layout, "utf-8")
    (folder / "day.csv").write_bytes("\r\n".join(lines).encode())
    return folder / "day.csv"


@pytest.mark.parametrize(
    ("encoding", "separator", "suffix"), [("utf-8-sig", ";", ".csv"), ("cp1252", ";", ".csv"), ("utf-16", "\t", ".txt")]
)
def test_a_sheet_reads_the_same_however_it_was_saved(
    tmp_path: Path, encoding: str, separator: str, suffix: str
) -> None:
    text = sheet(tmp_path).read_bytes().decode().replace(";", separator)
    (tmp_path / f"day{suffix}").write_bytes(text.encode(encoding))
    trace = read_trace(tmp_path / f"day{suffix}")
    (row,) = trace.requests.to_pylist()
    assert row["request_time"] == datetime(2026, 10, 25, 11, 30, tzinfo=UTC)
    assert (row["kind"], row["pickup_latitude"], row["recorded_fare_minor"]) == ("delivery", 48.85, 750)
    assert (trace.metadata.currency, trace.tally.rows, trace.tally.noted) == ("EUR", 1, {})


@pytest.mark.parametrize(("time", "hour"), [("02:30", 0), ("02:30 CEST", 0), ("02:30 CET", 1), ("02:30 UTC", 2)])
def test_a_suffix_decides_the_hour_that_occurs_twice(tmp_path: Path, time: str, hour: int) -> None:
    assert read_trace(sheet(tmp_path, time)).requests["request_time"][0].as_py().hour == hour


@pytest.mark.parametrize("price", ["1.234,50 €", "1\u202f234,50", "€1,234.50", "CHF 1'234.50", "1234,5"])
def test_amounts_are_read_in_the_notations_of_spreadsheets(tmp_path: Path, price: str) -> None:
    layout = LAYOUT.replace("EUR", "CHF") if "CHF" in price else LAYOUT
    trace = read_trace(sheet(tmp_path, price=price, layout=layout))
    assert trace.requests["recorded_fare_minor"].to_pylist() == [123_450]


@pytest.mark.parametrize(
    ("usual", "other"),
    [
        ("Livraisons;;;;;;", "Livraisons"),
        ("Livraisons;;;;;;", "Livraisons, octobre;;;;;;"),
        ("Livraisons;;;;;;", ";;Livraisons;;;;"),
        ("Prix", '"Prix; TTC"'),
        ("Prix", '"Prix\n(TTC)"'),
        ("départ", unicodedata.normalize("NFD", "départ")),
    ],
)
def test_the_header_is_found_however_it_is_written(tmp_path: Path, usual: str, other: str) -> None:
    path = sheet(tmp_path, layout=LAYOUT.replace('fare = "Prix"', ""))
    path.write_bytes(path.read_bytes().replace(usual.encode(), other.encode()))
    trace = read_trace(path)
    assert (trace.requests.num_rows, trace.tally.rows) == (1, 1)


def test_decimal_commas_may_stand_in_quotes_between_commas(tmp_path: Path) -> None:
    path = sheet(tmp_path)
    lines = path.read_text("utf-8").splitlines()
    path.write_text("\n".join('"' + line.replace(";", '","') + '"' for line in lines if line), "utf-8")
    (row,) = read_trace(path).requests.to_pylist()
    assert (row["pickup_latitude"], row["recorded_fare_minor"]) == (48.85, 750)


def test_shifts_have_the_same_local_times(tmp_path: Path) -> None:
    shifts = "Nom;online_time;offline_time;latitude;longitude\n;;;;\nAnn;25/10/2026 11:00;25/10/2026 15:00;48,8;2,3\n"
    (tmp_path / "day.shifts.csv").write_text(shifts)
    (shift,) = read_trace(sheet(tmp_path)).shifts.to_pylist()
    assert (shift["courier_id"], shift["online_time"].hour) == ("Ann", 10)


def test_local_times_without_a_zone_are_named_with_advice(tmp_path: Path) -> None:
    (note,) = read_trace(sheet(tmp_path, layout=LAYOUT.partition("\n")[2])).tally.noted
    assert "'25/10/2026 12:30': set time_zone" in note


@pytest.mark.parametrize(
    ("right", "wrong", "message"),
    [
        ("Europe/Paris", "Paris", "time_zone: invalid timezone"),
        (" %H:%M", "", "time_format: .* must contain the date, the hour"),
        ("%m", "%d", "time_format: .* not repeat a format directive"),
        ("fare =", "price =", "columns: .* price is unknown"),
        ('"Prix"', '"Tarif"', "has no column 'Tarif', which the layout maps to fare"),
        ("[columns]", "[columns", r"day\.layout\.toml: Expected"),
    ],
)
def test_a_fault_of_the_layout_is_named(tmp_path: Path, right: str, wrong: str, message: str) -> None:
    with pytest.raises(TraceError, match=message):
        read_trace(sheet(tmp_path, layout=LAYOUT.replace(right, wrong)))


def test_a_sheet_without_a_layout_is_refused_with_advice(tmp_path: Path) -> None:
    with pytest.raises(TraceError, match=r"map your column names in other\.layout\.toml"):
        read_trace(sheet(tmp_path).rename(tmp_path / "other.csv"))


def test_a_workbook_is_refused_with_advice(tmp_path: Path) -> None:
    (tmp_path / "day.xlsx").write_bytes(b"PK\x03\x04")
    with pytest.raises(TraceError, match="save the sheet as CSV"):
        read_trace(tmp_path / "day.xlsx")

"""An audit counts every row of a city's raw records, and agrees with exact fractions."""

import json
from collections import Counter, defaultdict
from datetime import datetime, timedelta
from fractions import Fraction
from pathlib import Path

import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from gig import research
from gig.v1 import pb
from load_tests.audit.sources import read_observations
from load_tests.traces import parquet_batches
from load_tests.traces.writing import write_trace
from services.audit import run_audit, trips
from services.audit.laws import Law
from services.cli.main import app
from tests.sizes import costly
from tests.support.data import require_data
from tests.support.trip_records import CHICAGO, written

COMPANIES = {"HV0003": "Uber", "HV0005": "Lyft"}
# The legal rates per mile and per minute in cents, from each day on.
RATES = {"2023-02-01": ("123.4", "56.4"), "2023-03-13": ("131.4", "56.4")}
DAYS = (datetime(2023, 2, 28, 23, 59), datetime(2023, 3, 12, 23, 59), datetime(2023, 3, 13))


def build_trip(miles: float = 2.0, seconds: int = 600, pay: float = 10.0, time: datetime = DAYS[2], **more) -> dict:
    return {
        "hvfhs_license_num": "HV0003",
        "request_datetime": time,
        "pickup_datetime": time,
        "dropoff_datetime": time + timedelta(minutes=1),  # the pay follows trip_time instead
        "PULocationID": 61,
        "DOLocationID": 37,
        "trip_miles": miles,
        "trip_time": seconds,
        "base_passenger_fare": 20.0,
        "tips": 0.0,
        "driver_pay": pay,
        "shared_match_flag": "N",
        "wav_match_flag": "N",
    } | more


def write_trips(path: Path, rows: list[dict]) -> Path:
    table = pl.DataFrame(rows)
    table.write_csv(path) if path.suffix == ".csv" else table.write_parquet(path)
    return path


DOLLARS = st.integers(-500, 9000).map(lambda cents: cents / 100)
TRIPS = st.builds(
    build_trip,
    miles=st.integers(0, 1500).map(lambda hundredths: hundredths / 100),
    seconds=st.integers(600, 3600),
    pay=DOLLARS,
    time=st.sampled_from(DAYS),
    base_passenger_fare=DOLLARS,
    tips=DOLLARS,
    hvfhs_license_num=st.sampled_from(list(COMPANIES)),
    PULocationID=st.sampled_from([61, 61, 265]),
    DOLocationID=st.sampled_from([37, 1]),
    shared_match_flag=st.sampled_from("NNY"),
    wav_match_flag=st.sampled_from("NY"),
)


@costly()
@given(st.lists(TRIPS, min_size=3, max_size=15), st.sampled_from([".csv", ".parquet"]))
def test_totals_and_top_ups_are_exact_in_any_batches(tmp_path_factory, drawn: list[dict], suffix: str) -> None:
    rows = [build_trip(), *drawn]
    expected = defaultdict(Counter)
    for row in rows:
        day = str(row["pickup_datetime"].date())
        pay, fare, tips = (round(100 * row[name]) for name in ("driver_pay", "base_passenger_fare", "tips"))
        per_mile, per_minute = map(Fraction, RATES[max(start for start in RATES if start <= day)])
        due = per_mile * Fraction(str(row["trip_miles"])) + per_minute * row["trip_time"] / 60
        is_checked = row["shared_match_flag"] == "N" and row["PULocationID"] != 265 and row["trip_miles"] > 0
        top_up = is_checked * max(int(due + Fraction(1, 2)) - pay, 0)
        sums = {"trips": 1, "pay": pay, "fare": fare, "tips": tips, "pay_at_share": (75 * fare + 50) // 100}
        expected[COMPANIES[row["hvfhs_license_num"]], day[:7]].update(sums, checked=is_checked, cost=top_up)

    folder = tmp_path_factory.mktemp("records")
    files = [write_trips(folder / f"first{suffix}", rows[:2]), write_trips(folder / "rest.parquet", rows[2:])]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(parquet_batches, "BATCH_ROWS", 4)
        patch.setattr(trips, "BATCH_ROWS", 6)
        result = research.audit(files, statute="nyc-tlc", pay_share=75)

    assert {(month.company, month.month) for month in result.months} == expected.keys()
    for month in result.months:
        right = expected[month.company, month.month]
        law = month.laws["nyc-tlc"]
        assert all(getattr(month, name) == right[name] for name in ("trips", "pay", "fare", "tips", "pay_at_share"))
        assert law.checked == right["checked"]
        assert law.cost_at_least == pytest.approx(right["cost"], abs=1)  # exactly half a cent can round either way
    assert (result.description.overall["trips"], result.left_out) == (len(rows), [])


def test_rounding_is_no_shortfall_and_higher_rates_make_a_lower_bound(tmp_path: Path) -> None:
    # The law gives 2 x $1.314 + 10 x $0.564 = $8.27, or $8.25 for 0.005 miles and a second less.
    rows = [build_trip(pay=pay) for pay in (8.27, 8.25, 8.24, 9)] + [build_trip(pay=8, wav_match_flag="Y")]
    path = write_trips(tmp_path / "trips.parquet", rows)

    standard, accessible = research.audit(path, statute=["nyc-tlc", "nyc-tlc+rates_on=2024-03-01"]).totals

    law = standard.laws["nyc-tlc"]
    assert (law.at_minimum, law.below, law.shortfall, law.cost_at_least, law.cost_at_most) == (1, 1, 3, 5, 5)
    assert (standard.period, accessible.laws["nyc-tlc"].cost_at_most) == ("2023-03-13", None)
    # In 2024, it gives 2 x $1.36 + 10 x $0.583 = $8.55.
    assert standard.laws["nyc-tlc+rates_on=2024-03-01"].cost_at_most == 28 + 30 + 31


def test_a_converted_trace_gives_the_same_answers_as_its_raw_rows(tmp_path: Path) -> None:
    labels = [{}, {"hvfhs_license_num": "HV0005"}, {"shared_match_flag": "Y"}, {"wav_match_flag": "Y"}]
    labels += [{"PULocationID": 264}, {"DOLocationID": 265}]
    raw = write_trips(tmp_path / "trips.parquet", [build_trip(miles=0.5, pay=5, **label) for label in labels])
    zones = tmp_path / "zones.csv"
    zones.write_text("LocationID,latitude,longitude\n61,40.67,-73.94\n37,40.69,-73.92\n")
    write_trace(research.read_trace(raw, zones=zones).source(), tmp_path / "trace")

    expected, converted = (research.audit(path, statute="nyc-tlc") for path in (raw, tmp_path / "trace"))

    assert len(expected.totals) == 6
    assert (converted.totals, converted.companies) == (expected.totals, expected.companies)


def test_the_report_says_what_each_law_omits(tmp_path: Path) -> None:
    path = write_trips(tmp_path / "trips.parquet", [build_trip()])
    audit = research.audit(path, statute=["nyc-tlc", "minnesota+rates_on=2025-01-01"])
    for text in (str(audit), json.dumps(audit.as_data())):
        assert "out-of-town trips" in " ".join(text.split())
        assert "averaging over 14 days" in " ".join(text.split())


def test_a_floor_per_pay_period_gives_a_range(tmp_path: Path) -> None:
    # The floor gives 2 x $1.28 + 10 x $0.31 = $5.66.
    rates = [{"per_mile_thousandths": 128_000, "per_minute_thousandths": 31_000}]
    floor = pb.PayFloor(counts=pb.COUNTED_WORK_TRIP, settled=pb.SETTLED_BY_PAY_PERIOD, rates=rates)
    path = write_trips(tmp_path / "trips.parquet", [build_trip(pay=4), build_trip(pay=6)])
    audit = run_audit(read_observations(path, None, None), [], [Law("pooled", [floor], "USD")], None)
    (law,) = audit.companies[0].laws.values()
    assert (law.cost_at_least, law.cost_at_most, law.below) == (166 - 34, 166, None)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"statute": "minnesota"}, r"append \+rates_on=2024-12-01"),
        ({"statute": "seattle"}, "kind that it covers: delivery"),
        ({"statute": "germany"}, "must be a law in USD: nyc-tlc"),
        ({"statute": "nyc-tlc+rates_on=2025-05-01"}, "no rates are known"),
        ({"pay_share": 0.75}, "such as 75"),
    ],
)
def test_a_question_that_the_trips_cannot_answer_is_rejected(tmp_path: Path, options: dict, message: str) -> None:
    with pytest.raises(research.TraceError, match=message):
        research.audit(write_trips(tmp_path / "trips.parquet", [build_trip()]), **options)


def test_trips_that_are_in_two_files_are_rejected(tmp_path: Path) -> None:
    rows = [build_trip(time=DAYS[2] + timedelta(minutes=minute)) for minute in range(20)]
    month = write_trips(tmp_path / "month.parquet", [build_trip(time=DAYS[0]), *rows])
    day = write_trips(tmp_path / "day.csv", rows[::-1])

    with pytest.raises(research.TraceError, match=r"day.csv has the same trips on 2023-03-13 as .*month.parquet"):
        research.audit([month, day])
    with pytest.raises(research.TraceError, match="is listed twice"):
        research.audit([month, month])


def test_files_may_share_a_day_or_have_a_few_trips_that_look_alike(tmp_path: Path) -> None:
    rows = [build_trip(time=DAYS[2] + timedelta(minutes=minute)) for minute in range(20)]
    alike = [build_trip(time=DAYS[0])] * 20
    files = [write_trips(tmp_path / f"{half}.csv", rows[half::2] + alike) for half in (0, 1)]

    assert research.audit(files).description.overall["trips"] == 60


def test_the_command_gives_the_figures_of_python_and_keeps_text_as_text(tmp_path: Path) -> None:
    path = write_trips(tmp_path / "trips.parquet", [build_trip(), build_trip(hvfhs_license_num="<b>x")])
    arguments = ["audit", str(path), "--statute", "nyc-tlc", "--out", str(tmp_path), "--json"]

    printed = CliRunner().invoke(app(), arguments, catch_exceptions=False).stdout

    assert json.loads(printed) == json.loads(json.dumps(research.audit(path, statute="nyc-tlc").as_data()))
    page = (tmp_path / "audit.html").read_text("utf-8")
    assert "1 trip, with $20.00 in fares" in page
    assert "<b>x" not in page


@pytest.mark.parametrize(
    "lines",
    [
        [CHICAGO, "2026-03-04 10:00:00,600,2,12.50,0,,,,", "2026-03-04 11:00:00,600,2,-2.50,0,41.9,-87.6,41.8,-87.6"],
        [
            "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,recorded_fare_minor",
            "2026-03-04T10:00Z,,,,,1250",
            "2026-03-04T11:00Z,52,13,52.1,13,-250",
        ],
    ],
    ids=["Chicago", "a trace"],
)
def test_trips_without_positions_and_negative_amounts_count(tmp_path: Path, lines: list[str]) -> None:
    (totals,) = research.audit(written(tmp_path, *lines)).companies
    assert (totals.trips, totals.fare, totals.pay) == (2, 1000, None)


def test_a_repeated_header_and_a_total_are_no_trips_and_missing_pay_is_explained(tmp_path: Path) -> None:
    path = write_trips(tmp_path / "trips.csv", [build_trip(), build_trip(pay=None)])
    path.write_text(2 * path.read_text() + "Total,,,,,,8,2400,80,0,20,,\n")

    result = research.audit(path, pay_share=75)

    (uber,) = result.companies
    assert (uber.trips, uber.incomplete, uber.take_rate, uber.change_at_share) == (4, 2, 0.5, 1000)
    assert [(entry.reason, entry.rows) for entry in result.left_out] == [("no time and no place", 2)]
    assert "For the trips with both amounts, that is $10.00 more." in str(result)


def test_the_real_sample_has_its_published_totals_and_the_legal_rate_cards() -> None:
    result = research.audit(require_data("tlc/fhvhv_sample_2026-06.parquet"))

    totals = [(company.company, company.trips, company.fare, company.pay) for company in result.companies]
    assert totals == [("Lyft", 856, 2410521, 1846231), ("Uber", 2297, 6929120, 5329675)]
    cards = [(group.group, card.text) for group in result.totals for card in group.cards]
    # Of the 129 trips for which the standard rates give under $4, 72 pay exactly $4, and none pays less.
    legal = [
        ("standard", "$1.283 per mile + $0.681 per minute, at least $4.00"),
        ("accessible", "$1.601 per mile + $0.681 per minute"),
    ]
    assert cards == 2 * legal


def test_a_start_by_ubers_timer_gets_twenty_seconds_and_the_law_still_costs_its_cents(tmp_path: Path) -> None:
    # 2 miles and 10 minutes are due 262.8 + 564 = 827 cents. 20 s less would be 808.
    cases = [(120, 8.22, "HV0003"), (120, 8.00, "HV0003"), (60, 8.22, "HV0003"), (120, 8.22, "HV0005")]
    rows = [
        build_trip(pay=pay, on_scene_datetime=DAYS[2] - timedelta(seconds=waited_s), hvfhs_license_num=company)
        for waited_s, pay, company in cases
    ]
    audit = research.audit(write_trips(tmp_path / "trips.parquet", rows), statute="nyc-tlc")
    lyft, uber = (company.laws["nyc-tlc"] for company in audit.companies)
    assert (uber.below, uber.shortfall, uber.cost_at_most, lyft.below) == (2, 27 + 5, 5 + 27 + 5, 1)
    assert any("2 min after" in note for note in audit.notes)
    assert uber.rates[0].startswith("From 2023-03-13: $1.314 a mile plus $0.564 a minute. Source: crains")


def test_a_card_has_its_minimum_and_says_that_it_is_the_law(tmp_path: Path) -> None:
    sizes = [(1 + index % 37 / 4, 600 + index * 53 % 1500) for index in range(600)]
    sizes += [(0.3 + index / 100, 100 + index) for index in range(15)]
    rows = [
        build_trip(miles, seconds, max(round(1.314 * miles + 0.564 * seconds / 60, 2), 4)) for miles, seconds in sizes
    ]
    rows.append(build_trip(pay=8.27, wav_match_flag="Y"))
    audit = research.audit(write_trips(tmp_path / "trips.parquet", rows), statute=["nyc-tlc", "seattle"])
    [card] = audit.totals[0].cards
    assert (card.minimum, card.legal_minimum_of, card.share) == (400, ("nyc-tlc",), pytest.approx(1))

    laws = audit.companies[0].laws
    assert (laws["nyc-tlc"].checked, laws["nyc-tlc"].with_known_minimum, laws["nyc-tlc"].at_minimum) == (616, 615, 600)
    assert (laws["seattle"].checked, "delivery" in laws["seattle"].unchecked_reason) == (0, True)


@pytest.mark.parametrize(("trips_a_day", "days"), [(1, 3), (4, 1), (8, 20)])
def test_a_part_time_couriers_overlapping_exports_are_rejected(tmp_path: Path, trips_a_day: int, days: int) -> None:
    times = [DAYS[2] + timedelta(days=day, seconds=7 + 900 * trip) for day in range(30) for trip in range(trips_a_day)]
    rows = [build_trip(time=time) for time in times]
    files = [write_trips(tmp_path / "a.csv", rows[: days * trips_a_day]), write_trips(tmp_path / "b.csv", rows)]
    with pytest.raises(research.TraceError, match="has the same trips"):
        research.audit(files)

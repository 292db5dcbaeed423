"""Made-up files with typical mistakes, and real files of cities, are read or refused with a reason."""

import numpy as np
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from geo.zones.documents import ZoneError, read_document
from geo.zones.geojson import zones_from_geojson
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.replay.day import prepare
from load_tests.simulation.replay.scenario import find_supply_warnings
from load_tests.traces.command import trace as trace_app
from load_tests.traces.describing import describe
from load_tests.traces.errors import TraceError
from load_tests.traces.reading import Trace, find_format, open_trace, read_trace
from load_tests.traces.source import ReadOptions
from load_tests.traces.zones import read_zones
from tests.support.data import FIXTURES, require_data


def read_fixture(name: str) -> Trace:
    return read_trace(FIXTURES / name, ReadOptions(zones=FIXTURES / "zones/centroids.csv"))


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("line", "zone 1 has no area"),
        ("zero_area", "zone 1 has no area"),
        ("null_props", "feature 0 has no zone number"),
        ("null_geom", "no feature has a geometry"),
        ("empty", "no feature has a geometry"),
        ("text_id", "feature 0: locationid must be a whole number"),
        ("float_text_id", None),
        ("bom", None),
    ],
)
def test_zone_files_are_read_or_refused_with_the_zone(name: str, message: str | None) -> None:
    file = FIXTURES / f"zones/{name}.geojson"
    if message is None:
        assert read_zones(file, 1).ids.tolist() == [1]
        return
    arguments = ["describe", str(FIXTURES / "parquet/reserve.parquet"), "--zones", str(file)]
    done = CliRunner().invoke(trace_app, arguments)
    assert (done.exit_code, message in done.output) == (2, True), done.output


@pytest.mark.parametrize(
    ("name", "repairs", "faults"),
    [
        ("frankfurt-main", 1, 0),
        ("minneapolis", 1, 0),
        ("surrey", 1, 0),
        ("dallas", 0, 1),
        ("portland", 0, 4),
        ("las-vegas", 0, 9),
    ],
)
def test_city_files_are_repaired_or_refused_with_all_errors(name: str, repairs: int, faults: int) -> None:
    text = read_document(require_data(f"zones/{name}.geojson"))
    if not faults:
        assert len(zones_from_geojson(text).repairs) == repairs
        return
    with pytest.raises(ZoneError) as refused:
        zones_from_geojson(text)
    assert len(refused.value.violations) == faults


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "kept", "dropped", "noted"),
    [
        ("csv/neg_persons.csv", 59, {"persons is not a whole number from 0 to 100": 1}, {}),
        ("csv/dup_ids.csv", 60, {"duplicate request_id": 5}, {}),
        ("csv/scooter.csv", 60, {}, {"shifts: vehicle 'scooter' read as motorcycle": 10}),
        ("csv/utc_suffix.csv", 60, {}, {}),
        ("csv/semicolon.csv", 60, {}, {}),
        ("parquet/null_on_scene.parquet", 60, {}, {}),
        ("parquet/huge_pay.parquet", 60, {}, {"recorded_pay_minor: amounts above 21,474,836, ignored": 60}),
        (
            "parquet/reserve.parquet",
            60,
            {},
            {"reserved rides: the request time is estimated": 60},
        ),
    ],
)
def test_each_made_up_file_has_the_expected_rows_drops_and_notes(
    name: str, kept: int, dropped: dict, noted: dict
) -> None:
    found = read_fixture(name)
    assert (found.requests.num_rows, dict(found.tally.dropped), dict(found.tally.noted)) == (kept, dropped, noted)


def test_a_shift_without_a_position_is_refused_with_file_and_row() -> None:
    with pytest.raises(TraceError, match=r"shift_no_lat\.shifts\.csv, row 1: latitude"):
        read_fixture("csv/shift_no_lat.csv")


def test_reservations_are_requested_before_their_pickup() -> None:
    for row in read_fixture("parquet/reserve.parquet").requests.to_pylist():
        assert row["pickup_after"] == row["recorded_pickup_time"] > row["request_time"]


def test_high_volume_records_without_request_times_are_read_as_for_hire_records() -> None:
    assert find_format(FIXTURES / "parquet/old_2019.parquet").name == "tlc-fhv"
    assert not read_fixture("parquet/old_2019.parquet").metadata.waits_recorded


def test_an_empty_shifts_file_gives_no_couriers_and_a_warning() -> None:
    trace = read_fixture("csv/no_couriers.csv")
    assert len(prepare(trace, behaviours.load("fixed"), 1).roster) == 0
    assert "no courier works" in next(find_supply_warnings(trace, policy.load("plain")))


def test_requests_too_large_for_every_courier_are_counted() -> None:
    trace = read_fixture("csv/many_persons.csv")
    (warning,) = find_supply_warnings(trace, policy.load("plain"))
    larger = sum(persons > 4 for persons in trace.requests["persons"].to_pylist())
    assert larger
    assert warning.startswith(f"{larger} requests have more passengers than any vehicle seats (4)")


def test_swapped_coordinates_cause_a_warning() -> None:
    (message,) = describe(open_trace(FIXTURES / "csv/swapped.csv"))["warnings"]
    assert "km from the requests" in message
    assert "seem to be swapped" in message


@pytest.fixture(scope="module")
def green() -> Trace:
    return read_trace(
        require_data("tlc/green_tripdata_2025-11.parquet"), ReadOptions(zones=require_data("tlc/taxi_zones.shp"))
    )


@pytest.mark.full
def test_a_month_of_green_taxis_keeps_plausible_trips(green: Trace) -> None:
    assert green.tally.rows == 46_912
    assert green.tally.dropped["reverses the fare of another row"] == 139
    assert green.requests.num_rows + green.tally.dropped.total() == green.tally.rows
    assert green.requests.num_rows > 45_000
    columns = {
        name: green.requests[name].to_numpy(zero_copy_only=False)
        for name in ("recorded_distance_m", "recorded_pickup_time", "recorded_dropoff_time")
    }
    taken = (columns["recorded_dropoff_time"] - columns["recorded_pickup_time"]) / np.timedelta64(1, "s")
    assert (taken > 0).all()
    metres = columns["recorded_distance_m"].astype(float)
    assert np.nanmax(metres / taken) <= 50
    assert np.nanmax(metres) < 500_000
    assert max(green.requests["persons"].to_pylist()) > 6


@pytest.mark.full
def test_drawn_couriers_seat_every_request_of_a_month(green: Trace) -> None:
    day = prepare(green, behaviours.load("lively"), 1)
    assert day.seats == max(day.requests.persons)
    assert list(find_supply_warnings(green, policy.load("plain"))) == []


@pytest.mark.full
def test_taxi_trips_of_new_york_are_read_from_csv() -> None:
    found = read_trace(require_data("tlc/taxis_2019-03.csv"), ReadOptions(zones=require_data("tlc/taxi_zones.shp")))
    assert found.metadata.format == "tlc-yellow"
    assert found.tally.rows == 6_500
    assert found.requests.num_rows > 6_300


def test_taxi_trips_of_chicago_are_read_in_local_time() -> None:
    found = read_trace(require_data("chicago/taxi_trips_sample.csv"))
    assert found.tally.rows == 15_002
    assert found.requests.num_rows > 14_000
    assert found.tally.noted["recorded_distance_m: 0 or negative, ignored"] > 3_000
    assert max(found.requests["recorded_distance_m"].drop_null().to_pylist()) < 500_000
    # Most taxi trips start in the evening, not at night.
    hours = [(moment.hour - 6) % 24 for moment in found.requests["request_time"].to_pylist()]
    assert sum(17 <= hour <= 22 for hour in hours) > 3 * sum(2 <= hour <= 5 for hour in hours)

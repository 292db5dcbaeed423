"""Traces keep the stops of requests between pickup and drop-off, and replays make all of them."""

from collections import Counter
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from dispatcher import policy as policies
from dispatcher.core.times import timestamp_us
from dispatcher.log.files import open_log, read_log
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.parquet import STOP_FILE
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace, open_trace, read_trace
from load_tests.traces.writing import write_trace
from tests.sizes import Size
from tests.support.logs import violations

HEADER = "request_id,latitude,longitude,after,service_s,unloaded\n"
REQUESTS = (
    "request_id,kind,request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude\n"
    "a,delivery,2026-05-01T10:00:00Z,50.0,8.0,50.01,8.01\nb,ride,2026-05-01T10:01:00Z,50.0,8.0,50.01,8.01\n"
)
SHIFTS = "courier_id,online_time,offline_time,latitude,longitude\nk,2026-05-01T09:00Z,2026-05-01T14:00Z,50.0,8.0\n"


def csv_trace(folder: Path, stops: str) -> Path:
    """Write a delivery, a ride, one shift, and these rows of stops."""
    for name, text in (("day.csv", REQUESTS), ("day.shifts.csv", SHIFTS), ("day.stops.csv", HEADER + stops)):
        (folder / name).write_text(text, "utf-8")
    return folder / "day.csv"


def replayed(trace: Trace, path: Path, policy: str = "plain") -> Path:
    """Replay a trace and return its log."""
    scenario = prepare_scenario(trace, policies.load(policy), settings.load("fixed"), seed=1)
    with open_log(path, "wb") as file:
        replay_day(scenario, log=file)
    return path


def test_a_csv_can_have_a_file_of_stops_which_couriers_make_in_order(tmp_path: Path) -> None:
    trace = read_trace(csv_trace(tmp_path, "a,50.003,8.002,2026-05-01T11:00:00Z,120,2\na,50.006,8.004,,,1\n"))
    assert trace.stops["unloaded"].to_pylist() == [2, 1]
    events = list(read_log(replayed(trace, tmp_path / "day.log")))
    (placed,) = [event.job_placed.job for event in events if event.job_placed.job.job_id == "a"]
    assert placed.stops[0].loaded.parcels == 3
    reports = [(event.stop_reported, timestamp_us(event.time)) for event in events if event.HasField("stop_reported")]
    arrived = pb.PROGRESS_STEP_ARRIVED
    completed = pb.PROGRESS_STEP_COMPLETED
    assert [(one.stop, one.step) for one, _ in reports] == [(1, arrived), (1, completed), (2, arrived), (2, completed)]
    # The first stop opens at 11:00, and takes 2 minutes.
    opens = round(datetime(2026, 5, 1, 11, tzinfo=UTC).timestamp() * 1e6)
    assert reports[1][1] == opens + 120_000_000 < reports[2][1]


@pytest.mark.parametrize(
    ("row", "fault"),
    [
        ("a,91,8.0,,,", "row 1: latitude must be a number from -90 to 90"),
        ("a,50,8,noon,,", "row 1: after must be an ISO 8601 time with a time zone"),
        ("a,50,8,,long,", "row 1: service_s must be a number of seconds"),
        ("a,50,8,,,1.5", "row 1: unloaded must be a whole number from 0 to 100"),
        ("a,50,8,,99999,", "stops of request 'a': service_s must be from 0 to 14400"),
        ("a,50,8,,,\n" * 9, "stops of request 'a': a request can have at most 8"),
    ],
)
def test_an_invalid_stop_is_refused_with_its_fault(tmp_path: Path, row: str, fault: str) -> None:
    with pytest.raises(TraceError, match=fault):
        read_trace(csv_trace(tmp_path, row + "\n"))


def test_a_log_with_stops_becomes_a_trace_with_the_same_stops_and_their_results(tmp_path: Path) -> None:
    day = generate_day(60, 12, seed=3, hours=(16, 19), stops_share=0.5)
    log = replayed(day, tmp_path / "day.log", "shared")
    assert not list(violations(read_log(log)))
    write_trace(open_trace(log), tmp_path / "converted")
    again = read_trace(tmp_path / "converted")
    places = [
        Counter(zip(*(trace.stops[name].to_pylist() for name in ("request_id", "latitude", "longitude")), strict=True))
        for trace in (day, again)
    ]
    assert places[0] == places[1]
    assert day.stops.num_rows > 30
    assert again.stops["recorded_state"].to_pylist().count("completed") > 0.8 * day.stops.num_rows


def test_a_day_without_stops_is_the_same_as_with_them_and_has_no_file_for_them(tmp_path: Path, size: Size) -> None:
    day = size(partial(generate_day, 5, hours=(16, 17)), partial(generate_day, 50))
    plain = day(5, seed=1)
    with_stops = day(5, seed=1, stops_share=1.0)
    assert (plain.requests, plain.shifts, plain.stops.num_rows) == (with_stops.requests, with_stops.shifts, 0)
    assert set(with_stops.stops["request_id"].to_pylist()) == set(plain.requests["request_id"].to_pylist())
    write_trace(open_trace(replayed(plain, tmp_path / "day.log")), tmp_path / "plain")
    assert not (tmp_path / "plain" / STOP_FILE).exists()

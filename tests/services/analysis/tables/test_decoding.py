"""Serialized messages become columns."""

from typing import Any

from dispatcher.core.times import EARLIEST_US, LATEST_US
from gig.v1 import pb
from services.analysis.tables import decoding
from services.analysis.tables.decoding import Decoder


def decoded(path: str, *jobs: dict[str, Any], each: str = "") -> list[Any]:
    records = [pb.Job(**job).SerializeToString() for job in jobs]
    arrays, _ = Decoder(pb.Job, {"column": path}, each).decode(records)
    values: list[Any] = arrays["column"].to_pylist()
    return values


def test_a_field_of_an_absent_message_is_null_and_that_of_an_empty_one_is_zero() -> None:
    assert decoded("money.tip_minor_units", {}, {"money": {}}, {"money": {"tip_minor_units": 5}}) == [None, 0, 5]


def test_empty_texts_and_enums_without_a_known_value_are_null() -> None:
    assert decoded("courier_id", {}, {"courier_id": "ada"}) == [None, "ada"]
    assert decoded("state", {}, {"state": 999}, {"state": pb.JOB_STATE_QUEUED}) == [None, None, "queued"]


def test_a_removed_position_is_null_and_one_on_the_equator_is_not() -> None:
    removed, equator = ({"stops": [{"place": {"position": {"longitude": longitude}}}]} for longitude in (0, 9))
    assert decoded("stops.place.position.latitude", removed, equator, each="stops") == [None, 0.0]


def test_times_of_damaged_records_are_clamped() -> None:
    jobs = ({"end_time": {"seconds": seconds, "nanos": 2_999}} for seconds in (-(2**63), 1, 2**63 - 1))
    assert decoded("end_time", {}, *jobs) == [None, EARLIEST_US, 1_000_002, LATEST_US]


def test_each_element_of_a_repeated_message_gives_a_row() -> None:
    jobs: list[dict[str, Any]] = [{"stops": [{"nobody_there": True}, {}]}, {}, {"stops": [{}]}]
    assert decoded("stops.nobody_there", *jobs, each="stops") == [True, False, False]


def test_a_job_goes_to_the_last_attempt_at_its_dropoff_and_a_removed_stop_has_no_row() -> None:
    stops: list[Any] = [
        {
            "stop_id": stop_id,
            "purpose": f"STOP_PURPOSE_{purpose}",
            "state": f"STOP_STATE_{state}",
            "first_attempt_id": first_id,
            "place": {"position": {"latitude": latitude}},
        }
        for stop_id, purpose, state, first_id, latitude in (
            (100, "PICKUP", "SERVED", 0, 10),
            (200, "DROPOFF", "FAILED", 0, 20),
            (1, "RETURN", "REMOVED", 0, 10),
            (2, "SECOND_ATTEMPT", "FAILED", 200, 30),
            (3, "RETURN", "OPEN", 0, 10),
        )
    ]
    tables = decoding.decode_jobs([pb.Job(stops=some).SerializeToString() for some in (stops, [], stops[:2])])
    assert tables["jobs"]["dropoff_latitude"].to_pylist() == [30, None, 20]
    rows = zip(*(tables["stops"][name].to_pylist()[:4] for name in ("stop", "number", "failed")), strict=True)
    assert [*rows] == [("pickup", 0, False), ("dropoff", 0, True), ("second_attempt", 2, True), ("return", 3, False)]

"""The rows of an Uber archive become trips with their pay, and online periods."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gig import research
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.uber_records import Archive, read_archive
from load_tests.traces.reading import DEFAULT_OPTIONS
from load_tests.traces.schema import Tally
from load_tests.traces.source import ReadOptions
from tests.support.generated_archives import TRIPS, csv_text, generated_work

RIDES = "status,request_timestamp_utc\n"
RIDE = RIDES + "completed,2022-01-03 10:00\n"
LOCAL_RIDES = "status,request_timestamp_local\n"
PAYMENTS = "Local Amount,Currency Code,Classification,Category,Local Timestamp\n"


def read(folder: Path, *files: str, options: ReadOptions = DEFAULT_OPTIONS) -> tuple[Archive, Tally]:
    for number, text in enumerate(files):
        (folder / f"{number}.csv").write_text(text, "utf-8")
    tally = Tally()
    return read_archive(folder, options, tally), tally


def us(time: str) -> int:
    return int(datetime.fromisoformat(f"{time}Z").timestamp()) * 1_000_000


def test_every_period_with_a_state_and_a_start_is_kept_once(tmp_path: Path) -> None:
    periods = (
        "earner_state,begin_timestamp_utc,end_timestamp_utc,duration_ms\n"
        "open,2022-01-03 10:00,2022-01-03 10:10,\n"
        "enroute,2022-01-03 10:10,\\N,60000\n"
        "ontrip,2022-01-03 10:11,,\n"
        "napping,2022-01-04 10:00,2022-01-04 11:00,\n"
        "open,1970-01-01 00:00,2022-01-04 11:00,\n"
    )
    archive, tally = read(tmp_path, RIDE, periods, periods)
    assert [(period.end_us - period.start_us) / 1e6 for period in archive.workers[0].periods] == [600, 60, 0]
    assert tally.noted == {"periods: rows without a start time or a known state, ignored": 4}


def test_pay_is_after_commission_and_without_tips_tolls_and_taxes(tmp_path: Path) -> None:
    lines = [
        *["4.80,USD,delivery.fare.pickup,"] * 2,
        "3,USD,intermediary.fare.marketplace_adjustment_incentive,existing_driver_incentive",
        "-3.1,USD,x,commission",
        "2,USD,transport.misc.tip,",
        "5,USD,x,driver_payment_tolls",
        "4,USD,transport.fare.airport_fee,driver_payment_fares",
        "1,USD,delivery.courier.tax.vat,",
        "-20,USD,x,cash_collected",
        "9,CAD,x,driver_payment_fares",
        ",USD,x,driver_payment_fares",
    ]
    archive, tally = read(tmp_path, RIDE, PAYMENTS + "".join(f"{line},2022-01-03 10:00:00\n" for line in lines))
    assert archive.workers[0].trips[0].pay == 2 * 480 + 300 - 310
    assert tally.noted == {"payments: rows without a time or an amount in USD, ignored": 2}


def test_a_ride_gets_only_the_payment_at_the_time_of_its_request(tmp_path: Path) -> None:
    archive, tally = read(tmp_path, RIDE, PAYMENTS + "50,USD,x,existing_driver_incentive,2022-01-03 09:50\n")
    assert archive.workers[0].trips[0].pay is None
    assert tally.noted == {"payments that match no trip, ignored ($50.00 in total)": 1}
    assert [(entry.reason, entry.pay) for entry in research.audit(tmp_path).left_out] == [
        ("payment that matches no trip", 5000)
    ]


@pytest.mark.parametrize("time", ["09:59:59", "09:56:50"])
def test_a_payment_that_is_stamped_early_finds_its_ride_which_a_split_fare_repeats(tmp_path: Path, time: str) -> None:
    rides = RIDES + "fare_split,2022-01-03 10:00\ncompleted,2022-01-03 10:00\n"
    archive, _ = read(tmp_path, rides, PAYMENTS + f"12,USD,x,driver_payment_fares,2022-01-03 {time}\n")
    assert [trip.pay for trip in archive.workers[0].trips] == [1200]


def test_tips_are_unknown_without_the_payments(tmp_path: Path) -> None:
    read(tmp_path, RIDE)
    assert research.audit(tmp_path).companies[0].tips is None


def test_completed_deliveries_get_the_payments_of_the_preceding_hour_in_order(tmp_path: Path) -> None:
    deliveries = "delivery_status,restaurant_request_timestamp_utc\n" + "".join(
        f"{status},2022-01-03 {time}\n"
        for status, time in [("canceled", "11:58"), *(("completed", time) for time in ("12:00", "12:05", "12:10"))]
    )
    amounts = {"10:30": 1, "11:50": 2, "11:55": 3, "12:30": 4}
    payments = PAYMENTS + "".join(f"{amount},CHF,x,,2022-01-03 {time}\n" for time, amount in amounts.items())
    archive, _ = read(tmp_path, deliveries, payments)
    assert (archive.platform, archive.currency) == ("Uber Eats", "CHF")
    assert [trip.pay for trip in archive.workers[0].trips] == [None, 200, 300, None]


@pytest.mark.parametrize(("zone", "month", "day"), [("America/Chicago", 3, 13), ("Australia/Adelaide", 4, 2)])
def test_utc_and_local_times_give_the_zone_across_a_clock_change(
    tmp_path: Path, zone: str, month: int, day: int
) -> None:
    work = generated_work(1, 30, datetime(2021, month, day, 22, tzinfo=UTC), zone)
    for row in work.tables[TRIPS]:
        del row["timezone"]

    archive, _ = read(tmp_path, *map(csv_text, work.tables.values()), options=ReadOptions(time_zone="Asia/Tokyo"))
    # Payments have only local times, so they match their trips only in the right zone.
    assert [trip.pay for trip in archive.workers[0].trips if trip.state == "completed"] == work.pays


def test_without_a_hint_the_zone_is_the_option_or_unknown(tmp_path: Path) -> None:
    rides = LOCAL_RIDES + "completed,2022-01-03T10:00:00.000Z\n"
    assert read(tmp_path, rides)[0].time_zone == ""

    archive, _ = read(tmp_path, rides, options=ReadOptions(time_zone="America/Los_Angeles"))
    assert archive.workers[0].trips[0].request_us == us("2022-01-03T18:00")
    with pytest.raises(TraceError, match="'Mars' is unknown"):
        read(tmp_path, rides, options=ReadOptions(time_zone="Mars"))


@pytest.mark.parametrize(
    ("header", "times", "expected"),
    [
        ("begintrip_timestamp_local,dropoff_timestamp_local", ("02:50", "02:10"), ("00:50", "01:10")),
        ("begintrip_timestamp_local,dropoff_timestamp_utc", ("02:50", "02:10"), ("01:50", "02:10")),
        ("begintrip_timestamp_local,dropoff_timestamp_utc", ("02:50", "01:10"), ("00:50", "01:10")),
    ],
)
def test_a_trip_in_the_repeated_hour_keeps_its_order(
    tmp_path: Path, header: str, times: tuple[str, str], expected: tuple[str, str]
) -> None:
    row = ",".join(f"2021-10-31 {time}" for time in times)
    (trip,) = read(tmp_path, f"status,timezone,{header}\ncompleted,Europe/Paris,{row}\n")[0].workers[0].trips
    assert [trip.pickup_us, trip.dropoff_us] == [us(f"2021-10-31T{time}") for time in expected]


@pytest.mark.parametrize(
    ("times", "expected"),
    [
        (["1/2/22 12:06 AM", "1/13/2022 9:06:30 PM"], ["2022-01-02T00:06", "2022-01-13T21:06:30"]),
        (["02/01/2022 00:06", "13/01/2022"], ["2022-01-02T00:06", "2022-01-13T00:00"]),
        (["2022-1-3 13:00 AM", "2022-1-3 25:00", "2022-2-30 8:00", "2022-1-3 8:00 XYZ"], []),
    ],
)
def test_ambiguous_or_impossible_times_are_not_guessed(tmp_path: Path, times: list[str], expected: list[str]) -> None:
    archive, tally = read(tmp_path, RIDES + "".join(f"completed,{time}\n" for time in ["2021-01-01", *times]))
    assert [trip.request_us for trip in archive.workers[0].trips[1:]] == list(map(us, expected))
    assert tally.noted["trips: rows without a time, ignored"] == len(times) - len(expected)


@st.composite
def written_times(draw: st.DrawFn) -> tuple[datetime, str]:
    """Draw a time in UTC, and one of the forms in which files write it."""
    time = draw(st.datetimes(datetime(2012, 1, 1), datetime(2030, 1, 1)))
    month, day = (draw(st.sampled_from([f"{number}", f"{number:02}"])) for number in (time.month, time.day))
    dates = ["{y}-{m}-{d}", "{y}/{m}/{d}", "{d}.{m}.{y}", "{m}/{d}/{y}"]
    half = draw(st.sampled_from(["", " {}M", "{}M", "\u202f{}M", " {}.M."])).format("AP"[time.hour // 12])
    hour = (time.hour % 12 or 12) if half else time.hour
    rest = f"{time:%M:%S.%f}000"[: draw(st.sampled_from([2, 5, 7, 9, 12, 15]))]
    text = (
        draw(st.sampled_from(dates)).format(y=time.year, m=month, d=day)
        + draw(st.sampled_from([" ", "T", ", ", "  "]))
        + draw(st.sampled_from([f"{hour}:{rest}", f"{hour:02}:{rest}"]))
        + draw(st.sampled_from([half, half.lower()]))
        + draw(st.sampled_from(["", " Z", " UTC", " GMT", " +0000 UTC", "+00:00", " +00", *["Z"] * (not half)]))
    )
    return datetime.fromisoformat(f"{time:%Y-%m-%dT%H}:{rest}"), text


@given(st.lists(written_times(), min_size=1, max_size=4), st.sampled_from(["utc", "local"]))
def test_a_column_can_mix_all_time_formats(
    tmp_path_factory: pytest.TempPathFactory, times: list[tuple[datetime, str]], clock: str
) -> None:
    times = [(datetime(2011, 1, 31), "1/31/2011"), *times]  # this date shows that the month comes first
    rows = "".join(f'completed,"{text}",{number}\n' for number, (_, text) in enumerate(times))
    archive, _ = read(tmp_path_factory.mktemp("times"), f"status,request_timestamp_{clock},original_fare_local\n{rows}")
    expected = [(time - datetime(1970, 1, 1)) // timedelta(microseconds=1) for time, _ in times]
    assert [trip.request_us for trip in archive.workers[0].trips] == sorted(expected)


def test_each_driver_of_a_file_gets_records_without_the_identifier(tmp_path: Path) -> None:
    rows = "".join(f"secret-{name},completed,2022-01-03 10:00\n" for name in "aab")
    archive, _ = read(tmp_path, f"driver_uuid,{RIDES}{rows}")
    assert [len(worker.trips) for worker in archive.workers] == [2, 1]
    assert "secret" not in repr(archive)


@pytest.mark.parametrize(("decimals", "expected"), [(0, (49, 2)), (2, (48.86, 2.35))])
def test_positions_are_rounded(tmp_path: Path, decimals: int, expected: tuple[float, float]) -> None:
    rides = f"begintrip_lat,begintrip_lng,dropoff_lat,dropoff_lng,{RIDES}48.85661,2.35222,0,0,completed,2022-01-03\n"
    (trip,) = read(tmp_path, rides, options=ReadOptions(position_decimals=decimals))[0].workers[0].trips
    assert (trip.pickup, trip.dropoff) == (expected, None)


def test_a_trip_counts_once_if_two_exports_have_different_columns(tmp_path: Path) -> None:
    old = (
        "request_time,begintrip_time,dropoff_time,status,currency,fare,distance\n"
        "2022-05-03 06:00:00 +0000 UTC,2022-05-03 06:10:00 +0000 UTC,2022-05-03 06:30:00 +0000 UTC,completed,USD,9,1\n"
    )
    new = "status,request_timestamp_utc,dropoff_timestamp_utc\ncompleted,2022-05-03 06:00,2022-05-03 06:30\n"
    (trip,) = read(tmp_path, old, new)[0].workers[0].trips
    assert (trip.pickup_us, trip.fare) == (us("2022-05-03T06:10"), 900)


def test_a_trip_without_a_pickup_time_gets_it_from_its_duration(tmp_path: Path) -> None:
    rides = (
        "Local Request Timestamp,Local Dropoff Timestamp,Trip Distance (miles),Duration (Seconds)\n"
        "2024-01-03T10:00:00.000Z,2024-01-03T10:30:00.000Z,1,1200\n"
    )
    (trip,) = read(tmp_path, rides)[0].workers[0].trips
    assert (trip.state, trip.pickup_us, trip.metres) == ("completed", us("2024-01-03T10:10"), 1609.344)


@pytest.mark.parametrize(
    ("currency", "text", "minor_units"),
    [("JPY", "¥1,200", 1200), ("INR", "₹1,250", 125_000), ("JOD", "1.250", 1250), ("PLN", "12,50 zł", 1250)],
)
def test_a_lone_comma_is_read_according_to_the_currency(
    tmp_path: Path, currency: str, text: str, minor_units: int
) -> None:
    header = "status,request_timestamp_utc,currency_code,original_fare_local"
    archive, _ = read(tmp_path, f'{header}\ncompleted,2022-01-03 10:00,{currency},"{text}"\n')
    assert archive.workers[0].trips[0].fare == minor_units


@pytest.mark.parametrize("text", ["1234.50", "€1,234.50", "1.234,50 €", "EUR 1'234.50", "unknown"])
def test_a_formatted_fare_is_read_or_reported(tmp_path: Path, text: str) -> None:
    header = "status,request_timestamp_utc,currency_code,original_fare_local"
    archive, tally = read(tmp_path, f'{header}\ncompleted,2022-01-03 10:00,EUR,"{text}"\n')

    expected = (None, 1) if text == "unknown" else (123_450, 0)
    assert (archive.workers[0].trips[0].fare, sum(tally.noted.values())) == expected


@pytest.mark.parametrize(
    ("row", "message"),
    [("02/01/2022 00:06,EUR,5", "--day-first"), ('2022-01-02 00:06,JOD,"1,250"', "could mean 1.250 or 1250")],
)
def test_a_file_with_two_readings_is_refused(tmp_path: Path, row: str, message: str) -> None:
    with pytest.raises(TraceError, match=message):
        read(tmp_path, f"status,request_timestamp_utc,currency_code,original_fare_local\ncompleted,{row}\n")

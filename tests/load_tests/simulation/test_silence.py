"""Couriers in a replay who close the page or lock their phone look to the market as they would on a server."""

from pathlib import Path

import pytest

from dispatcher import policy as policies
from dispatcher.core.commands import Command
from dispatcher.core.times import HOUR_US, MINUTE_US, SECOND, timestamp_us
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import CHECK_INTERVAL_S
from gig.v1 import pb
from load_tests.simulation.behaviour import choices, settings
from load_tests.simulation.replay.idle_time import SimulatedCourier
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.silence import Silences
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace, read_trace
from tests.load_tests.simulation.timesheets import BEHAVIOUR, POLICY, Activity, Timesheets, Totals, check_totals
from tests.sizes import Size, full_only
from tests.support.days import replayed
from tests.support.measures.ledger import read_metric

MIDNIGHT_US = 1_772_582_400 * SECOND  # on 2026-03-04
SHIFT_EVENTS = ("courier_online", "courier_offline", "idle_time_stopped")
CLOSES_PAGE = "couriers.silence.closed_page_share = 1.0"
LOCKS_PHONE = "couriers.silence.gap_share = 1.0"


def build_day(folder: Path, shifts: list[str], requests: list[str], booked_for: str = "") -> Trace:
    """Return a day with one courier and rides of about 12 min. Shifts are written as "10:00-11:00"."""
    pickup_after = booked_for and f"2026-03-04T{booked_for}Z"
    rides = [f"2026-03-04T{time}Z,{pickup_after},50,8,50.03,8" for time in requests]
    header = "request_time,pickup_after,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"
    (folder / "day.csv").write_text("\n".join([header, *rides]), "utf-8")

    rows = [f"ann,2026-03-04T{shift[:5]}Z,2026-03-04T{shift[6:]}Z,50,8" for shift in shifts]
    header = "courier_id,online_time,offline_time,latitude,longitude"
    (folder / "day.shifts.csv").write_text("\n".join([header, *rows]), "utf-8")
    return read_trace(folder / "day.csv")


def play(day: Trace, behaviour: str, policy: str = POLICY) -> tuple[list[pb.Event], Record]:
    events, record, _ = replayed(day, policies.parse(policy, "test"), settings.parse(behaviour, "test"))
    return events, record


def list_events(events: list[pb.Event], kinds: tuple[str, ...] = SHIFT_EVENTS) -> list[str]:
    """Return the events of these kinds, each as its time of day and its kind."""
    return [
        f"{event.time.ToDatetime():%H:%M} {kind}" for event in events if (kind := event.WhichOneof("body")) in kinds
    ]


def read_totals(record: Record) -> Totals:
    reading = record.reading()
    return Totals.from_metrics(lambda name: sum(read_metric(reading, name).values()))


def fix_gap(monkeypatch: pytest.MonkeyPatch, hour: float, minutes: int) -> None:
    gap = choices.Gap(MIDNIGHT_US + round(hour * HOUR_US), minutes * MINUTE_US)
    monkeypatch.setattr(choices, "draw_gap", lambda *_: gap)


def test_no_preset_has_silences() -> None:
    assert not any(settings.load(name).couriers.silence.is_enabled for name in settings.list_presets())


def test_silences_are_drawn_independently_at_the_configured_rates() -> None:
    model = settings.Silence(closed_page_share=0.2, gap_share=0.5, gap_median_minutes=40.0)
    closed = [choices.closes_page(model, 1, 7, shift) for shift in range(4000)]
    drawn = [choices.draw_gap(model, 1, 7, shift, HOUR_US, 3 * HOUR_US) for shift in range(4000)]
    gaps = [gap for gap in drawn if gap]

    assert sum(closed) == pytest.approx(800, rel=0.1)
    assert len(gaps) == pytest.approx(2000, rel=0.1)
    assert sum(is_closed for is_closed, gap in zip(closed, drawn, strict=True) if gap) == pytest.approx(400, rel=0.15)
    assert all(HOUR_US <= gap.start_us < 3 * HOUR_US for gap in gaps)
    assert sum(gap.length_us < 40 * MINUTE_US for gap in gaps) == pytest.approx(len(gaps) / 2, rel=0.1)


def test_the_checks_for_silence_change_nothing_while_everyone_is_in_contact(noon: Trace) -> None:
    _, usual = play(noon, "")
    _, checked = play(noon, "couriers.silence.gap_share = 1e-12")
    assert checked.sha256 == usual.sha256


def test_a_closed_page_stops_the_time_and_later_ends_the_shift(tmp_path: Path) -> None:
    events, _ = play(build_day(tmp_path, ["10:00-11:00"], ["10:05"]), CLOSES_PAGE)
    assert list_events(events) == ["10:00 courier_online", "11:30 idle_time_stopped", "13:00 courier_offline"]


def test_a_courier_finishes_their_job_before_closing_the_page(tmp_path: Path) -> None:
    events, record = play(build_day(tmp_path, ["10:00-10:10"], ["10:05"]), CLOSES_PAGE)
    (completed,) = (event for event in events if event.HasField("job_completed"))
    (stopped,) = (event.idle_time_stopped for event in events if event.HasField("idle_time_stopped"))

    assert record.states == {"completed": 1}
    assert timestamp_us(stopped.last_heard_time) == timestamp_us(completed.time) > MIDNIGHT_US + 610 * MINUTE_US


@pytest.mark.parametrize(
    ("second_shift", "between"),
    [
        ("11:00-16:00", ["11:00 courier_offline", "11:00 courier_online"]),
        ("12:00-16:00", ["11:30 idle_time_stopped", "12:00 courier_offline", "12:00 courier_online"]),
        ("14:00-16:00", ["11:30 idle_time_stopped", "13:00 courier_offline", "14:00 courier_online"]),
    ],
)
def test_a_courier_who_closed_the_page_works_their_next_shift(
    tmp_path: Path, second_shift: str, between: list[str]
) -> None:
    events, record = play(build_day(tmp_path, ["10:00-11:00", second_shift], ["10:05", "14:10"]), CLOSES_PAGE)
    changes = list_events(events)

    assert changes == ["10:00 courier_online", *between, "16:30 idle_time_stopped", "18:00 courier_offline"]
    assert record.states == {"completed": 2}


@pytest.mark.parametrize(
    ("minutes", "between"),
    [
        (20, []),
        (90, ["11:30 idle_time_stopped"]),
        (150, ["11:30 idle_time_stopped", "13:00 courier_offline", "13:30 courier_online"]),
    ],
)
def test_a_courier_works_again_after_a_gap(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, minutes: int, between: list[str]
) -> None:
    fix_gap(monkeypatch, 11, minutes)
    events, record = play(build_day(tmp_path, ["10:00-15:00"], ["10:05", "14:00"]), LOCKS_PHONE)

    assert list_events(events) == ["10:00 courier_online", *between, "15:00 courier_offline"]
    assert read_totals(record).online_s == pytest.approx(60 * (300 - max(minutes - 30, 0)), abs=CHECK_INTERVAL_S)
    assert record.states == {"completed": 2}


def test_a_gap_that_outlasts_the_shift_does_not_affect_the_next_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fix_gap(monkeypatch, 11, 600)
    events, record = play(build_day(tmp_path, ["10:00-14:00", "14:00-15:00"], ["10:05", "14:10"]), LOCKS_PHONE)

    assert list_events(events)[-3:] == ["13:00 courier_offline", "14:00 courier_online", "15:00 courier_offline"]
    assert record.states == {"completed": 2}


def test_a_gap_waits_for_the_end_of_a_job(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fix_gap(monkeypatch, 10.1, 60)
    events, _ = play(build_day(tmp_path, ["10:00-12:00"], ["10:05"]), LOCKS_PHONE)
    (completed,) = (event for event in events if event.HasField("job_completed"))
    (stopped,) = (event.idle_time_stopped for event in events if event.HasField("idle_time_stopped"))
    assert stopped.last_heard_time == completed.time


def test_a_locked_phone_ignores_offers_and_gets_none_after_the_contact_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fix_gap(monkeypatch, 11, 45)
    events, record = play(build_day(tmp_path, ["10:00-12:00"], ["11:00", "11:05"]), LOCKS_PHONE)

    assert list_events(events, ("offer_made",)) == ["11:00 offer_made"]
    assert record.states == {"expired": 2}


@pytest.mark.parametrize(("hour", "is_reserved"), [(9.5, False), (11.95, True)])
def test_a_courier_with_a_locked_phone_neither_reserves_nor_starts_a_booked_ride(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hour: float, is_reserved: bool
) -> None:
    day = build_day(tmp_path, ["09:00-14:00"], ["10:00"], booked_for="12:10")
    fix_gap(monkeypatch, hour, round(60 * (12.25 - hour)))
    policy = POLICY.replace('contact_limit = "60s"', "") + '[matching.scheduling]\noffer_ahead = "7200s"'

    events, record = play(day, LOCKS_PHONE, policy)

    assert any(event.offer_made.offer.reservation_offer_id for event in events) == is_reserved
    assert record.states == {"completed": 1}
    assert f"{record.jobs()['arrive_time'][0].as_py():%H:%M}" >= "12:15"


def test_the_market_ends_the_forgotten_shift_of_a_courier_with_a_wage(tmp_path: Path) -> None:
    policy = f"{POLICY}[employment]\nhourly_wage = 1500"
    events, _ = play(build_day(tmp_path, ["10:00-11:00"], ["10:05"]), CLOSES_PAGE, policy)
    assert [change.split()[1] for change in list_events(events)] == ["courier_online", "courier_offline"]


@pytest.mark.parametrize("preset", ["plain", *full_only("city", "shared")])
def test_silences_combine_with_the_other_models(preset: str, size: Size) -> None:
    silence = settings.parse("couriers.silence = { closed_page_share = 0.5, gap_share = 0.8 }", "test")
    behaviour = settings.combine(settings.load("lively+reactions"), silence)
    day = generate_day(size(25, 500), size(6, 24), seed=5, hours=size((11, 13), (6, 22)))

    _, record, replay = replayed(day, policies.load(preset), behaviour)

    assert record.states["completed"]
    assert record.states.total() + record.not_ordered <= len(replay.scenario.day.requests)
    assert not queries.online_couriers(replay.market).size


class RecordingReplay(TraceReplay):
    """A replay whose couriers keep timesheets."""

    timesheets: Timesheets

    def answer(self, offer: pb.Offer, now: int) -> None:
        self.timesheets.offers[offer.offer_id] = offer
        super().answer(offer, now)

    def decide(self, command: Command, now: int) -> None:
        super().decide(command, now)
        for name in ("online", "offline", "answer", "progress"):
            if (tap := getattr(command.request, name, None)) is not None:
                self.timesheets.note_tap(command.request.courier_id, tap, now / SECOND)

    def resume_work(self, courier: SimulatedCourier, now: int) -> None:
        if not courier.is_silent:
            self.timesheets.note(courier.courier_id, Activity.IDLE, now / SECOND)
        super().resume_work(courier, now)


def test_hourly_earnings_and_unpaid_time_match_the_couriers_timesheets(
    monkeypatch: pytest.MonkeyPatch, size: Size
) -> None:
    timesheets = Timesheets()
    start_silence = Silences.start

    def note_silence(silences: Silences, courier: SimulatedCourier, now: int) -> None:
        timesheets.note(courier.courier_id, Activity.SILENT, now / SECOND)
        start_silence(silences, courier, now)

    monkeypatch.setattr(Silences, "start", note_silence)
    couriers = size(12, 60)
    day = generate_day(5 * couriers, couriers, seed=5, all_day=True, hours=(16, 20))
    scenario = prepare_scenario(day, policies.parse(POLICY, "test"), settings.parse(BEHAVIOUR, "silent"), seed=15)
    record = Record(Market.new())
    replay = RecordingReplay(record.market, scenario, record.add)
    replay.timesheets = timesheets

    replay.run()

    assert timesheets.count_silent_couriers() >= couriers / 3
    check_totals(read_totals(record), timesheets.add_up(record.market.time_us / SECOND), tolerance=0.001)


def test_couriers_on_a_wage_can_decline_offers() -> None:
    policy = policies.parse(f"{POLICY}[employment]\nhourly_wage = 1500", "test")
    events, _, _ = replayed(generate_day(25, 6, seed=5, hours=(11, 13)), policy, settings.load("lively"))
    assert pb.OFFER_OUTCOME_DECLINED in [event.offer_answered.outcome for event in events]

"""The measures of a replay equal what simulated couriers really do."""

import json
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from pathlib import Path

import numpy as np
import pytest
from typer.testing import CliRunner

from dispatcher import policy as policies
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND
from dispatcher.market import Market
from dispatcher.measures import CATALOGUE
from dispatcher.measures.catalogue.monetisation.courier_time import unpaid_time, utilisation
from dispatcher.measures.catalogue.monetisation.deadhead import deadhead
from dispatcher.measures.records.couriers import AT_PICKUP, EN_ROUTE, ON_JOB, WAITING
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.idle_time import SimulatedCourier
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import ARRIVED, PICKED_UP, TraceReplay
from load_tests.traces.reading import read_trace
from services.cli.main import app
from tests.support.measures import oracle
from tests.support.measures.diary import Diary

PRESETS = sorted(path.stem for path in (Path(policies.__file__).parent / "presets").glob("*.toml"))
# The others hold the rules of benchmark instances.
SERVED = [name for name in PRESETS if not name.startswith(("mdrp", "cargo"))]
DIARY_PHASES = {ARRIVED: "P2w", PICKED_UP: "P3", pb.PROGRESS_STEP_COMPLETED: "P1"}


class Watched(TraceReplay):
    """A morning with more orders than couriers. It notes their seconds and metres by phase, without the log."""

    def __init__(self, preset: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.log = []
        self.jobs = defaultdict(dict)
        self.since_us = {}
        self.most_jobs = 0
        self.seconds = defaultdict(lambda: np.zeros(4))
        self.metres = defaultdict(lambda: np.zeros(4))
        trace = read_trace(write_morning(folder, "ride" if preset in ("rides", "nyc-tlc") else "delivery"))
        scenario = prepare_scenario(trace, policies.load(preset), settings.load("fixed"), seed=1)
        super().__init__(Market.new(), scenario, self.log.extend)
        stand = SimulatedCourier.stand

        def drive(courier: SimulatedCourier, *there: float) -> None:
            if courier.online:
                metres, _ = scenario.day.travel.leg(courier.latitude, courier.longitude, *there, 0.0)
                self.metres[courier.courier_id][self.phase(courier)] += metres
            stand(courier, *there)

        monkeypatch.setattr(SimulatedCourier, "stand", drive)
        self.run()

    def phase(self, courier: SimulatedCourier) -> int:
        return max(self.jobs[courier.courier_id].values(), default=WAITING)

    def count_time(self, courier: SimulatedCourier, now: int) -> None:
        name = courier.courier_id
        self.seconds[name][self.phase(courier)] += (now - self.since_us.get(name, now)) / SECOND
        self.since_us[name] = now

    def begin_shift(self, courier, row, now) -> None:
        self.count_time(courier, now)
        super().begin_shift(courier, row, now)

    def end_shift(self, courier, now) -> None:
        self.count_time(courier, now)
        super().end_shift(courier, now)

    def _drive_on(self, courier, now) -> None:
        self.count_time(courier, now)
        super()._drive_on(courier, now)
        job_ids = self._records[courier.courier_id].job_ids
        self.most_jobs = max(self.most_jobs, len(job_ids))
        for job_id in job_ids:
            self.jobs[courier.courier_id].setdefault(job_id, EN_ROUTE)

    def _report(self, courier, stop, step, now) -> None:
        self.count_time(courier, now)
        self.jobs[courier.courier_id][stop.job_id] = {ARRIVED: AT_PICKUP, PICKED_UP: ON_JOB}.get(step, WAITING)
        super()._report(courier, stop, step, now)


def write_morning(folder: Path, kind: str) -> Path:
    rows = ["request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,kind"]
    for number, (north, east) in enumerate(np.random.default_rng(1).uniform(0.005, 0.015, (8, 2))):
        rows.append(f"2026-05-04T10:0{number}:10Z,50.10{number % 2},8.68,{50.1 + north},{8.68 + east},{kind}")
    shifts = [f"c{number},2026-05-04T10:00:00Z,2026-05-04T11:30:00Z,50.09{number},8.68" for number in (1, 5)]
    head = "courier_id,online_time,offline_time,latitude,longitude"
    (folder / "day.shifts.csv").write_text("\n".join([head, *shifts]), "utf-8")
    (folder / "day.csv").write_text("\n".join(rows), "utf-8")
    return folder / "day.csv"


@pytest.mark.parametrize("preset", SERVED)
@pytest.mark.sampled
def test_times_and_distances_are_those_that_the_couriers_spent_and_drove(preset, tmp_path, monkeypatch) -> None:
    truth = Watched(preset, tmp_path, monkeypatch)
    reading = compute_reading(truth.log)
    for name, courier in reading.records.couriers.items():
        assert np.array(courier.time.phases_us) / SECOND == pytest.approx(truth.seconds[name])
        assert courier.metres == pytest.approx(truth.metres[name].sum(), rel=0.002)
    seconds = sum(truth.seconds.values())
    metres = sum(truth.metres.values())
    assert metres[ON_JOB] > 0
    assert reading.records.work.metres == pytest.approx(metres, rel=0.002)
    assert deadhead(reading) == pytest.approx(1 - metres[ON_JOB] / metres.sum(), rel=0.002)
    assert utilisation(reading)["all"] == pytest.approx(seconds[ON_JOB] / seconds.sum())
    unpaid = 0 if truth.policy.employment.hourly_wage else seconds[:ON_JOB].sum()
    assert unpaid_time(reading)["all"] == pytest.approx(unpaid / seconds.sum())


def test_a_log_without_legs_stays_as_it_is_and_its_shared_legs_count_once(tmp_path, monkeypatch) -> None:
    truth = Watched("delivery", tmp_path, monkeypatch)
    assert truth.most_jobs > 1
    log = list(map(copy_message, truth.log))
    for event in log:
        event.ClearField("driven")
    assert Market.replay(log).snapshot() == truth.market.snapshot()
    assert not any(event.HasField("driven") for event in log)
    assert compute_reading(log).records.work.metres == pytest.approx(sum(truth.metres.values()), rel=0.02)


def test_the_report_of_a_replay_over_the_end_of_a_week_agrees_with_the_oracle(tmp_path, monkeypatch) -> None:
    diary = Diary()
    add_events = Record.add
    report_step = TraceReplay._report

    def note_events(record, events) -> None:
        diary.note_events(map(copy_message, events))
        add_events(record, events)

    def note_step(replay, courier, stop, step, now) -> None:
        if step in DIARY_PHASES:
            diary.note_step(courier.courier_id, stop.job_id, DIARY_PHASES[step], now)
        report_step(replay, courier, stop, step, now)

    monkeypatch.setattr(Record, "add", note_events)
    monkeypatch.setattr(TraceReplay, "_report", note_step)
    trace, start_us, end_us = write_sunday_night(tmp_path)
    options = ["--policy", "fairwork", "--behaviour", "lively", "--seeds", "1", "--processes", "1"]
    result = CliRunner().invoke(app(), ["replay", str(trace), "--out", str(tmp_path / "out"), *options])
    assert result.exit_code == 0, result.output
    diary.close()

    (path,) = tmp_path.rglob("outcome.json")
    outcome = json.loads(path.read_text("utf-8"))
    by_name = defaultdict(dict)
    for title, (_, value) in outcome["measures"].items():
        name, _, key = title.partition(": ")
        by_name[name][key] = value
    values = {measure.slug: by_name[measure.name].get("", by_name[measure.name]) for measure in CATALOGUE}

    part = oracle.select_window(diary, start_us, end_us)
    waits = oracle.summarise(oracle.list_waits_for_pickup(part))
    assert oracle.sum_pay_lines(part)["top_up"] > 0
    assert not oracle.list_disagreements(values, part)
    assert outcome["service"]["service_rate"] == len(part.completed) / len(part.jobs)
    for statistic in ("mean", "p50", "p90"):
        assert outcome["service"][f"wait_{statistic}_s"] == pytest.approx(waits[statistic])


def write_sunday_night(folder: Path) -> tuple[Path, int, int]:
    """Write requests around midnight, with shifts that last longer. Return the file, and its first and last time."""
    start = datetime(2026, 5, 3, 23, 0, tzinfo=UTC)
    times = [start + timedelta(seconds=4 * number**2) for number in range(36)]
    places = np.random.default_rng(1).uniform(0, 0.015, (len(times), 4)) + np.array([50.1, 8.68, 50.12, 8.68])
    rows = [",".join(map(str, [time.isoformat(), *place])) for time, place in zip(times, places, strict=True)]
    head = "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"
    (folder / "day.csv").write_text("\n".join([head, *rows]), "utf-8")

    shifts = [f"c{number},2026-05-03T22:{number}:00Z,2026-05-04T01:{number}:00Z,50.11,8.69" for number in range(40, 52)]
    head = "courier_id,online_time,offline_time,latitude,longitude"
    (folder / "day.shifts.csv").write_text("\n".join([head, *shifts]), "utf-8")
    return folder / "day.csv", int(start.timestamp()) * SECOND, int(times[-1].timestamp()) * SECOND

"""The dashboard's hourly earnings and unpaid time are right in a load test with closed pages and locked phones."""

import asyncio
import struct
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from dispatcher.core.times import HOUR_US, SECOND
from gig.v1 import pb
from load_tests.load_generator.people import scenario
from load_tests.load_generator.people.clock import PacedClock
from load_tests.load_generator.people.courier import CourierApp
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.playback.runner import Latencies, LoadPlan, build_shifts, prepare_run
from load_tests.load_generator.processes.server import ServerProcess, running_server
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.day import prepare
from load_tests.traces.generated import generate_day
from services.runtime.clock import SharedClock
from tests.load_tests.simulation.timesheets import (
    BEHAVIOUR,
    POLICY,
    SILENCE_LIMIT_S,
    Activity,
    Timesheets,
    Totals,
    check_totals,
)
from tests.support.processes import exported_by

SPEED = 1200
SEED = 15
COURIERS = 30
HOURS = (16, 20)
POSITION_EVERY_S = 60


class RecordingApp(CourierApp):
    """An app whose courier keeps a timesheet."""

    def __init__(self, timesheets: Timesheets, *arguments) -> None:
        super().__init__(*arguments)
        self._timesheets = timesheets

    def on_welcome(self, welcome: pb.Welcome) -> None:
        if self._timesheets.get_activity(self._shift.courier_id) == Activity.SILENT:
            self._note(Activity.OFFLINE if self._leaving else Activity.IDLE)
        super().on_welcome(welcome)

    def on_message(self, response: pb.ConnectResponse) -> None:
        self._timesheets.offers[response.offer.offer_id] = response.offer
        super().on_message(response)

    def on_ack(self, message: pb.ConnectRequest) -> None:
        tap = getattr(message, str(message.WhichOneof("message")))
        self._timesheets.note_tap(self._shift.courier_id, tap, self._run.clock.seconds())
        super().on_ack(message)

    def fall_silent(self) -> None:
        if self._timesheets.get_activity(self._shift.courier_id) != Activity.OFFLINE:
            self._note(Activity.SILENT)
        super().fall_silent()

    def _note(self, activity: Activity) -> None:
        self._timesheets.note(self._shift.courier_id, activity, self._run.clock.seconds())


async def advance(load: LoadScenario, clock: PacedClock, until_s: float) -> None:
    """Move the clock one step at a time, and only while the server has answered everyone, however slow it is."""
    while clock.seconds() < until_s:
        await asyncio.sleep(clock.step_s)
        await load.view()
        if not load.list_waiting():
            clock.step(clock.step_s, [])


async def scrape_totals(server: ServerProcess) -> Totals:
    families = text_string_to_metric_families(await exported_by(server))
    samples = [sample for family in families for sample in family.samples]
    return Totals.from_metrics(lambda name: sum(sample.value for sample in samples if sample.name == name))


async def test_hourly_earnings_and_unpaid_time_are_within_3_percent_of_the_couriers_timesheets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    behaviour = settings.parse(BEHAVIOUR, "silent")
    day = prepare(generate_day(5 * COURIERS, COURIERS, seed=5, all_day=True, hours=HOURS), behaviour, SEED)
    timesheets = Timesheets()
    monkeypatch.setattr(scenario, "CourierApp", partial(RecordingApp, timesheets))

    policy_file = tmp_path / "policy.toml"
    policy_file.write_text(POLICY, "utf-8")
    clock_file = tmp_path / "clock"
    clock_file.write_bytes(struct.pack("q", day.start_us))
    clock = PacedClock(SharedClock(clock_file, SPEED))
    # Leave an hour for the last jobs, and then time for the market to end the shifts with closed pages.
    until_s = (max(day.roster.offline_us) + HOUR_US - day.start_us) / SECOND + SILENCE_LIMIT_S

    flags = "--simulated", "--policy", str(policy_file), "--clock-file", str(clock_file), "--clock-speed", str(SPEED)
    async with running_server(*flags) as server:
        plan = LoadPlan(
            target=server.target,
            wallet=server.wallet,
            day=day,
            behaviour=behaviour,
            seed=SEED,
            speed=SPEED,
            position_every_s=POSITION_EVERY_S / SPEED,
        )
        load = LoadScenario(plan.target, plan.wallet, plan.couriers)
        latencies = Latencies()
        try:
            await load.connect()
            load.clock = clock
            run = prepare_run(plan, load, latencies)
            requests = map(day.build_request, range(len(day.requests)))
            # An app's time limit runs on the wall clock, which a slow machine would use up.
            shifts = [replace(shift, closes_s=None) for shift in build_shifts(day, run)]
            load.begin(run, shifts, requests, position_every_s=plan.position_every_s)
            await load.run_until(advance(load, clock, until_s))
            measured = await scrape_totals(server)
        finally:
            await load.close()

    truth = timesheets.add_up(clock.seconds())
    for name, totals in (("dashboard", measured), ("timesheets", truth)):
        print(f"{name}: {totals.hourly_minor / 100:.2f} USD per hour, {totals.unpaid_share:.2%} unpaid, {totals}")

    assert timesheets.count_silent_couriers() >= COURIERS / 3
    assert (latencies.server_errors, latencies.refused, run.tally.offers_doubled) == (0, 0, 0)
    check_totals(measured, truth, tolerance=0.03)

"""Run a replay from start to end, and keep a record of it."""

from __future__ import annotations

from typing import BinaryIO

from dispatcher.market import Market
from load_tests.progress import ProgressCallback, ignore_progress
from load_tests.simulation.replay.on_roads import networks_of
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import Scenario
from load_tests.simulation.replay.trace_replay import TraceReplay
from services.runtime.process import rare_collections


def replay_day(
    scenario: Scenario,
    *,
    keeps_jobs: bool = True,
    log: BinaryIO | None = None,
    progress: ProgressCallback = ignore_progress,
) -> tuple[Record, TraceReplay]:
    """Return the record of a replay, and the replay itself.

    ``keeps_jobs``: keep a row for each job. ``log``: a file that receives every event.
    """
    market = Market.new(networks_of(scenario.day.travel))
    record = Record(market, keeps_jobs, log)
    replay = TraceReplay(market, scenario, record.add)
    with rare_collections():
        replay.run(progress)
    return record, replay

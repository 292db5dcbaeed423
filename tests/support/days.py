"""Small generated days, and the logs of their replays. A conftest.py imports the fixtures that its tests need."""

from pathlib import Path

import pytest

from dispatcher import policy as policies
from dispatcher.core.plugins import NO_PLUGINS, Plugins
from dispatcher.log.files import open_log
from dispatcher.market import Market
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay, replay_day
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace
from load_tests.traces.source import TraceSource
from load_tests.traces.writing import write_trace
from tests.sizes import Size

REQUESTS = 500
COURIERS = 24


@pytest.fixture(scope="session")
def day() -> Trace:
    return generate_day(REQUESTS, COURIERS, seed=5)


@pytest.fixture(scope="session")
def noon(size: Size) -> Trace:
    """The hours around noon, with about as many requests as in the same hours of ``day``."""
    return generate_day(size(30, 150), size(10, COURIERS), seed=5, hours=size((11, 12), (9, 15)))


@pytest.fixture(scope="session")
def short_day_folder(tmp_path_factory: pytest.TempPathFactory, size: Size) -> Path:
    """An afternoon with few requests, for tests that replay it many times."""
    folder = tmp_path_factory.mktemp("traces") / "short-day"
    write_day(generate_day(size(10, 80), size(6, 16), seed=5, hours=size((16, 17), (16, 20))), folder)
    return folder


def write_day(day: Trace, folder: Path) -> None:
    """Write the tables of a trace in Parquet form."""
    write_trace(
        TraceSource(
            metadata=day.metadata,
            batches=iter([day.requests]),
            tally=day.tally,
            shifts=lambda: day.shifts,
            offers=lambda: day.offers,
        ),
        folder,
    )


def logged(trace: Trace, path: Path) -> Path:
    """Write the log of a replay under the policy "city" with the behaviour "lively"."""
    scenario = prepare_scenario(trace, policies.load("city"), settings.load("lively"), seed=3)
    with open_log(path, "wb") as file:
        replay_day(scenario, log=file)
    return path


def replayed(
    trace: Trace, policy: pb.Policy, behaviour: Behaviour, seed: int = 1, plugins: Plugins = NO_PLUGINS
) -> tuple[list[pb.Event], Record, TraceReplay]:
    market = Market.new(plugins=plugins)
    events = list[pb.Event]()
    record = Record(market)

    def sink(new: list[pb.Event]) -> None:
        events.extend(new)
        record.add(new)

    replay = TraceReplay(market, prepare_scenario(trace, policy, behaviour, seed), sink)
    replay.run()
    return events, record, replay

"""Fixtures: a small generated day, and the log of its replay with realistic behaviour."""

from pathlib import Path

import pytest

from dispatcher.log.files import read_log
from gig.v1 import pb
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace, read_trace
from tests.sizes import Size
from tests.support.days import COURIERS, day, logged, noon, short_day_folder, write_day

__all__ = ["day", "noon", "short_day_folder"]


@pytest.fixture(scope="session")
def day_folder(day: Trace, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("traces") / "day"
    write_day(day, folder)
    return folder


@pytest.fixture(scope="session")
def log_file(day: Trace, tmp_path_factory: pytest.TempPathFactory, size: Size) -> Path:
    """The log of a replay under the policy "city" with the behaviour "lively"."""
    trace = size(generate_day(100, COURIERS, seed=5, hours=(11, 14)), day)
    return logged(trace, tmp_path_factory.mktemp("logs") / "day.log.gz")


@pytest.fixture(scope="session")
def log(log_file: Path) -> list[pb.Event]:
    return list(read_log(log_file))


@pytest.fixture(scope="session")
def log_trace(log_file: Path) -> Trace:
    return read_trace(log_file)

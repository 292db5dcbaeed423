"""The system clock of a running market jumps forward and back. Market time continues without a jump."""

import itertools
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from dispatcher.log.files import read_log
from load_tests.load_generator.processes.server import make_scratch_directory
from tests.system.faults.harness import fault_scenario, gig

# Read by every Python process of the server when it starts: the wall clock is the machine's plus the seconds in the
# file. The monotonic clock does not change, as when somebody sets the clock of a machine.
# gRPC compares its C library's deadlines with Python's clock. A real jump moves both, so here it moves neither.
SITE = """
import time, pathlib, types
from grpc._cython import cygrpc
cygrpc.time = types.SimpleNamespace(**vars(time))
_step = pathlib.Path({step!r})
_time, _time_ns = time.time, time.time_ns
def _off():
    return int(_step.read_text() or 0)
time.time = lambda: _time() + _off()
time.time_ns = lambda: _time_ns() + _off() * 10**9
"""


@pytest.fixture
def step(monkeypatch) -> Iterator[Path]:
    folder = make_scratch_directory()
    file = folder / "step"
    file.write_text("0", "utf-8")
    (folder / "sitecustomize.py").write_text(SITE.format(step=str(file)), "utf-8")
    monkeypatch.setenv("PYTHONPATH", str(folder))
    yield file
    shutil.rmtree(folder)


async def test_a_system_clock_that_jumps_changes_neither_time_outs_nor_the_log(step) -> None:
    async with fault_scenario() as scenario:
        for seconds in (7200, -7200, 0):
            step.write_text(str(seconds), "utf-8")
            await scenario.continues(10)
        # A restart while the clock is behind: market time does not run backwards.
        step.write_text("-7200", "utf-8")
        await scenario.server.stop()
        await scenario.server.start()
        await scenario.continues(10)
        await scenario.check_acknowledgements()
        await gig("log", "export", str(scenario.folder / "log.gz"), "--data-dir", str(scenario.folder))
        times = [event.time.ToMicroseconds() for event in read_log(scenario.folder / "log.gz")]
        # The log has no jump of two hours.
        assert max(after - before for before, after in itertools.pairwise(times)) < 3600 * 10**6

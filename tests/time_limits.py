"""Time limits that let no test hang the run, and reports of failures that do not wait for its end.

pytest-timeout limits a test's function with a signal (``timeout`` in pyproject.toml; ``--timeout 0`` lifts all limits).
That is not enough: an event loop may swallow the signal's exception, and the timer ends with the first failure, before
the teardown. So the coroutine of a test or fixture is cancelled earlier, and a process that still hangs ends later.
"""

import asyncio
import faulthandler
import math
import os
from collections.abc import Coroutine, Generator
from contextvars import Context
from time import monotonic
from typing import Any

import pytest
import pytest_asyncio.plugin

# As multiples of ``timeout``: when a coroutine is cancelled, and when the process prints its stacks and ends.
CANCEL_AT = 0.8
EXIT_AT = 1.2
STDERR = 2


def limit_time(config: pytest.Config) -> None:
    """Apply the limits to this run."""
    chosen = config.getoption("timeout")
    if limit_s := float(config.getini("timeout") if chosen is None else chosen):
        _limit_coroutines(CANCEL_AT * limit_s)
        config.pluginmanager.register(Watchdog(EXIT_AT * limit_s))
    if config.getoption("numprocesses"):
        config.pluginmanager.register(EarlyReports(config))


def _limit_coroutines(limit_s: float) -> None:
    """Cancel each coroutine that pytest-asyncio runs for too long. The TimeoutError shows where it waited."""

    async def limited(work: Coroutine[Any, Any, Any]) -> Any:
        __tracebackhide__ = True
        async with asyncio.timeout(limit_s) as limit:
            result = await work
        assert not limit.expired(), f"it ignored its cancellation after {limit_s:g} s"
        return result

    class LimitedRunner(asyncio.Runner):  # type: ignore[misc]
        def run(self, coro: Coroutine[Any, Any, Any], *, context: Context | None = None) -> Any:
            return super().run(limited(coro), context=context)

    pytest.MonkeyPatch().setattr(pytest_asyncio.plugin, "Runner", LimitedRunner)


class Watchdog:
    """Ends the process if the setup, call or teardown of a test, or the exit of the process, takes too long."""

    def __init__(self, limit_s: float) -> None:
        self._limit_s = limit_s
        self._stderr = os.dup(STDERR)  # pytest redirects the original during a test
        self._started_s = -math.inf

    def _start(self) -> None:
        """Start the timer again, unless it has just started: each start takes a new thread."""
        if monotonic() > self._started_s + self._limit_s / 100:
            self._started_s = monotonic()
            faulthandler.dump_traceback_later(self._limit_s, file=self._stderr, exit=True)

    pytest_runtest_setup = pytest_runtest_call = pytest_runtest_teardown = pytest.hookimpl(tryfirst=True)(_start)

    def pytest_exception_interact(self) -> None:
        self._started_s = -math.inf  # pytest stops the timer after a failure

    @pytest.hookimpl(wrapper=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None]:
        self._start()
        yield
        if hasattr(session.config, "workerinput"):  # a worker waits for the others, and is then ended by xdist
            faulthandler.cancel_dump_traceback_later()


class EarlyReports:
    """Prints the failures of workers at once, so that a run that is killed has shown them."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            terminal = self._config.get_terminal_writer()
            terminal.line(f"\nFAILED {report.nodeid} ({report.when})\n{report.longreprtext}")
            terminal.flush()

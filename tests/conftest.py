"""A real PostgreSQL and NATS for all tests of one worker: each market has a name of its own, or a database."""

from __future__ import annotations

import gc
import os
import shutil
from collections.abc import AsyncIterator, Generator, Iterator
from contextlib import nullcontext
from pathlib import Path

import asyncpg
import pytest
from hypothesis import settings
from xdist.scheduler import LoadScopeScheduling

from dispatcher.log.store import open_pool
from load_tests.load.processes.server import ServerProcess, data_directory
from services.local.nats import LocalNats
from services.local.postgres import EmbeddedPostgres
from tests.distribution import UnitScheduling, longest_first
from tests.support.hosting import running_nats, running_postgres
from tests.support.one_process import one_process
from tests.time_limits import limit_time

# Assertions in these helpers report their values, as those in tests do.
pytest.register_assert_rewrite(
    "tests.system.faults", "tests.system.server", "tests.services", "tests.load_tests", "tests.system.pages"
)
# Property tests try the same examples in every run; --hypothesis-profile=random tries others. An example has no
# time limit, because its duration depends on the other work of the machine.
settings.register_profile("same", derandomize=True, deadline=None)
settings.register_profile("random", derandomize=False, deadline=None)
settings.load_profile("same")
# Servers, solver processes and commands that tests start would each compile the project again.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# A process takes half a second of CPU time to start; one solver is enough for the few jobs of a test.
ServerProcess.common_flags = ("--solver-processes", "1")

SYSTEM_TESTS = Path(__file__).with_name("system")


def pytest_configure(config: pytest.Config) -> None:
    limit_time(config)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Collect the system tests only if the command line names them."""
    if collection_path != SYSTEM_TESTS:
        return None
    named = (config.invocation_params.dir / argument.partition("::")[0] for argument in config.args)
    return None if any(path.resolve().is_relative_to(SYSTEM_TESTS) for path in named) else True


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> LoadScopeScheduling:
    return UnitScheduling(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Let only system tests and their fixtures start servers and pools of processes."""
    with nullcontext() if item.path.is_relative_to(SYSTEM_TESTS) else one_process():
        return (yield)


def pytest_collection_finish() -> None:
    """Let the garbage collector skip all modules and tests, which stay until the end, and run less often."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000, 20, 100)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: longest_first(item.nodeid))


@pytest.fixture(scope="session")
def postgres() -> Iterator[EmbeddedPostgres]:
    folder = data_directory()
    with running_postgres(folder) as started:
        yield started
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
async def pool(postgres: EmbeddedPostgres) -> AsyncIterator[asyncpg.Pool]:
    opened = await open_pool(postgres.dsn)
    yield opened
    # After a failed test, close() would wait for connections that are still in use.
    opened.terminate()


@pytest.fixture(scope="session")
def nats(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalNats]:
    """Yield a NATS server that all tests of a worker share, each with markets of its own."""
    with running_nats(tmp_path_factory.mktemp("nats")) as started:
        yield started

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
from hypothesis import HealthCheck, settings
from xdist.scheduler import LoadScopeScheduling

from dispatcher.log.store import open_pool
from load_tests.load.processes.server import ServerProcess, data_directory
from services.local.nats import LocalNats
from services.local.postgres import EmbeddedPostgres
from tests.distribution import UnitScheduling, longest_first
from tests.sizes import Size, is_sized
from tests.support.hosting import running_nats, running_postgres
from tests.support.one_process import one_process
from tests.time_limits import limit_time

# Assertions in these helpers report their values, as those in tests do.
pytest.register_assert_rewrite(
    "tests.system.faults", "tests.system.server", "tests.services", "tests.load_tests", "tests.system.pages"
)
# Servers, solver processes and commands that tests start would each compile the project again.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# A process takes half a second of CPU time to start; one solver is enough for the few jobs of a test.
ServerProcess.common_flags = ("--solver-processes", "1")

SYSTEM_TESTS = Path(__file__).with_name("system")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run the tests at their full size; see tests/sizes.py")


def pytest_configure(config: pytest.Config) -> None:
    """Limit the time of tests, and choose their size. System tests always have their full size."""
    limit_time(config)
    config.option.full |= _names_system_tests(config)
    # Every run tries the same examples, unless it has a seed. Their duration depends on the machine's other work.
    common = settings(
        derandomize=config.getoption("hypothesis_seed") is None,
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.register_profile("small", common, max_examples=8)
    settings.register_profile("full", common, max_examples=80)
    settings.load_profile("full" if config.option.full else "small")


def _names_system_tests(config: pytest.Config) -> bool:
    named = (config.invocation_params.dir / argument.partition("::")[0] for argument in config.args)
    return any(path.resolve().is_relative_to(SYSTEM_TESTS) for path in named)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Collect the system tests only if the command line names them."""
    return True if collection_path == SYSTEM_TESTS and not _names_system_tests(config) else None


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


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark the tests that have two sizes, leave the full cases out of a small run, and put long units first."""
    for item in filter(is_sized, items):
        item.add_marker("sized")
    if not config.option.full:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("full")])
        items[:] = [item for item in items if not item.get_closest_marker("full")]
    items.sort(key=lambda item: longest_first(item.nodeid))


@pytest.fixture(scope="session")
def size(pytestconfig: pytest.Config) -> Size:
    return Size(pytestconfig.option.full)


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

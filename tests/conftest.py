"""The size, order and time limits of the tests. ``tests/servers.py`` has the servers that they share."""

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from xdist.scheduler import LoadScopeScheduling

from tests.distribution import SYSTEM_TESTS, UnitScheduling, longest_first
from tests.sizes import Size, mark_sizes
from tests.time_limits import limit_time

# Assertions in these helpers report their values, as those in tests do.
pytest.register_assert_rewrite(
    "tests.system.api",
    "tests.system.faults",
    "tests.services",
    "tests.client",
    "tests.load_tests",
    "tests.system.pages",
)
# Imports and tests make many objects and few cycles.
gc.set_threshold(50_000, 20, 100)
# Servers, solver processes and commands that tests start would each compile the project again.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# Idle threads of NumPy would spin in each of these processes.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
# As in the package services, which tests may import after gRPC. Otherwise gRPC can abort a child before it starts.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run the tests at their full size; see tests/sizes.py")
    parser.addoption("--slow", action="store_true", help="like --full, with more examples and longer soaks")


def pytest_configure(config: pytest.Config) -> None:
    """Limit the time of tests, and choose their size. System tests always have their full size."""
    limit_time(config)
    # The process that only starts the workers does not import the product, so that they start seconds earlier.
    if not config.getoption("numprocesses"):
        config.pluginmanager.import_plugin("tests.servers")
    config.option.full |= config.option.slow or _names_system_tests(config)
    # Every run tries the same examples, unless it has a seed. Their duration depends on the machine's other work.
    common = settings(
        derandomize=config.getoption("hypothesis_seed") is None,
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.register_profile("small", common, max_examples=8)
    settings.register_profile("full", common, max_examples=80 if config.option.slow else 32)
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


def pytest_collection_finish() -> None:
    """Let the garbage collector skip all modules and tests, which stay until the end."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark the tests that have two sizes, leave the full cases out of a small run, and put long units first."""
    mark_sizes(items)
    if not config.option.full:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("full")])
        items[:] = [item for item in items if not item.get_closest_marker("full")]

    items.sort(key=lambda item: longest_first(item.nodeid))


@pytest.fixture(scope="session")
def size(pytestconfig: pytest.Config) -> Size:
    return Size(pytestconfig.option.full, pytestconfig.option.slow)


@pytest.fixture(scope="session", autouse=True)
def whole_ticks() -> Iterator[None]:
    """Let a tick finish its work, so that tests that run single ticks do not depend on the machine's speed."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("services.worker.dispatch.ticks.TICK_LIMIT_S", float("inf"))
        yield

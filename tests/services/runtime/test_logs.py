"""Outside callers cannot flood the server's log, and errors of libraries reveal no personal data."""

import logging

import pytest

from services.runtime import logs
from services.runtime.logs import OncePerSecond, Redaction


def record(text: str, *arguments: object, name: str = "asyncio") -> logging.LogRecord:
    return logging.LogRecord(name, logging.ERROR, __file__, 1, text, arguments, None)


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Holds the time in seconds."""
    now = [100.0]
    monkeypatch.setattr(logs, "monotonic", lambda: now[0])
    return now


def test_records_of_one_kind_pass_once_a_second_and_the_next_one_counts_the_others(clock: list[float]) -> None:
    often = OncePerSecond()
    passed = [often.filter(record("accept: %s", number)) for number in range(1000)]
    assert passed == [True] + [False] * 999
    clock[0] += 1.0
    after = record("accept: %s", 1001)
    assert often.filter(after)
    assert after.getMessage() == "accept: 1001 (and 999 more like it)"


@pytest.mark.parametrize("name", ["asyncio", "grpc._cython.cygrpc", "grpc.aio._call", "aiohttp.server"])
def test_every_library_whose_log_records_outsiders_can_cause_is_limited(name: str) -> None:
    often = OncePerSecond()
    assert sum(often.filter(record(f"fault of {number}", name=name)) for number in range(50)) == 50
    assert sum(often.filter(record("fault", name=name)) for _ in range(50)) == 1


def test_the_service_s_own_records_all_pass() -> None:
    often = OncePerSecond()
    assert all(often.filter(record("incident %s", number, name="services.calls.errors")) for number in range(100))


@pytest.mark.parametrize(
    ("error", "said"),
    [(BrokenPipeError(32, "Broken pipe", "ann"), "BrokenPipeError: Broken pipe"), (ValueError("ann"), "ValueError\n")],
    ids=repr,
)
def test_an_error_in_a_background_task_is_logged_without_its_text(error: Exception, said: str) -> None:
    failed = record(f"Task exception was never retrieved\nfuture: {error!r}")
    failed.exc_info = (type(error), error, None)
    assert Redaction().filter(failed)
    assert logging.Formatter().format(failed) == f"Task exception was never retrieved: {said}"


def test_an_error_without_a_message_is_logged_too() -> None:
    failed = record("")
    failed.exc_info = (ConnectionError, ConnectionError(), None)
    assert Redaction().filter(failed)
    assert logging.Formatter().format(failed) == ": ConnectionError: no response"

"""A market's clock ignores changes of the system clock, and reports the skew."""

import time
from pathlib import Path

import pytest

from dispatcher.core.times import SECOND
from services.runtime.clock import MarketClock, SharedClock

HOUR = 3600 * SECOND


@pytest.fixture
def system_us(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Stop both clocks of the machine, and return a list whose only item sets the system time."""
    system_us = [1_900_000_000 * SECOND]
    monkeypatch.setattr(time, "time_ns", lambda: system_us[0] * 1000)
    monkeypatch.setattr(time, "monotonic", lambda: 0.0)
    return system_us


@pytest.mark.parametrize(("sign", "text"), [(1, "ahead of"), (-1, "behind")])
def test_each_skew_is_logged_once_and_never_corrected(
    system_us: list[int], caplog: pytest.LogCaptureFixture, sign: int, text: str
) -> None:
    clock = MarketClock()
    start_us = clock.now()
    for skew_s in (0, 60, 61, 59, 61, 61, 7200, 7201, 0, 0, 61):
        system_us[0] = start_us - sign * skew_s * SECOND
        clock.log_skew("main")
        assert (clock.now(), clock.skew_us()) == (start_us, sign * skew_s * SECOND)

    warnings = [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]
    for warning, amount in zip(warnings, ("1 min 1 s", "2 h 0 min", "1 min 1 s"), strict=True):
        assert f"is {amount} {text} the system clock" in warning
        assert "Correct a wrong clock" in warning
        assert ("restore a backup" in warning) == (sign > 0)


def test_a_log_from_the_future_causes_skew_until_the_system_clock_reaches_its_end(system_us: list[int]) -> None:
    last_event_us = system_us[0] + 2 * HOUR
    for skew_us in (2 * HOUR, HOUR, 0, 0):
        clock = MarketClock()
        clock.not_before(last_event_us)
        assert clock.skew_us() == skew_us
        system_us[0] += HOUR


def test_an_accelerated_or_simulated_clock_has_no_skew(tmp_path: Path) -> None:
    (tmp_path / "clock").write_bytes(bytes(8))
    for clock in (MarketClock(60), MarketClock(0.5), SharedClock(tmp_path / "clock", 1)):
        clock.not_before(MarketClock().now() + HOUR)
        assert clock.skew_us() == 0


def test_a_clock_that_is_ahead_runs_slower_only_while_nobody_is_online(system_us, monkeypatch) -> None:
    start_us = system_us[0]
    monkeypatch.setattr(time, "monotonic", lambda: (system_us[0] - start_us) / SECOND)
    clock = MarketClock()
    clock.not_before(start_us + 2 * HOUR)

    for hours, is_idle, skew_us in ((3, False, 2 * HOUR), (2, True, HOUR), (8, False, HOUR), (5, True, 0)):
        for _ in range(hours * 360):
            clock.adjust_pace(lambda: is_idle)  # noqa: B023
            before_us = clock.now()
            system_us[0] += 10 * SECOND
            assert clock.now() > before_us
        assert clock.skew_us() == pytest.approx(skew_us, abs=5 * SECOND)

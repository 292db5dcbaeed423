"""Configure a load test's server to match a replay, and compute replay-style results from its event log."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from dispatcher import policy as policies
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.log.files import open_log, read_log, write_event
from dispatcher.market import Market, queries
from dispatcher.measures import Window
from dispatcher.policy.merging import export_policy, write_changes
from load_tests.simulation.replay.day import Day
from load_tests.simulation.replay.outcome import Record, evaluate_measures
from load_tests.simulation.replay.scenario import adapt_policy
from services.cli.stored_log import read_log_events
from services.runtime.settings import Settings


def prepare_trace_flags(policy: str, day: Day, folder: Path) -> list[str]:
    """Write a policy file to ``folder``, and return server flags that apply the day's travel model and start time.

    Raises:
        PolicyError: The policy cannot be loaded or is incompatible with the trace.
    """
    original = policies.load(policy)
    text = export_policy(policy)
    file = folder / "policy.toml"
    file.write_text(write_changes(text, original, adapt_policy(original, day.trace.metadata, day.travel)), "utf-8")

    start = datetime.fromtimestamp(day.start_us // SECOND, UTC)
    return ["--policy", str(file), "--clock-start", start.isoformat()]


async def export_log(settings: Settings, path: Path) -> None:
    """Export the configured market's event log to a file."""
    with open_log(path, "wb") as file:
        async for event in read_log_events(None, settings, "saving the log"):
            write_event(file, event)


def measure_log(path: Path) -> dict[str, Any] | None:
    """Compute service quality and measures between a log's first and last orders. Return None if it has no orders."""
    placed_us = [timestamp_us(event.time) for event in read_log(path) if event.HasField("job_placed")]
    if not placed_us:
        return None

    market = Market.new()
    record = Record(market, keeps_jobs=False, window=Window(placed_us[0], placed_us[-1]))
    for event in read_log(path):
        market.apply([event])
        record.add([event])

    policy = queries.policy(market)
    return {
        "policy": policy.name,
        "seed": 0,
        "currency": policy.currency_code,
        "service": record.service(),
        "measures": evaluate_measures(record.reading()),
    }

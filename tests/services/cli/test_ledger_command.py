"""`gig ledger check` accepts a valid log, and names the wrong amount in a forged one."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from dispatcher.core.commands import Command
from dispatcher.log.files import write_log
from gig.v1 import pb
from services.cli.main import app
from tests.support.kit import MarketHarness


def worked() -> MarketHarness:
    """Return a market with a completed job, a tip, a late cancellation and the end of a shift."""
    harness = MarketHarness()
    harness.online()
    harness.serve()
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=300)))
    harness.place("second")
    harness.round()
    harness.answer(harness.job("second").offer_id)
    harness.wait(200)
    harness.do(Command(pb.CancelJobRequest(job_id="second", client_id="ann")))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    return harness


def run(events: list[pb.Event], folder: Path, *options: str):
    path = folder / "day.log"
    write_log(path, events)
    return CliRunner().invoke(app(), ["ledger", "check", str(path), *options])


def test_a_valid_log_balances_to_zero(tmp_path) -> None:
    harness = worked()
    outcome = run(harness.log, tmp_path, "--json")
    found = json.loads(outcome.stdout)
    assert (outcome.exit_code, found["faults"]) == (0, 0)
    assert sum(found["accounts"].values()) == 0
    assert found["lines"]["tip"] == 300
    assert found["lines"]["cancellation"] == 500
    assert found["accounts"]["courier"] == harness.job().pay.total.minor_units + 800
    shown = run(harness.log, tmp_path).stdout
    counts = f"{found['postings']} postings in {found['events']} events, for 1 worker"
    assert shown.startswith(f"{tmp_path}/day.log: {counts}\n")
    assert "total" in shown


def completed(events: list[pb.Event]) -> pb.Postings:
    return next(event.job_completed.postings for event in events if event.HasField("job_completed"))


def skim(events: list[pb.Event]) -> None:
    """Move a cent from the courier to the platform."""
    legs = completed(events).legs
    next(leg for leg in legs if leg.account == pb.ACCOUNT_COURIER).minor_units -= 1
    next(leg for leg in legs if leg.account == pb.ACCOUNT_PLATFORM).minor_units += 1


def lose(events: list[pb.Event]) -> None:
    completed(events).legs[0].minor_units += 1


def hide(events: list[pb.Event]) -> None:
    next(leg for leg in completed(events).legs if leg.account == pb.ACCOUNT_COURIER).ClearField("why")


def convert(events: list[pb.Event]) -> None:
    completed(events).currency_code = "EUR"


def keep_the_tip(events: list[pb.Event]) -> None:
    legs = next(event.tip_added.postings.legs for event in events if event.HasField("tip_added"))
    legs[1].account = pb.ACCOUNT_PLATFORM
    legs[1].holder_id = ""


@pytest.mark.parametrize(
    ("forge", "message"),
    [
        (skim, "the courier of job job is paid"),
        (lose, "postings add up to 1, not to zero"),
        (hide, "does not show its arithmetic"),
        (convert, "the market's currency is 'USD'"),
        (keep_the_tip, "the courier's share of the tip for job job is 0, not 300"),
    ],
)
def test_a_forged_amount_is_found_and_named(forge, message, tmp_path) -> None:
    harness = worked()
    forge(harness.log)
    outcome = run(harness.log, tmp_path)
    assert outcome.exit_code == 1
    assert message in outcome.stderr


def test_a_missing_or_damaged_log_is_reported_in_one_line(tmp_path) -> None:
    missing = CliRunner().invoke(app(), ["ledger", "check", str(tmp_path / "none.log")])
    assert missing.exit_code == 1
    assert "none.log" in missing.stderr
    damaged = tmp_path / "bad.log"
    damaged.write_bytes(b"\xff" * 40)
    outcome = CliRunner().invoke(app(), ["ledger", "check", str(damaged)])
    assert outcome.exit_code == 1
    assert "damaged" in outcome.stderr

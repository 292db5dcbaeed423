"""Commands that read a damaged log end with one line that names the event and says what to do."""

import asyncio
import itertools
import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from dispatcher.core.messages import copy_message
from dispatcher.log.files import write_log
from dispatcher.log.store import LogStore
from dispatcher.market import queries
from gig.v1 import pb
from services.cli.main import app
from services.local.postgres import EmbeddedPostgres
from services.worker.recovery import restoring
from tests.support.hosting import market_host
from tests.support.poison import valid_day

DAY = valid_day()
APP = app()
CLI = CliRunner()
READERS = (
    ("log", "check"),
    ("log", "show"),
    ("log", "audit"),
    ("ledger", "check"),
    ("measures",),
    ("report", "evaluation", "--json"),
)
PLACE = next(event.sequence for event in DAY.log if event.HasField("job_placed"))
_numbers = itertools.count()


def emptied(event: pb.Event) -> None:
    event.ClearField("job_placed")


def unknown(event: pb.Event) -> None:
    """Make the event one of a kind that only a later version knows."""
    event.ClearField("job_placed")
    event.MergeFromString(b"\xfa\x3f\x01A")


def out_of_time(event: pb.Event) -> None:
    event.time.seconds = 2**62


def before_1970(event: pb.Event) -> None:
    event.time.seconds = -1


GO_BACK = "go back to the version of gig-dispatch that wrote it"
REMEDY = f"{GO_BACK}, or restore a backup with gig restore --until {PLACE - 1},"
# Damages that no reader accepts, and a part of the message about each.
UNUSABLE: dict[Callable[[pb.Event], None], str] = {
    emptied: f"has no content: {REMEDY}",
    unknown: "was written by a newer version of gig-dispatch: upgrade",
    out_of_time: f"has a time before 1970 or after 2199: {REMEDY}",
    before_1970: f"has a time before 1970 or after 2199: {REMEDY}",
}


def unknown_job(event: pb.Event) -> None:
    event.job_placed.job.job_id = "another"


def with_nul(event: pb.Event) -> None:
    event.job_placed.job.client_id = "a\0b"


def unknown_enum(event: pb.Event) -> None:
    event.job_placed.job.state = 2**31 - 1


def damaged(damage: Callable[[pb.Event], None]) -> list[pb.Event]:
    log = [copy_message(event) for event in DAY.log]
    damage(log[PLACE - 1])
    return log


def explained(result: Result) -> str:
    """Return the only line of a command that has failed with exit code 1."""
    assert isinstance(result.exception, SystemExit), result.exception
    assert result.exit_code == 1
    (line,) = [line for line in result.stderr.splitlines() if line.strip()]
    return line


@pytest.mark.sampled
@pytest.mark.parametrize("damage", UNUSABLE)
@pytest.mark.parametrize("command", READERS, ids=" ".join)
def test_an_event_that_no_reader_can_use_is_named(tmp_path: Path, command: tuple[str, ...], damage) -> None:
    write_log(tmp_path / "day.log", damaged(damage))
    line = explained(CLI.invoke(APP, [*command, str(tmp_path / "day.log")]))
    assert f"event {PLACE} {UNUSABLE[damage]}" in line


@pytest.mark.parametrize("command", READERS, ids=" ".join)
def test_an_empty_file_is_no_log(tmp_path: Path, command: tuple[str, ...]) -> None:
    (tmp_path / "day.log").write_bytes(b"")
    assert "day.log is empty" in explained(CLI.invoke(APP, [*command, str(tmp_path / "day.log")]))


def test_times_without_a_json_form_are_shown_as_the_nearest_valid_ones(tmp_path: Path) -> None:
    log = [copy_message(event) for event in DAY.log]
    log[PLACE - 1].job_placed.job.place_time.seconds = 2**62
    log[PLACE - 1].job_placed.job.trip_duration.seconds = -(2**62)
    write_log(tmp_path / "day.log", log)
    shown = CLI.invoke(APP, ["log", "show", str(tmp_path / "day.log"), "--after", str(PLACE - 1), "--json"])
    assert shown.exit_code == 0
    assert "9999-12-31T23:59:59.999999Z" in shown.stdout.splitlines()[0]


def test_a_half_of_a_surrogate_pair_in_an_acknowledgement_is_reported(tmp_path: Path) -> None:
    write_log(tmp_path / "day.log", DAY.log)
    ack = {"kind": "placed", "client_id": "\ud800", "request_id": "place-1", "job_id": "job"}
    (tmp_path / "acks").write_text(json.dumps(ack), "utf-8")
    result = CLI.invoke(APP, ["log", "check", str(tmp_path / "day.log"), "--journal", str(tmp_path / "acks")])
    assert result.exit_code == 2
    assert "acks:1: client_id is not valid Unicode text" in result.stderr


def test_an_event_that_the_market_cannot_apply_is_named(tmp_path: Path) -> None:
    write_log(tmp_path / "day.log", damaged(unknown_job))
    line = explained(CLI.invoke(APP, ["travel", "fit", str(tmp_path / "day.log")]))
    assert "cannot be applied (KeyError): go back" in line


async def gig(postgres: EmbeddedPostgres, *command: str) -> Result:
    return await asyncio.to_thread(CLI.invoke, APP, [*command, "--database-url", postgres.dsn])


def backup(folder: Path, log: list[pb.Event]) -> str:
    """Write a backup of version 0.3.0 with one file, and return the name of its market."""
    market = f"damaged-{next(_numbers)}"
    write_log(folder / f"{market}-{1:012d}-{len(log):012d}.log.gz", log)
    return market


@pytest.mark.parametrize("damage", UNUSABLE)
async def test_a_restore_refuses_an_unusable_event(tmp_path: Path, postgres: EmbeddedPostgres, damage) -> None:
    backup(tmp_path, damaged(damage))
    line = explained(await gig(postgres, "restore", str(tmp_path)))
    assert f"event {PLACE} {UNUSABLE[damage]}" in line


async def test_a_restore_says_how_to_save_what_precedes_a_damaged_or_missing_file(
    tmp_path: Path, postgres: EmbeddedPostgres
) -> None:
    market = backup(tmp_path, DAY.log[:PLACE])
    second = tmp_path / f"{market}-{PLACE + 1:012d}-{len(DAY.log):012d}.log.gz"
    write_log(second, DAY.log[PLACE + 1 :])
    with_gap = second.read_bytes()
    write_log(second, DAY.log[PLACE:])
    whole = second.read_bytes()
    for content in (b"", with_gap, whole[:-1], whole[:-8] + bytes(8)):
        second.write_bytes(content)
        line = explained(await gig(postgres, "restore", str(tmp_path)))
        assert second.name in line
        assert f"restore with --until {PLACE}," in line
    second.rename(tmp_path / f"{market}-{PLACE + 2:012d}-{len(DAY.log):012d}.log.gz")
    assert "Put the missing file back" in explained(await gig(postgres, "restore", str(tmp_path)))
    restored = await gig(postgres, "restore", str(tmp_path), "--until", str(PLACE))
    assert (restored.exit_code, f"{PLACE} events" in restored.output) == (0, True)


@pytest.mark.sampled
@pytest.mark.parametrize("damage", UNUSABLE)
async def test_commands_name_an_unusable_event_in_the_database(
    tmp_path: Path, postgres: EmbeddedPostgres, pool, damage
) -> None:
    store = LogStore(pool, f"damaged-{next(_numbers)}")
    await store.acquire()
    await store.append(damaged(damage))
    commands = (*READERS, ("log", "export", str(tmp_path / "out.log")))
    remedy = "upgrade this installation" if damage is unknown else REMEDY
    for command in commands:
        line = explained(await gig(postgres, *command, "--market", store.market_id))
        assert f"event {PLACE} " in line
        assert remedy in line


@pytest.mark.sampled
@pytest.mark.parametrize("damage", [unknown_job, with_nul, unknown_enum, emptied])
async def test_a_restore_that_fails_at_an_event_succeeds_with_the_option_that_it_suggests(
    tmp_path: Path, postgres: EmbeddedPostgres, pool, damage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(restoring, "BATCH_SIZE", PLACE - 1)  # the failed restore leaves a batch behind
    market = backup(tmp_path, damaged(damage))
    line = explained(await gig(postgres, "restore", str(tmp_path)))
    assert GO_BACK in line
    (until,) = re.findall(r"gig restore --until (\d+)", line)
    restored = await gig(postgres, "restore", str(tmp_path), "--until", until)
    assert restored.exit_code == 0, restored.output
    assert (await gig(postgres, "log", "check", "--market", market)).exit_code == 0
    host = market_host(pool, market)
    await host.start()
    assert queries.couriers(host.market).keys() == {"bo", "cy"}
    await host.stop()

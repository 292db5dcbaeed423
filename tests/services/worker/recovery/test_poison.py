"""A command that breaks the market's own code fails for its sender alone, and the log stays valid."""

import logging
import re
from collections.abc import AsyncIterator
from typing import Any

import asyncpg
import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import MarketUnavailable
from dispatcher.log.verification import verify_log
from dispatcher.market import queries
from dispatcher.market.engine import apply as engine
from dispatcher.market.state.rules import RULES
from gig.v1 import pb
from services.calls import errors
from services.worker.market_host import MarketHost
from tests.support.hosting import hosted, until_accepting
from tests.support.kit import call_by, spec

POISON = "poison"


@pytest.fixture
async def host(pool: asyncpg.Pool) -> AsyncIterator[MarketHost]:
    """Serve a market on PostgreSQL in this process, where tests can break its code."""
    async with hosted(pool) as served:
        yield served


async def place(host: MarketHost, job_id: str, client_id: str = "ann") -> pb.Job:
    command = Command(
        pb.PlaceJobRequest(client_id=client_id, spec=spec()), item_id=job_id, request_key=call_by(client_id, job_id)
    )
    return await host.runtime.submit(command, lambda found: queries.job(found, job_id))


def breaking(of: Any) -> Any:
    """Wrap a function so that it fails for arguments with the poison."""

    def broken(*arguments: Any) -> Any:
        if any(POISON in str(getattr(argument, "item_id", argument)) for argument in arguments):
            raise ZeroDivisionError(f"{POISON} of ann")
        return of(*arguments)

    return broken


async def holds_only(host: MarketHost, jobs: set[str]) -> None:
    proof = await verify_log(host.database.store.read())
    assert (proof.first_violations, proof.jobs) == ([], len(jobs))
    assert set(queries.jobs(host.market)) == jobs


async def test_a_command_that_fails_changes_nothing(host, monkeypatch) -> None:
    decide = RULES[pb.PlaceJobRequest]
    monkeypatch.setitem(RULES, pb.PlaceJobRequest, breaking(decide))
    await place(host, "one")
    with pytest.raises(ZeroDivisionError):
        await place(host, POISON)
    await place(host, "two")
    await holds_only(host, {"one", "two"})


async def test_an_event_that_cannot_be_applied_is_not_logged_and_memory_is_reloaded(host, monkeypatch) -> None:
    apply = engine._APPLIERS["job_placed"]

    def half(state: Any, event: Any) -> None:
        apply(state, event)
        if event.job_placed.job.job_id == POISON:
            raise ZeroDivisionError(f"{POISON} of ann")

    monkeypatch.setitem(engine._APPLIERS, "job_placed", half)
    await place(host, "one")
    generation = host.memory.generation
    with pytest.raises(MarketUnavailable):
        await place(host, POISON)
    await until_accepting(host)
    await place(host, "two", "bo")  # ann's next job is refused for a second
    assert host.memory.generation > generation
    await holds_only(host, {"one", "two"})


def test_the_text_of_an_internal_error_reaches_neither_the_caller_nor_the_log(caplog) -> None:
    person = "-".join(("ann", "hills"))  # not as the source has it, which the log may quote
    with caplog.at_level(logging.ERROR):
        try:
            raise ZeroDivisionError(f"{POISON} of {person}")
        except ZeroDivisionError as error:
            status = errors.report_unexpected("JobService/PlaceJob", error)
    assert status.code == 13
    (record,) = caplog.records
    assert "ZeroDivisionError" in record.getMessage()
    for text in (record.getMessage(), str(status)):
        assert person not in text
    (incident,) = re.findall(r"incident (\w+)", status.message)
    assert incident in record.getMessage()

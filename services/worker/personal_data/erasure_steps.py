"""Carry out an erasure that the market has decided: in the log and memory, then in the tables."""

from __future__ import annotations

import asyncio
import logging
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass

from dispatcher import commands
from dispatcher.errors import MarketUnavailable, WrongState
from dispatcher.log import erasure
from dispatcher.log.sql import only_row, query
from dispatcher.redaction import Erased
from services.runtime.database_errors import DATABASE_ERRORS
from services.runtime.redacted_errors import redact_error
from services.worker.host.commands import ServedMarket
from services.worker.personal_data.log_rewriting import ErasureParts, rewrite_log

log = logging.getLogger(__name__)

# Wall seconds before an interrupted erasure continues.
RETRY_S = 1.0


@dataclass(frozen=True, slots=True)
class Erasure:
    """The pseudonym of the person, and the number of events of the log that were rewritten."""

    pseudonym: str
    events: int


async def carry_out(parts: ErasureParts, dsn: str, person_id: str, pseudonym: str) -> Erasure:
    """Erase the person. If the database or a process fails, try again until every step is done.

    The caller must refuse the person's commands meanwhile, because data that they add after the log is rewritten would
    not be erased. Raises WrongState if the person is working or has an open review.
    """
    while True:
        try:
            return await _carry_out_rest(parts, dsn, person_id, pseudonym)
        except (MarketUnavailable, BrokenExecutor, *DATABASE_ERRORS) as error:
            log.warning("an erasure was interrupted and continues: %s", redact_error(error))
            await asyncio.sleep(RETRY_S)


async def _carry_out_rest(parts: ErasureParts, dsn: str, person_id: str, pseudonym: str) -> Erasure:
    """Carry out the steps that an earlier attempt has not finished."""
    served = parts.served
    pool = served.database.pool
    row = await only_row(pool, "begin_erasure", served.market_id, person_id, pseudonym)
    erased = await _erased(served, person_id, row["pseudonym"])
    events: int | None = row["events"]
    if events is None:  # no earlier attempt has rewritten the log
        try:
            events = await rewrite_log(parts, dsn, erased)
        except WrongState:
            await pool.execute(query("end_erasure"), served.market_id, person_id)
            raise
    await erasure.erase_from_tables(await served.current_tables(), served.market_id, erased)
    await parts.sessions.redact(erased)
    # The event stores the answer for repeated requests.
    await served.submit(commands.CompleteErasure(pseudonym=erased.pseudonym, events=events), lambda _market: None)
    await pool.execute(query("remember_erased"), served.market_id, served.market.derived_id("erased", person_id))
    await pool.execute(query("end_erasure"), served.market_id, person_id)
    return Erasure(erased.pseudonym, events)


async def _erased(served: ServedMarket, person_id: str, pseudonym: str) -> Erased:
    async with (await served.current_tables()).acquire() as connection:
        return await erasure.erased_person(connection, served.market_id, person_id, pseudonym)

"""Erase people on request, one at a time, while the market serves others.

The log first records the decision (``PersonErased``), so that a restart completes an interrupted erasure.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Coroutine
from dataclasses import dataclass

from dispatcher import commands
from dispatcher.errors import DispatchError, Exhausted, MarketUnavailable, WrongState
from dispatcher.log.erasure import check_known, is_known
from dispatcher.log.sql import query
from dispatcher.market import queries
from services.runtime.ending_tasks import end_tasks
from services.runtime.redacted_errors import redact_error
from services.worker.host.erasure import new_pseudonym
from services.worker.personal_data.erasure_quota import ErasureQuota
from services.worker.personal_data.erasure_steps import Erasure, carry_out
from services.worker.personal_data.log_rewriting import ErasureParts

log = logging.getLogger(__name__)

# The largest number of erasures in progress. One runs, and the others wait.
MAX_IN_PROGRESS = 16
# Seconds until a refused caller may try again.
RETRY_S = 30.0


@dataclass(frozen=True, slots=True)
class _InProgress:
    """An erasure in progress. ``request``: identity of the call that started it; None after a restart."""

    request: commands.Request | None
    pseudonym: str
    task: asyncio.Task[Erasure]


class Erasures:
    def __init__(self, parts: ErasureParts, dsn: str, quota: ErasureQuota | None = None) -> None:
        self._parts, self._served, self._dsn = parts, parts.served, dsn
        self._quota = quota if quota is not None else ErasureQuota()
        self._turn = asyncio.Lock()
        self._in_progress: dict[str, _InProgress] = {}

    async def start(self) -> None:
        """Resume interrupted erasures."""
        for row in await self._served.database.pool.fetch(query("erasures"), self._served.market_id):
            self._begin(row["person_id"], None, row["pseudonym"], self._resume(row["person_id"], row["pseudonym"]))

    async def stop(self) -> None:
        """Interrupt the erasures in progress. The next start resumes them."""
        await end_tasks([erasure.task for erasure in self._in_progress.values()])

    async def erase(self, request: commands.Request, person_id: str) -> Erasure:
        """Erase a person. A repeated request gets the same answer, or erases the person again if they have new data.

        Raises WrongState if the person is working, has an open review, or is being erased by another request; NotFound
        if the market has no data about the person; and Exhausted if the person or others start too many erasures.
        """
        pseudonym, done = await self._earlier(request)
        while done is not None:
            # The log keeps the request of each erasure, so the next one with the same request_id needs another name.
            next_request = request._replace(name=(pseudonym, *request.name))
            next_pseudonym, next_done = await self._earlier(next_request)
            if not next_pseudonym and not await self._has_data(person_id):
                return done
            request, pseudonym, done = next_request, next_pseudonym, next_done
        current = self._in_progress.get(person_id)
        if current is None:
            if len(self._in_progress) >= MAX_IN_PROGRESS:
                raise Exhausted("TOO_MANY_ERASURES", "too many erasures are in progress; try again later", RETRY_S)
            current = self._begin(person_id, request, pseudonym, self._decide_and_erase(request, person_id))
        elif request != current.request and (not pseudonym or pseudonym != current.pseudonym):
            raise WrongState("BEING_ERASED", "the data of this person is being erased already")
        try:
            # The erasure goes on if the caller cancels the call.
            return await asyncio.shield(current.task)
        except asyncio.CancelledError:
            if current.task.cancelled():
                raise MarketUnavailable("NOT_ACCEPTING", "the market is stopping; try again") from None
            raise

    async def _earlier(self, request: commands.Request) -> tuple[str, Erasure | None]:
        """Return the pseudonym of an earlier erasure by this request, or "", and its result if it is complete."""
        pseudonym = self._served.market.subject(request) or ""
        events = await self._served.read(lambda market: queries.completed_erasure(market, pseudonym))
        return pseudonym, None if events is None else Erasure(pseudonym, events)

    async def _has_data(self, person_id: str) -> bool:
        return await is_known(await self._served.current_tables(), self._served.market_id, person_id)

    def _begin(
        self, person_id: str, request: commands.Request | None, pseudonym: str, work: Coroutine[None, None, Erasure]
    ) -> _InProgress:
        task = asyncio.create_task(work)
        current = self._in_progress[person_id] = _InProgress(request, pseudonym, task)

        def ended(task: asyncio.Task[Erasure]) -> None:
            del self._in_progress[person_id]
            failure = None if task.cancelled() else task.exception()
            if failure is not None and not isinstance(failure, DispatchError):
                log.error("an erasure failed: %s", redact_error(failure))

        task.add_done_callback(ended)
        return current

    async def _decide_and_erase(self, request: commands.Request, person_id: str) -> Erasure:
        served = self._served
        if served.market.subject(request) is None:
            await check_known(await served.current_tables(), served.market_id, person_id)
            queries.check_erasable(served.market, person_id)
            self._quota.charge(person_id)
        async with self._turn:
            with self._parts.eraser.refusing(person_id):
                queries.check_erasable(served.market, person_id)
                command = commands.ErasePerson(request=request, person_id=person_id, pseudonym=new_pseudonym())
                # After a failure, a repeated request continues with the pseudonym from the log.
                pseudonym = await served.submit(command, lambda market: market.subject(request) or "")
                return await carry_out(self._parts, self._dsn, person_id, pseudonym)

    async def _resume(self, person_id: str, pseudonym: str) -> Erasure:
        with self._parts.eraser.refusing(person_id):
            async with self._turn:
                return await carry_out(self._parts, self._dsn, person_id, pseudonym)

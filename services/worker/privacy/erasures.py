"""Process requests to erase personal data, one at a time, while the market stays online.

``PersonErased`` is written to the event log first, so an interrupted erasure can be completed after a restart. If the
person has an outstanding balance, the erasure is deferred and only the request is recorded (``ErasurePostponed``).
"""

import asyncio
import hashlib
import logging
import secrets
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, Exhausted, MarketUnavailable, WrongState
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.roles import Role
from dispatcher.log.privacy import erasure
from dispatcher.log.privacy.erasure import check_known, is_known
from dispatcher.log.sql import DATABASE_ERRORS, fetch_only_row, query
from dispatcher.market import queries
from dispatcher.market.people.personal_data import OPEN_ACCOUNT
from gig.v1 import pb
from services.runtime.logs import redact_error
from services.runtime.tasks import end_tasks
from services.worker.host.erasure import new_pseudonym
from services.worker.privacy.log_rewriting import ErasureParts, rewrite_log

log = logging.getLogger(__name__)

# --- Daily quota

MAX_ERASURES_PER_DAY = 3
DAY_S = 86_400.0


class ErasureQuota:
    """Counts erasures per person, storing keyed hashes instead of IDs. ``clock`` returns monotonic time in seconds."""

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._key = secrets.token_bytes(16)
        # (start time, person hash) for each erasure in the last 24 hours, oldest first.
        self._started: deque[tuple[float, bytes]] = deque()

    def charge(self, person_id: str) -> None:
        """Charge an erasure to a person's quota. Raise Exhausted if they have started too many in the last 24 hours."""
        now_s = self._clock()
        person = hashlib.blake2b(person_id.encode(), key=self._key, digest_size=16).digest()
        while self._started and self._started[0][0] <= now_s - DAY_S:
            self._started.popleft()

        earlier_s = [started_s for started_s, other in self._started if other == person]
        if len(earlier_s) >= MAX_ERASURES_PER_DAY:
            text = f"your data can be erased at most {MAX_ERASURES_PER_DAY} times a day; try again later"
            raise Exhausted("TOO_MANY_ERASURES", text, earlier_s[0] + DAY_S - now_s)

        self._started.append((now_s, person))


# --- Erasure steps


# The delay before retrying an interrupted erasure, in wall seconds.
STEP_RETRY_S = 1.0


@dataclass(frozen=True, slots=True)
class Erasure:
    """The result of an erasure request.

    Attributes:
        pseudonym: The pseudonym that replaces the person's ID.
    """

    pseudonym: str = ""
    events: int = 0
    postponed: pb.PostponedErasure | None = None


async def carry_out(parts: ErasureParts, dsn: str, person_id: str, pseudonym: str) -> Erasure:
    """Erase a person, retrying after database or child process failures until every step is complete.

    The caller must reject the person's commands in the meantime, because data added after the log is rewritten would
    not be erased. Raises WrongState if the person is working or has an open review.
    """
    while True:
        try:
            return await _carry_out_rest(parts, dsn, person_id, pseudonym)
        except (MarketUnavailable, BrokenExecutor, *DATABASE_ERRORS) as error:
            log.warning("an erasure was interrupted and will be retried: %s", redact_error(error))
            await asyncio.sleep(STEP_RETRY_S)


async def _carry_out_rest(parts: ErasureParts, dsn: str, person_id: str, pseudonym: str) -> Erasure:
    """Run the erasure steps that earlier attempts have not completed."""
    runtime = parts.runtime
    pool = runtime.database.pool
    row = await fetch_only_row(pool, "begin_erasure", runtime.market_id, person_id, pseudonym)
    erased = await erasure.prepare_erasure(
        await runtime.wait_for_projections(), runtime.market_id, person_id, row["pseudonym"]
    )

    events: int | None = row["events"]
    if events is None:  # no earlier attempt has rewritten the log
        try:
            events = await rewrite_log(parts, dsn, erased)
        except WrongState:
            await pool.execute(query("end_erasure"), runtime.market_id, person_id)
            raise

    await erasure.erase_from_tables(await runtime.wait_for_projections(), runtime.market_id, erased)
    await parts.sessions.redact(erased)

    # The event stores the result, so that it can be returned to retries.
    command = Command(commands.CompleteErasure(erased_id=person_id, pseudonym=erased.pseudonym, events=events))
    await runtime.submit(command, lambda _market: runtime.sign_outs.forget(person_id))

    await runtime.pushes.replace(person_id, lambda _record: True)
    await pool.execute(query("remember_erased"), runtime.market_id, runtime.market.derive_id("erased", person_id))
    await runtime.revocation_notes.save()
    await pool.execute(query("end_erasure"), runtime.market_id, person_id)
    return Erasure(erased.pseudonym, events)


# --- Requests

# The maximum number of erasures in progress. Only one runs at a time, and the others are queued.
MAX_IN_PROGRESS = 16
# How long a rejected caller should wait before retrying, in seconds.
RETRY_S = 30.0
# The interval between checks for postponed erasures that can now proceed, in wall seconds.
CHECK_EVERY_S = 2.0


@dataclass(frozen=True, slots=True)
class _InProgress:
    """An erasure in progress. ``request`` is its request's idempotency key, or None if the market started it."""

    request: commands.RequestKey | None
    pseudonym: str
    task: asyncio.Task[Erasure]

    @property
    def was_postponed(self) -> bool:
        """Return whether this is an automatically started, postponed erasure. Any request by the person joins it."""
        return self.request is None and not self.pseudonym


class Erasures:
    """Manages one market's erasures."""

    def __init__(self, parts: ErasureParts, dsn: str, quota: ErasureQuota | None = None) -> None:
        self._parts = parts
        self._runtime = parts.runtime
        self._dsn = dsn
        self._quota = quota if quota is not None else ErasureQuota()
        self._lock = asyncio.Lock()
        self._in_progress: dict[str, _InProgress] = {}
        self._checks: list[asyncio.Task[None]] = []

    async def start(self) -> None:
        """Resume interrupted erasures, and start checking for postponed ones that can proceed."""
        for row in await self._runtime.database.pool.fetch(query("erasures"), self._runtime.market_id):
            self._begin(row["person_id"], None, row["pseudonym"], self._resume(row["person_id"], row["pseudonym"]))
        self._checks.append(asyncio.create_task(self._check_regularly()))

    async def stop(self) -> None:
        """Cancel the erasures in progress. They resume at the next startup."""
        await end_tasks([*self._checks, *(erasure.task for erasure in self._in_progress.values())])

    def continue_postponed(self) -> list[asyncio.Task[Erasure]]:
        """Start the postponed erasures that can now proceed, and return their tasks."""
        market = self._runtime.market
        tasks = []
        for person_id in queries.postponed_erasures(market):
            if len(self._in_progress) >= MAX_IN_PROGRESS:
                break
            # A pseudonym stays on the list until its erasure is complete.
            if person_id in self._in_progress or PSEUDONYM.fullmatch(person_id):
                continue

            if person_id not in queries.open_accounts(market):
                with suppress(WrongState, Exhausted):
                    queries.check_erasable(market, person_id)
                    self._quota.charge(person_id)  # stops a failing erasure from being retried indefinitely
                    erasure = self._begin(person_id, None, "", self._erase_in_turn(None, person_id))
                    tasks.append(erasure.task)
        return tasks

    async def _check_regularly(self) -> None:
        while True:
            await asyncio.sleep(CHECK_EVERY_S)
            if self._runtime.accepting:
                self.continue_postponed()

    async def erase(self, request_key: commands.RequestKey, person_id: str) -> Erasure:
        """Erase a person. A retry returns the same result, or erases the person again if they have new data.

        If the person has an open account, the request is recorded and the erasure is postponed.

        Raises:
            WrongState: The person is working, has an open review, or is being erased by another request.
            NotFound: The market has no data about the person.
            Exhausted: The person has exceeded their daily quota, or too many erasures are in progress.
        """
        pseudonym, result = await self._find_earlier(request_key)
        while result is not None:
            # The log stores each erasure's idempotency key, so a later one with the same request_id needs a new key.
            next_key = request_key._replace(name=(pseudonym, *request_key.name))
            next_pseudonym, next_result = await self._find_earlier(next_key)
            if not next_pseudonym and not await self._has_data(person_id):
                return result
            request_key = next_key
            pseudonym = next_pseudonym
            result = next_result

        current = self._in_progress.get(person_id)
        if current is None:
            if len(self._in_progress) >= MAX_IN_PROGRESS:
                raise Exhausted("TOO_MANY_ERASURES", "too many erasures are in progress; try again later", RETRY_S)
            current = self._begin(person_id, request_key, pseudonym, self._decide_and_erase(request_key, person_id))
        else:
            is_same_erasure = request_key == current.request or (pseudonym and pseudonym == current.pseudonym)
            if not is_same_erasure and not current.was_postponed:
                raise WrongState("BEING_ERASED", "this person's data is already being erased")

        try:
            # The erasure continues even if the caller cancels the request.
            return await asyncio.shield(current.task)
        except asyncio.CancelledError:
            if current.task.cancelled():
                raise MarketUnavailable("NOT_ACCEPTING", "the market is stopping; try again") from None
            raise

    async def repeat(self, person_id: str) -> None:
        """Erase a person whom a restore has brought back, or postpone that while the backup shows them at work."""
        try:
            if person_id in self._in_progress:
                await self._in_progress[person_id].task
            else:
                await self._begin(person_id, None, "", self._erase_in_turn(None, person_id)).task
        except WrongState:
            key = commands.RequestKey(Role.OPERATOR, "", "restore", (secrets.token_hex(),), 0)
            command = Command(commands.PostponeErasure(person_id=person_id, erasure=key))
            await self._runtime.submit(command, lambda _market: None)

    async def _find_earlier(self, request_key: commands.RequestKey) -> tuple[str, Erasure | None]:
        """Return the pseudonym from this request's earlier erasure (or ""), and the result if that has completed."""
        pseudonym = self._runtime.market.find_subject(request_key) or ""
        events = await self._runtime.read(lambda market: queries.completed_erasure(market, pseudonym))
        return pseudonym, None if events is None else Erasure(pseudonym, events)

    async def _has_data(self, person_id: str) -> bool:
        return await is_known(await self._runtime.wait_for_projections(), self._runtime.market_id, person_id)

    def _begin(
        self,
        person_id: str,
        request_key: commands.RequestKey | None,
        pseudonym: str,
        work: Coroutine[None, None, Erasure],
    ) -> _InProgress:
        task = asyncio.create_task(work)
        current = _InProgress(request_key, pseudonym, task)
        self._in_progress[person_id] = current

        def on_done(task: asyncio.Task[Erasure]) -> None:
            del self._in_progress[person_id]
            failure = None if task.cancelled() else task.exception()
            if failure is not None and not isinstance(failure, DispatchError):
                log.error("an erasure failed: %s", redact_error(failure))

        task.add_done_callback(on_done)
        return current

    async def _decide_and_erase(self, request_key: commands.RequestKey, person_id: str) -> Erasure:
        runtime = self._runtime
        try:
            if runtime.market.find_subject(request_key) is None:
                await check_known(await runtime.wait_for_projections(), runtime.market_id, person_id)
                queries.check_erasable(runtime.market, person_id)
                self._quota.charge(person_id)
            return await self._erase_in_turn(request_key, person_id)
        except WrongState as refusal:
            if refusal.reason != OPEN_ACCOUNT:
                raise

        command = Command(commands.PostponeErasure(person_id=person_id, erasure=request_key))
        account = await runtime.submit(command, lambda market: queries.balance(market, person_id))
        return Erasure(postponed=account.postponed_erasure)

    async def _erase_in_turn(self, request_key: commands.RequestKey | None, person_id: str) -> Erasure:
        runtime = self._runtime
        async with self._lock:
            with self._parts.eraser.refusing(person_id):
                queries.check_erasable(runtime.market, person_id)
                erasure = commands.ErasePerson(person_id=person_id, pseudonym=new_pseudonym())
                command = Command(erasure, request_key=request_key)
                # After a failure, a retry reuses the pseudonym that is already in the log.
                pseudonym = await runtime.submit(
                    command, lambda market: market.find_subject(request_key) or erasure.pseudonym
                )
                return await carry_out(self._parts, self._dsn, person_id, pseudonym)

    async def _resume(self, person_id: str, pseudonym: str) -> Erasure:
        with self._parts.eraser.refusing(person_id):
            async with self._lock:
                return await carry_out(self._parts, self._dsn, person_id, pseudonym)

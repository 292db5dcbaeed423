"""Finish a restore in the server: repeat the revocations missing from the backup, and notice when a copy goes live."""

import asyncio
import logging
from contextlib import suppress

from google.protobuf.message import Message

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import MarketUnavailable, NotFound, WrongState
from dispatcher.log.revocations import decode_notes
from dispatcher.log.sql import DATABASE_ERRORS, fetch_only_row, query
from dispatcher.log.store import MIGRATION_LIMIT_S
from dispatcher.market import queries
from dispatcher.market.job_model import lifecycle
from gig.v1 import pb
from services.runtime.logs import redact_error
from services.runtime.tasks import PeriodicTask
from services.worker.host.market_runtime import MarketRuntime
from services.worker.host.sign_outs import wall_us
from services.worker.privacy.erasures import Erasures
from services.worker.webhooks.service import WebhookService

log = logging.getLogger(__name__)


async def repeat_revocations(runtime: MarketRuntime, erasures: Erasures) -> None:
    """Repeat the sign-outs and erasures that `gig restore` or `gig go-live` has left pending, if any."""
    pool = runtime.database.pool
    lines, hashes = await fetch_only_row(pool, "pending_revocations", runtime.market_id)
    if not lines and not hashes:
        return

    erased_ids = await _find_people(runtime, set(hashes)) if hashes else frozenset()
    log.info("market %r: repeating any sign-outs and erasures missing from its backup", runtime.market_id)
    request = commands.RepeatSignOuts(notes=tuple(decode_notes(lines)), erased_ids=erased_ids, wall_us=wall_us())
    await runtime.submit(Command(request), lambda _market: runtime.pushes.delete_ended())
    found_hashes = [runtime.market.derive_id("erased", person_id) for person_id in erased_ids]
    await pool.execute(query("add_repeated_erasures"), runtime.market_id, found_hashes)
    for person_id in erased_ids:
        await _end_work(runtime, person_id)
        await erasures.repeat(person_id)
    await pool.execute(query("clear_pending_revocations"), runtime.market_id)


async def _end_work(runtime: MarketRuntime, person_id: str) -> None:
    """End an erased person's shift, series and unassigned jobs. Their erasure shows that these had ended."""
    requests: list[Message | commands.EndSilentShift] = [commands.EndSilentShift(courier_id=person_id)]
    requests += [
        pb.EndSeriesRequest(client_id=person_id, series_id=series.series_id)
        for series in queries.client_series(runtime.market, person_id)
    ]
    requests += [
        pb.CancelJobRequest(client_id=person_id, job_id=job.job_id)
        for job in queries.jobs(runtime.market).values()
        if job.client_id == person_id and job.state in lifecycle.UNASSIGNED
    ]
    for request in requests:
        with suppress(WrongState, NotFound):  # it has already ended
            await runtime.submit(Command(request, caller_id=person_id), lambda _market: None)


async def _find_people(runtime: MarketRuntime, hashes: set[str]) -> frozenset[str]:
    pool = await runtime.wait_for_projections()
    rows = await pool.fetch(query("known_people"), runtime.market_id, timeout=MIGRATION_LIMIT_S)
    derive_id = runtime.market.derive_id
    return await asyncio.to_thread(frozenset, (name for (name,) in rows if derive_id("erased", name) in hashes))


class GoingLive(PeriodicTask):
    """Resumes a restored copy's webhooks and push messages once `gig go-live` has been run."""

    def __init__(self, runtime: MarketRuntime, erasures: Erasures, webhooks: WebhookService) -> None:
        self._runtime = runtime
        self._store = runtime.database.store
        self._erasures = erasures
        self._webhooks = webhooks

    def is_due(self) -> bool:
        return self._store.is_rehearsal

    async def work(self) -> None:
        try:
            if await self._store.pool.fetchval(query("is_rehearsal"), self._store.market_id):
                return
            await repeat_revocations(self._runtime, self._erasures)  # those that the original made in the meantime
        except (MarketUnavailable, *DATABASE_ERRORS) as error:
            log.warning("cannot check whether the market has gone live, will retry: %s", redact_error(error))
            return

        log.info("market %r is live: its webhooks and push messages resume", self._store.market_id)
        self._store.is_rehearsal = False
        self._webhooks.update_soon()

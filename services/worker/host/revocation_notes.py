"""Note sign-outs, revocations and erasures in the backup folder as they happen. See ``dispatcher.log.revocations``."""

import asyncio
import logging
from collections.abc import Callable, Sequence

from dispatcher.log.revocations import NoteFiles, encode_notes
from dispatcher.log.sql import DATABASE_ERRORS, query
from dispatcher.log.store import LogStore
from dispatcher.market import Market, queries
from services.runtime.logs import redact_error
from services.runtime.metrics import BackupStatus
from services.runtime.tasks import end_tasks, start_task
from services.worker.host.applied_event import AppliedEvent

log = logging.getLogger(__name__)

# The longest that a slow backup disk can delay a response, in wall seconds.
PATIENCE_S = 2.0


class RevocationNotes:
    """Writes one market's notes, if the process takes backups. The next backup adds any that could not be written."""

    def __init__(self, market: Callable[[], Market], store: LogStore, backups: BackupStatus | None) -> None:
        self._market = market
        self._store = store
        self._backups = backups
        self._unsaved: set[str] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._lock = asyncio.Lock()

    def publish(self, batch: Sequence[AppliedEvent]) -> None:
        """Start to note the durable events that take away access."""
        if self._backups is None:
            return

        events = (applied.event for applied in batch if applied.kind in ("signed_out", "token_renewed"))
        if lines := encode_notes(queries.revocation_note(self._market(), event) for event in events):
            self._unsaved |= lines
            start_task(self._save(), self._tasks)

    async def save(self) -> None:
        """Wait briefly until the sign-outs so far and the completed erasures are on the backup disk."""
        start_task(self._save(), self._tasks)
        await asyncio.wait(self._tasks, timeout=PATIENCE_S)

    async def close(self) -> None:
        await end_tasks(self._tasks)

    async def _save(self) -> None:
        async with self._lock:
            if self._backups is None or self._backups.folder is None:
                return

            lines = self._unsaved
            self._unsaved = set()
            files = NoteFiles(self._backups.folder, self._store.market_id)
            try:
                erased_people = await self._store.pool.fetchval(query("erased_people"), self._store.market_id)
                await asyncio.to_thread(_add_to_existing, files, lines, erased_people)
            except DATABASE_ERRORS as error:  # including disk errors
                self._unsaved |= lines
                log.warning("cannot note a sign-out or an erasure in the backup folder: %s", redact_error(error))


def _add_to_existing(files: NoteFiles, lines: set[str], erased_people: list[str]) -> None:
    """Add notes, unless no backup has created the files yet. An unmounted disk then gets no stray files either."""
    if files.sign_outs.exists():
        files.add(lines, erased_people)

"""Run automatic backups every hour and before an upgrade."""

import asyncio
import logging
import time
from contextlib import suppress
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path

from prometheus_client import CollectorRegistry, Gauge

from dispatcher.log.backup import BackupError
from dispatcher.log.sql import DATABASE_ERRORS, load_migrations
from services.backups.destination import Destination, check_may_migrate, find_destination, try_backup
from services.backups.folder import Manifest, check_backup, list_backups, read_newest_manifest
from services.backups.writing import shares_disk
from services.runtime.logs import redact_error
from services.runtime.metrics import BackupStatus
from services.runtime.settings import Settings
from services.runtime.warm_process import run_in_child

log = logging.getLogger(__name__)

# All durations are in wall-clock seconds.
EVERY_S = 3600.0
RETRY_S = 300.0
# The share of the time that backups may take.
MAX_TIME_SHARE = 0.25
# The longest that an unresponsive disk can delay server startup.
READ_LIMIT_S = 10.0
# How often a restored copy checks whether it has gone live.
LIVE_CHECK_S = 2.0


class BackupSchedule:
    """Runs a server's backups in child processes. Failures are reported in ``status`` and the metrics, not raised."""

    def __init__(self, destination: Destination, settings: Settings, dsn: str, registry: CollectorRegistry) -> None:
        self._destination = destination
        self._settings = settings
        self._dsn = dsn
        self.status = BackupStatus(folder=destination.folder)

        text = "Unix time of the newest backup, or 0 if there is none"
        Gauge("gig_backup_timestamp_seconds", text, registry=registry).set_function(lambda: self.status.newest_s)
        text = "1 if the last backup attempt failed"
        Gauge("gig_backup_failed", text, registry=registry).set_function(lambda: bool(self.status.failure))

    @property
    def _folder(self) -> Path:
        assert self._destination.folder is not None, "a server without a folder has no schedule"
        return self._destination.folder

    async def back_up_before_upgrade(self) -> None:
        """Back up, unless the database is new or this version has done so. Raises BackupError to stop a migration."""
        needs_migration = self._destination.needs_migration
        try:
            newest = await asyncio.wait_for(asyncio.to_thread(read_newest_manifest, self._folder), READ_LIMIT_S)
        except OSError, ValueError:  # the first hourly backup will report the cause
            if needs_migration:
                check_may_migrate(self._settings, f"{self._folder} cannot be read")
            log.warning("cannot read %s, so the server is starting without backing up first", self._folder)
            return

        if newest is not None:
            await self._note_backup(newest.time.timestamp())
            is_current = (newest.version, newest.migration) == (version("gig-dispatch"), load_migrations()[-1][0])
            if is_current and not needs_migration:
                return

        if await asyncio.to_thread(self._has_rollback_backup, newest):
            log.info("starting without a new backup: a rollback would use the newest one in %s", self._folder)
            return

        if self._destination.has_markets:
            log.info("%s has no backup from this version; backing up before starting", self._folder)
            await self._back_up()
            if needs_migration:
                check_may_migrate(self._settings, self.status.failure)

    def _has_rollback_backup(self, newest: Manifest | None) -> bool:
        if not self._destination.can_roll_back_to(newest, datetime.now(UTC)):
            return False
        with suppress(BackupError, OSError):
            return check_backup(list_backups(self._folder)[-1]) == newest
        return False

    async def keep_backing_up(self) -> None:
        """Back up every hour, or less often if backups are slow, and as soon as a copy goes live, until cancelled."""
        every_s = EVERY_S
        while True:
            await self._wait(min(self.status.newest_s + every_s - time.time(), every_s))
            began_s = time.monotonic()
            await self._back_up()
            if not self.status.failure:
                every_s = max(EVERY_S, (time.monotonic() - began_s) / MAX_TIME_SHARE)
            else:
                every_s = EVERY_S
                await self._wait(RETRY_S)

    async def _wait(self, seconds: float) -> None:
        """Sleep, but wake up when a restored copy goes live."""
        if not self._destination.is_rehearsal:
            await asyncio.sleep(seconds)
            return

        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while self._destination.is_rehearsal:
                    await asyncio.sleep(LIVE_CHECK_S)
                    with suppress(*DATABASE_ERRORS):
                        self._destination = await find_destination(self._settings, self._dsn)
                self.status.folder = self._folder
                self.status.newest_s = 0.0

    async def _back_up(self) -> None:
        began_s = time.time()
        try:
            self.status.failure = await run_in_child(_try_backup, self._folder, self._settings, self._dsn)
        except Exception as error:  # a failed backup must not stop dispatch
            self.status.failure = redact_error(error)

        if self.status.failure:
            log.error("backup failed: %s", self.status.failure)
        else:
            await self._note_backup(began_s)
            log.info("backed up to %s", self._folder)

    async def _note_backup(self, time_s: float) -> None:
        self.status.newest_s = time_s
        with suppress(OSError):
            self.status.shares_disk = await asyncio.to_thread(shares_disk, self._folder, self._settings)


def _try_backup(folder: Path, settings: Settings, dsn: str) -> str:
    return asyncio.run(try_backup(folder, settings, dsn))

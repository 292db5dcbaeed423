"""Run automatic backups every hour and before an upgrade."""

from __future__ import annotations

import asyncio
import logging
import time
from importlib.metadata import version
from pathlib import Path

from prometheus_client import CollectorRegistry, Gauge

from dispatcher.log.backup import BackupError
from dispatcher.log.connecting import Connector
from dispatcher.log.sql import load_migrations
from services.backups.folder import read_newest_manifest
from services.backups.writing import fetch_logs, write_backup
from services.local.postgres_programs import ProgramsMissing
from services.runtime.logs import redact_error
from services.runtime.metrics import BackupStatus
from services.runtime.settings import Settings, SettingsError
from services.runtime.warm_process import run_in_child

log = logging.getLogger(__name__)

# All durations are in wall-clock seconds.
EVERY_S = 3600.0
RETRY_S = 300.0
# The longest that an unresponsive disk can delay server startup.
READ_LIMIT_S = 10.0


class BackupSchedule:
    """Runs a server's backups in child processes. Failures are reported in ``status`` and the metrics, not raised."""

    def __init__(self, folder: Path, settings: Settings, dsn: str, registry: CollectorRegistry) -> None:
        self._arguments = folder, settings, dsn
        self._folder = folder
        self._dsn = dsn
        self.status = BackupStatus()

        text = "Unix time of the newest backup, or 0 if there is none"
        Gauge("gig_backup_timestamp_seconds", text, registry=registry).set_function(lambda: self.status.newest_s)
        text = "1 if the last backup attempt failed"
        Gauge("gig_backup_failed", text, registry=registry).set_function(lambda: bool(self.status.failure))

    async def back_up_before_upgrade(self) -> None:
        """Back up before migrating, unless the database is new or the newest backup was made by this version."""
        try:
            newest = await asyncio.wait_for(asyncio.to_thread(read_newest_manifest, self._folder), READ_LIMIT_S)
        except (OSError, ValueError):  # the first hourly backup will report the cause
            log.warning("cannot read %s, so the server is starting without backing up first", self._folder)
            return

        if newest is not None:
            self.status.newest_s = newest.time.timestamp()
            if (newest.version, newest.migration) == (version("gig-dispatch"), load_migrations()[-1][0]):
                return

        connection = await Connector(self._dsn).connect()
        try:
            has_markets = bool(await fetch_logs(connection))
        finally:
            await connection.close()

        if has_markets:
            log.info("%s has no backup from this version; backing up before starting", self._folder)
            await self._back_up()

    async def keep_backing_up(self) -> None:
        """Back up whenever the newest backup is an hour old, until cancelled."""
        while True:
            await asyncio.sleep(min(self.status.newest_s + EVERY_S - time.time(), EVERY_S))
            await self._back_up()
            if self.status.failure:
                await asyncio.sleep(RETRY_S)

    async def _back_up(self) -> None:
        began_s = time.time()
        try:
            self.status.failure = await run_in_child(_try_backup, *self._arguments)
        except Exception as error:  # a failed backup must not stop dispatch
            self.status.failure = redact_error(error)

        if self.status.failure:
            log.error("backup failed: %s", self.status.failure)
        else:
            self.status.newest_s = began_s
            log.info("backed up to %s", self._folder)


def _try_backup(folder: Path, settings: Settings, dsn: str) -> str:
    """Write a backup, and return the error message, or an empty string on success."""
    try:
        asyncio.run(write_backup(folder, settings, dsn))
    except (BackupError, ProgramsMissing, SettingsError, OSError) as error:
        return str(error) or type(error).__name__
    return ""

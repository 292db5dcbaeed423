"""Decide where a database is backed up, and keep it from being migrated without a backup."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

from dispatcher.log.backup import BackupError
from dispatcher.log.connecting import Connector
from dispatcher.log.sql import load_migrations, query
from dispatcher.log.store import check_schema_supported
from services.backups.folder import Manifest, SavedLog
from services.backups.writing import fetch_logs, write_backup
from services.local.postgres_programs import ProgramsMissing
from services.runtime.settings import Settings, SettingsError

# A backup of a database of this size takes over a minute.
SLOW_BACKUP_BYTES = 5e9
# The age at which a backup counts as missing.
MAX_ROLLBACK_AGE = timedelta(hours=3)


@dataclass(frozen=True, slots=True)
class Destination:
    """Where a database's backups go, if anywhere, and the facts about the database that decide when to take one."""

    folder: Path | None
    has_markets: bool
    is_rehearsal: bool
    needs_migration: bool
    migration: int = 0
    logs: Mapping[str, SavedLog] = field(default_factory=dict)
    size_bytes: int = 0

    def can_roll_back_to(self, newest: Manifest | None, now: datetime) -> bool:
        """Return whether a backup can serve as the one before an upgrade, because a new one would take too long."""
        if newest is None or self.size_bytes < SLOW_BACKUP_BYTES or newest.migration != self.migration:
            return False
        first_times = [{name: log.first_time for name, log in logs.items()} for logs in (self.logs, newest.logs)]
        return first_times[0] == first_times[1] and timedelta(0) <= now - newest.time < MAX_ROLLBACK_AGE


async def find_destination(settings: Settings, dsn: str) -> Destination:
    """Return the configured folder, or the local one by default and for a restored copy that has not gone live."""
    connection = await Connector(dsn).connect()
    try:
        await check_schema_supported(connection)
        logs = await fetch_logs(connection)
        is_rehearsal = bool(logs) and await connection.fetchval(query("has_rehearsal"))
        migration = await connection.fetchval(query("last_migration")) if logs else 0
        size_bytes = await connection.fetchval("SELECT pg_database_size(current_database())")
    finally:
        await connection.close()

    folder: Path | None = settings.local_backups
    if settings.backups and not is_rehearsal:
        folder = settings.backups
    elif not settings.backups and (settings.database_url or settings.without_backups):
        folder = None
    is_old = bool(logs) and migration < load_migrations()[-1][0]
    return Destination(folder, bool(logs), is_rehearsal, is_old, migration, logs, size_bytes)


async def try_backup(folder: Path, settings: Settings, dsn: str) -> str:
    """Write a backup, and return the error message, or an empty string on success."""
    try:
        await write_backup(folder, settings, dsn)
    except (BackupError, ProgramsMissing, SettingsError, OSError) as error:
        return str(error) or type(error).__name__
    return ""


def check_may_migrate(settings: Settings, failure: str) -> None:
    """Raise BackupError if the backup before a migration has failed."""
    if failure and not settings.upgrade_without_backup:
        raise BackupError(
            f"the database was not upgraded, because the backup before it failed: {failure}. Correct this, or run "
            "`gig serve --upgrade-without-backup` once"
        )


async def back_up_before_migration(settings: Settings, dsn: str) -> None:
    """Back up a database that a command is about to migrate. Raises BackupError if it must not be migrated."""
    destination = await find_destination(settings, dsn)
    if destination.needs_migration and destination.folder:
        check_may_migrate(settings, await try_backup(destination.folder, settings, dsn))

"""Restore the files and the database of a backup."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import asyncpg
import tomlkit

from dispatcher.log.backup import BackupError
from dispatcher.log.connecting import Connector
from dispatcher.log.files import open_log, read_log, write_event
from dispatcher.log.sql import load_migrations, query
from dispatcher.log.store import MIGRATION_LIMIT_S, RESTORING, LogReader, migrate
from dispatcher.log.verification import LogVerifier
from services.backups.dumps import load_dump
from services.backups.folder import DATA_FILES, DUMP, MARKET_FILES, SHARED, Manifest, compute_checksum
from services.backups.writing import fetch_logs
from services.local.postgres_programs import find_client_programs
from services.runtime.progress import ProgressCallback
from services.runtime.settings import FILE, Settings, resolve
from services.worker.recovery.restoring import restore

SETTINGS_FILE = f"{MARKET_FILES}/{FILE}"
# The settings that say where the database is.
LOCATIONS = ("data_dir", "database_url")


def find_damaged_files(backup: Path, manifest: Manifest) -> dict[str, str]:
    """Return a sentence for each damaged shared file, by its checksum.

    A restore goes on without these files, because the earlier backups depend on the same ones.
    """
    subjects = {photo.checksum: f"a photo or signature of job {photo.job_id}" for photo in manifest.photos}
    subjects |= {checksum: name for name, checksum in manifest.shared_files.items()}

    shared = backup.parent / SHARED
    return {
        checksum: f"{shared / checksum} is damaged or missing: {subject} is lost"
        for checksum, subject in subjects.items()
        if compute_checksum(shared / checksum) != checksum
    }


# --- Files


def restore_settings(backup: Path, manifest: Manifest, settings: Settings) -> Settings:
    """Write the backup's file of settings into the current folder, unless there is one, and return the new settings.

    The file gets the options that say where the database is. It names the backup's markets, and the restored copy of
    each file that this machine lacks.
    """
    if settings.file or SETTINGS_FILE not in manifest.files:
        return settings

    file = Path(FILE)
    file.touch(0o600)
    shutil.copyfile(backup / SETTINGS_FILE, file)
    flags = {name: getattr(settings, name) for name in LOCATIONS if settings.origin(name) == "flag"}
    saved = resolve(flags, file)

    changes = {name: str(value) for name, value in flags.items()}
    if not saved.markets and manifest.logs.keys().isdisjoint(saved.market):
        changes["market"] = ",".join(manifest.logs)
    for name, saved_name in manifest.paths.items():
        path = str(getattr(saved, name) or "")
        copy = locate_file(saved_name, saved)
        if not os.path.exists(path) and os.path.abspath(path) != os.path.abspath(copy):
            changes[name] = str(copy)

    if changes:
        document = tomlkit.parse(file.read_text("utf-8-sig"))
        document.update(changes)
        file.write_text(tomlkit.dumps(document), "utf-8")
    return resolve(flags, file)


def locate_file(name: str, settings: Settings) -> Path:
    """Return where a file of a backup belongs."""
    prefix, *parts = Path(name).parts
    market_folder = settings.file.parent if settings.file else Path()
    root = settings.data_dir if prefix == DATA_FILES else market_folder
    return root.joinpath(*parts)


def restore_files(backup: Path, manifest: Manifest, settings: Settings, damaged: Mapping[str, str]) -> Iterator[str]:
    """Write the files that do not exist, and yield a warning for each that exists with another content."""
    for name, checksum in (manifest.files | manifest.shared_files).items():
        if name in (DUMP, SETTINGS_FILE) or checksum in damaged:
            continue

        source = backup / name if name in manifest.files else backup.parent / SHARED / checksum
        target = locate_file(name, settings)
        if not target.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            draft = target.with_name(f"{target.name}.unfinished")
            draft.touch(0o600)
            shutil.copyfile(source, draft).rename(target)
        elif compute_checksum(target) != checksum:
            yield f"{target} stays as it is, but differs from the backup's {source}"


# --- The database


async def check_empty(dsn: str) -> None:
    """Raise BackupError if the database has a market. One whose restore did not end does not count."""
    connection = await Connector(dsn).connect()
    try:
        logs = await fetch_logs(connection)
    finally:
        await connection.close()

    if logs:
        raise BackupError(
            f"market {min(logs)!r} already has events here: restore in an empty folder, or set --database-url to an "
            "empty database"
        )


async def restore_database(
    backup: Path,
    manifest: Manifest,
    dsn: str,
    postgres_bin: Path | None,
    damaged: Mapping[str, str],
    report: ProgressCallback,
) -> None:
    """Load the dump and the photos into a database that passes ``check_empty``. Then call ``end_restore``.

    Until then no server can serve the markets, and the restore can be repeated.
    """
    programs, _ = find_client_programs(manifest.pg_dump, postgres_bin)
    connection = await Connector(dsn).connect()
    try:
        # Tables with these names are ours only if a server or an earlier restore has created them.
        drop_tables = ""
        if await connection.fetchval("SELECT to_regclass('market') IS NOT NULL AND to_regclass('event') IS NOT NULL"):
            tables = [table for _, text in load_migrations() for table in re.findall(r"CREATE TABLE (\w+)", text)]
            drop_tables = f"DROP TABLE IF EXISTS migration, {', '.join(tables)}"

        block_markets = f"UPDATE market SET epoch = {RESTORING}"
        load_dump(programs, dsn, backup / DUMP, before=drop_tables, after=block_markets, report=report)
        await migrate(connection)

        for market_id, job_id, sha256, time, checksum in manifest.photos:
            if checksum not in damaged:
                content = (backup.parent / SHARED / checksum).read_bytes()
                await connection.execute(query("save_proof_file"), market_id, job_id, sha256, content, time)
        await connection.execute("ANALYZE")
    finally:
        await connection.close()


async def replay_until(pool: asyncpg.Pool, market_id: str, until: int, report: Callable[[int], None]) -> LogVerifier:
    """Cut a restored log after an event, and compute all that follows from the log again."""
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder, "events.log")
        with open_log(copy, "wb") as file:
            async for event in LogReader(pool, market_id).read():
                write_event(file, event)
                if event.sequence >= until:
                    break
        verifier = await restore(pool, market_id, read_log(copy), report)

    await pool.execute(query("delete_proof_files_without_job"), market_id, timeout=MIGRATION_LIMIT_S)
    return verifier


async def end_restore(pool: asyncpg.Pool, manifest: Manifest) -> None:
    """Let the markets be served. Each records the restore in its log when it starts."""
    await pool.execute(query("end_restores"), list(manifest.logs))

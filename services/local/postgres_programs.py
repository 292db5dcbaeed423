"""Find the programs of PostgreSQL on this machine."""

from __future__ import annotations

import pwd
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from services.local.installations import installation_folder, newest_first

# The oldest major version that the tests pass with.
OLDEST = 15
# Folder for `gig postgres install`. The programs of version 18.6 are in 18.6/bin.
INSTALLED = installation_folder("postgresql")
# Debian's folder, with the programs of version 17 in 17/bin.
SYSTEM = Path("/usr/lib/postgresql")


class ProgramsMissing(Exception):
    """The needed programs are not on this machine. The message says which versions are."""


def find_programs(needed: str | None, named: Path | None, user: Mapping[str, Any]) -> Path:
    """Return the folder with `postgres` and `initdb`. Raises ProgramsMissing.

    ``needed``: the major version, or None for any that is not too old. ``named``: search only this folder. ``user``:
    arguments with which subprocess starts a process as the user who will run the programs.
    """
    others = []
    for folder in _folders() if named is None else (named.resolve(),):
        version = _major_version(folder, user)
        if version is not None and (version == needed if needed else int(version) >= OLDEST):
            return folder
        if version is not None:
            others.append(f"{version} in {folder}")
        elif (folder / "postgres").exists():
            others.append(f"one in {folder} that {_name(user)} cannot run")
    wanted = needed or f"{OLDEST} or newer"
    raise ProgramsMissing(f"PostgreSQL {wanted} was not found (found: {', '.join(dict.fromkeys(others)) or 'none'})")


def _name(user: Mapping[str, Any]) -> str:
    """Return the name of the user who will run the programs."""
    return f"the user {pwd.getpwuid(user['user']).pw_name}" if user else "this user"


def _folders() -> Iterator[Path]:
    """Yield the folders that may hold the programs, in the order of preference."""
    yield from newest_first(INSTALLED, "bin")
    if program := shutil.which("postgres"):
        yield Path(program).resolve().parent
    yield from newest_first(SYSTEM, "bin")


def _major_version(folder: Path, user: Mapping[str, Any]) -> str | None:
    """Return the major version of the programs in a folder, or None if the user cannot run them."""
    try:
        done = subprocess.run([folder / "postgres", "--version"], capture_output=True, text=True, check=False, **user)
    except OSError:
        return None
    found = re.search(r"\(PostgreSQL\) (\d+)", done.stdout)
    return found[1] if found and (folder / "initdb").exists() else None

"""Find the program nats-server on this machine."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from services.runtime.nats import NatsError
from services.runtime.settings import default_data_dir

PROGRAM = "nats-server"
# The oldest version that accepts the change feed's atomic batches, as major and minor number.
OLDEST = (2, 12)
# Folder for `gig nats install`, which all Python environments of a user share. Each version has a subfolder.
INSTALLED = default_data_dir().with_name("gig-dispatch-nats")
# Debian's folder for servers, which is not on the PATH of every user.
SYSTEM = Path("/usr/sbin")


def find_nats_server() -> Path:
    """Return the path of nats-server: the one on PATH, or else the system's or the installed one. Raises NatsError."""
    others = []
    for program in _programs():
        version = version_of(program)
        if version >= OLDEST:
            return program
        others.append(f"{'.'.join(map(str, version)) or 'one that does not run'} in {program.parent}")
    raise NatsError(
        f"{PROGRAM} {'.'.join(map(str, OLDEST))} or newer was not found (found: {', '.join(others) or 'none'}). "
        f"Run `gig nats install`, or install your system's package {PROGRAM}"
    )


def _programs() -> Iterator[Path]:
    """Yield the programs on this machine, in the order of preference."""
    if program := shutil.which(PROGRAM):
        yield Path(program)
    if (program := shutil.which(PROGRAM, path=str(SYSTEM))) is not None:
        yield Path(program)
    yield from installed_programs()


def installed_programs() -> list[Path]:
    """Return the programs that `gig nats install` has installed, the newest version first."""
    return sorted(INSTALLED.glob(f"[0-9]*/{PROGRAM}"), key=lambda path: _numbers(path.parent.name), reverse=True)


def version_of(program: Path) -> tuple[int, ...]:
    """Return the version of a program as numbers, or an empty tuple if it does not run."""
    try:
        done = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    except OSError:
        return ()
    found = re.search(r"v(\d+(\.\d+)+)", done.stdout)
    return _numbers(found[1]) if found else ()


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version))

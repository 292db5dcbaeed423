"""Locate the nats-server executable."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from services.local.installations import get_installation_folder, list_newest_first, parse_version
from services.runtime.nats import NatsError

PROGRAM = "nats-server"
# The oldest (major, minor) version that supports the change feed's atomic batches.
MIN_VERSION = (2, 12)
INSTALLED = get_installation_folder("nats")
# Where Debian installs servers. This directory is not on every user's PATH.
SYSTEM = Path("/usr/sbin")


def find_nats_server() -> Path:
    """Find a recent enough nats-server on PATH, in /usr/sbin or from `gig nats install`. Raises NatsError."""
    rejected = []
    for program in _find_candidates():
        version = read_version(program)
        if version >= MIN_VERSION:
            return program
        description = ".".join(map(str, version)) or "one that does not run"
        rejected.append(f"{description} in {program.parent}")

    min_version = ".".join(map(str, MIN_VERSION))
    raise NatsError(
        f"{PROGRAM} {min_version} or newer was not found (found: {', '.join(rejected) or 'none'}). "
        f"Run `gig nats install`, or install your system's package {PROGRAM}"
    )


def _find_candidates() -> Iterator[Path]:
    """Yield the nats-server executables on this machine, in order of preference."""
    if program := shutil.which(PROGRAM):
        yield Path(program)
    if (program := shutil.which(PROGRAM, path=str(SYSTEM))) is not None:
        yield Path(program)
    yield from list_installed_programs()


def list_installed_programs() -> list[Path]:
    """Return the executables installed by `gig nats install`, newest version first."""
    return list_newest_first(INSTALLED, PROGRAM)


def read_version(program: Path) -> tuple[int, ...]:
    """Return an executable's version as a tuple of integers, or an empty tuple if it fails to run."""
    try:
        result = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    except OSError:
        return ()

    match = re.search(r"v(\d+(\.\d+)+)", result.stdout)
    return parse_version(match[1]) if match else ()

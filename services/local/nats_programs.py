"""Locate or install the nats-server executable."""

import shutil
from collections.abc import Iterator
from pathlib import Path

from services.local.debian import MIRROR, install_program
from services.local.installations import (
    InstallationFailed,
    get_installation_folder,
    list_newest_first,
    read_version,
)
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
    yield from list_newest_first(INSTALLED, PROGRAM)


def install_nats(mirror: str = MIRROR, update: bool = False) -> Path:
    """Install nats-server from a Debian mirror if necessary, and return its path. Raises NatsError."""
    try:
        return install_program(PROGRAM, MIN_VERSION, INSTALLED, mirror, update=update)
    except InstallationFailed as error:
        raise NatsError(str(error)) from None

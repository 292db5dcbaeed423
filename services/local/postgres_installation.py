"""Install PostgreSQL from conda-forge. Requires the ``postgres`` extra."""

import asyncio
from pathlib import Path

from services.local.conda import CONDA_CHANNEL, install_package
from services.local.installations import InstallationFailed
from services.local.postgres import EmbeddedPostgresError, SystemUser
from services.local.postgres_programs import INSTALLED


def install_postgres(major: int, channel: str = CONDA_CHANNEL) -> Path:
    """Install the latest release of a major version, and return its ``bin`` directory.

    Args:
        major: The major version.
        channel: The conda channel to install from.

    Raises:
        EmbeddedPostgresError: The installation failed, or the PostgreSQL user cannot access its directory.
    """
    _make_install_root(INSTALLED)
    try:
        return asyncio.run(install_package("postgresql", f"{major}.*", INSTALLED, channel))
    except InstallationFailed as error:
        raise EmbeddedPostgresError(
            f"cannot install PostgreSQL {major} from {channel}: {error}. You can install your system's package instead"
        ) from None


def _make_install_root(install_root: Path) -> None:
    """Create the installation root. Raises EmbeddedPostgresError if the PostgreSQL user cannot access it."""
    try:
        install_root.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise EmbeddedPostgresError(f"cannot install PostgreSQL: {error}") from error

    if closed_folder := SystemUser.choose().find_closed_folder(install_root):
        raise EmbeddedPostgresError(
            f"cannot install PostgreSQL: it cannot run as root, and its system user cannot access {closed_folder}. "
            f"Run chmod o+x {closed_folder}"
        )

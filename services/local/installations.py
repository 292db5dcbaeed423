"""Shared helpers for installing third-party software, with a separate directory for each version."""

import lzma
import re
import subprocess
import tarfile
from http.client import HTTPException
from pathlib import Path
from urllib.error import HTTPError

from services.runtime.settings import default_data_dir

TIMEOUT_S = 30.0  # socket timeout, in case a download stalls
# ValueError means a corrupt package, and LookupError a missing package or file.
DOWNLOAD_ERRORS = (OSError, EOFError, HTTPException, lzma.LZMAError, tarfile.TarError, ValueError, LookupError)


class InstallationFailed(RuntimeError):
    """A package could not be installed."""


def get_installation_folder(program: str) -> Path:
    """Return the directory for a program's installed versions, shared by all of the user's Python environments."""
    return default_data_dir().with_name(f"gig-dispatch-{program}")


def parse_version(version: str) -> tuple[int, ...]:
    """Parse a version string into a comparable tuple of integers."""
    return tuple(int(number) for number in re.findall(r"\d+", version))


def list_newest_first(folder: Path, name: str) -> list[Path]:
    """Return the paths matching VERSION/``name`` in a directory, newest version first."""
    return sorted(folder.glob(f"[0-9]*/{name}"), key=lambda path: parse_version(path.parent.name), reverse=True)


def move_into_place(source: Path, destination: Path) -> None:
    """Move a finished installation into place, unless another process has installed it in the meantime."""
    try:
        source.rename(destination)
    except OSError:
        if not destination.exists():
            raise


def read_version(program: Path) -> tuple[int, ...]:
    """Return an executable's version as a tuple of integers, or an empty tuple if it fails to run."""
    try:
        result = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    except OSError:
        return ()

    match = re.search(r"(?:v|version )(\d+(\.\d+)+)", result.stdout)
    return parse_version(match[1]) if match else ()


def describe_download_error(error: Exception) -> str:
    """Return the cause of one of DOWNLOAD_ERRORS, and release its connection."""
    if isinstance(error, HTTPError):
        error.close()
    return str(error).removeprefix("<urlopen error ").removesuffix(">")

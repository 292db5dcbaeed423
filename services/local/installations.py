"""Shared helpers for installing third-party software, with a separate directory for each version."""

import re
from pathlib import Path

from services.runtime.settings import default_data_dir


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

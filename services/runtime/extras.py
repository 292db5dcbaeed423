"""Find the higher layers' entry points, and explain how to install optional dependencies.

The instructions assume a clone, as the project is not on a package index.
"""

import sys
from collections.abc import Iterator
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path

# The Makefile target that installs each extra. `make setup` installs any that are not listed.
MAKE_TARGETS = {"charts": "install", "postgres": "install", "roads": "install", "ray": "setup-system"}
CLONE_VENV = Path(__file__).parents[2] / ".venv"


def install_advice(extra: str) -> str:
    """Return a sentence explaining how to install a pyproject.toml extra in this environment."""
    if Path(sys.prefix).resolve() == CLONE_VENV.resolve():
        # pip would replace the editable install with a copy of the sources.
        command = f"make {MAKE_TARGETS.get(extra, 'setup')}"
    else:
        command = f"{sys.executable} -m pip install '.[{extra}]'"
    return f"In your clone of gig-dispatch, run: {command}"


def find_entry_points(group: str) -> Iterator[EntryPoint]:
    """Yield a group's entry points, skipping those whose top-level package is absent."""
    for entry in entry_points(group=group):
        package = entry.module.partition(".")[0]
        try:
            import_module(package)
        except ModuleNotFoundError as error:
            if error.name != package:
                raise
        else:
            yield entry

"""The folder that gets the tables: complete ones or none."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dispatcher.errors import DispatchError
from dispatcher.tables.catalogue import CATALOGUE
from load_tests.tables.files import Format

# The files that an export may replace.
NAMES = frozenset(f"{table.name}.{kind.value}" for table in CATALOGUE for kind in Format)
# Holds the tables while they are written. It lies inside their folder, so that it has the same protection.
UNFINISHED = ".unfinished"


@contextmanager
def output_folder(out: Path) -> Iterator[Path]:
    """Yield a new folder, whose files replace the tables in ``out`` at the end of the block. An error removes them.

    Raises DispatchError if ``out`` is a file or holds other files.
    """
    is_new = not out.exists()
    if not is_new and not out.is_dir():
        raise DispatchError("FOLDER_TAKEN", f"{out} is a file: choose another folder")
    out.mkdir(parents=True, exist_ok=True)
    earlier = {path.name for path in out.iterdir()} - {UNFINISHED}
    if others := earlier - NAMES:
        raise DispatchError("FOLDER_TAKEN", f"{out} holds other files, such as {min(others)}: choose another folder")
    folder = out / UNFINISHED
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    try:
        yield folder
        for name in earlier:
            (out / name).unlink()
        for path in list(folder.iterdir()):
            path.rename(out / path.name)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
        if is_new:
            with suppress(OSError):  # it is empty only after an error
                out.rmdir()

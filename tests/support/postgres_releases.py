"""Small stand-ins for releases of PostgreSQL, whose programs only report their version."""

from pathlib import Path


def write_release(folder: Path) -> None:
    """Write the programs of the release that the folder is named after."""
    (folder / "bin").mkdir(parents=True)
    for name in ("initdb", "postgres"):
        program = folder / "bin" / name
        program.write_text(f"#!/bin/sh\necho '{name} (PostgreSQL) {folder.name}'\n", "utf-8")
        program.chmod(0o755)

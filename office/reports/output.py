"""Language selection and output directory handling for commands that write documents."""

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Annotated

import typer

from dispatcher.languages import CODES, choose_language_code
from services.cli.failures import USAGE, fail

Language = Annotated[
    str | None, typer.Option(metavar="|".join(CODES), help="Report language.", show_default="from LANG")
]


def resolve_language(language: str | None) -> str:
    """Validate and return the requested language, defaulting to the language of the user's locale."""
    if language is None:
        locale = os.environ.get("LC_ALL") or os.environ.get("LC_MESSAGES") or os.environ.get("LANG", "")
        return choose_language_code(locale)

    if language not in CODES:
        fail(f"--language must be one of {', '.join(CODES)}, not {language!r}", USAGE)
    return language


def write_files(folder: Path, files: Iterable[tuple[str, bytes]]) -> None:
    """Write files to a directory. A new directory is private to its owner, because reports contain personal data."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for name, content in files:
            (folder / name).write_bytes(content)
    except OSError as error:
        fail(f"--out: cannot write to {folder}: {error.strerror}", USAGE)

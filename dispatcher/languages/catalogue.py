"""Read the translations of a component from its .po files."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache
from gettext import GNUTranslations
from io import BytesIO
from pathlib import Path

from babel.messages import Catalog
from babel.messages.mofile import write_mo
from babel.messages.pofile import read_po

from dispatcher.languages.choice import CODES
from dispatcher.languages.language import ENGLISH, Language


@dataclass(frozen=True, slots=True)
class Catalogue:
    """A folder with ``sources.toml``, ``fr.po`` and ``de.po``."""

    folder: Path

    def language(self, code: str) -> Language:
        """Return a language with these translations, which are read once. Raise ValueError for an unknown code."""
        if code not in CODES:
            raise ValueError(f"language must be one of {', '.join(CODES)}, not {code!r}")
        return ENGLISH if code == ENGLISH.code else _language(self, code)

    def path(self, code: str) -> Path:
        return self.folder / f"{code}.po"

    def read(self, code: str) -> Catalog:
        """Return the content of a language's file."""
        with self.path(code).open("rb") as file:
            return read_po(file, locale=code, abort_invalid=True)


@cache
def _language(catalogue: Catalogue, code: str) -> Language:
    compiled = BytesIO()
    write_mo(compiled, catalogue.read(code))
    return Language(code, GNUTranslations(BytesIO(compiled.getvalue())))

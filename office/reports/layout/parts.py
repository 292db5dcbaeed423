"""Document building blocks, such as paragraphs, tables and charts.

All strings are plain text that has already been translated. Escaping is left to the renderer.
"""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Text:
    """A paragraph."""

    text: str


@dataclass(frozen=True, slots=True)
class Alert:
    """A highlighted warning that affects how nearby figures should be read."""

    text: str


@dataclass(frozen=True, slots=True)
class Bullets:
    """A bulleted list."""

    items: Sequence[str]


@dataclass(frozen=True, slots=True)
class Blank:
    """A blank field for a person to fill in.

    Attributes:
        label: Who must fill it in.
        text: What they must write.
    """

    label: str
    text: str


@dataclass(frozen=True, slots=True)
class Tiles:
    """Key figures, as (label, value) pairs."""

    figures: Sequence[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class TableBlock:
    """A table.

    Attributes:
        head: The column headings.
        words: The indices of the text columns. The other columns are numeric and right-aligned.
    """

    title: str
    head: Sequence[str]
    rows: Sequence[Sequence[str]]
    words: tuple[int, ...] = (0,)


@dataclass(frozen=True, slots=True)
class Bar:
    """A labelled bar whose length is the sum of its values. ``text`` is shown next to the bar."""

    label: str
    values: Sequence[float]
    text: str

    @property
    def total(self) -> float:
        """Return the length of the whole bar."""
        return sum(self.values)


@dataclass(frozen=True, slots=True)
class Bars:
    """A bar chart."""

    title: str
    bars: Sequence[Bar]


Block = Text | Alert | Bullets | Blank | Tiles | TableBlock | Bars


@dataclass(frozen=True, slots=True)
class Section:
    """A heading and the blocks below it."""

    title: str
    blocks: Sequence[Block]


@dataclass(frozen=True, slots=True, kw_only=True)
class Document:
    """A complete document.

    Attributes:
        language: The language code.
        alert: A short warning that is repeated on every printed page.
        keywords: Machine-readable metadata.
    """

    language: str
    title: str
    subtitle: str
    sections: Sequence[Section]
    alert: str = ""
    keywords: str = ""

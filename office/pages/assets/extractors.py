"""Extract the web UI's translatable strings from sources other than JavaScript. Used by ``make messages``."""

from collections.abc import Iterator
from html.parser import HTMLParser
from typing import BinaryIO

from dispatcher.core.formatting import format_choice
from dispatcher.core.roles import Role
from dispatcher.measures.registry import CATALOGUE
from dispatcher.measures.units import COMMON_PARTS
from gig.v1 import pb
from services.metrics.boards import BOARDS
from services.metrics.boards.parts import LABEL_WORDS, Span

# The tuple that a Babel extractor yields: line number, function name, arguments and comments.
ExtractedMessage = tuple[int, str, tuple[str, ...], list[str]]

_ENUMS = (
    pb.PriceLineKind,
    pb.EligibilityFilter,
    pb.OfferOutcome,
    pb.DecisionKind,
    pb.Decider,
    pb.ReviewOutcome,
    pb.PlausibilityCheck,
)
# The dot-separated components of decision input names, and the inputs' units.
_INPUTS = (
    "trip distance",
    "trip duration",
    "pickup distance",
    "pickup duration",
    "before",
    "after",
    "pay",
    "late by",
    "surge multiplier",
    "demand",
    "supply",
    "couriers considered",
    "stars",
    "score before",
    "score after",
    "value",
    "threshold",
    "count",
    "time spent",
    "elapsed",
)


def names(*_arguments: object, **_options: object) -> Iterator[ExtractedMessage]:
    """Yield the names that the server sends for pages to display, with underscores replaced by spaces."""
    labels = (measure.describe(key).label for measure in CATALOGUE for key in (*COMMON_PARTS, *measure.parts))
    texts = [
        *(format_choice(enum, number) for enum in _ENUMS for number in enum.values() if number),
        *(measure.name for measure in CATALOGUE),
        *(label for label in labels if any(map(str.isalpha, label))),
        *_INPUTS,
        *sorted(role.value for role in Role),
    ]
    return ((0, "pgettext", ("name", name), []) for name in texts)


def board_texts(*_arguments: object, **_options: object) -> Iterator[ExtractedMessage]:
    """Yield the translatable strings in the dashboards."""
    rows = [row for board in BOARDS for row in board.rows]
    panels = [panel for row in rows for panel in row.panels]
    texts = [
        *(board.title for board in BOARDS),
        *(row.question for row in rows),
        *(text for panel in panels for text in (panel.title, panel.text, panel.empty, *panel.queries, *panel.present)),
        *(text for row in rows for tile in row.audit_tiles for text in (tile.title, tile.unit, tile.meaning)),
        *(span.value for span in Span),
        *(measure.period.value for measure in CATALOGUE),
        *(text for words in LABEL_WORDS.values() for text in words.values()),
    ]
    return ((0, "pgettext", ("board", text), []) for text in texts if text and not text.startswith("{{"))


def page_texts(file: BinaryIO, *_arguments: object, **_options: object) -> Iterator[ExtractedMessage]:
    """Yield an HTML page's text and labels, in the form that office/web/shared/language.js looks up."""
    parser = _TextParser()
    parser.feed(file.read().decode("utf-8-sig"))
    return ((0, "gettext", (text,), []) for text in parser.texts if any(map(str.isalpha, text)))


class _TextParser(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.texts: list[str] = []

    def handle_starttag(self, _tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.texts += [value for name, value in attrs if name in ("aria-label", "placeholder") and value]

    def handle_data(self, data: str) -> None:
        self.texts.append(" ".join(data.split()))

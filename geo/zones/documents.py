"""Read zone files, check their size and characters, and report all violations in a single error."""

import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

# --- Violations

# An error message lists at most this many violations, followed by a count of the rest.
MAX_LISTED_VIOLATIONS = 20

# Maps a feature index to the label used in error messages.
Label = Callable[[int], str]


class ZoneError(ValueError):
    """Raised when a zone document is invalid.

    Attributes:
        violations: Messages for the first MAX_LISTED_VIOLATIONS violations.
        count: The total number of violations.
    """

    def __init__(self, *violations: str) -> None:
        self.violations = violations[:MAX_LISTED_VIOLATIONS]
        self.count = len(violations)
        super().__init__("; ".join(self.sentences))

    def __reduce__(self) -> tuple[Callable[..., ZoneError], tuple[object, ...]]:
        return _unpickle_error, (self.violations, self.count)

    @property
    def sentences(self) -> tuple[str, ...]:
        """The violation messages, followed by a count of any that were omitted."""
        unlisted_count = self.count - len(self.violations)
        if not unlisted_count:
            return self.violations
        return (*self.violations, f"and {unlisted_count} more errors")


def _unpickle_error(violations: tuple[str, ...], count: int) -> ZoneError:
    # Unlisted violations are only counted, so empty strings work as placeholders.
    placeholders = [""] * (count - len(violations))
    return ZoneError(*violations, *placeholders)


class Violations:
    """Collects violations per feature, using ``label`` to identify each feature in messages."""

    def __init__(self, label: Label) -> None:
        self._label = label
        self._by_feature: dict[int, list[str]] = {}

    def add(self, index: int, violation: str) -> None:
        """Record a violation for feature ``index``. A colon follows the label unless the message starts with "has"."""
        separator = " " if violation.startswith("has ") else ": "
        self._by_feature.setdefault(index, []).append(f"{self._label(index)}{separator}{violation}")

    def add_all(self, violations: Mapping[int, str]) -> None:
        """Record several violations, keyed by feature index."""
        for index, violation in violations.items():
            self.add(index, violation)

    def raise_if_any(self, more: Iterable[str] = ()) -> None:
        """Raise ZoneError if there are any violations, listing them in feature order followed by ``more``."""
        sentences = [violation for _, violations in sorted(self._by_feature.items()) for violation in violations]
        sentences += more
        if sentences:
            raise ZoneError(*sentences)


# --- Files

# Maximum document size, encoded as UTF-8.
MAX_BYTES = 4 << 20


def read_document(path: Path) -> str:
    """Read a zone file. Raises OSError if it is unreadable, or ZoneError if it is too large, empty or not UTF-8."""
    with path.open("rb") as file:
        data = file.read(MAX_BYTES + 1)

    if len(data) > MAX_BYTES:
        raise ZoneError(format_size_error(path.stat().st_size))
    if not data:
        raise ZoneError('the file is empty: a document without zones is {"type": "FeatureCollection", "features": []}')

    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        raise ZoneError(f"the document is not valid UTF-8: {error}") from error


def format_size_error(size: int) -> str:
    """Return the error message for an oversized document of ``size`` bytes."""
    return f"the document has {size:,} bytes: at most {MAX_BYTES:,} are allowed; draw the zones with fewer points"


# --- Allowed characters

# Some editors add this to the start of UTF-8 files.
BYTE_ORDER_MARK = "\ufeff"

# C0 and C1 controls, DEL, and surrogates, which are not characters on their own.
_CONTROLS = r"\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff"
_LAYOUT = r"\t\n\r"
# Zero-width space, word joiner and other invisible operators, byte order mark, interlinear annotations, tags. Emoji,
# Persian and Hebrew need the joiners U+200C and U+200D and the marks U+200E, U+200F and U+061C, so these are allowed.
_INVISIBLE = r"\u200b\u2060-\u2064\u206a-\u206f\ufeff\ufff9-\ufffb\U000e0000-\U000e007f"
# Line and paragraph separators, and bidirectional embeddings, overrides and isolates.
_REORDERING = r"\u2028\u2029\u202a-\u202e\u2066-\u2069"
_NONCHARACTERS = r"\ufdd0-\ufdef" + "".join(f"\\U{plane:04x}fffe\\U{plane:04x}ffff" for plane in range(17))

_REFUSED = re.compile(f"[{_CONTROLS}{_INVISIBLE}{_REORDERING}{_NONCHARACTERS}]")
_REFUSED_IN_A_LINE = re.compile(f"[{_CONTROLS}{_LAYOUT}{_INVISIBLE}{_REORDERING}{_NONCHARACTERS}]")


def find_text_violation(text: str, multiline: bool = False) -> str:
    """Return an error message for the first disallowed character, or an empty string if there is none."""
    pattern = _REFUSED if multiline else _REFUSED_IN_A_LINE
    match = pattern.search(text)
    if match is None:
        return ""
    return f"must not contain the character U+{ord(match[0]):04X} (at position {match.start()}): remove it"

"""Open CSV files from spreadsheets and other applications, detecting the encoding, delimiter and header row."""

from __future__ import annotations

import codecs
import csv
import io
import re
from collections.abc import Sequence
from dataclasses import dataclass
from encodings import utf_8_sig
from typing import IO

SEPARATORS = {",": "commas", ";": "semicolons", "\t": "tabs", "|": "vertical bars"}
# UTF-8 with or without a byte order mark, where bytes that are not valid UTF-8 are read as Windows-1252. The first such
# byte can come after any number of lines. This is registered as a codec, because Arrow accepts only codec names.
UTF_8_OR_WINDOWS = "gig_utf_8_or_windows_1252"
# Lines that are never the header: blank lines, comments and Excel's "sep=" directive.
_PREAMBLE = re.compile(r"""\s*(#.*|"?sep=.{1,2})?\s*""", re.IGNORECASE)


def _decode_as_windows_1252(error: UnicodeError) -> tuple[str, int]:
    assert isinstance(error, UnicodeDecodeError)
    return error.object[error.start : error.end].decode("cp1252", "replace"), error.end


class _Decoder(utf_8_sig.IncrementalDecoder):
    def __init__(self, errors: str = "") -> None:
        super().__init__(errors)
        self.errors = UTF_8_OR_WINDOWS


_UTF_8 = codecs.lookup("utf-8-sig")
_CODEC = codecs.CodecInfo(
    _UTF_8.encode, _UTF_8.decode, incrementalencoder=_UTF_8.incrementalencoder, incrementaldecoder=_Decoder
)
codecs.register_error(UTF_8_OR_WINDOWS, _decode_as_windows_1252)
codecs.register({UTF_8_OR_WINDOWS: _CODEC}.get)


def detect_encoding(stream: IO[bytes], *, needs_mark: bool = False) -> str:
    """Detect a stream's encoding, then rewind it. With ``needs_mark``, UTF-16 is recognised only by its BOM."""
    start = stream.read(2)
    stream.seek(0)

    if start in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE):
        return "utf-16"
    if b"\0" in start and not needs_mark:
        return "utf-16-le" if start[0] else "utf-16-be"
    return UTF_8_OR_WINDOWS


def open_as_text(stream: IO[bytes], *, needs_mark: bool = False) -> io.TextIOWrapper:
    """Wrap a binary stream in a text reader that preserves line endings and replaces invalid bytes with U+FFFD."""
    return io.TextIOWrapper(stream, detect_encoding(stream, needs_mark=needs_mark), "replace", newline="")


def detect_separator(line: str) -> str:
    """Return the most frequent separator in a line, defaulting to a comma."""
    return max(SEPARATORS, key=line.count)


@dataclass(frozen=True, slots=True)
class Header:
    """A file's header row. It spans lines ``start:end``, because a quoted name can contain line breaks."""

    start: int
    end: int
    separator: str
    names: list[str]


def find_header(lines: Sequence[str]) -> Header | None:
    """Return the first row with several values, skipping titles. Fall back to the first row with a single value."""
    title = None
    for start, line in enumerate(lines):
        if _PREAMBLE.fullmatch(line):
            continue

        separator = detect_separator(line)
        reader = csv.reader(lines[start:], delimiter=separator)
        try:
            names = next(reader)
        except csv.Error:
            continue

        header = Header(start, start + reader.line_num, separator, names)
        value_count = sum(bool(name.strip()) for name in names)
        if value_count > 1:
            return header
        if value_count and title is None:
            title = header

    return title

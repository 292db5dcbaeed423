"""Promises that every file reader keeps."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from geo.zones.documents import is_clean_multiline
from load_tests.fuzz.files import written
from load_tests.fuzz.readers import READERS
from load_tests.research.traces.formats import FORMATS


@pytest.mark.parametrize("name", READERS)
def test_every_text_file_may_begin_with_a_byte_order_mark(name: str, tmp_path: Path) -> None:
    """Some editors and spreadsheets write it. A reader that refuses the file raises its error."""
    for number, sample in enumerate(READERS[name].samples()):
        marked = {file: codecs.BOM_UTF8 + data if is_text(data) else data for file, data in sample.items()}
        READERS[name].read(written(marked, tmp_path / str(number)))


def is_text(data: bytes) -> bool:
    try:
        return is_clean_multiline(data.decode())
    except UnicodeDecodeError:
        return False


def test_every_trace_format_and_zone_format_is_fuzzed() -> None:
    assert {f"trace-{known.name}" for known in FORMATS} <= READERS.keys()
    assert {f"zones-{kind}" for kind in ("csv", "geojson", "shp", "zip")} <= READERS.keys()

"""Promises that every file reader keeps."""

import codecs
from pathlib import Path
from tempfile import mkdtemp

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from geo.zones.documents import find_text_violation
from load_tests.traces.formats import FORMATS
from tests.sizes import Size
from tests.support.fuzz.mutations import damaged
from tests.support.fuzz.readers import READERS
from tests.support.fuzz.samples import written


@pytest.mark.sampled
@pytest.mark.parametrize("name", READERS)
def test_a_reader_reads_or_clearly_refuses_each_damaged_file(name: str, tmp_path: Path, size: Size) -> None:
    """Any error but the reader's own fails the test, and Hypothesis then shows the smallest damage that causes it."""
    reader = READERS[name]
    refusals = []
    samples = reader.samples()

    @settings(suppress_health_check=list(HealthCheck))
    @given(st.data())
    def read(data: st.DataObject) -> None:
        sample = samples[data.draw(st.integers(0, len(samples) - 1))]
        file = data.draw(st.sampled_from(list(sample)))
        files = {**sample, file: data.draw(damaged(file, sample[file]))}
        try:
            reader.read(written(files, Path(mkdtemp(dir=tmp_path))))
        except reader.errors as error:
            refusals.append(str(error))

    read()
    assert refusals or not size.is_full


@pytest.mark.sampled
@pytest.mark.parametrize("name", READERS)
def test_every_text_file_may_begin_with_a_byte_order_mark(name: str, tmp_path: Path) -> None:
    """Some editors and spreadsheets write it. A reader that refuses the file raises its error."""
    for number, sample in enumerate(READERS[name].samples()):
        marked = {file: codecs.BOM_UTF8 + data if is_text(data) else data for file, data in sample.items()}
        READERS[name].read(written(marked, tmp_path / str(number)))


def is_text(data: bytes) -> bool:
    try:
        return not find_text_violation(data.decode(), multiline=True)
    except UnicodeDecodeError:
        return False


def test_every_trace_format_and_zone_format_is_fuzzed() -> None:
    assert {f"trace-{known.name}" for known in FORMATS} <= READERS.keys()
    assert {f"zones-{kind}" for kind in ("csv", "geojson", "shp", "zip")} <= READERS.keys()

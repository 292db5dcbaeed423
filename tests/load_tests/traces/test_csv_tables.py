"""CSV files are read in blocks. The cells do not depend on where a block ends, and no thread outlives the reading."""

import csv
import weakref
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from load_tests.traces import csv_tables
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import Tally

BLOCK_BYTES = 200
CELLS = st.text('a1 \n",', min_size=1, max_size=20).filter(str.strip)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(rows=st.lists(st.tuples(CELLS, CELLS), min_size=30, max_size=60))
def test_quoted_cells_may_contain_line_breaks_anywhere_in_a_file(tmp_path: Path, monkeypatch, rows) -> None:
    monkeypatch.setattr(csv_tables, "BLOCK_BYTES", BLOCK_BYTES)
    path = tmp_path / "trace.csv"
    tally = Tally()
    with path.open("w", newline="") as file:
        file.write("note,place\n")
        csv.writer(file, quoting=csv.QUOTE_ALL, lineterminator="\n").writerows(rows)
    read = [row for batch in csv_tables.read_csv_batches(path, lambda _: None, tally) for row in batch.to_pylist()]
    assert [(row["note"], row["place"]) for row in read] == [(a.strip(), b.strip()) for a, b in rows]
    assert not tally.rows


class WatchedTally(Tally):
    """A tally with weak references."""


@pytest.mark.sampled
@pytest.mark.parametrize(("content", "batches"), [("a,b\n1,2\n1\n", 2), ("a,b\n1,2\n", 1), ('a,b\n1,"2', 2)])
def test_arrow_holds_nothing_of_python_after_reading(tmp_path: Path, content: str, batches: int) -> None:
    """If Arrow's threads released it while Python ends, the process would abort."""
    path = tmp_path / "trace.csv"
    path.write_text(content)
    for _ in range(200):
        tally = WatchedTally()
        is_held = weakref.ref(tally)
        reading = csv_tables.read_csv_batches(path, lambda _: None, tally)
        try:
            for _ in range(batches):
                next(reading, None)
        except TraceError:
            pass
        del reading, tally
        assert is_held() is None

"""The first request with an id and the longest shift are kept, and the others are counted."""

import numpy as np
import pyarrow as pa
from hypothesis import given
from hypothesis import strategies as st

from load_tests.simulation.replay.roster import build_recorded_roster
from load_tests.traces.checks import DuplicateIds, drop_repeated_shifts
from load_tests.traces.schema import SHIFTS, Tally, build_table_from_rows

Batch = list[tuple[str | None, bool]]


@given(st.lists(st.lists(st.tuples(st.none() | st.sampled_from("abcde"), st.booleans()), max_size=6), max_size=4))
def test_the_first_row_of_each_id_is_kept_and_the_others_are_counted(batches: list[Batch]) -> None:
    """This holds wherever the batches of a source end."""
    duplicates = DuplicateIds()
    tally = Tally()
    seen: set[str] = set()
    dropped = 0
    for batch in batches:
        expected = []
        for request_id, is_usable in batch:
            repeated = is_usable and request_id in seen
            if is_usable and request_id is not None:
                seen.add(request_id)
            dropped += repeated
            expected.append(is_usable and not repeated)
        ids = pa.chunked_array([[request_id for request_id, _ in batch]], pa.string())
        usable = np.array([is_usable for _, is_usable in batch], bool)
        assert duplicates.drop(ids, usable, tally).tolist() == expected
    assert tally.dropped.total() == dropped


@given(st.lists(st.tuples(st.sampled_from("ab"), st.integers(0, 6), st.integers(1, 5)), max_size=8))
def test_each_shift_is_worked_or_counted_as_repeated(shifts: list[tuple[str, int, int]]) -> None:
    rows = [(name, begin, begin + hours, float(row), 0.0, "car") for row, (name, begin, hours) in enumerate(shifts)]
    tally = Tally()

    kept = drop_repeated_shifts(build_table_from_rows(SHIFTS, rows), tally)
    assert kept.num_rows + tally.noted.total() == len(rows)

    spans = [(name, begin, begin + hours) for name, begin, hours in shifts]
    expected = [
        row
        for row, (name, begin, end) in enumerate(spans)
        if spans.index(spans[row]) == row
        and not any(
            other != spans[row] and other[0] == name and other[1] <= begin and end <= other[2] for other in spans
        )
    ]
    assert kept["latitude"].to_pylist() == expected

    # A replay works each of them, and the same hours as before.
    roster = build_recorded_roster(kept)
    worked = [
        (name, hour)
        for name, begin, end in zip(roster.courier_ids, roster.online_us, roster.offline_us, strict=True)
        for hour in range(begin, end)
    ]
    assert len(roster) == len(expected)
    assert min(np.subtract(roster.offline_us, roster.online_us), default=1) > 0
    assert sorted(worked) == sorted({(name, hour) for name, begin, end in spans for hour in range(begin, end)})

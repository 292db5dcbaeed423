"""A session knows which messages of an app it has handled, in whatever order they arrive."""

from hypothesis import given
from hypothesis import strategies as st

from services.worker.streams.sessions import MAX_GAPS, HandledNumbers


@given(arrived=st.lists(st.integers(1, 40), max_size=60))
def test_exactly_the_numbers_that_have_arrived_are_handled(arrived: list[int]) -> None:
    handled = HandledNumbers()
    for count, number in enumerate(arrived, start=1):
        handled.add(number)
        assert handled.highest == max(arrived[:count])
        assert {one for one in range(1, 42) if one in handled} == set(arrived[:count])


def test_with_too_many_gaps_no_missing_number_counts_as_handled() -> None:
    handled = HandledNumbers()
    last = 10 * MAX_GAPS
    for number in range(2, last + 1, 2):
        handled.add(number)
    assert not any(number in handled for number in range(1, last, 2))
    assert all(number in handled for number in range(last - MAX_GAPS, last + 1, 2))
    assert len(handled.gaps) == MAX_GAPS

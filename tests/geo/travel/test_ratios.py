"""Up to a quarter of outliers cannot move the interquartile ratio out of the range of the other rows."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from geo.travel.fitting import interquartile_ratio

VALUES = st.floats(1e-3, 1e9)


def test_equal_rows_have_their_common_ratio() -> None:
    for rows in range(1, 9):
        assert interquartile_ratio(np.full(rows, 6.0), np.full(rows, 4.0)) == pytest.approx(1.5)


@given(
    correct=st.lists(st.tuples(st.floats(0.5, 2.0), st.floats(1.0, 1e4)), min_size=3, max_size=40),
    outliers=st.lists(st.tuples(VALUES, VALUES), max_size=20),
)
def test_a_quarter_of_outliers_cannot_move_the_ratio_beyond_the_other_rows(correct, outliers) -> None:
    outliers = outliers[: len(correct) // 3]
    observed = np.array([ratio * expected for ratio, expected in correct] + [one for one, _ in outliers])
    expected = np.array([one for _, one in correct] + [one for _, one in outliers])
    ratios = [ratio for ratio, _ in correct]
    assert min(ratios) * (1 - 1e-9) <= interquartile_ratio(observed, expected) <= max(ratios) * (1 + 1e-9)

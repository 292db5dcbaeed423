"""A search finds ids by a part of them."""

from hypothesis import given
from hypothesis import strategies as st

from office.desk.job_list import search_ids


@given(st.text("aAb-\n", min_size=1, max_size=3), st.lists(st.text("aAb-", max_size=5)))
def test_exactly_the_ids_that_contain_a_text_are_found(part: str, ids: list[str]) -> None:
    assert search_ids(part, ids).tolist() == [place for place, one in enumerate(ids) if part.lower() in one.lower()]

"""Find ids by a part of them."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from geo.units import Ints


def places_with(part: str, ids: Iterable[str]) -> Ints:
    """Return the places of the ids in which a text occurs, in upper or lower case, ascending.

    Ids have no line breaks.
    """
    # One call for all ids takes a tenth of the time of a call for each.
    folded, wanted = "\n".join(ids).casefold(), part.casefold()
    if "\n" in wanted:
        return np.zeros(0, np.int64)
    before_each = folded.split(wanted)[:-1]
    return np.unique(np.cumsum([text.count("\n") for text in before_each], dtype=np.int64))

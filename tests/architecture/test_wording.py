"""Pages branch on reasons and enums, so that rewording or translating a message cannot change what they do."""

import re

import pytest

from office.pages.assets import WEB

# A comparison with, or a search for, a string or regular expression that starts like a sentence.
SENTENCE_LOGIC = re.compile(
    r"""(?:[!=]== |\.(?:startsWith|endsWith|includes|split|replace|replaceAll|match)\()["'`/]\^? ?[A-Z][a-z]* [a-z[]"""
)


@pytest.mark.parametrize(
    "code",
    ['text === "You are offline."', 'text.startsWith("A client has")', 'text.replace(/ To [^.]*call/, "")'],
)
def test_logic_on_a_sentence_is_found(code: str) -> None:
    assert SENTENCE_LOGIC.search(code)


def test_no_page_compares_or_edits_a_sentence() -> None:
    lines = (line for path in WEB.rglob("*.js") for line in path.read_text("utf-8").splitlines())
    assert list(filter(SENTENCE_LOGIC.search, lines)) == []

"""Compare a sentence with its translation."""

import re
from collections.abc import Iterable

from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages.reasons import format_record_reason
from gig.v1 import pb

# Frequent in the market's English sentences, and neither French nor German.
ENGLISH_WORDS = re.compile(r"\b(?:the|of|you|your|and|from|for|job|is|were|earned|waiting|by)\b", re.IGNORECASE)


def check_translated(english: str, translated: str) -> None:
    """Assert that a translation has no English words, and the same digits."""
    assert not ENGLISH_WORDS.search(translated), translated
    assert sorted(re.findall(r"\d", translated)) == sorted(re.findall(r"\d", english)), (english, translated)


def check_postings_translated(log: Iterable[pb.Event]) -> None:
    """Assert that the arithmetic of each line of money in a log has a German translation."""
    bodies = (getattr(event, event.WhichOneof("body")) for event in log)
    for leg in (leg for body in bodies if hasattr(body, "postings") for leg in body.postings.legs):
        rule = format_record_reason(leg)
        translated = format_record_reason(leg, CATALOGUE.language("de"))
        # Arithmetic such as "2 min × ¥5/min" can have no word at all.
        assert translated != rule or not re.search("[a-z]{4}", rule), rule

"""Compare a sentence with its translation."""

from __future__ import annotations

import re

# Frequent in the market's English sentences, and neither French nor German.
ENGLISH_WORDS = re.compile(r"\b(?:the|of|you|your|and|from|for|job|is|were|earned|waiting|by)\b", re.IGNORECASE)


def check_translated(english: str, translated: str) -> None:
    """Assert that a translation has no English words, and the same digits."""
    assert not ENGLISH_WORDS.search(translated), translated
    assert sorted(re.findall(r"\d", translated)) == sorted(re.findall(r"\d", english)), (english, translated)

"""Pseudonyms of people in tables. All tables of a market have the same ones, so that they can be joined."""

from __future__ import annotations

import hashlib

# Added to the market's secret, so that the key of tables reveals no other hash of the market.
PURPOSE = b"tables"
HEX_DIGITS = 20


class TablePseudonyms:
    """Replaces ids by pseudonyms: 80 bits of SHA-256, keyed with the market's secret."""

    def __init__(self, secret: bytes) -> None:
        self._key = hashlib.sha256(secret + PURPOSE).digest()
        self._known: dict[str, str] = {}

    def __call__(self, person_id: str) -> str:
        """Return the pseudonym of a person."""
        found = self._known.get(person_id)
        if found is None:
            digest = hashlib.sha256(self._key + person_id.encode()).hexdigest()
            found = self._known[person_id] = f"p-{digest[:HEX_DIGITS]}"
        return found

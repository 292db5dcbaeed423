"""Amounts as people read them, back to numbers."""

import re

# An odd number above 2^53, which a double cannot hold.
LARGE = 2**53 + 1


def number(text: str) -> str:
    """Return an amount without its currency, whose name may hold points."""
    sign = "-" if re.search("[-−]", text) else ""
    digits = re.search(r"[0-9][0-9,]*(\.[0-9]+)?", text)
    assert digits is not None, text
    return sign + digits[0].replace(",", "")

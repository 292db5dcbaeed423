"""Choose a language from what a person prefers."""

from __future__ import annotations

import re

# ISO 639-1. Messages are written in the first language, and translated into the others.
CODES = ("en", "fr", "de")
# Browsers send much less. The rest of a longer list is ignored.
_LONGEST_LIST = 256
_PREFERENCE = re.compile(r"\s*([a-z]+)(?:[-_.@][\w.@-]*)?\s*(?:;\s*q=([01](?:\.\d{0,3})?)\s*)?", re.ASCII)


def preferred_code(preferences: str) -> str:
    """Return the best of CODES for an Accept-Language header (RFC 9110) or a locale such as ``fr_FR.UTF-8``.

    Return "en" if it names none of them. Parts that cannot be read are ignored.
    """
    parts = (_PREFERENCE.fullmatch(part) for part in preferences[:_LONGEST_LIST].lower().split(","))
    weights = [(part[1], float(part[2] or 1)) for part in parts if part and part[1] in CODES]
    return max((one for one in weights if one[1] > 0), key=lambda one: one[1], default=(CODES[0], 0.0))[0]

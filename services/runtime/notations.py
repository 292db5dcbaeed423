"""The ways in which people write numbers, currencies and keywords. The patterns work in both Python and Arrow."""

import re
import unicodedata
from contextlib import suppress
from decimal import Decimal
from functools import cache
from itertools import product

from babel import Locale, UnknownLocaleError
from babel.numbers import get_currency_name, get_currency_symbol

from dispatcher.core.money import SYMBOLS

LANGUAGES = ("en", "fr", "de")
_SPACED = "[1-9][0-9]{0,2}(?:(?: [0-9]{3})+|(?:['’][0-9]{3})+)"
# An unsigned number in each notation, keyed by its decimal separator. Indian numbers are grouped as in 1,23,456.
NOTATIONS = {
    ".": rf"(?:[0-9]+|{_SPACED}|[1-9][0-9]{{0,2}}(?:,[0-9]{{3}})+|[1-9][0-9]?(?:,[0-9]{{2}})+,[0-9]{{3}})(?:\.[0-9]+)?",
    ",": rf"(?:[0-9]+|{_SPACED}|[1-9][0-9]{{0,2}}(?:\.[0-9]{{3}})+)(?:,[0-9]+)?",
}
# The characters that only group digits in each notation.
GROUPING = {".": "[, '’]", ",": "[. '’]"}
SPELLINGS = {"canceled": "cancelled", "complete": "completed", "delivered": "completed"}


def parse_number(text: str) -> set[Decimal]:
    """Return an unsigned number's possible values. For example, "1.200" is either 1.2 or 1200."""
    fitting = (separator for separator, pattern in NOTATIONS.items() if re.fullmatch(pattern, text))
    return {Decimal(re.sub(GROUPING[separator], "", text).replace(",", ".")) for separator in fitting}


@cache
def build_currency_pattern(code: str) -> str:
    """Return a pattern for a currency's symbols and names in lower case, such as "pln" and "zł"."""
    signs = {code, SYMBOLS.get(code, code), *(get_currency_symbol(code, language) for language in LANGUAGES)}
    with suppress(UnknownLocaleError, ValueError):  # a code starts with its country, if it has one
        signs.add(get_currency_symbol(code, Locale.parse(f"und_{code[:2]}")))
    signs |= {letter for letter in "".join(signs) if unicodedata.category(letter) == "Sc"}
    signs |= {get_currency_name(code, count, language) for count, language in product((1, 2), LANGUAGES)}

    words = {" ".join(sign.lower().replace("\u200f", "").split()) for sign in signs}
    return f"(?:{'|'.join(map(re.escape, sorted(words, key=len, reverse=True)))})"


def fold_keyword(text: str) -> str:
    """Return a keyword, such as a state or a kind, in lower case and in its usual spelling."""
    word = text.strip().lower()
    return SPELLINGS.get(word, word)

"""Tokenise addresses for comparison, normalising case, accents and abbreviations."""

import re
import unicodedata
from functools import cache

from anyascii import anyascii
from rapidfuzz.distance import OSA

# Words beyond this limit are ignored.
MAX_WORDS = 24
# Words are truncated to this many letters.
MAX_LETTERS = 60

# Each abbreviation, and the words that it stands for.
_STREET_TYPES = {
    "st": "street",
    "str": "strasse straat street",
    "av": "avenue avenida avinguda",
    "ave": "avenue",
    "avda": "avenida avinguda",
    "c": "calle carrer",
    "ctra": "carretera",
    "rd": "road",
    "dr": "drive",
    "ln": "lane",
    "r": "rue rua",
    "v": "via",
    "bd": "boulevard",
    "blvd": "boulevard",
    "pl": "place plaza placa platz piazza",
    "sq": "square",
    "pg": "passeig",
    "hwy": "highway",
    "pkwy": "parkway",
    "cir": "circle",
    "ch": "chemin",
    "chem": "chemin",
    "imp": "impasse",
    "rte": "route",
    "all": "allee",
    "ct": "court",
    "cres": "crescent",
    "ptge": "passatge",
}
_OTHER_WORDS = {
    "st": "saint sant sankt",
    "ste": "sainte",
    "sta": "santa",
    "dr": "doctor docteur doktor",
    "prof": "professor professeur",
    "gen": "general",
    "gal": "general",
    "bgm": "burgermeister",
    "fbg": "faubourg",
    "mt": "mount mont",
    "urb": "urbanitzacio urbanizacion",
    "hbf": "hauptbahnhof",
    "n": "north",
    "e": "east",
    "s": "south",
    "w": "west",
    "ne": "northeast",
    "nw": "northwest",
    "se": "southeast",
    "sw": "southwest",
}
STREET_TYPES = frozenset(" ".join([*_STREET_TYPES, *_STREET_TYPES.values()]).split())
# Words that people freely add or omit.
_FILLERS = "d de del dels della der des di do du el els i in l la las le les los no nr num of the y"
FILLERS = frozenset(_FILLERS.split())

# Letters that Unicode does not decompose into a base and an accent. The dot in the Catalan l·l is not a word boundary.
_PLAIN = str.maketrans({"ø": "o", "ł": "l", "đ": "d", "ı": "i", "æ": "ae", "œ": "oe", "·": None, "’": "'"})
_REWRITES = (
    (re.compile(r"'s\b"), "s"),
    (re.compile(r"(?<=\d)(st|nd|rd|th)\b"), ""),  # 42nd
    (re.compile(r"\b(\d+)([a-z]|bis|ter)\b"), r"\1 \2"),  # 12a
)
# These apply to an address in lower-case ASCII.
_ADDRESS_REWRITES = (
    (re.compile(r"(?<=\w\w)str(?![a-z])"), "strasse"),  # Hauptstr.
    (re.compile(r"(?<=\w\w\w)pl\b"), "platz"),
    (re.compile(r"(?<=[a-z]{3})(?=\d)|(?<=\bno|\bau)(?=\d)"), " "),  # Lindenweg5, nº5, Obere Au5
    (re.compile(r"(a|o|(?<![aeq])u)e(?=[a-z])"), r"\1"),  # König, Koenig and Konig
    (re.compile(r"\b([a-z]{1,2}\d[a-z\d]?) (\d[a-z]{2})\b"), r"\1\2"),  # CB1 2AB
    (re.compile(r"\bad (?=\d00\b)"), "ad"),  # AD 500
)
# Matches a postcode's country prefix (D-01067, FL 9495 Triesen), a ZIP+4 suffix, and the n° before a house number.
_IGNORED = re.compile(
    r"\b[A-Za-z]{1,2}-(?=\d{4})|^[A-Z]{2} ?(?=\d{4,5},? )|\b(?i:fl) ?(?=\d{4}\b)|(?<=\b\d{5})-\d{4}\b|\b[nN]°"
)
# The street type at the end of a compound word.
_ENDING = re.compile(r"(?<=..)(strasse|straat|gasse|platz|allee|weg|ring|damm|ufer|laan)\Z")
# 01067, AD500, 1012AB or CB12AB.
_POSTCODE = re.compile(r"\d{4,7}(?:[a-z]{2})?|[a-z]{1,2}(?:\d{3,}|\d\w?\d[a-z]{2})")
# The maximum number of separate words that can form one compound.
MAX_COMPOUND_WORDS = 4


def split_words(text: str) -> list[str]:
    """Split a string into lower-case alphanumeric words, with accents removed."""
    plain = unicodedata.normalize("NFKD", text).casefold()
    if not plain.isascii():
        plain = "".join(letter for letter in plain.translate(_PLAIN) if unicodedata.category(letter)[0] != "M")

    for pattern, replacement in _REWRITES:
        plain = pattern.sub(replacement, plain)
    return [word[:MAX_LETTERS] for word in re.findall(r"[^\W_]+", plain)[:MAX_WORDS]]


def to_terms(text: str) -> list[str]:
    """Split an address into the normalised ASCII terms that the index and all comparisons use.

    If you change the normalisation, increment ``index.TERMS_VERSION``.
    """
    words = split_words(_IGNORED.sub(" ", text))
    plain = anyascii(" ".join(words)).lower().replace("'", "")
    for pattern, replacement in _ADDRESS_REWRITES:
        plain = pattern.sub(replacement, plain)
    return split_words(plain)


def find_compounds(terms: list[str]) -> dict[str, slice]:
    """Map each compound of adjacent terms, such as "goethestrasse" for Goethe Str., to its slice of ``terms``."""
    spans = {}
    for start in range(len(terms)):
        for last in range(start + 1, min(start + MAX_COMPOUND_WORDS, len(terms))):
            span = slice(start, last + 1)
            if not join_words(terms[span]).isalpha():
                continue
            for ending in (terms[last], *sorted(get_synonyms(terms[last]))):
                spans[join_words([*terms[start:last], ending])] = span
    return spans


def strip_street_type(term: str) -> str:
    """Remove a street type suffix, such as "strasse", from a term."""
    return _ENDING.sub("", term)


def find_postcodes(terms: list[str]) -> set[str]:
    """Return the terms that look like postcodes."""
    return {term for term in terms if _POSTCODE.fullmatch(term)}


def join_words(words: list[str]) -> str:
    """Concatenate words, so that comparisons ignore differences in spacing."""
    return "".join(words)[:MAX_LETTERS]


def extract_digits(word: str) -> str:
    return "".join(filter(str.isdigit, word))


def get_synonyms(word: str) -> frozenset[str]:
    """Return the other forms of a word: its abbreviations, and the words that it abbreviates."""
    return _build_synonyms().get(word, frozenset())


@cache
def _build_synonyms() -> dict[str, frozenset[str]]:
    forms: dict[str, set[str]] = {}
    for abbreviation, meanings in (*_STREET_TYPES.items(), *_OTHER_WORDS.items()):
        for full_word in meanings.split():
            forms.setdefault(abbreviation, set()).add(full_word)
            forms.setdefault(full_word, set()).add(abbreviation)

    full_words = [word for word in forms if word not in _STREET_TYPES | _OTHER_WORDS]
    for full_word in full_words:
        for abbreviation in tuple(forms[full_word]):
            forms[abbreviation] |= forms[full_word]  # Av and Ave

    return {word: frozenset(others) for word, others in forms.items()}


def is_one_typo_apart(word: str, other: str) -> bool:
    """Return whether two words differ by at most one missing, extra or wrong letter, or one transposition."""
    return OSA.distance(word, other, score_cutoff=1) <= 1

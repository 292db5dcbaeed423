"""Extract house numbers, countries and notes (such as the floor) from free-text addresses, without map data."""

import re
from collections import Counter
from collections.abc import Collection, Sequence
from functools import cache

from babel import Locale

from services.routing.street_names import FILLERS, extract_digits, join_words, to_terms

# The languages in which country names are recognised.
LANGUAGES = ("en", "fr", "de", "es", "ca", "it", "nl", "pt")
# The maximum number of words in a country name.
MAX_COUNTRY_WORDS = 4

_FLOOR = r"(?:floor|fl(?!\ ?\d{4})|[ée]tage|[ée]t|og|ug|obergeschoss|stock(?:werk)?|piso?|planta)"
_UNIT = rf"""(?:{_FLOOR}|app?t?|app?arte?ment|flat|unit|suite|room|level|door|building|bldg|block?|entrance
    |b[âa]t(?:iment)?|esc(?:alier|ala|alera)?|port[ea]|puerta|entr[ée]e|bureau|bo[iî]te|bte
    |wohnung|whg|we|top|t[üu]r|stiege|aufgang|eingang|haus|geb[äa]ude|zimmer|raum)"""
_ORDINAL = r"""(?:\d{1,2}(?:\.|st|nd|rd|th|er|i?[èe]me|[eèrntaºª°])
    |ground|top|first|second|third|premier|dernier|\w+i[èe]me|(?:ers|zwei|drit|vier)ter?)"""
_PART_ENDS = r"(?=\.?\s*(?:[,;)]|\Z))"
_SIDE = r"(?:links|rechts|mitte|li|re|left|right|(?:porte\ |à\ )?(?:gauche|droite)|izq|dcha)"
_NOTE = re.compile(
    rf"""(?<!\w)(?:
        {_ORDINAL}\ ?{_FLOOR} | \d{{1,2}}\ ?{_FLOOR}{_PART_ENDS}
        | (?:{_UNIT}(?:[.:]?\ |\.|(?=\d))(?:n[or°º]\.?\ ?)? | (?<=\ )\#)
            (?:[a-z]?\d{{1,4}}(?:\.\d+)?[a-z]?|[a-z](?!['’]))
        | (?:(?<=\d\ )|(?<=\d,\ ))\d{{1,2}}(?!th|nd|rd)(?:[rntè]|\.?[ºª°])(?:[\ -]?(?:\d[aª]?|[a-h]))?  # 2n 1a, 3º B
        | eg|dg|rdc|(?:erd|dach)geschoss|(?:hoch)?parterre|souterrain|rez.de.chauss[ée]e|baixos|basement
        | (?:im\ )?(?:hinter|vorder|garten|seiten|rück)(?:haus|hof|flügel|eingang|gebäude)
        | (?:{_SIDE}|og|ug|hh|rear|upstairs|downstairs|(?:back|side|front)\ (?:door|entrance)){_PART_ENDS}
        | (?P<bell>(?:door\ |digi)?code|interphone|buzzer):?\ \w+
        | (?P<request>c/o|attn|z\.\ ?hd|bitte|please|klingeln?|sonner|(?<=\W)(?:bei|chez))\b[^,;()\d]+{_PART_ENDS}
    )(?!\w)\.?""",
    re.IGNORECASE | re.VERBOSE,
)
# A note either starts a segment or follows both the street and the number. Elsewhere, its words are part of a name.
_BEFORE_NOTE = re.compile(r"(?:^|[,;(/]|\d ?(?:[a-z]|bis|ter)?| -|^\d.*\w \w+)\W*\Z", re.IGNORECASE)
# Matches 12, 12a, 12 bis, 12-14 or 46/3, even without a space after the street name, but not 42nd or B12.
# The second group is a letter that may belong to the street, as in 12 W.
_NUMBER = re.compile(
    r"""(?:(?<![\da-z])|(?<=[^\W\d]{2}))(
        (?:\d{1,3}(?:\ ?[-–]\ ?\d{1,3})* | [1-9]\d{3,4}(?:[-–]\d{4,5})?)
        (?:\ 1/2 | \ ?(?:bis|ter) | [a-z])?
        (?:(?:\ [a-z])?\ ?/\ ?(?:\d{1,3}[a-z]?|[a-z]))*
    )([\ -][a-z])?\b""",
    re.IGNORECASE | re.VERBOSE,
)
# The slash before a staircase or a door, but not that of 12 1/2.
_DOOR = re.compile(r"(?<! 1)/")
_RANGE = re.compile(r"(\d{1,5}) ?[-–] ?(\d{1,5})")


def split_note(text: str) -> tuple[str, str]:
    """Split a string into the address and a verbatim note about the flat, floor or doorbell."""
    text = " ".join(text.replace("\n", ", ").split())

    address = ""
    notes = []
    end = 0
    for match in _NOTE.finditer(text):
        prefix = address + text[end : match.start()]
        if _BEFORE_NOTE.search(prefix):
            address = f"{prefix},"
            end = match.end()
            notes.append(match[0].strip())

    parts = re.split(r"[,;()]", address + text[end:])
    address = ", ".join(part.strip(" -/") for part in parts if to_terms(part))
    if address and notes:
        return address, ", ".join(notes)
    return text, ""


def is_flat_note(note: str) -> bool:
    """Return whether a note specifies only a flat, floor or part of a building, rather than a door code or request."""
    if _NUMBER.fullmatch(note) and not note.isdigit():  # 46/3 or 4B
        return True
    # Prepend a dummy house number, which some patterns require. Only codes and requests match a named group.
    return any(match[0] == note and not match.lastgroup for match in _NOTE.finditer(f"1, {note}"))


def has_note(instructions: str, note: str) -> bool:
    """Return whether instructions contain a note as whole words: "Apt 31" does not contain "Apt 3"."""
    return not note or bool(re.search(rf"(?<!\w){re.escape(note)}(?!\w)", instructions))


def find_house_number(text: str, terms: Sequence[str], expected: str, area: Collection[str] = ()) -> str:
    """Return an address's house number as written. If there are several, prefer the first one next to the street name.

    A number of four or more digits is a postcode unless it precedes the street name or starts the address. Even then,
    it is a postcode if the area's name follows it, or if it matches the area's postcode and occurs only once.
    A number that follows the street name is also a house number if it is too short to be one of the area's postcodes.

    Args:
        text: An address.
        terms: The address's terms, excluding the street name.
        expected: A number to accept even if its format is unusual.
        area: The terms of the street's postcodes and city.
    """
    available = Counter(terms)
    name = set(Counter(to_terms(text)) - available)

    forms: dict[str, tuple[bool, bool]] = {}
    for match in _NUMBER.finditer(text):
        for form in (match[0], match[1]):
            before = text[: match.start()].rpartition(",")[2]
            after = text[match.start() + len(form) :].partition(",")[0]
            is_long = form[:4].isdigit() and len(form) >= 4
            neighbours = to_terms(after)[:1] + ([] if is_long else to_terms(before)[-1:])
            is_beside = not name.isdisjoint(neighbours)
            is_only_postcode = form in area and available[form] < 2
            starts_area = is_only_postcode or any(term in area for term in neighbours if term not in name)
            is_postcode = is_long and (starts_area or (not is_beside and match.start() > 0))
            if is_postcode and not name.isdisjoint(to_terms(before)[-1:]):
                is_postcode = not _is_too_short_for_postcode(form, area)
            if Counter(to_terms(form)) <= available and not is_postcode:
                # The house is 1200 in "1200 Mill Road 4B", and 4 in "Vaduz 9490 Mill Road 4".
                may_be_postcode = is_long and (not is_beside or bool(before.strip()))
                forms[form] = min(forms.get(form, (True, True)), (not is_beside, may_be_postcode))

    number = min(forms, key=forms.__getitem__, default="")
    return expected if Counter(to_terms(number)) < Counter(to_terms(expected)) <= available else number


def _is_too_short_for_postcode(number: str, area: Collection[str]) -> bool:
    """Return whether an area has longer postcodes, none of which is this number with or without leading zeros."""
    postcodes = [term for term in area if term.isdigit()]
    is_shorter = any(len(number) < len(postcode) for postcode in postcodes)
    return is_shorter and all(postcode.lstrip("0") != number for postcode in postcodes)


def split_doors(number: str) -> list[str]:
    """Split a number such as 46/3/12 into the house, staircase and door."""
    return [part.strip() for part in _DOOR.split(number)]


def split_rest(
    text: str, number: str, unknown: Collection[str], city_ends: Collection[str], postcodes: Collection[str]
) -> tuple[str, str]:
    """Split free text into the address and any extra words, such as a name or a hint for the courier.

    Words that may be part of the street or city name stay in the address, as in "Old Mill Road" or "New York".

    Args:
        text: An address.
        number: The house number, as written.
        unknown: The terms that match nothing on the map.
        city_ends: The last term of each city and district name.
        postcodes: The postcodes that are on the map, which always stay in the address.
    """
    number_terms = to_terms(number)
    kept = []
    notes = []
    has_street = False
    for part in text.split(","):
        terms = to_terms(part)
        is_street = not has_street and set(number_terms) <= set(terms)
        has_street |= is_street
        if set(terms).isdisjoint(unknown):
            kept.append(part)
            continue

        words = part.split()
        ends = {*city_ends, *postcodes, number_terms[-1]} if has_street else set()
        span = _find_address_words(words, number_terms[0] if is_street else "", unknown, postcodes, ends)
        address = " ".join(words[span])
        if is_street or not set(terms).isdisjoint(postcodes) or set(to_terms(address)).isdisjoint(unknown):
            kept.append(address)
            notes += [" ".join(words[: span.start]), " ".join(words[span.stop :])]
        else:
            notes.append(part.strip())

    return ", ".join(kept), ", ".join(filter(to_terms, notes))


def _find_address_words(
    words: list[str], number: str, unknown: Collection[str], postcodes: Collection[str], ends: Collection[str]
) -> slice:
    """Return the slice of a comma-delimited segment's words that belongs to the address.

    Args:
        words: The words, as written.
        number: The house number's first term, if it is in this segment.
        unknown: The terms that match nothing on the map.
        postcodes: The postcodes that are on the map.
        ends: The terms after which a note can start.
    """
    terms = [[term for term in to_terms(word) if term not in FILLERS] for word in words]
    number_index = next((index for index, word in enumerate(terms) if number in word), 0)
    strange = [index for index, word in enumerate(terms) if word and all(term in unknown for term in word)]
    name_end = max((index for index in strange if index < number_index), default=-1)
    known = [index for index, word in enumerate(terms) if word and index > name_end and index not in strange]
    if not known:
        return slice(0, len(words))

    # One word before a street may be part of its name, but two capitalised words are a person's or company's name.
    first = terms[known[0]][0]
    is_name = bool(number) and sum(word[0].isupper() for word in words[: known[0]]) > 1
    start = known[0] if is_name or first == number or first in postcodes else 0

    end = known[-1] + 1
    is_flat = known[0] == 0 and first == number and any(map(extract_digits, words[end : end + 1]))  # 12 Mill Rd 4B
    return slice(start, end if is_flat or terms[end - 1][-1] in ends else len(words))


def parse_city(area: str) -> str:
    """Return the city at the end of an area, without its postcode."""
    last_part = area.rpartition(", ")[2]
    return join_words([term for term in to_terms(last_part) if term.isalpha()])


def expand_house_range(number: str) -> list[str]:
    """Expand a house number range in ascending order. For example, 10-14 is three houses on one side of a street."""
    if match := _RANGE.fullmatch(number):
        first = int(match[1])
        last = int(match[2])
        if first < last:
            step = 1 if (last - first) % 2 else 2
            return [str(house) for house in range(first, last + 1, step)]

    return [" ".join(to_terms(number))]


def split_country(terms: list[str]) -> tuple[list[str], str]:
    """Split off a trailing country name, and return the remaining terms and its ISO code (empty if there is none)."""
    for start in range(max(len(terms) - MAX_COUNTRY_WORDS, 0), len(terms)):
        if code := find_country_code(terms[start:]):
            return terms[:start], code
    return terms, ""


def find_country_code(terms: list[str]) -> str:
    """Return the ISO code for a country name or code, or an empty string if it is not recognised."""
    return _load_country_codes().get(join_words(terms), "")


@cache
def _load_country_codes() -> dict[str, str]:
    codes = {}
    for language in LANGUAGES:
        for code, name in Locale(language).territories.items():
            if code.isalpha():
                codes[join_words(to_terms(name))] = code
                codes[join_words(to_terms(code))] = code

    aliases = {"usa": "US", "principatdandorra": "AD"} | dict.fromkeys(("uk", "england", "scotland", "wales"), "GB")
    return codes | aliases

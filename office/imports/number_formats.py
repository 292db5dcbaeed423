"""Format an XLSX cell value using the cell's number format (ECMA-376, part 1, 18.8.31).

In a spreadsheet application, separators and date order depend on the user's locale. This module always uses a decimal
point, no thousands separator and ISO 8601 dates.
"""

import re
from datetime import date, datetime, time, timedelta
from decimal import ROUND_HALF_UP, Decimal

_TOKEN = re.compile(r'"[^"]*"|\[[^]]*]|[\\_*].|general|.', re.IGNORECASE)
_SECTION = re.compile(r'((?:"[^"]*"|\\.|[^;"\\])*);')
_DIGITS = ("0", "#", "?")
# Unsupported format codes: conditions, exponents, fractions, scaling by thousands, and a second decimal point.
_UNSUPPORTED = re.compile(r"\[[<>=]|[eE][+-]|\?/|[0#?],(?![0#?])|\..*\.")


def format_cell_value(value: object, number_format: str = "General") -> str | None:
    """Format a cell value as a string, or return None if its number format is not supported."""
    match value:
        case bool() | str():
            return str(value).strip()
        case int() | float():
            return _format_number(Decimal(f"{value:.15g}" if isinstance(value, float) else value), number_format)
        case timedelta():  # the format [h]:mm
            hours, minutes = divmod(value // timedelta(minutes=1), 60)
            return f"{hours:02}:{minutes:02}"
        case time():
            return f"{value:%H:%M}" if "h" in number_format.lower() else None
        case datetime() if value.time() != time() and "h" in number_format.lower():
            return f"{value:%Y-%m-%d %H:%M}"
    return f"{value:%Y-%m-%d}" if isinstance(value, date) else ""


def _format_number(value: Decimal, number_format: str) -> str | None:
    # The sections are for positive numbers, negative numbers and zero. Red or brackets become a minus sign.
    sections = _SECTION.findall(f"{number_format or 'General'};")
    section = sections[2] if value == 0 and len(sections) > 2 else sections[0]
    tokens = _TOKEN.findall(section)
    # Drop literal text and padding. The first two characters of a bracketed code, "[<", identify a condition.
    codes = "".join(token[:2] for token in tokens if token[0] not in '"\\_*')
    if len(number_format) > 255 or _UNSUPPORTED.search(codes):  # Excel has the same limit
        return None

    point_index = [*tokens, "."].index(".")
    slots = [index for index, token in enumerate(tokens) if token in _DIGITS]
    whole_slots = [index for index in slots if index < point_index]
    fraction_slots = [index for index in slots if index > point_index]

    magnitude = abs(value) * 100 ** tokens.count("%")
    decimals = len(fraction_slots)
    rounded = magnitude.scaleb(decimals).to_integral_value(ROUND_HALF_UP).scaleb(-decimals)
    whole, _, fraction = f"{rounded:f}".partition(".")
    whole = whole.lstrip("0")
    fraction = fraction.rstrip("0")

    texts = [_format_token(token, magnitude) for token in tokens]
    for index in reversed(whole_slots):
        # The leftmost slot takes all remaining digits.
        cut = 0 if index == whole_slots[0] else -1
        texts[index] = whole[cut:] or texts[index]
        whole = whole[:cut]

    for index, digit in zip(fraction_slots, fraction, strict=False):
        texts[index] = digit
    if fraction_slots:
        has_fraction = any(texts[index] for index in fraction_slots)
        texts[point_index] = f"{whole}." if has_fraction else whole

    sign = "-" if value < 0 else ""
    return sign + "".join(texts).strip()


def _format_token(token: str, magnitude: Decimal) -> str:
    """Return a format token's default output, which is used unless a digit replaces it."""
    if token.lower() in ("general", "@"):
        return f"{magnitude:.7f}".rstrip("0").rstrip(".")
    if token.startswith("[$"):  # a currency symbol and locale, such as [$€-407]
        return token[2:-1].partition("-")[0]
    if token[0] in "[_*#?,":
        return ""
    return token.strip('"').removeprefix("\\")

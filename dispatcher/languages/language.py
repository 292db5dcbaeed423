"""Translation catalogues (.po files), locale formats from the Unicode CLDR, and language negotiation."""

import datetime as dt
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import cache, partial
from gettext import GNUTranslations, NullTranslations
from io import BytesIO
from pathlib import Path

from babel import Locale
from babel.dates import format_date
from babel.messages import Catalog
from babel.messages.mofile import write_mo
from babel.messages.pofile import read_po
from babel.numbers import format_currency, format_decimal, format_percent, parse_pattern
from babel.units import format_unit

from dispatcher.core.formatting import format_exact_duration
from dispatcher.core.money import get_currency_digits

# ISO 639-1 codes. Messages are written in the first language and translated into the others.
CODES = ("en", "fr", "de")
# Only this many characters of an Accept-Language header are parsed. Browsers send far fewer.
_MAX_HEADER_LENGTH = 256
# Matches one Accept-Language entry, such as "fr-ch;q=0.9", and captures the language and its weight.
_PREFERENCE = re.compile(r"\s*([a-z]+)(?:[-_.@][\w.@-]*)?\s*(?:;\s*q=([01](?:\.\d{0,3})?)\s*)?", re.ASCII)


# --- Translation and formatting


def N_(message: str) -> str:
    """Mark a message for extraction by ``make messages`` and return it unchanged. ``gettext`` translates it later."""
    return message


@dataclass(frozen=True, slots=True)
class Language:
    """One language's translations and formats. Messages are English strings with placeholders such as ``{amount}``.

    Attributes:
        code: One of CODES.
        translations: The translated messages, loaded from a Catalogue.
        time_zone: The time zone used to format market times. None unless set with ``in_zone``.
    """

    code: str
    translations: NullTranslations = field(default_factory=NullTranslations, repr=False)
    time_zone: dt.tzinfo | None = field(default=None, compare=False)

    def in_zone(self, zone: dt.tzinfo) -> Language:
        """Return a copy of this language that formats market times in the given time zone."""
        return replace(self, time_zone=zone)

    def gettext(self, message: str, /, **values: object) -> str:
        """Translate a message and fill in its placeholders. Untranslated messages fall back to English."""
        return _fill_placeholders(self.translations.gettext(message) if message else "", values)

    def pgettext(self, context: str, message: str, /, **values: object) -> str:
        """Translate an ambiguous message, using ``context`` to select its meaning."""
        return _fill_placeholders(self.translations.pgettext(context, message), values)

    def ngettext(self, singular: str, plural: str, count: int, /, **values: object) -> str:
        """Translate a message using the plural form for ``count``, which also fills the ``{count}`` placeholder."""
        return _fill_placeholders(
            self.translations.ngettext(singular, plural, count), {"count": self.number(count)} | values
        )

    def number(self, value: float | Decimal, digits: int = 0) -> str:
        """Format a number with ``digits`` decimal places: "1,234.5", "1.234,5"."""
        return format_decimal(value, f"#,##{_build_decimal_pattern(digits)}", self.code)

    def percent(self, share: float | Decimal, digits: int = 0) -> str:
        """Format a fraction as a percentage, where 1 is 100 %: "12.5%", "12,5 %"."""
        pattern = Locale.parse(self.code).percent_formats[None].pattern
        return format_percent(share, pattern.replace("0", _build_decimal_pattern(digits)), self.code)

    def money(self, amount: Decimal, currency_code: str, digits: int | None = None) -> str:
        """Format an amount in major units: "€12.40", "12,40 €". ``digits`` defaults to the currency's precision."""
        if digits is None:
            digits = get_currency_digits(currency_code)
        format_amount = _build_money_formatter(self.code, currency_code, digits)
        return format_amount(amount)

    def date(self, day: dt.date, form: str = "medium") -> str:
        """Format a date: "Jan 5, 2027", "05.01.2027". ``form`` is short, medium, long or a pattern such as "EEEE"."""
        return format_date(day, form, self.code)

    def moment(self, time: dt.datetime) -> str:
        """Format a date and time to the minute, without converting its time zone: "5 janv. 2027 21:38"."""
        return f"{self.date(time.date())} {time:%H:%M}"

    def duration(self, seconds: float) -> str:
        """Format a duration in its two largest units: "2 h 5 min", "4 Min. 10 Sek."."""
        whole_seconds = round(abs(seconds))
        if whole_seconds >= 3600:
            whole_seconds = (whole_seconds + 30) // 60 * 60  # round to whole minutes

        sign = "−" if seconds < 0 and whole_seconds else ""
        if self.code == ENGLISH.code:
            # CLDR uses "hr" and "sec", whereas this project uses "h" and "s".
            return sign + format_exact_duration(whole_seconds)

        counts = {"hour": whole_seconds // 3600, "minute": whole_seconds // 60 % 60, "second": whole_seconds % 60}
        units = [unit for unit, count in counts.items() if count] or ["second"]
        parts = [format_unit(counts[unit], f"duration-{unit}", "short", locale=self.code) for unit in units]
        return sign + " ".join(parts)


ENGLISH = Language("en")


@cache
def _build_money_formatter(code: str, currency_code: str, digits: int) -> Callable[[Decimal], str]:
    """Build a money formatter. It is cached because looking up the pattern is slower than formatting an amount."""
    locale = Locale.parse(code)
    pattern = parse_pattern(locale.currency_formats["standard"].pattern.replace("0.00", _build_decimal_pattern(digits)))
    return partial(format_currency, currency=currency_code, format=pattern, locale=locale, currency_digits=False)


def _fill_placeholders(text: str, values: dict[str, object]) -> str:
    return text.format_map(values) if values else text


def _build_decimal_pattern(digits: int) -> str:
    return f"0.{'0' * digits}" if digits else "0"


# --- Choosing a language


def choose_language_code(preferences: str) -> str:
    """Return the best match in CODES for an Accept-Language header (RFC 9110) or a locale such as ``fr_FR.UTF-8``.

    Fall back to "en" if nothing matches. Malformed entries are ignored.
    """
    best_code = CODES[0]
    best_weight = 0.0
    for part in preferences[:_MAX_HEADER_LENGTH].lower().split(","):
        match = _PREFERENCE.fullmatch(part)
        if match is None:
            continue

        code = match[1]
        weight = float(match[2] or 1)
        if code in CODES and weight > best_weight:
            best_code = code
            best_weight = weight

    return best_code


# --- Translation catalogues


@dataclass(frozen=True, slots=True)
class Catalogue:
    """A directory containing ``sources.toml``, ``fr.po`` and ``de.po``."""

    folder: Path

    def language(self, code: str) -> Language:
        """Return the Language for a code. Translations are loaded once and cached.

        Raises:
            ValueError: The code is not one of CODES.
        """
        if code not in CODES:
            raise ValueError(f"language must be one of {', '.join(CODES)}, not {code!r}")
        return ENGLISH if code == ENGLISH.code else _load_language(self, code)

    def path(self, code: str) -> Path:
        return self.folder / f"{code}.po"

    def read(self, code: str) -> Catalog:
        """Parse a language's .po file."""
        with self.path(code).open("rb") as file:
            return read_po(file, locale=code, abort_invalid=True)


@cache
def _load_language(catalogue: Catalogue, code: str) -> Language:
    compiled = BytesIO()
    write_mo(compiled, catalogue.read(code))
    return Language(code, GNUTranslations(BytesIO(compiled.getvalue())))

"""One language: its translations, and its formats from the Unicode CLDR."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cache, partial
from gettext import NullTranslations

from babel import Locale
from babel.dates import format_date
from babel.numbers import format_currency, format_decimal, format_percent, parse_pattern
from babel.units import format_unit

from dispatcher.currencies import digits_of
from dispatcher.formatting import exact_duration_text


def N_(message: str) -> str:
    """Mark a message of a table for ``make messages``, and return it. Translate it later with ``gettext``."""
    return message


@dataclass(frozen=True, slots=True)
class Language:
    """Get one from a Catalogue. A message is English text with placeholders such as ``{amount}``."""

    code: str
    translations: NullTranslations = field(default_factory=NullTranslations, repr=False)

    def gettext(self, message: str, /, **values: object) -> str:
        """Return the translation of a message with its values. A message without a translation stays English."""
        return _filled(self.translations.gettext(message) if message else "", values)

    def pgettext(self, context: str, message: str, /, **values: object) -> str:
        """Translate a message that has several meanings. ``context`` names the meaning."""
        return _filled(self.translations.pgettext(context, message), values)

    def ngettext(self, singular: str, plural: str, count: int, /, **values: object) -> str:
        """Translate a message in the form that fits ``count``, which also fills the placeholder ``{count}``."""
        return _filled(self.translations.ngettext(singular, plural, count), {"count": self.number(count)} | values)

    def number(self, value: float | Decimal, digits: int = 0) -> str:
        """Format a number with ``digits`` decimal places: "1,234.5", "1.234,5"."""
        return format_decimal(value, f"#,##{_places(digits)}", self.code)

    def percent(self, share: float | Decimal, digits: int = 0) -> str:
        """Format a share, where 1 is all: "12.5%", "12,5 %"."""
        pattern = Locale.parse(self.code).percent_formats[None].pattern
        return format_percent(share, pattern.replace("0", _places(digits)), self.code)

    def money(self, amount: Decimal, currency_code: str, digits: int | None = None) -> str:
        """Format an amount in whole units: "€12.40", "12,40 €". ``digits``: by default those of the currency."""
        return _money_format(self.code, currency_code, digits_of(currency_code) if digits is None else digits)(amount)

    def date(self, day: dt.date, form: str = "medium") -> str:
        """Format a date: "Jan 5, 2027", "05.01.2027". ``form``: short, medium, long, or a pattern such as "EEEE"."""
        return format_date(day, form, self.code)

    def moment(self, time: dt.datetime) -> str:
        """Format a date with hours and minutes, in the time zone that it has: "5 janv. 2027 21:38"."""
        return f"{self.date(time.date())} {time:%H:%M}"

    def duration(self, seconds: float) -> str:
        """Format a duration in its two largest units: "2 h 5 min", "4 Min. 10 Sek."."""
        whole = round(abs(seconds))
        if whole >= 3600:
            whole = (whole + 30) // 60 * 60
        sign = "−" if seconds < 0 and whole else ""
        if self.code == ENGLISH.code:
            return sign + exact_duration_text(whole)  # CLDR has "hr" and "sec"; the project writes "h" and "s".
        counts = {"hour": whole // 3600, "minute": whole // 60 % 60, "second": whole % 60}
        shown = {unit: count for unit, count in counts.items() if count} or {"second": 0}
        return sign + " ".join(
            format_unit(count, f"duration-{unit}", "short", locale=self.code) for unit, count in shown.items()
        )


ENGLISH = Language("en")


@cache
def _money_format(code: str, currency_code: str, digits: int) -> Callable[[Decimal], str]:
    """Return a function that formats amounts. Finding the pattern takes longer than formatting one."""
    locale = Locale.parse(code)
    pattern = parse_pattern(locale.currency_formats["standard"].pattern.replace("0.00", _places(digits)))
    return partial(format_currency, currency=currency_code, format=pattern, locale=locale, currency_digits=False)


def _filled(text: str, values: dict[str, object]) -> str:
    return text.format_map(values) if values else text


def _places(digits: int) -> str:
    return f"0.{'0' * digits}" if digits else "0"

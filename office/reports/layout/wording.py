"""Format numbers, durations and amounts in a document's language and currency."""

from decimal import Decimal

from dispatcher.core.money import get_currency_digits
from dispatcher.languages import Language
from dispatcher.measures.units import UNKNOWN as UNKNOWN

_MAX_NAME_LENGTH = 120


class Wording:
    """Formats optional values, rendering None as a dash. Amounts are in minor units of ``currency``."""

    def __init__(self, language: Language, currency: str) -> None:
        self.language = language
        self.gettext = self.language.gettext
        self.date = self.language.date
        self.currency = currency

    def number(self, value: float | None, digits: int = 0) -> str:
        """Format a number."""
        return UNKNOWN if value is None else self.language.number(value, digits)

    def percent(self, share: float | None, digits: int = 0) -> str:
        """Format a share as a percentage, where 1 is 100 %."""
        return UNKNOWN if share is None else self.language.percent(share, digits)

    def seconds(self, seconds: float | None) -> str:
        """Format a duration given in seconds."""
        return UNKNOWN if seconds is None else self.language.duration(seconds)

    def hours(self, hours: float | None) -> str:
        """Format a duration given in hours."""
        return self.seconds(None if hours is None else hours * 3600)

    def money(self, minor: float | None) -> str:
        """Format an amount given in minor units."""
        if minor is None:
            return UNKNOWN

        amount = Decimal(round(minor)).scaleb(-get_currency_digits(self.currency))
        return self.language.money(amount, self.currency)


def to_printable(name: str) -> str:
    """Strip control characters from a name in a policy file, and truncate it if it is too long."""
    text = "".join(filter(str.isprintable, name))
    return text if len(text) <= _MAX_NAME_LENGTH else text[:_MAX_NAME_LENGTH] + "…"

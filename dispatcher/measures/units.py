"""Units, labels and display formatting for measure values."""

from collections.abc import Mapping
from decimal import Decimal
from enum import StrEnum
from typing import NamedTuple

from dispatcher.core.money import get_currency_digits
from dispatcher.languages import ENGLISH, Language

UNKNOWN = "–"


class Unit(StrEnum):
    """The unit of a measure's value. The enum values are the names used in JSON, Parquet and the API."""

    COUNT = "count"
    NUMBER = "number"  # a plain number, such as an index, that is explained by its label
    SHARE = "ratio"  # 1 means 100 %
    FACTOR = "factor"  # 2 means twice as much
    SECONDS = "s"
    MONEY = "minor units"
    MONEY_AN_HOUR = "minor units an hour"
    STARS = "stars"


class Part(NamedTuple):
    """The label and unit for one of a measure's values. The label is empty if the measure's name is enough."""

    label: str
    unit: Unit


# Maps each value's key to its label, or to a Part if its unit differs from the measure's.
Parts = Mapping[str, str | Part]

# The key for a courier's all-time value in a measure that otherwise covers the current week.
SINCE_THE_START = "since the start"
# Keys that any measure can use without declaring them.
COMMON_PARTS: Parts = {
    "all": "",
    "count": Part("number", Unit.COUNT),
    "mean": "mean",
    "p10": "10th percentile",
    "p50": "median",
    "p90": "90th percentile",
    "this week": "this week",
    SINCE_THE_START: "all time",
}


def label_plainly(*keys: str) -> dict[str, str]:
    """Derive labels from self-explanatory keys, such as "timed_out", by replacing underscores with spaces."""
    return {key: key.replace("_", " ") for key in keys}


def format_value(value: float | None, unit: str, currency: str, language: Language = ENGLISH) -> str:
    """Format a value for display, such as "56.0%", "4 min 10 s" or "$18.00/h".

    Args:
        value: The value to format. None is shown as a dash.
        unit: A Unit. Values with an unrecognised unit are formatted as plain numbers.
        currency: The ISO 4217 currency code, used for amounts of money.
        language: The reader's language.
    """
    if value is None:
        return UNKNOWN

    match unit:
        case Unit.SHARE:
            return language.percent(value, 2 if 0 < abs(value) < 0.01 else 1)
        case Unit.SECONDS if 0 < abs(value) < 10 and value % 1:
            return f"{language.number(value, 1)} s"
        case Unit.SECONDS:
            return language.duration(value)
        case Unit.MONEY | Unit.MONEY_AN_HOUR:
            amount = language.money(Decimal(round(value)).scaleb(-get_currency_digits(currency)), currency)
            return amount if unit == Unit.MONEY else f"{amount}/h"
        case Unit.FACTOR:
            return f"{language.number(value, 2)}×"
        case Unit.STARS:
            return f"{language.number(value, 2)} ★"
        case Unit.NUMBER if abs(value) < 10:
            return language.number(value, 3 if abs(value) < 1 else 2)
        case _:
            return language.number(value, 1 if value % 1 else 0)


def format_change(change: float | None, unit: str, currency: str) -> str:
    """Format a signed difference in English. Differences between shares are shown in percentage points."""
    if change is None:
        return UNKNOWN

    size = format_value(abs(change), unit, currency).replace("%", " pt")
    if not change:
        return size
    return f"+{size}" if change > 0 else f"-{size}"

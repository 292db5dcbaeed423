"""Localise numbers, amounts, distances, times and enum values.

A quantity is shown with exactly the same digits in every language.
"""

from decimal import Decimal
from functools import lru_cache

from dispatcher.core import money
from dispatcher.core.formatting import format_choice, format_moment
from dispatcher.languages import ENGLISH, N_, Language
from gig.v1 import pb

# A format spec that drops trailing zeros but does not round numbers with up to three decimal places.
ALL_DIGITS = ".15g"


# --- Quantities


def format_number(value: float, language: Language, form: str = "g") -> str:
    """Format a number using the format spec ``form`` and the language's separators: "4.72", "4,72"."""
    if language.code == ENGLISH.code:
        return format(value, form)

    digits = Decimal(format(value, form))
    return language.number(digits, _count_decimal_places(digits))


def format_percent(value: float, language: Language) -> str:
    """Format a percentage, where 100 is 100 %: "12.5 %", "12,5 %"."""
    if language.code == ENGLISH.code:
        return f"{value:g} %"

    digits = Decimal(f"{value:g}")
    return language.percent(digits / 100, _count_decimal_places(digits))


def format_amount(minor_units: int, currency_code: str, language: Language) -> str:
    """Format an amount of money: "€1,240.50", "1.240,50 €"."""
    return format_rate(1000 * minor_units, currency_code, language)


@lru_cache(maxsize=4096)  # the same rates recur across pay lines
def format_rate(thousandths: int, currency_code: str, language: Language) -> str:
    """Format a rate given in thousandths of a minor unit, adding extra decimal places only if needed: "$0.583"."""
    if language.code == ENGLISH.code:
        return money.format_rate(thousandths, currency_code)

    units = Decimal(thousandths) / 1000 / money.get_minor_units_per_unit(currency_code)
    places = max(_count_decimal_places(units.normalize()), money.get_currency_digits(currency_code))
    return language.money(units, currency_code, places)


def format_exact_km(metres: int, language: Language) -> str:
    """Format metres as kilometres without rounding: "4.72 km". Unit symbols are not translated."""
    return f"{format_number(metres / 1000, language, ALL_DIGITS)} km"


def format_distance(metres: float, language: Language) -> str:
    """Format a distance given in metres, rounded for display: "300 m", "4.7 km"."""
    if metres >= 1000:
        return f"{format_number(metres / 1000, language, '.1f')} km"
    return f"{metres:.0f} m"


def _count_decimal_places(digits: Decimal) -> int:
    return len(f"{digits:f}".partition(".")[2])


def format_market_time(time_us: int, language: Language) -> str:
    """Format a market time as a date and time in the language's time zone."""
    assert language.time_zone is not None, "call Language.in_zone before formatting a market time"
    if language == ENGLISH:
        return format_moment(time_us, language.time_zone)
    return format_moment(time_us, language.time_zone, lambda local: f"{language.moment(local)}:{local:%S}")


# --- Enum values


def get_line_name(kind: int) -> str:
    """Return the hyphenated English name of a price line kind."""
    return format_choice(pb.PriceLineKind, kind).replace(" ", "-")


def get_level_name(level: int) -> str:
    """Return the English name of a standing level."""
    name = format_choice(pb.StandingLevel, level)
    return f"{name} standing" if level == pb.STANDING_LEVEL_GOOD else name


_ESTIMATES = {
    pb.TRIP_SOURCE_TABLE: N_("This trip was estimated from typical travel times, not from an actual route."),
    pb.TRIP_SOURCE_STRAIGHT_LINE: N_(
        "This trip was estimated from the straight-line distance, not from an actual route."
    ),
    pb.TRIP_SOURCE_OFF_MAP: N_(
        "Part of this trip is outside the map, so that part was estimated from the straight-line distance."
    ),
}


def describe_trip_estimate(source: pb.TripSource.ValueType, language: Language = ENGLISH) -> str:
    """Return a note that a trip was estimated rather than routed, or an empty string if no note is needed."""
    return language.gettext(_ESTIMATES[source]) if source in _ESTIMATES else ""

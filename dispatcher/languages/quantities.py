"""Write the market's quantities and the values of its enums in a language.

A quantity keeps exactly the digits that it has in English.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from decimal import Decimal
from functools import lru_cache

from dispatcher.core import money
from dispatcher.core.formatting import choice_text, moment_text
from dispatcher.languages import ENGLISH, Language
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb
from matching.filters.registry import FILTERS

_CURRENCIES = {symbol: code for code, symbol in money.SYMBOLS.items()}
_SYMBOL = "|".join([*map(re.escape, _CURRENCIES), "[A-Z]{3}"])
_DIGITS = r"\d+(?:,\d{3})*(?:\.\d+)?"
_NUMBER = re.compile(rf"(-?)({_SYMBOL})?({_DIGITS})( ?%)?")
# Matches what core.money and core.formatting write: "-$1,240.50", "4.72 km", "4 min 10 s", "12.5 %".
QUANTITY = rf"-?(?:{_SYMBOL})?{_DIGITS}(?: (?:%|km|h|min|s|\d+))*"


# --- Quantities


def quantity(english: str, language: Language) -> str:
    """Return a quantity in a language: "€1,240.50" becomes "1.240,50 €". Symbols of units are international."""
    return english if language == ENGLISH else _converted(english, language)


def amount(minor_units: int, currency_code: str, language: Language) -> str:
    """Format an amount of money."""
    return quantity(money.text(minor_units, currency_code), language)


def moment(time_us: int, language: Language) -> str:
    """Format the date and the time of day of a market time, in the language's time zone."""
    assert language.time_zone is not None, "a sentence with a time needs Language.in_zone"
    if language == ENGLISH:
        return moment_text(time_us, language.time_zone)
    return moment_text(time_us, language.time_zone, lambda local: f"{language.moment(local)}:{local:%S}")


@lru_cache(maxsize=4096)  # rates repeat in each pay line
def _converted(english: str, language: Language) -> str:
    def convert(found: re.Match[str]) -> str:
        sign, symbol, digits, percent = found.groups()
        value, places = Decimal(sign + digits.replace(",", "")), len(digits.partition(".")[2])
        if symbol:
            return language.money(value, _CURRENCIES.get(symbol, symbol), places)
        return language.percent(value / 100, places) if percent else language.number(value, places)

    return _NUMBER.sub(convert, english)


# --- Values of enums


def line_name(kind: int) -> str:
    """Return the English name of a kind of price line, as one word."""
    return choice_text(types_pb.PriceLineKind, kind).replace(" ", "-")


def level_name(level: int) -> str:
    """Return the English name of a level of standing."""
    name = choice_text(policy_pb.StandingLevel, level)
    return f"{name} standing" if level == policy_pb.STANDING_LEVEL_GOOD else name


# The enums whose values stand in sentences.
_ENUMS = (
    *(job_pb.Fault, job_pb.ExpenseKind, job_pb.ProofKind, types_pb.JobKind, types_pb.VehicleType),
    *(courier_pb.NudgeOutcome, transparency_pb.ReviewKind, transparency_pb.ReviewOutcome),
)
_ROLES = ("client", "courier", "vendor", "reviewer", "operator", "researcher", "representative")


def extract(*_arguments: object, **_options: object) -> Iterator[tuple[int, str | None, object, list[str]]]:
    """Yield the values of enums, the filters and the roles, for ``make messages``, as an extractor of Babel does."""
    words = [line_name(kind) for kind in types_pb.PriceLineKind.values() if kind]
    words += [level_name(level) for level in policy_pb.StandingLevel.values() if level]
    words += [choice_text(enum, number) for enum in _ENUMS for number in enum.values() if number]
    words += [kind.why_job_waits for kind in FILTERS.values()]
    yield from ((0, None, word, []) for word in words)
    yield from ((0, "pgettext", ("role", role), []) for role in _ROLES)

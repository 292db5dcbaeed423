"""One table gives the digits of each currency, and the terminal uses it."""

import unicodedata
from decimal import Decimal

import pytest
from babel.core import get_global
from babel.numbers import format_currency, get_currency_precision, get_currency_symbol
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core import money
from dispatcher.core.money import DIGITS, WITHDRAWN, get_currency_digits
from dispatcher.pricing.tariffs import MAX_SUM
from tests.support.amounts import number

CODES = st.sampled_from(sorted(DIGITS)) | st.text("ABCDEFGHIJKLMNOPQRSTUVWXYZ", min_size=3, max_size=3)
# For these, CLDR (used by Babel and browsers) gives the digits of cash, and ISO 4217 those of accounts.
OF_CASH = frozenset(
    ["AFN", "ALL", "COP", "HUF", "IDR", "IQD", "IRR", "KPW", "LAK", "LBP", "MGA", "MMK", "SOS", "SYP", "YER"]
)


def test_the_table_agrees_with_cldr_except_for_cash_digits() -> None:
    for code in sorted(DIGITS.keys() - OF_CASH):
        assert DIGITS[code] == get_currency_precision(code), code


def test_withdrawn_currencies_are_in_cldr_and_no_longer_in_the_table() -> None:
    assert not WITHDRAWN & DIGITS.keys()
    assert set(get_global("all_currencies")) >= WITHDRAWN


@pytest.mark.parametrize(
    ("code", "digits"), [("HUF", 2), ("IDR", 2), ("COP", 2), ("JPY", 0), ("KWD", 3), ("IQD", 3), ("CLF", 4), ("LBP", 2)]
)
def test_digits_are_those_of_iso_4217(code: str, digits: int) -> None:
    assert get_currency_digits(code) == digits


@pytest.mark.parametrize("minor_units", [-123_456_789, 0, 7])
def test_an_amount_is_written_as_cldr_does_for_english(minor_units: int) -> None:
    for code, digits in DIGITS.items():
        # Babel lacks CLDR's currencySpacing: a no-break space follows a character that is no symbol.
        is_symbol = unicodedata.category(get_currency_symbol(code, "en_US")[-1]).startswith("S")
        pattern = ("¤" if is_symbol else "¤\xa0") + "#,##0." + "0" * digits
        amount = Decimal(minor_units).scaleb(-digits)
        expected = format_currency(amount, code, pattern.rstrip("."), locale="en_US", currency_digits=False)
        assert money.format_money(minor_units, code) == expected, code


@given(CODES, st.integers(-MAX_SUM, MAX_SUM))
def test_the_terminal_shows_amounts_exactly_with_the_digits_of_their_currency(code: str, amount: int) -> None:
    whole, _, fraction = number(money.format_money(amount, code)).partition(".")
    assert len(fraction) == get_currency_digits(code)
    assert int(whole + fraction) == amount

"""ISO 4217 currencies, and parsing and formatting money. Amounts are integers in minor units, such as cents."""

import re
from collections.abc import Mapping
from decimal import Decimal
from functools import lru_cache

# --- Currencies

# Used for codes that are not in the table, such as withdrawn currencies and test codes.
DEFAULT_DIGITS = 2
_CODES = {
    0: "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF",
    2: (
        "AED AFN ALL AMD AOA ARS AUD AWG AZN BAM BBD BDT BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD CDF CHE CHF CHW"
        " CNY COP COU CRC CUP CVE CZK DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GTQ GYD HKD HNL HTG HUF"
        " IDR ILS INR IRR JMD KES KGS KHR KPW KYD KZT LAK LBP LKR LRD LSL MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK"
        " MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD PAB PEN PGK PHP PKR PLN QAR RON RSD RUB SAR SBD SCR SDG SEK SGD SHP"
        " SLE SOS SRD SSP STN SVC SYP SZL THB TJS TMT TOP TRY TTD TWD TZS UAH USD USN UYU UZS VED VES WST XAD XCD XCG"
        " YER ZAR ZMW ZWG"
    ),
    3: "BHD IQD JOD KWD LYD OMR TND",
    4: "CLF UYW",
}
# Decimal places by currency code. Source: ISO 4217:2015, list one, as of 1 January 2026, for codes with a minor unit.
DIGITS: Mapping[str, int] = {code: digits for digits, codes in _CODES.items() for code in codes.split()}
# Currencies withdrawn since 2012, which may still appear in recorded data. All use DEFAULT_DIGITS.
# Source: ISO 4217, list three.
WITHDRAWN = frozenset(["ANG", "BGN", "CUC", "HRK", "LTL", "LVL", "MRO", "SLL", "STD", "VEF", "ZMK", "ZWL"])


def is_currency(code: str) -> bool:
    """Return whether a currency code is allowed in a policy file."""
    return code in DIGITS or code in WITHDRAWN


def get_currency_digits(currency_code: str) -> int:
    """Return a currency's number of decimal places: 2 for USD, 0 for JPY."""
    return DIGITS.get(currency_code, DEFAULT_DIGITS)


def get_minor_units_per_unit(currency_code: str) -> int:
    """Return the number of minor units per major unit: 100 for USD, 1 for JPY."""
    return int(10 ** get_currency_digits(currency_code))


# --- Formatting

# CLDR currency symbols for English. Other currencies are shown by their code.
SYMBOLS = {
    "AUD": "A$",
    "BRL": "R$",
    "CAD": "CA$",
    "CNY": "CN¥",
    "EUR": "€",
    "GBP": "£",
    "HKD": "HK$",
    "ILS": "₪",
    "INR": "₹",
    "JPY": "¥",
    "KRW": "₩",
    "MXN": "MX$",
    "NZD": "NZ$",
    "PHP": "₱",
    "TWD": "NT$",
    "USD": "$",
    "VND": "₫",
    "XAF": "FCFA",
    "XCD": "EC$",
    "XCG": "Cg.",
    "XOF": "F\u202fCFA",
    "XPF": "CFPF",
}
# Symbols that directly precede the number. After any other symbol, browsers insert a no-break space.
_SIGNS = "$¥€£₪₹₩₱₫"


@lru_cache(maxsize=4096)  # policies have few distinct rates
def format_money(minor_units: int, currency_code: str) -> str:
    """Format an amount in minor units: 1240 USD as "$12.40", 500 JPY as "¥500", 985 CHF as "CHF 9.85"."""
    digits = get_currency_digits(currency_code)
    units, rest = divmod(abs(minor_units), 10**digits)
    fraction = f".{rest:0{digits}d}" if digits else ""
    sign = "-" if minor_units < 0 else ""
    symbol = SYMBOLS.get(currency_code, currency_code)
    space = "" if symbol[-1:] in _SIGNS else "\u00a0"
    return f"{sign}{symbol}{space}{units:,}{fraction}"


def format_rate(thousandths: int, currency_code: str) -> str:
    """Format a rate in thousandths of a minor unit, with extra decimals only if needed: 58300 USD as "$0.583"."""
    units, rest = divmod(thousandths, 1000)
    if not rest:
        return format_money(units, currency_code)

    point = "" if get_currency_digits(currency_code) else "."
    extra_digits = f"{rest:03d}".rstrip("0")
    return f"{format_money(units, currency_code)}{point}{extra_digits}"


def format_decimal(number: int, digits: int) -> str:
    """Format an integer scaled by 10**digits as a plain number: with 2 digits, 650 gives "6.50"."""
    return f"{Decimal(number).scaleb(-digits):f}"


# --- Parsing


def parse_decimal(text: str, digits: int, minimum: int, maximum: int) -> int:
    """Parse a typed number into an integer scaled by 10**digits: with 2 digits, "6.50" and "6,50" give 650.

    Raises:
        ValueError: The number is out of range, or has too many decimals. So "1,200" is never read as 1.20.
    """
    decimals = f"([.,][0-9]{{1,{digits}}})?" if digits else ""
    if re.fullmatch(f"[0-9]{{1,12}}{decimals}", text):
        number = int(Decimal(text.replace(",", ".")).scaleb(digits))
        if minimum <= number <= maximum:
            return number

    max_decimals = f"at most {digits}" if digits else "no"
    raise ValueError(
        f"must be a number from {format_decimal(minimum, digits)} to {format_decimal(maximum, digits)}, "
        f"with {max_decimals} decimals and no thousands separator"
    )

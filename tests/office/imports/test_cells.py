"""A cell gives the value that its writer meant, or an error, and never a third thing."""

import re
from datetime import date, time
from decimal import Decimal
from zoneinfo import ZoneInfo

import phonenumbers
import pytest
from babel.dates import format_date, format_interval, format_time
from babel.numbers import format_currency, format_decimal
from hypothesis import given
from hypothesis import strategies as st

from office.imports import cells
from office.imports.cells import Moment, tidy

ZONES = {"en_GB": "Europe/London", "en_US": "America/Chicago", "fr_FR": "Europe/Paris", "de_DE": "Europe/Berlin"}
BERLIN = ZoneInfo("Europe/Berlin")
locales = st.sampled_from([*ZONES])
clocks = st.builds(time, st.integers(0, 23), st.sampled_from([0, 5, 30]))
CLOCK_FORMS = ["short", "HH:mm", "H:mm", "H'h'mm", "H 'h' mm", "H.mm 'Uhr'", "h:mma", "hh.mm a"]


@given(st.integers(0, 10**8), locales, st.sampled_from(["EUR", "USD", "CHF"]), st.sampled_from(["standard", "name"]))
def test_an_amount_is_read_in_each_language(cents, locale, currency, style) -> None:
    locale = locale[:2]
    amount = Decimal(cents) / 100
    assert cells.parse_amount(tidy(format_currency(amount, currency, locale=locale, format_type=style)), currency) == {
        cents
    }
    bare = cells.parse_amount(tidy(format_decimal(amount, locale=locale)), currency)
    assert cents in bare or not bare


@given(st.integers(1, 10**7), locales, st.sampled_from([("", 1000), (" kg", 1000), ("g", 1)]))
def test_the_meanings_of_a_weight_include_the_intended_one(grams, locale, unit) -> None:
    assert grams in cells.parse_weight(tidy(format_decimal(Decimal(grams) / unit[1], locale=locale) + unit[0]))


@given(st.dates(date(2026, 1, 1), date(2030, 1, 1)), locales, st.sampled_from(["short", "medium", "long", "full"]))
def test_a_date_is_read_as_its_country_writes_it(day, locale, form) -> None:
    assert cells.parse_moment(tidy(format_date(day, form, locale)), ZoneInfo(ZONES[locale])) == {Moment(day, None)}


@given(clocks, locales, st.sampled_from(CLOCK_FORMS))
def test_the_meanings_of_a_time_include_the_intended_one(clock, locale, form) -> None:
    assert clock in cells.parse_clock(tidy(format_time(clock, form, locale=locale)))


@given(clocks, st.integers(1, 11), locales, st.sampled_from(["Hm", "hm"]))
def test_the_meanings_of_a_window_include_the_intended_one(start, hours, locale, skeleton) -> None:
    end = start.replace(hour=(start.hour + hours) % 24)
    assert (start, end) in cells.parse_window(tidy(format_interval(start, end, skeleton, locale=locale)))


READERS = {
    **dict.fromkeys(["4€50", "1.200,50 €", "eur 12.50"], lambda text: cells.parse_amount(text, "EUR")),
    **dict.fromkeys(["2,5 kg", "500g"], cells.parse_weight),
    **dict.fromkeys(["6-8pm", "de 14h à 16h30", "22:00-01:00"], cells.parse_window),
    **dict.fromkeys(["05.01.2027 14:30", "5 janvier 2027"], lambda text: cells.parse_moment(text, BERLIN)),
    "12": cells.parse_count,
    "0351 123456": lambda text: cells.parse_phone(text, "DE"),
}


@given(st.sampled_from([*READERS]), st.sampled_from([*"?~*%$£<²½Ok&", " or ", "ca. "]), st.data())
def test_no_reader_overlooks_a_stray_sign(text, stray, data) -> None:
    at = data.draw(st.integers(0, len(text)))
    mutated = tidy(text[:at] + stray + text[at:])
    assert len(READERS[text](text)) == 1
    assert not READERS[text](mutated) or mutated == "500kg"


@pytest.mark.parametrize(
    ("text", "cents"),
    {
        "4€50": 450,
        "4 euros 50": 450,
        "12,- €": 1200,
        "1.200,-": 120_000,
        "1'200.50": 120_050,
        "- €": 0,
        **dict.fromkeys(["4 50", "4€5", "4'50", "1,200", "12.345", "-5", "(5)", "5-", "€5€", "1e3", "1,20,0", "€"]),
    }.items(),
)
def test_an_amount_by_hand_has_its_value_or_is_refused(text, cents) -> None:
    found = cells.parse_amount(text, "EUR")
    assert len(found) != 1 if cents is None else found == {cents}


@pytest.mark.parametrize(
    ("text", "hours"),
    {
        "6-8pm": (18, 20),
        "11-1pm": (11, 13),
        "9am-5": (9, 17),
        "9-5": (9, 17),
        "10-2am": (22, 2),
        "von 7 bis 9 uhr": (7, 9),
        "entre 6h et 8h": (6, 8),
        "18-24": (18, 0),
        "7-12": (7, 12),
        "12am-2pm": None,
        **dict.fromkeys(["2-4", "6-8", "5:30-7:30", "16:00-14:00", "10-12am", "14-14", "8-10-12", "13am-2pm"]),
    }.items(),
)
def test_a_window_by_hand_has_its_hours_or_is_refused(text, hours) -> None:
    found = cells.parse_window(text)
    assert len(found) != 1 if hours is None else found == {tuple(map(time, hours))}


@pytest.mark.parametrize("country", ["GB", "FR", "DE", "CH"])
@pytest.mark.parametrize("form", ["E164", "INTERNATIONAL", "NATIONAL"])
def test_a_phone_number_stays_as_written_and_is_refused_without_its_zero_or_plus(country, form) -> None:
    number = phonenumbers.example_number_for_type(country, phonenumbers.PhoneNumberType.MOBILE)
    text = phonenumbers.format_number(number, getattr(phonenumbers.PhoneNumberFormat, form))
    assert cells.parse_phone(text, country) == {text}
    assert not cells.parse_phone(re.sub(r"\D", "", text).lstrip("0"), country)
    assert not cells.parse_phone(f"{text}/{text}", country)

"""Formats of each language, and the choice of one."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest

from dispatcher.languages import Language, choose_language_code


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("en", "1,234.5|12.5%|€1,234.50|¥1,234|Jan 5, 2027 21:38|4 min 10 s|2 h|0 s"),
        ("fr", "1 234,5|12,5 %|1 234,50 €|1 234 JPY|5 janv. 2027 21:38|4 min 10 s|2 h|0 s"),
        ("de", "1.234,5|12,5 %|1.234,50 €|1.234 ¥|05.01.2027 21:38|4 Min. 10 Sek.|2 Std.|0 Sek."),
    ],
)
def test_each_language_has_its_own_formats(code: str, expected: str) -> None:
    language = Language(code)
    texts = [
        language.number(1234.5, 1),
        language.percent(0.125, 1),
        language.money(Decimal("1234.5"), "EUR"),
        language.money(Decimal(1234), "JPY"),
        language.moment(datetime(2027, 1, 5, 21, 38, tzinfo=UTC)),
        *(language.duration(seconds) for seconds in (250, 7190, 0)),
    ]
    assert " ".join("|".join(texts).split()) == expected


@pytest.mark.parametrize(
    ("preferences", "code"),
    [
        ("de-CH,de;q=0.9,en;q=0.8", "de"),
        ("es, en;q=0.2, FR;q=0.5", "fr"),
        ("fr, de", "fr"),
        ("fr_FR.UTF-8", "fr"),
        ("de;q=0", "en"),
        ("de;q=nan, frr, *", "en"),
        ("", "en"),
    ],
)
def test_the_most_preferred_known_language_is_chosen(preferences: str, code: str) -> None:
    assert choose_language_code(preferences) == code

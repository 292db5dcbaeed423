"""Values are written in the unit that their measure declares."""

import pytest

from dispatcher.measures.declaration import MEASURES
from dispatcher.measures.units import Unit, format_change, format_value


@pytest.mark.parametrize(
    ("slug", "key", "value", "text"),
    [
        ("hourly_earnings_online", "mean", -125, "-$1.25/h"),
        ("take_rate", "all", 0.56, "56.0%"),
        ("take_rate", "all", -1.5, "-150.0%"),
        ("take_rate", "all", None, "–"),
        ("earnings_fairness", "sd", 0.0004, "0.04%"),
        ("area_disparity", "wait", 1, "1.00×"),
        ("review_work", "seconds", 250, "4 min 10 s"),
        ("review_work", "pay", 250, "$2.50"),
        ("review_work", "answers", 2500, "2,500"),
        ("time_to_answer", "used mean", 4.26, "4.3 s"),
        ("ratings_given", "score", 4.8, "4.80 ★"),
        ("earnings_inequality", "gini", 0.1234, "0.123"),
    ],
)
def test_a_value_is_written_in_its_own_unit(slug: str, key: str, value: float | None, text: str) -> None:
    assert format_value(value, MEASURES[slug].describe(key).unit, "USD") == text


def test_a_change_has_its_sign_and_shares_change_by_points() -> None:
    assert format_change(0.014, Unit.SHARE, "JPY") == "+1.4 pt"
    assert format_change(-1200, Unit.MONEY, "JPY") == "-¥1,200"
    assert format_change(0, Unit.SECONDS, "JPY") == "0 s"

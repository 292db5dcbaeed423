"""The table of laws on minimum pay is consistent and documented."""

import re
from itertools import combinations
from pathlib import Path

from dispatcher.policy.statutes import statutes
from dispatcher.pricing.floors import AMOUNTS


def test_no_day_has_two_rates_and_each_verified_rate_has_a_source() -> None:
    for rates in (floor["rates"] for statute in statutes().values() for floor in statute.floors):
        assert all(
            one["first_day"] <= one.get("last_day", "9999") and ("source" in one or "verified" not in one)
            for one in rates
        )
        for one, later in combinations(rates, 2):
            if one.get("place") == later.get("place") and one.keys() & later.keys() & {*AMOUNTS}:
                assert one["last_day"] < later["first_day"]


def test_the_documentation_lists_every_law() -> None:
    page = (Path(__file__).parents[3] / "docs/concepts/pay.md").read_text("utf-8")
    section = page.partition("### Laws on minimum pay")[2].partition("\n## ")[0]
    assert re.findall(r"^\| `([\w-]+)` \|", section, re.MULTILINE) == list(statutes())

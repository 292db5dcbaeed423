"""The page about rights names only calls and tests that exist."""

import re
from pathlib import Path

import pytest

from services.calls.contract import METHODS

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/concepts/rights.md").read_text("utf-8")
ROWS = [
    [cell.strip() for cell in line.strip("|").split("|")]
    for line in PAGE.partition("## The Directive, article by article")[0].splitlines()
    if line.startswith("| ") and not line.startswith("| right")
]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row[0][:50])
def test_each_right_has_a_source_a_call_and_a_test(row: list[str]) -> None:
    right, source, calls, test = row
    assert right
    assert source
    assert "`" in calls
    path, _, name = test.partition("::")
    assert f"def {name}(" in (ROOT / path).read_text("utf-8")


def test_each_call_on_the_page_exists() -> None:
    assert set(re.findall(r"`(\w+/\w+)`", PAGE)) <= METHODS.keys()

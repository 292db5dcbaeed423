"""Every table of steps in this folder and in the manual gives exactly the amounts below it."""

from pathlib import Path

import pytest

from tests.support.money.day import Day
from tests.support.money.tables import read_cases, read_results

FOLDER = Path(__file__).parent
PATHS = [*sorted(FOLDER.glob("*.md")), FOLDER.parents[1] / "docs/concepts/pay.md"]
CASES = [pytest.param(case, id=f"{path.stem}: {case.title}") for path in PATHS for case in read_cases(path)]


@pytest.mark.parametrize("case", CASES)
def test_a_table_of_steps_gives_its_amounts(case) -> None:
    day = Day(case.rules, case.steps)

    assert read_results(day, case.columns) == case.expected
    day.check()


@pytest.mark.parametrize("path", PATHS, ids=lambda path: path.stem)
def test_no_table_of_steps_is_skipped(path) -> None:
    assert len(read_cases(path)) == path.read_text("utf-8").count("| step |") > 0

"""The dispatcher makes the same decisions as when they were recorded."""

from pathlib import Path

import pytest

from tests.load_tests import recorded_decisions
from tests.sizes import full_only

SMALL = "generated day, plain, fixed"


def test_every_replay_has_a_record() -> None:
    assert list(recorded_decisions.recorded()) == recorded_decisions.names()


@pytest.mark.parametrize("name", [SMALL, *full_only(*(name for name in recorded_decisions.names() if name != SMALL))])
def test_a_replay_makes_the_recorded_decisions(name: str, tmp_path: Path) -> None:
    now = recorded_decisions.digest(recorded_decisions.replay(name, tmp_path))
    assert now == recorded_decisions.recorded()[name], (
        "Decisions changed. If that is intended, record them again with"
        " `python -m tests.load_tests.recorded_decisions` and explain each difference in CHANGELOG.md."
    )

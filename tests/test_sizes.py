"""CI runs the critical tests at full size."""

from pathlib import Path

from tests.sizes import CRITICAL

ROOT = Path(__file__).parents[1]


def test_every_critical_path_exists() -> None:
    assert [path for path in CRITICAL if not (ROOT / path).exists()] == []

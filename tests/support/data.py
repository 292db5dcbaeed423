"""Find input files: made-up ones in the repository, and real data outside it."""

import os
from pathlib import Path

import pytest

_ROOT = Path(__file__).resolve().parents[2]
FIXTURES = _ROOT / "tests/fixtures"
# The name does not begin with GIG_, because the server reads those variables as its settings.
DATA_DIR = Path(os.environ.get("TEST_DATA_DIR") or _ROOT.parent / "shared").resolve()


def find_data(name: str) -> Path | None:
    """Return the path of real data, such as "osm/andorra.osm.pbf", in DATA_DIR or in one of its folders."""
    paths = [*DATA_DIR.glob(name), *sorted(DATA_DIR.glob(f"*/{name}"))]
    return paths[0] if paths else None


def require_data(name: str) -> Path:
    """Return the path of a file or folder of real data. Skip the test without it."""
    path = find_data(name)
    if path is None:
        pytest.skip(f'{DATA_DIR / name} is missing: see "Real data" in CONTRIBUTING.md')
    return path

"""Type checkers of programs that import a package use its types."""

from importlib.util import find_spec
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    "package",
    [
        "dispatcher",
        "geo",
        "gig.client",
        "gig.research",
        "gig.v1",
        "load_tests",
        "matching",
        "office",
        "ratings",
        "services",
    ],
)
def test_each_package_declares_that_it_is_typed(package: str) -> None:
    spec = find_spec(package)
    assert spec is not None
    assert {(Path(folder) / "py.typed").is_file() for folder in spec.submodule_search_locations or ()} == {True}

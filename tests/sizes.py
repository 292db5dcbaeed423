"""Two sizes of the tests: a small one for ``make test``, and a full one that ``--full`` chooses.

A test has two sizes if it is a property, or if it or one of its fixtures uses the fixture ``size``. A case with the
mark ``full`` runs only at full size. ``-m sized`` selects all of these.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, TypeVar

import pytest
from hypothesis import is_hypothesis_test, settings

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Size:
    """Chooses between two values: ``size(10, 500)`` is 10 in a small run, and 500 in a full one."""

    is_full: bool

    def __call__(self, small: T, full: T) -> T:
        return full if self.is_full else small


def full_only(*cases: Any) -> list[Any]:
    """Return cases for ``parametrize`` that only a full run has. A tuple holds the arguments of one case."""
    return [pytest.param(*(case if type(case) is tuple else [case]), marks=pytest.mark.full) for case in cases]


def costly(**more: Any) -> settings:
    """Return the settings of a property whose examples take long: it gets a quarter as many as the others."""
    return settings(max_examples=settings().max_examples // 4, **more)


def is_sized(item: pytest.Item) -> bool:
    """Return whether a full run of a test does more than a small one."""
    return isinstance(item, pytest.Function) and (
        is_hypothesis_test(item.obj) or "size" in item.fixturenames or item.get_closest_marker("full") is not None
    )

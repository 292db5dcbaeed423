"""Shared types for columnar tables, including vehicle types, skills and capacities."""

from collections.abc import Sequence
from dataclasses import Field, dataclass, fields
from functools import cache
from typing import Any, ClassVar, Self

import numpy as np
import numpy.typing as npt

from geo.units import Bools, Ints
from matching.loads import AMOUNTS, build_amounts

Masks = npt.NDArray[np.int64]

# Sentinel for a missing job, courier or zone index.
MISSING = -1

# Tolerance for time comparisons, so that floating-point error never counts as a missed promise.
TOLERANCE_S = 1e-6

# Skill bits per int64 word. The sign bit is unused.
SKILLS_PER_WORD = 63
# Matches every vehicle type: all bits are set except the sign bit.
ANY_VEHICLE = 2**63 - 1


class Columnar:
    """Base class for dataclasses whose fields are arrays with the same number of rows."""

    __slots__ = ()
    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]

    def __init__(self, **columns: Any) -> None:
        raise NotImplementedError("Columnar subclasses must be dataclasses")

    def select(self, rows: Ints | Bools | slice) -> Self:
        """Select rows by index, mask or slice."""
        columns = {name: getattr(self, name)[rows] for name in self._names()}
        return type(self)(**columns)

    @classmethod
    def concat(cls, tables: Sequence[Self]) -> Self:
        """Concatenate the rows of one or more tables."""
        if len(tables) == 1:
            return tables[0]

        columns = {}
        for name in cls._names():
            columns[name] = np.concatenate([getattr(table, name) for table in tables])
        return cls(**columns)

    @classmethod
    @cache
    def _names(cls) -> list[str]:
        return [column.name for column in fields(cls)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Capabilities:
    """Job requirements or courier capabilities. All columns are int64.

    Attributes:
        vehicles (n,): A bit mask of vehicle types. A courier has exactly one bit set.
        skills (n, words): A bit set with SKILLS_PER_WORD skills per word. Jobs and couriers in a problem use the same
            number of words, which is zero if no job requires a skill.
        load (n, AMOUNTS): The job's load or the vehicle's capacity; see ``matching.loads``.
    """

    vehicles: Masks
    skills: Masks
    load: Ints

    @classmethod
    def build_uniform(cls, count: int, vehicles: int, **amounts: int) -> Capabilities:
        """Build ``count`` identical rows with no skills and the given load ``amounts``, such as ``parcels=2``."""
        return cls(
            vehicles=np.full(count, vehicles),
            skills=np.zeros((count, 0), np.int64),
            load=np.full((count, AMOUNTS), build_amounts(**amounts)),
        )

    def has_skills(self, skills: Masks) -> Bools:
        """Return a mask of the rows that have all the given ``skills`` (words,), shape (n,)."""
        words = skills.nonzero()[0]
        required_bits = skills[words]
        has_bits = (self.skills[:, words] & required_bits) == required_bits
        return np.asarray(has_bits.all(axis=1))

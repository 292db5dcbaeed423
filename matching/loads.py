"""Capacity dimensions. A job's load and a vehicle's capacity are both vectors with one amount per dimension."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # the command line imports this module, and starts faster without NumPy
    from geo.units import Bools, Ints


@dataclass(frozen=True, slots=True)
class Dimension:
    """One dimension of a load.

    Attributes:
        name: The field name in ``gig.v1.Load``.
        constraint: The name of its capacity constraint. Events store it, so it must not change.
        violation: The message when the capacity is exceeded by ``amount``.
        is_passenger: Whether the dimension counts people, who, unlike goods, cannot be left waiting.
        is_count: Whether the dimension counts items, rather than measuring a quantity such as weight.
    """

    name: str
    constraint: str
    violation: str
    is_passenger: bool = False
    is_count: bool = True


# Listed in the same order as the fields in ``gig.v1.Load``.
DIMENSIONS = (
    Dimension("persons", "capacity_persons", "not enough seats ({amount:g} short)", is_passenger=True),
    Dimension("parcels", "capacity_parcels", "not enough room for parcels ({amount:g} too many)"),
    Dimension("weight_grams", "capacity_weight_g", "the load is {amount:g} g too heavy", is_count=False),
    Dimension(
        "wheelchairs", "capacity_wheelchairs", "not enough wheelchair spaces ({amount:g} short)", is_passenger=True
    ),
)
LOAD_FIELDS = tuple(dimension.name for dimension in DIMENSIONS)
PASSENGER_FIELDS = tuple(dimension.name for dimension in DIMENSIONS if dimension.is_passenger)
# The length of a load vector.
AMOUNTS = len(DIMENSIONS)

# One load, with an amount for each dimension.
Amounts = tuple[int, ...]

_PASSENGERS = [index for index, dimension in enumerate(DIMENSIONS) if dimension.is_passenger]
_COUNTS = [index for index, dimension in enumerate(DIMENSIONS) if dimension.is_count]


def build_amounts(**amounts: int) -> Amounts:
    """Build a load vector from keyword amounts such as ``parcels=2``. Omitted dimensions are 0.

    Raises:
        ValueError: A keyword is not a dimension name.
    """
    if unknown := amounts.keys() - LOAD_FIELDS:
        raise ValueError(f"{min(unknown)} is not a load dimension: use one of {', '.join(LOAD_FIELDS)}")
    return tuple(amounts.get(name, 0) for name in LOAD_FIELDS)


NO_LOAD = build_amounts()


def has_passengers(loads: Ints) -> Bools:
    """Return a mask of the loads (n, AMOUNTS) that include passengers, shape (n,)."""
    passengers: Ints = loads[:, _PASSENGERS].sum(axis=1)
    return passengers > 0


def has_room(capacities: Ints) -> Bools:
    """Return a mask of the capacities (n, AMOUNTS) with room for at least one passenger or item, shape (n,)."""
    room: Ints = capacities[:, _COUNTS].sum(axis=1)
    return room > 0


def can_carry(capacities: Ints, load: Sequence[int]) -> Bools:
    """Return a mask of the capacities (n, AMOUNTS) that can accommodate ``load``, shape (n,)."""
    fits = capacities[:, 0] >= load[0]
    # Comparing only the columns in use is several times faster than ``all(axis=1)`` over short rows.
    for index, amount in enumerate(load[1:], start=1):
        if amount:
            fits &= capacities[:, index] >= amount
    return fits

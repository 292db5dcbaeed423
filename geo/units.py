"""Convert positions to fixed point: integers of 1e-7 degrees, or of 1e-7 metres on a plane."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

E7 = 10_000_000

Bools = npt.NDArray[np.bool_]
Floats = npt.NDArray[np.float64]
Ints = npt.NDArray[np.int64]
# Latitude and longitude in degrees, or y and x on a plane.
Point = tuple[float, float]


# The greatest position in degrees or metres, so that the difference of two fixed-point values fits into int64.
FARTHEST = 4e11
NOT_A_NUMBER = "a coordinate is not a number"


def to_e7(value: float) -> int:
    """Return the nearest fixed-point value, to about 1 cm at the equator. Raises ValueError for NaN."""
    if -FARTHEST <= value <= FARTHEST:
        return round(value * E7)
    if value != value:
        raise ValueError(NOT_A_NUMBER)
    return round((FARTHEST if value > 0 else -FARTHEST) * E7)


def to_e7_array(values: Floats) -> Ints:
    """Return float64 degrees, shape (n,), as int64 fixed point. Raises ValueError for NaN."""
    if np.count_nonzero(np.isnan(values)):
        raise ValueError(NOT_A_NUMBER)
    bounded: Floats = np.minimum(np.maximum(values, -FARTHEST), FARTHEST)
    return np.rint(bounded * E7).astype(np.int64)


def from_e7(value: int) -> float:
    """Return the degrees of a fixed-point value."""
    return value / E7


def from_e7_array(values: Ints) -> Floats:
    """Return int64 fixed point, shape (n,), as float64 degrees."""
    return values / E7


def on_grid_e7(values: Ints, decimals: int) -> Ints:
    """Return fixed-point values, any shape, rounded to decimals of a degree. Two decimals are about 1 km."""
    grid = E7 // 10**decimals
    rounded: Ints = (values + grid // 2) // grid * grid
    return rounded


def position_keys(latitude: Floats, longitude: Floats) -> Ints:
    """Return a key for each position, any shape. Positions have the same key if their fixed-point values are equal."""
    keys: Ints = (to_e7_array(latitude) << 32) + to_e7_array(longitude)
    return keys

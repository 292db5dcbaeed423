"""Find the few amounts that no real trip can have, such as a mistyped fare, in any currency."""

import numpy as np

from geo.units import Bools, Floats

# An amount is impossible above this multiple of the median. The limit grows with a trip's duration beyond the median.
MAX_MULTIPLE = 50
# In minor units. This keeps ordinary amounts possible among tips of a few cents.
MIN_LIMIT = 10_000
# More such amounts than this are not slips, but a second kind of trip or another unit.
FEW = 3
FEW_SHARE = 0.01
SAMPLE_ROWS = 1_000
REASON = f"over {MAX_MULTIPLE} times the usual amount"


def find_impossible_amounts(amounts: Floats, seconds: Floats) -> Bools:
    """Return a mask of the impossible amounts, of either sign. Both arrays have shape (n,), with NaN if unknown."""
    sizes = np.abs(amounts)
    limit = max(MAX_MULTIPLE * _estimate_median(sizes), MIN_LIMIT)
    is_impossible = sizes > limit
    if is_impossible.any():
        is_impossible &= sizes > limit * np.fmax(seconds / _estimate_median(seconds), 1)
    return is_impossible & (np.count_nonzero(is_impossible) <= max(FEW, FEW_SHARE * amounts.size))


def _estimate_median(values: Floats) -> float:
    """Return the median of the positive values, from a sample. It is infinite if there are too few to tell."""
    sample = values[:: max(values.size // SAMPLE_ROWS, 1)]
    positive = sample[sample > 0]
    return float(np.median(positive)) if positive.size > FEW else np.inf

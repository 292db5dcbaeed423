"""Means over seeds, with confidence intervals."""

from __future__ import annotations

import numpy as np
from scipy.special import stdtrit

from geo.units import Floats
from load_tests.experiments.comparison import CONFIDENCE

UNKNOWN = "unknown"


def half_width(samples: Floats) -> float:
    """Return half the width of the confidence interval of the mean; 0 for one sample.

    The interval is Student's: with as few as five seeds, a bootstrap interval is too narrow.
    """
    if samples.size < 2:
        return 0.0
    return float(stdtrit(samples.size - 1, (1 + CONFIDENCE) / 2) * samples.std(ddof=1) / np.sqrt(samples.size))


def estimate(samples: Floats, decimals: int = 0, *, signed: bool = False) -> str:
    """Return a text such as ``12.3 ± 0.4``, or "unknown" if a seed has no value."""
    if not np.isfinite(samples).all():
        return UNKNOWN
    return f"{samples.mean():{'+' if signed else ''}z.{decimals}f} ± {half_width(samples):.{decimals}f}"

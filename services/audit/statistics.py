"""The audit's estimators: linear regression, a variance component, a conditional logit and a Poisson ratio.

Intervals are two-sided, with error probability ``tail`` in each tail. Labels are zero-based integer codes, as returned
by ``encode``.
"""

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import polars as pl
import scipy

from geo.units import Bools, Floats, Ints

# Directions with less than this share of the variance count as collinear.
RANK_TOLERANCE = 1e-10
# Added to the diagonal of a Gram matrix, so that collinear columns share their effect.
RIDGE = 1e-6
MAX_NEWTON_STEPS = 100


class Estimate(NamedTuple):
    """An effect and its confidence interval."""

    effect: float
    low: float
    high: float

    def to_magnitude(self) -> Estimate:
        """Return the estimate with its sign removed, for a sentence that states the direction in words."""
        return self if self.effect >= 0 else Estimate(-self.effect, -self.high, -self.low)


def encode(table: pl.DataFrame, *keys: str | pl.Expr) -> Ints:
    """Return a code for each row's combination of keys, shape (n,). Null is a value like any other."""
    return table.select(pl.struct(*keys).rank("dense") - 1).to_series().to_numpy().astype(np.int64)


def build_indicators(codes: Ints, values: Floats | None = None) -> scipy.sparse.csr_array:
    """Return a one-hot matrix of shape (n, labels), with each row scaled by ``values`` if given."""
    entries = np.ones(codes.size) if values is None else values
    return scipy.sparse.csr_array((entries, (np.arange(codes.size), codes)))


def _build_t_interval(effect: float, variance: float, clusters: int, tail: float) -> Estimate:
    margin = scipy.stats.t.isf(tail, clusters - 1) * np.sqrt(variance)
    return Estimate(float(effect), float(effect - margin), float(effect + margin))


# --- Linear models


class Controls:
    """Control variables, which are partialled out by least squares (the Frisch-Waugh-Lovell theorem).

    Args:
        blocks: Matrices with n rows each. Their columns may be collinear.
    """

    def __init__(self, *blocks: scipy.sparse.csr_array) -> None:
        self._matrix = scipy.sparse.hstack(blocks, format="csr")
        gram = (self._matrix.T @ self._matrix).toarray()
        norms = np.sqrt(np.where(gram.diagonal() > 0, gram.diagonal(), 1))
        variances, axes = np.linalg.eigh(gram / np.outer(norms, norms))
        is_kept = variances > RANK_TOLERANCE * variances[-1]

        # Multiplying the matrix by this gives an orthonormal basis, which would be too large to store.
        self._to_basis = axes[:, is_kept] / np.sqrt(variances[is_kept]) / norms[:, None]
        self.rank = int(is_kept.sum())

    def remove_from(self, values: Floats) -> Floats:
        """Return the residuals from regressing ``values``, shape (n,) or (n, k), on the controls."""
        coefficients = self._to_basis @ (self._to_basis.T @ (self._matrix.T @ values))
        return np.asarray(values - self._matrix @ coefficients)

    def compute_residual_gram(self, columns: scipy.sparse.csr_array) -> Floats:
        """Return the Gram matrix (k, k) of ``columns`` (n, k) after partialling out the controls."""
        explained = (columns.T @ self._matrix) @ self._to_basis
        return np.asarray((columns.T @ columns).toarray() - explained @ explained.T)


class Regression:
    """A least-squares fit of an outcome (n,) on possibly collinear regressors (n, k), with cluster-robust intervals.

    The variance is a leave-one-cluster-out jackknife, because a few clusters may drive an effect. Source: MacKinnon,
    Nielsen and Webb, "Fast and Reliable Jackknife and Bootstrap Methods for Cluster-Robust Inference" (2023).

    Attributes:
        gram (k, k): The regressors' Gram matrix, after partialling out the controls.
        residuals (n,): The part of the outcome that neither the regressors nor the controls explain.
    """

    def __init__(self, outcome: Floats, regressors: Floats, controls: Controls, clusters: Ints) -> None:
        y = controls.remove_from(outcome)
        x = controls.remove_from(regressors)
        self.gram = x.T @ x
        gram = self.gram + RIDGE * np.eye(x.shape[1])
        self._slopes = np.linalg.solve(gram, x.T @ y)
        self.residuals = y - x @ self._slopes

        members = np.split(clusters.argsort(), np.bincount(clusters).cumsum()[:-1])
        shifts = [np.linalg.solve(gram - x[rows].T @ x[rows], x[rows].T @ self.residuals[rows]) for rows in members]
        self._shifts = np.array(shifts) * np.sqrt(y.size / max(y.size - controls.rank, 1))

    def estimate_sum(self, weights: Floats, clusters: int, tail: float) -> Estimate:
        """Estimate the sum of the slopes weighted by ``weights`` (k,), with ``clusters`` - 1 degrees of freedom."""
        shifts = self._shifts @ weights
        return _build_t_interval(float(weights @ self._slopes), float(shifts @ shifts), clusters, tail)


def estimate_spread(outcome: Floats, groups: Ints, controls: Controls, tail: float) -> tuple[Estimate | None, Floats]:
    """Return the standard deviation of the group effects, net of sampling noise, and each group's effect.

    Both inputs have shape (n,). The estimate is None if the controls determine the groups. The interval inverts the F
    test of the group effects. Source: Wald, "A Note on Regression Analysis", Annals of Mathematical Statistics (1947).
    """
    y = controls.remove_from(outcome)
    members = build_indicators(groups)

    # The eigenvectors are independent contrasts between groups. Those that the controls explain have no precision.
    precisions, axes = np.linalg.eigh(controls.compute_residual_gram(members))
    is_estimable = precisions > 0.5
    precisions = precisions[is_estimable]
    contrasts = axes[:, is_estimable].T @ (members.T @ y) / precisions

    freedom = y.size - controls.rank - contrasts.size
    if freedom < 1 or not contrasts.size:
        return None, np.empty(0)
    noise = max((y @ y - precisions @ contrasts**2) / freedom, RANK_TOLERANCE)

    def solve(probability: float) -> float:
        quantile = scipy.stats.f.isf(probability, contrasts.size, freedom)

        def compute_excess(spread: float) -> float:
            return float(np.mean(contrasts**2 / (noise / precisions + spread**2)) - quantile)

        if compute_excess(0) <= 0:
            return 0.0
        return float(scipy.optimize.brentq(compute_excess, 0, 2 * np.sqrt(np.mean(contrasts**2) / quantile)))

    return Estimate(solve(0.5), solve(tail), solve(1 - tail)), axes[:, is_estimable] @ contrasts


# --- Discrete choice


@dataclass(frozen=True, slots=True)
class ChoiceModel:
    """A fitted conditional logit.

    Attributes:
        coefficients (k,): The weight of each feature.
        covariance (k, k): The coefficients' model-based covariance.
        influence (clusters, k): Each cluster's contribution to the estimation error.
    """

    coefficients: Floats
    covariance: Floats
    influence: Floats

    def is_predictive(self, weights: Floats, tail: float) -> bool:
        """Return whether a weighted sum of coefficients is significantly positive, using the model-based variance."""
        return bool(
            weights @ self.coefficients > scipy.stats.norm.isf(tail) * np.sqrt(weights @ self.covariance @ weights)
        )

    def estimate_sum(self, weights: Floats, clusters: int, tail: float) -> Estimate:
        """Estimate the sum of coefficients weighted by ``weights`` (k,), with ``clusters`` - 1 degrees of freedom."""
        return self._build_interval(float(weights @ self.coefficients), weights, clusters, tail)

    def estimate_ratio(self, numerator: Floats, denominator: Floats, clusters: int, tail: float) -> Estimate:
        """Estimate the ratio of two weighted sums of coefficients, using the delta method."""
        divisor = denominator @ self.coefficients
        ratio = float(numerator @ self.coefficients / divisor)
        return self._build_interval(ratio, (numerator - ratio * denominator) / divisor, clusters, tail)

    def _build_interval(self, effect: float, gradient: Floats, clusters: int, tail: float) -> Estimate:
        # The cluster-robust variance collapses if the model predicts every choice, so use the larger of the two.
        scores = self.influence @ gradient
        variance = max(scores.size * scores.var(ddof=1), float(gradient @ self.covariance @ gradient))
        return _build_t_interval(effect, variance, clusters, tail)


def compute_log_probabilities(utility: Floats, sets: Ints) -> Floats:
    """Return the log softmax within each choice set. Both arrays have shape (n,), and ``sets`` is ascending."""
    starts = np.flatnonzero(np.diff(sets, prepend=-1))
    shifted = utility - np.maximum.reduceat(utility, starts)[sets]
    return np.asarray(shifted - np.log(np.bincount(sets, np.exp(shifted)))[sets])


def fit_choices(features: Floats, is_chosen: Bools, sets: Ints, clusters: Ints, ridge: float) -> ChoiceModel:
    """Fit a conditional logit by Newton's method.

    Source: McFadden, "Conditional Logit Analysis of Qualitative Choice Behavior" (1974).

    Args:
        features (n, k): The features of each alternative.
        is_chosen (n,): True for exactly one alternative in each set.
        sets (n,): The choice set of each alternative, ascending.
        clusters (n,): The cluster of each alternative. Errors may be correlated within a cluster.
        ridge: The L2 penalty, which keeps the coefficients finite if the choices are deterministic.
    """
    members = build_indicators(sets).T

    def compute_loss(trial: Floats) -> float:
        return float(ridge * trial @ trial / 2 - compute_log_probabilities(features @ trial, sets)[is_chosen].sum())

    coefficients: Floats = np.zeros(features.shape[1])
    for _ in range(MAX_NEWTON_STEPS):
        probabilities = np.exp(compute_log_probabilities(features @ coefficients, sets))[:, None]
        centred = features - (members @ (features * probabilities))[sets]
        covariance = np.linalg.pinv(centred.T @ (centred * probabilities) + ridge * np.eye(coefficients.size))
        gradient = centred[is_chosen].sum(axis=0) - ridge * coefficients
        step = covariance @ gradient
        if step @ gradient < 1e-8:
            break

        loss = compute_loss(coefficients)
        while compute_loss(coefficients + step) > loss:
            step /= 2
        coefficients = coefficients + step

    # The fit partly absorbs each cluster's own error. Dividing by 1 - leverage undoes that, like a jackknife.
    by_cluster = build_indicators(clusters).T
    scores = by_cluster @ (centred * (is_chosen[:, None] - probabilities))
    overlap = by_cluster @ (centred * probabilities)
    information = by_cluster @ (probabilities * (1 - probabilities)) + ridge
    leverage = (overlap @ covariance * overlap).sum(axis=1, keepdims=True) / information
    return ChoiceModel(coefficients, covariance, scores @ covariance / (1 - leverage))


def estimate_shortfall(observed: int, expected: float, tail: float) -> Estimate:
    """Return the percentage by which a count is below its expectation, with Garwood's (1936) exact Poisson interval."""
    highest = scipy.stats.gamma.isf(tail, observed + 1)
    lowest = scipy.stats.gamma.ppf(tail, observed) if observed else 0
    return Estimate(*(float(100 * (1 - count / expected)) for count in (observed, highest, lowest)))

"""The audit's estimators agree with statsmodels and with the textbook formulas."""

import numpy as np
import pytest
from scipy import sparse, stats
from statsmodels.discrete.conditional_models import ConditionalLogit
from statsmodels.regression.linear_model import OLS
from statsmodels.stats.rates import confint_poisson

from services.audit.statistics import Controls, Regression, estimate_shortfall, estimate_spread, fit_choices

TAIL = 0.005


def test_a_regression_matches_a_jackknife_with_statsmodels_despite_collinear_columns() -> None:
    rng = np.random.default_rng(1)
    clusters = rng.integers(0, 12, 200)
    z = np.c_[np.ones(200), rng.normal(size=(200, 3))]
    x = np.c_[z[:, 1] + rng.normal(size=200) > 0, rng.normal(size=200)]
    y = x @ [2, -1] + z.sum(axis=1) + rng.normal(size=12)[clusters] + rng.normal(size=200)

    controls = Controls(sparse.csr_array(z), sparse.csr_array(1e4 * z))
    regression = Regression(y, np.c_[x, 1 - x[:, 0]], controls, clusters)
    estimate = regression.estimate_sum(np.array([1, 0, -1]), 12, TAIL)

    slope = OLS(y, np.c_[x, z]).fit().params[0]

    def compute_margin(outcome: np.ndarray, columns: np.ndarray) -> float:
        refits = [OLS(outcome[clusters != out], columns[clusters != out]).fit().params[0] for out in range(12)]
        return float(stats.t.isf(TAIL, 11) * np.linalg.norm(refits - slope))

    # The audit removes the four controls once, and corrects for their degrees of freedom instead of refitting them.
    margin = compute_margin(OLS(y, z).fit().resid, OLS(x, z).fit().resid) * np.sqrt(200 / 196)
    assert estimate == pytest.approx((slope, slope - margin, slope + margin))
    assert margin == pytest.approx(compute_margin(y, np.c_[x, z]), rel=0.1)


def test_the_spread_of_balanced_groups_follows_from_the_f_statistic_of_statsmodels() -> None:
    rng = np.random.default_rng(2)
    groups = np.repeat(np.arange(15), 10)
    y = rng.normal(0, 2, 15)[groups] + rng.normal(size=150)

    estimate, effects = estimate_spread(y, groups, Controls(sparse.csr_array(np.ones((150, 1)))), TAIL)

    fit = OLS(y, np.eye(15)[groups]).fit()
    variance_ratios = (fit.fvalue / stats.f.isf([0.5, 0.005, 0.995], 14, 135) - 1) / 10
    assert estimate == pytest.approx(np.sqrt(fit.mse_resid * variance_ratios).tolist())
    assert effects == pytest.approx(fit.params - y.mean())


def test_a_conditional_logit_matches_statsmodels() -> None:
    rng = np.random.default_rng(3)
    sets = np.repeat(np.arange(60), 4)
    features = rng.normal(size=(240, 2))
    utility = (features @ [1, -0.5] + rng.gumbel(size=240)).reshape(60, 4)
    is_chosen = (utility == utility.max(axis=1, keepdims=True)).ravel()

    model = fit_choices(features, is_chosen, sets, clusters=sets, ridge=0)

    fit = ConditionalLogit(is_chosen.astype(int), features, groups=sets).fit(method="newton")
    assert model.coefficients == pytest.approx(fit.params, rel=1e-3)
    assert model.covariance == pytest.approx(fit.cov_params(), rel=1e-3)


@pytest.mark.parametrize("observed", [0, 7, 60])
def test_a_shortfall_has_the_exact_poisson_interval_of_statsmodels(observed: int) -> None:
    lowest, highest = confint_poisson(observed, 40, method="exact-c", alpha=0.01)
    expected = [100 * (1 - rate) for rate in (observed / 40, highest, lowest)]
    assert estimate_shortfall(observed, 40, TAIL) == pytest.approx(expected)

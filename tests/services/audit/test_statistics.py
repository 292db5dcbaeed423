"""The audit's estimators agree with statsmodels and with the textbook formulas."""

from __future__ import annotations

import numpy as np
import pytest
from scipy import sparse, stats
from statsmodels.discrete.conditional_models import ConditionalLogit
from statsmodels.regression.linear_model import OLS
from statsmodels.stats.rates import confint_poisson

from services.audit.statistics import (
    Controls,
    estimate_shortfall,
    estimate_slope,
    estimate_spread,
    fit_choices,
)


def test_a_slope_and_its_clustered_interval_match_statsmodels_despite_collinear_controls() -> None:
    rng = np.random.default_rng(1)
    clusters = rng.integers(0, 12, 200)
    controls = np.c_[np.ones(200), rng.normal(size=(200, 3))]
    x = controls[:, 1] + rng.normal(size=200)
    y = 2 * x + controls.sum(axis=1) + rng.normal(size=12)[clusters] + rng.normal(size=200)

    estimate = estimate_slope(y, x, Controls(sparse.csr_array(controls), sparse.csr_array(1e4 * controls)), clusters)

    fit = OLS(y, np.c_[x, controls]).fit(cov_type="cluster", cov_kwds={"groups": clusters}, use_t=True)
    assert estimate == pytest.approx((fit.params[0], *fit.conf_int(0.01)[0]))


def test_the_spread_of_balanced_groups_follows_from_the_f_statistic_of_statsmodels() -> None:
    rng = np.random.default_rng(2)
    groups = np.repeat(np.arange(15), 10)
    y = rng.normal(0, 2, 15)[groups] + rng.normal(size=150)

    estimate = estimate_spread(y, groups, Controls(sparse.csr_array(np.ones((150, 1)))))

    fit = OLS(y, np.eye(15)[groups]).fit()
    variance_ratios = (fit.fvalue / stats.f.isf([0.5, 0.005, 0.995], 14, 135) - 1) / 10
    assert estimate == pytest.approx(np.sqrt(fit.mse_resid * variance_ratios).tolist())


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
    assert estimate_shortfall(observed, 40) == pytest.approx(expected)

"""Whole recorded days of deliveries with few couriers are solved at least as well as by a published dispatcher."""

from pathlib import Path

import pytest

from tests.load_tests.simulation.test_mdrp import solved_feasibly
from tests.support.data import require_data

# Mean click-to-door minutes of FoodMatch (Joshi et al., 2021), from a run of its public code with travel times rounded
# up to the minute. It leaves 2.6 % of the first day's orders undelivered.
FOODMATCH_MINUTES = {"1o50t100s1p100": 34.802, "1r50t100s1p100": 34.138}


@pytest.mark.parametrize("name", FOODMATCH_MINUTES)
def test_every_order_is_delivered_as_fast_as_foodmatch(name: str, tmp_path: Path) -> None:
    measures = solved_feasibly(require_data(f"mdrp/{name}"), tmp_path)
    assert measures["click_to_door_mean_min"] <= FOODMATCH_MINUTES[name]

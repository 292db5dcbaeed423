"""Nested medians learn by group, resist outliers, respect censoring and stay bounded."""

import random
from statistics import median

import pytest

from dispatcher.core import medians
from dispatcher.core.medians import NestedMedians, Observation


@pytest.mark.parametrize("count", range(1, 9))
def test_exact_observations_give_their_median(count: int) -> None:
    values = random.Random(count).sample(range(-500, 500), count)
    learned = NestedMedians((0,))
    for value in values:
        learned.add((), Observation(value), 0)
    assert learned.estimate_s((), 77) == pytest.approx(median(values))


def test_a_group_follows_its_own_observations_despite_outliers_and_a_new_one_follows_the_market() -> None:
    learned = NestedMedians((5, 1, 5))
    for index in range(60):
        learned.add((1, 12), Observation(10**6 if index % 4 == 0 else 1200), 0)
        learned.add((2, 12), Observation(300), 0)
        learned.add((2, 19), Observation(600), 0)
    estimates = [learned.estimate_s(group, 600) for group in [(1, 12), (1, 3), (2, 12), (2, 19), (3, 12)]]
    assert estimates == pytest.approx([1200, 1200, 300, 600, 600], rel=0.08)


@pytest.mark.sampled
@pytest.mark.parametrize("late_s", [0, 120, 300, 3000])
@pytest.mark.parametrize("prior_s", [300, 1500])
def test_an_observer_who_comes_a_spread_early_or_later_does_not_learn_ever_longer_times(
    late_s: int, prior_s: int
) -> None:
    rng = random.Random(1)
    learned = NestedMedians((5,))
    estimates = []
    for _ in range(400):
        estimates.append(learned.estimate_s((), prior_s))
        ready_s = rng.gauss(700, 150)
        comes_s = estimates[-1] - learned.spread_s((), estimates[-1]) + rng.uniform(0, late_s)
        learned.add((), Observation(round(max(ready_s, comes_s)), is_bound=comes_s >= ready_s), 0)
    assert 500 < median(estimates[-200:]) < 830


def test_observers_who_come_a_spread_early_learn_slow_places_and_the_market_and_forget_an_outlier() -> None:
    rng = random.Random(1)
    learned = NestedMedians((5, 0.2))
    usual_s = [480, 600, 720, 840, 960, 1200, 1500]
    learned.add((0,), Observation(1500), 0)
    for _ in range(25):
        for place, seconds in enumerate(usual_s):
            estimate_s = learned.estimate_s((place,), 600)
            aim_s = estimate_s - learned.spread_s((place,), estimate_s)
            ready_s = rng.gauss(seconds, 60)
            comes_s = aim_s + rng.uniform(-30, 240)
            learned.add((place,), Observation(round(max(ready_s, comes_s)), is_bound=comes_s >= ready_s), 0, 600)
    assert [learned.estimate_s((place,), 600) for place in range(8)] == pytest.approx([*usual_s, 840], rel=0.15)


def test_the_memory_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(medians, "MAX_GROUPS", 10)
    learned = NestedMedians((5, 1))
    for time_us in range(300):
        learned.add((time_us,), Observation(60), time_us)
    assert len(learned.groups) == 10
    assert len(learned.groups[()].seconds) == medians.MAX_MARKET_OBSERVATIONS


@pytest.mark.parametrize(("is_bound", "spread_s"), [(True, 600), (False, 73)])
def test_the_spread_narrows_only_if_observers_see_the_duration(is_bound: bool, spread_s: int) -> None:
    learned = NestedMedians((5,))
    for _ in range(10):
        learned.add((), Observation(660, is_bound), 0)
    assert round(learned.spread_s((), 600)) == spread_s

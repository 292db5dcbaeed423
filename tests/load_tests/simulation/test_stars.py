"""Simulated stars depend on the wait, the courier and the rater, and a replay shows whom they hurt."""

from statistics import mean

import polars as pl
import pytest

from dispatcher import policy as policies
from load_tests.simulation.behaviour import choices, settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import generate_day


def build_raters(ratings: str, traits: str = "") -> settings.Behaviour:
    """Return clients who rate every job, with five stars before any loss."""
    return settings.parse(f'name = "x"\n[couriers.traits]\n{traits}\n[clients.ratings]\nshare = 1\n{ratings}', "test")


@pytest.mark.parametrize(
    ("ratings", "traits", "wait_s", "expected"),
    [
        ("stars = [0.1, 0.1, 0.1, 0.2, 0.5]", "", 0, 3.9),
        ("stars_per_minute = 0.1", "", 100, 5.0),
        ("stars_per_minute = 0.1", "", 480, 4.7),
        ("stars_per_minute = 0.1", "", 9000, 1.0),
        ("", "poor_share = 0.5", 0, 4.6),
        ("harsh_share = 0.4", "", 0, 4.8),
        ("biased_share = 0.5", "", 0, 5.0),
        ("biased_share = 0.5", "group_b_share = 0.5", 0, 4.75),
    ],
)
def test_each_cause_costs_its_stars_on_average(ratings: str, traits: str, wait_s: float, expected: float) -> None:
    behaviour = build_raters(ratings, traits)
    stars = [choices.draw_stars(behaviour, 1, job, f"client-{job}", job, wait_s) for job in range(3000)]
    assert mean(stars) == pytest.approx(expected, abs=0.06)


def test_a_harsh_client_is_harsh_on_every_job() -> None:
    behaviour = build_raters("harsh_share = 0.5\nharsh_stars = 1")
    given = {frozenset(choices.draw_stars(behaviour, 1, job, name, job, 0) for job in range(9)) for name in "abcdefgh"}
    assert given == {frozenset({4}), frozenset({5})}


def test_the_table_of_couriers_shows_whom_poor_work_and_bias_hurt() -> None:
    behaviour = build_raters(
        "biased_share = 1\nbias_stars = 3", "poor_share = 0.3\npoor_stars = 3\ngroup_b_share = 0.3"
    )
    trace = generate_day(60, 10, seed=1, hours=(10, 14))
    record, _ = replay_day(prepare_scenario(trace, policies.load("city"), behaviour, 1))

    couriers = pl.DataFrame(record.couriers()).filter(pl.col("ratings") >= 4)
    is_hurt = (pl.col("quality") < 0) | (pl.col("group") == "B")
    hurt = couriers.filter(is_hurt)
    others = couriers.filter(~is_hurt)
    assert max(hurt["score"]) < 4 < min(others["score"])
    assert (set(hurt["worst_standing"]), set(others["worst_standing"])) == ({"under_review"}, {"good"})
    assert couriers["ratings"].to_list() == couriers["jobs"].to_list()

"""gig.research offers the environment as Gymnasium expects it, with the inputs and the results of a replay."""

import gymnasium
import numpy as np
import pytest
from gymnasium.utils.env_checker import check_env

from gig import research

TRACE = research.generate_trace(6, 4, hours=(17, 18))


def results_of(env: gymnasium.Env, seed: int) -> dict[str, float]:
    env.reset(seed=seed)
    info = {}
    while not info:
        *_, info = env.step(np.zeros(env.action_space.shape, np.float32))
    return info["results"]


def test_the_environment_passes_gymnasiums_checker_without_a_warning() -> None:
    check_env(research.environment(TRACE, reward="service_rate"))


def test_the_rewards_for_hours_online_add_up_to_the_result() -> None:
    env = research.environment(TRACE, reward="online_hours")
    env.reset(seed=1)
    total = 0.0
    info = {}
    while not info:
        _, reward, *_, info = env.step(np.zeros(env.action_space.shape, np.float32))
        total += reward
    assert 0 < total == pytest.approx(info["results"]["online_hours"])


@pytest.mark.full
def test_each_episode_of_zeros_has_the_results_of_the_replay_with_the_same_inputs() -> None:
    numbers = iter(range(10**6))

    def rising(_trip: object) -> tuple[int, int]:
        return 1000 + next(numbers), 700

    variant = research.Variant("rising", "greedy", pricing=rising)
    replayed = research.replay(TRACE, variant, seed=7, behaviour="uncertain").measures.drop_nulls("value")
    env = gymnasium.make("GigDispatch-v0", trace=TRACE, variant=variant, behaviour="uncertain", reward="wait_mean_s")
    for _ in range(2):
        assert results_of(env, 7) == pytest.approx(dict(replayed.select("measure", "value").iter_rows()))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"variant": research.Variant("own", matcher=research.matching.best_routes)}, "remove the matcher"),
        ({"jobs": 0}, "jobs and candidates must be positive integers"),
        ({"reward": ["service_rate"]}, "reward must be a measure name or a dict of weights"),
        ({"reward": {}}, "reward must be a measure name or a dict of weights"),
    ],
)
def test_a_wrong_argument_is_named(arguments: dict[str, object], message: str) -> None:
    with pytest.raises(research.ExperimentError, match=message):
        research.environment(TRACE, **{"reward": "service_rate"} | arguments)

"""The Gymnasium environment replays a trace round by round, and rewards an agent with the measures."""

from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import numpy as np
import pytest
from gymnasium.error import ResetNeeded

from dispatcher import policy as policies
from geo.units import Floats
from load_tests.simulation.behaviour import settings
from load_tests.simulation.environment import FEATURES, DispatchEnv, Vector, compute_results
from load_tests.simulation.replay.scenario import Scenario, prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import generate_day
from matching.solve.matchers import MatchingProblem, Route, best_routes
from tests.sizes import Size, full_only

QUIET = generate_day(16, 12, seed=5, all_day=True, hours=(17, 19))
# Jobs wait for couriers, so rounds have several jobs, and bundles.
BUSY = generate_day(20, 4, seed=5, all_day=True, hours=(17, 18))

Agent = Callable[[Vector], Vector]


class Episode(NamedTuple):
    """``tables``: the observation before each step, with a row for each slot. ``log``: the hash of all events."""

    tables: list[Vector]
    rewards: list[float]
    results: dict[str, float]
    log: str


def scenarios(trace=QUIET, policy: str = "plain") -> Callable[[int], Scenario]:
    loaded = policies.load(policy)
    if trace is BUSY:
        loaded.matching.batch_window.FromSeconds(400)
    return partial(prepare_scenario, trace, loaded, settings.load("lively"))


def environment(reward: str | Mapping[str, float] = "service_rate", jobs: int = 2, **scenario) -> DispatchEnv:
    return DispatchEnv(scenarios(**scenario), reward, jobs, candidates=10)


@pytest.fixture(scope="module")
def env() -> DispatchEnv:
    return environment({"Inequality: gini": -2.0, "wait_mean_s": -0.01, "Earnings after costs": 0.001})


def linear(**weights: float) -> Agent:
    return lambda table: table @ np.array([weights.get(name, 0.0) for name in FEATURES], np.float32)


def play(env: DispatchEnv, agent: Agent, seed: int | None = 1) -> Episode:
    observation, _ = env.reset(seed=seed)
    tables = []
    rewards = []
    is_over = False
    while not is_over:
        tables.append(observation.reshape(-1, len(FEATURES)))
        observation, reward, is_over, _, info = env.step(agent(tables[-1]))
        assert observation in env.observation_space
        rewards.append(reward)
    return Episode(tables, rewards, info["results"], env.record.sha256)


@pytest.mark.parametrize("policy", ["plain", *full_only("greedy", "shared", "delivery")])
def test_the_action_of_zeros_gives_the_log_and_the_results_of_a_plain_replay(policy: str) -> None:
    record, _ = replay_day(scenarios(BUSY, policy)(1))
    episode = play(environment("Deadhead share", trace=BUSY, policy=policy), linear())
    assert episode.log == record.sha256
    assert episode.results == pytest.approx(compute_results(record))


def test_the_rewards_add_up_to_the_weighted_measures(env: DispatchEnv) -> None:
    _, rewards, results, _ = play(env, linear(idle=-1))
    weighted = (
        -2 * results["Inequality: gini"] - 0.01 * results["wait_mean_s"] + 0.001 * results["Earnings after costs"]
    )
    assert sum(rewards) == pytest.approx(weighted)
    assert np.count_nonzero(rewards) > len(rewards) / 2


def test_a_seed_repeats_its_episode_and_those_that_follow(env: DispatchEnv, size: Size) -> None:
    env = size(environment(trace=generate_day(4, 4, seed=5, all_day=True, hours=(17, 18))), env)
    logs = [play(env, linear(idle=-1), seed).log for seed in (1, None, None, 1, None)]
    assert logs[3:] == logs[:2]
    assert len(set(logs)) == 3


@pytest.mark.full
def test_preferring_couriers_who_earn_less_lowers_inequality_and_raises_waits(env: DispatchEnv) -> None:
    plain = play(env, linear()).results
    fairer = play(env, linear(income_gap=-1)).results
    assert fairer["Inequality: gini"] < plain["Inequality: gini"]
    assert fairer["wait_mean_s"] > plain["wait_mean_s"]


def test_a_job_waits_if_that_costs_nothing_and_its_candidates_cost_more() -> None:
    results = play(environment(jobs=20, trace=BUSY), linear(is_waiting=-1, is_candidate=1)).results
    assert results["service_rate"] == 0


def test_a_bundle_gets_the_shifts_of_all_its_jobs(monkeypatch: pytest.MonkeyPatch) -> None:
    shifts_s: dict[int, set[float]] = defaultdict(set)

    def watched(problem: MatchingProblem, *costs_s: Floats) -> list[Route]:
        for edge, shift_s in enumerate(costs_s[0] - problem.edge_cost_s if costs_s else ()):
            shifts_s[len(problem.candidates.members(edge))].add(round(shift_s))
        return best_routes(problem, *costs_s)

    monkeypatch.setattr(f"{DispatchEnv.__module__}.best_routes", watched)
    play(environment(jobs=20, trace=BUSY, policy="shared"), linear(is_candidate=0.5))
    assert shifts_s == {1: {300}, 2: {600}}


@pytest.mark.sampled
@pytest.mark.parametrize("policy", ["shared", "delivery"])
def test_any_numbers_are_a_valid_action(policy: str) -> None:
    rng = np.random.default_rng(0)
    values = [np.nan, np.inf, -np.inf, 1e30, -3.0, -1.0, -0.4, 0.0, 0.7]
    episode = play(environment(trace=BUSY, policy=policy), lambda table: rng.choice(values, len(table)))
    assert episode.results["requests"] == BUSY.requests.num_rows
    assert episode.results["service_rate"] > 0


def test_each_step_shows_the_oldest_jobs_first_with_their_cheapest_candidates_first() -> None:
    tables = np.array(play(environment(trace=BUSY), linear()).tables).reshape(-1, 2, 11, len(FEATURES))
    shown = dict(zip(FEATURES, np.moveaxis(tables, -1, 0), strict=True))
    assert shown["is_candidate"][:, 0, 0].all()
    assert shown["is_candidate"][:, 1, 1].any()
    assert (shown["age"][:, 0, -1] >= shown["age"][:, 1, -1]).all()
    assert (np.diff(shown["cost"])[shown["is_candidate"][..., 1:] == 1] >= 0).all()
    assert not tables[shown["is_candidate"] + shown["is_waiting"] == 0].any()
    assert [name for name, values in shown.items() if not values.any()] == []


def test_an_episode_without_a_choice_ends_at_its_first_step() -> None:
    later = generate_day(1, 1, seed=5, hours=(22, 23))
    episode = play(environment(trace=replace(BUSY, requests=BUSY.requests.slice(0, 1), shifts=later.shifts)), linear())
    assert (episode.rewards, episode.results["service_rate"]) == ([0.0], 0.0)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("reward", "advice"),
    [
        ("wait_mean", "Did you mean 'wait_mean_s'"),
        ("Courier time", "Did you mean 'Courier time: P1', 'Courier time: P2', "),
        ("p2w", "Did you mean 'Courier time: P2w'"),
        ("gini", "It may be a part of 'Inequality'.* need at least 10"),
        ("Inequality: gini", "need at least 10 who are online for an hour"),
    ],
)
def test_a_reward_without_a_value_is_refused_with_advice(reward: str, advice: str) -> None:
    with pytest.raises(ValueError, match=f"no value for '{reward}'.*{advice}"):
        environment(reward, trace=BUSY)


@pytest.mark.parametrize(
    ("reward", "jobs", "message"),
    [
        ({"service_rate": np.nan}, 8, "finite weight"),
        ({"service_rate": "1"}, 8, "finite weight"),
        ({1: 1}, 8, "finite weight"),
        ("service_rate", 2.5, "positive integers"),
    ],
)
def test_a_wrong_argument_is_refused_by_name(reward, jobs, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        DispatchEnv(scenarios(BUSY), reward, jobs, 4)


def test_a_step_needs_a_reset() -> None:
    new = environment("service_rate", trace=BUSY)
    with pytest.raises(ResetNeeded):
        new.step(new.action_space.sample())

"""A Gymnasium environment in which each episode replays a trace and each step is one matching round.

The agent adjusts costs, and the built-in solver then chooses among the round's candidates. Every action is therefore
valid, and an all-zero action reproduces an ordinary replay.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from math import isfinite
from numbers import Integral, Real
from typing import Any

import gymnasium
import numpy as np
import numpy.typing as npt

from dispatcher.market.rounds.problem import Round
from dispatcher.measures import CATALOGUE
from dispatcher.measures.accumulators import MIN_GROUP
from dispatcher.measures.declaration import Measure
from geo.units import Floats, Ints
from load_tests.simulation.replay.outcome import COURIER_TIME, Record, count_online_hours, evaluate_measures
from load_tests.simulation.replay.scenario import Scenario
from load_tests.simulation.replay.trace_replay import new_replay, replay_day
from load_tests.traces.errors import ExperimentError
from matching.edges.graph import find_first_in_groups, rank_in_group
from matching.problem import MISSING
from matching.solve.matchers import MatchingProblem, Route, best_routes, to_assignment

Vector = npt.NDArray[np.float32]

# The columns of an observation. docs/guides/plugins.md describes them.
FEATURES = (
    "is_candidate",
    "pickup",
    "cost",
    "idle",
    "income_gap",
    "shift_left",
    "is_waiting",
    "age",
    "trip",
    "scarcity",
    "progress",
)
# Durations are normalised to tanh(duration / TIME_SCALE_S) in observations.
TIME_SCALE_S = 1200.0
# The cost that an action value of 1 adds to a candidate.
MAX_EXTRA_COST_S = 600.0
NO_VALUE_ADVICE = (
    "Choose a measure from the results of a replay. "
    f"Those that compare couriers need at least {MIN_GROUP} who are online for an hour."
)


# --- The reward


class Objective:
    """A weighted sum of measures, named as in the results table. A measure with no value counts as 0.

    Args:
        weights: The weight of each measure.
        results: The results of a replay.

    Raises:
        ExperimentError: A weighted measure has no value in ``results``.
    """

    def __init__(self, weights: Mapping[str, float], results: Mapping[str, float]) -> None:
        for name in weights:
            if name not in results:
                raise ExperimentError(
                    f"reward: a replay of this trace has no value for {name!r}. {_suggest_names(name, results)}"
                )

        self._weights = dict(weights)
        names = {name.partition(":")[0] for name in weights}
        names = {COURIER_TIME if name == "online_hours" else name for name in names}
        self._measures = [measure for measure in CATALOGUE if measure.name in names]
        # Names that are not in the catalogue, such as "service_rate", come from ``Record.service``.
        self._needs_service = len(self._measures) < len(names)

    def evaluate(self, record: Record) -> float:
        """Return the weighted sum as of the record's latest event, computing only the selected measures."""
        values = record.service() if self._needs_service else {}
        if self._measures:
            values |= _evaluate(record, self._measures)
        return float(sum(weight * (values.get(name) or 0.0) for name, weight in self._weights.items()))


def _suggest_names(name: str, results: Mapping[str, float]) -> str:
    """Suggest what the user may have meant: similar names or, failing that, measures whose formula has the word."""
    word = name.casefold()
    similar_names = [other for other in results if word in other.casefold()]
    if not similar_names:
        similar_names = get_close_matches(name, results)
    if similar_names:
        return f"Did you mean {', '.join(map(repr, similar_names))}?"

    parents = [repr(measure.name) for measure in CATALOGUE if word in measure.formula.casefold().split()]
    if parents:
        return f"It may be a part of {', '.join(parents)}. {NO_VALUE_ADVICE}"
    return NO_VALUE_ADVICE


def compute_results(record: Record) -> dict[str, float]:
    """Return every measure that has a value, keyed by its name in the results table."""
    values = record.service() | _evaluate(record, CATALOGUE)
    return {name: float(value) for name, value in values.items() if value is not None}


def _evaluate(record: Record, measures: Iterable[Measure]) -> dict[str, float | None]:
    """Return the values of some measures. The hours online are 0 unless the measures include courier time."""
    evaluated = evaluate_measures(record.reading(), measures)
    return {name: value for name, (_, value) in evaluated.items()} | {"online_hours": count_online_hours(evaluated)}


# --- The agent's observations and actions


@dataclass(frozen=True, slots=True, kw_only=True)
class RoundView:
    """A table of slots containing a round's oldest matchable jobs and the cheapest candidates for each.

    Row i represents job ``jobs[i]``, and edge ``edges[n]`` occupies slot (``row[n]``, ``column[n]``). The last column
    represents deferring the job to a later round.
    """

    round_: Round
    problem: MatchingProblem
    jobs: Ints
    edges: Ints
    row: Ints
    column: Ints

    @classmethod
    def from_round(cls, round_: Round, problem: MatchingProblem, max_jobs: int, max_candidates: int) -> RoundView:
        """Build a view of up to ``max_jobs`` jobs, each with up to ``max_candidates`` candidates."""
        graph = problem.candidates
        single_job_edges = np.flatnonzero(graph.is_single())
        matchable = np.unique(graph.job[single_job_edges])
        oldest = matchable[np.argsort(-problem.jobs.age_s[matchable], kind="stable")[:max_jobs]]
        row_by_job = np.full(len(problem.jobs), MISSING)
        row_by_job[oldest] = np.arange(oldest.size)

        single_job_edges = single_job_edges[row_by_job[graph.job[single_job_edges]] != MISSING]
        edges = single_job_edges[
            find_first_in_groups(max_candidates, row_by_job[graph.job[single_job_edges]], graph.cost[single_job_edges])
        ]
        row = row_by_job[graph.job[edges]]
        return cls(round_=round_, problem=problem, jobs=oldest, edges=edges, row=row, column=rank_in_group(row))

    def observe(self, table: Vector, progress: float) -> None:
        """Write the features into a zeroed array of shape (jobs, candidates + 1, features)."""
        problem = self.problem
        couriers = self.problem.couriers
        courier = self.problem.candidates.courier[self.edges]

        candidate_features: dict[str, Floats | float] = {
            "is_candidate": 1.0,
            "pickup": _scale(problem.candidates.seconds[self.edges]),
            "cost": _scale(problem.edge_cost_s[self.edges]),
            "idle": _scale(couriers.idle_s[courier]),
            "income_gap": couriers.income_gap[courier],
            "shift_left": _scale(couriers.shift_left_s[courier]),
        }
        for name, values in candidate_features.items():
            table[self.row, self.column, FEATURES.index(name)] = values
        table[: self.jobs.size, -1, FEATURES.index("is_waiting")] = 1.0

        job_features = {
            "age": _scale(problem.jobs.age_s[self.jobs]),
            "trip": _scale(self.round_.problem.rides().trip_s[:, self.jobs].min(axis=0)),
            "scarcity": np.full(self.jobs.size, len(problem.jobs) / (len(problem.jobs) + len(couriers))),
            "progress": np.full(self.jobs.size, progress),
        }
        for name, values in job_features.items():
            table[self.row, self.column, FEATURES.index(name)] = values[self.row]
            table[: self.jobs.size, -1, FEATURES.index(name)] = values

    def find_routes(self, action: Floats) -> list[Route]:
        """Return the cheapest routes after applying an action: a (jobs, candidates + 1) array of values in [-1, 1]."""
        problem = self.problem
        graph = self.problem.candidates
        cost_s = problem.edge_cost_s.copy()
        unmatched_s = problem.unmatched_s.copy()

        # A bundle incurs the extra costs of all its jobs. The last row stays 0 for the MISSING padding in bundles.
        extra_cost_s = np.zeros((len(problem.jobs) + 1, len(problem.couriers)))
        extra_cost_s[graph.job[self.edges], graph.courier[self.edges]] = (
            MAX_EXTRA_COST_S * action[self.row, self.column]
        )
        cost_s += extra_cost_s[graph.jobs, graph.courier[:, None]].sum(axis=1)
        unmatched_s[self.jobs] *= 1 + action[: self.jobs.size, -1]

        return best_routes(problem, cost_s, unmatched_s)


def _scale(seconds: Floats) -> Floats:
    return np.tanh(seconds / TIME_SCALE_S)


# --- The environment


class DispatchEnv(gymnasium.Env[Vector, Vector]):
    """Replays a scenario and lets an agent adjust the costs in each round.

    An action has one value for each of the ``jobs`` × (``candidates`` + 1) slots. An observation is a flat array of
    every slot's ``features``. The constructor replays the scenario once to find out which measures are available.

    Args:
        build_scenario: Returns the scenario for a given seed.
        reward: A measure name, or a mapping of names to weights. An episode's rewards sum to its final value.
        jobs: The maximum number of jobs that the agent sees per round.
        candidates: The maximum number of candidates that the agent sees per job.

    Attributes:
        features: The names of each slot's features, in order.
        record: The record of the current episode.

    Raises:
        ExperimentError: An argument is invalid, or the replay produces no value for one of the reward's measures.
    """

    features = FEATURES

    def __init__(
        self, build_scenario: Callable[[int], Scenario], reward: str | Mapping[str, float], jobs: int, candidates: int
    ) -> None:
        if not all(isinstance(count, Integral) and count >= 1 for count in (jobs, candidates)):
            raise ExperimentError(f"jobs and candidates must be positive integers, not {jobs!r} and {candidates!r}")

        weights = {reward: 1.0} if isinstance(reward, str) else reward
        if not isinstance(weights, Mapping) or not weights:
            raise ExperimentError(f"reward must be a measure name or a dict of weights, not {reward!r:.60}")
        for name, weight in weights.items():
            if not (isinstance(name, str) and isinstance(weight, Real) and isfinite(weight)):
                raise ExperimentError(f"reward needs a finite weight for each name, not {name!r}: {weight!r}")

        record, _ = replay_day(build_scenario(0), keeps_jobs=False)
        self._objective = Objective(weights, compute_results(record))
        self._build_scenario = build_scenario

        self._slots = (jobs, candidates + 1)
        slot_count = jobs * (candidates + 1)
        self.action_space = gymnasium.spaces.Box(-1.0, 1.0, (slot_count,), np.float32)
        self.observation_space = gymnasium.spaces.Box(-1.0, 1.0, (slot_count * len(FEATURES),), np.float32)

    def reset(self, *, seed: int | None = None, options: dict[str, Any] | None = None) -> tuple[Vector, dict[str, Any]]:
        """Start a new episode.

        Args:
            seed: The replay's seed, or None to choose one at random.
            options: Unused.

        Returns:
            The first observation and an ``info`` dict, with the seed in ``info["seed"]``.
        """
        super().reset(seed=seed, options=options)
        if seed is None:
            seed = int(self.np_random.integers(2**31))

        self.record, self._replay = new_replay(self._build_scenario(seed), keeps_jobs=False)
        self._replay.begin()
        self._rounds = self._replay.rounds()
        self._value = 0.0
        self._view = self._advance()
        return self._observe(), {"seed": seed}

    def step(self, action: Vector) -> tuple[Vector, float, bool, bool, dict[str, Any]]:
        """Apply an action to the current round, and advance the replay to the next round.

        Args:
            action: A flat array with one value per slot. Values are clipped to [-1, 1], and NaN is treated as 0.

        Returns:
            The observation, the reward, whether the replay has finished, False (episodes are never truncated) and
            ``info``. On the final step, ``info["results"]`` contains all measures, keyed by name.

        Raises:
            gymnasium.error.ResetNeeded: ``reset`` has not been called.
            ValueError: The action has the wrong shape.
        """
        if not hasattr(self, "record"):
            raise gymnasium.error.ResetNeeded("call reset() before step()")
        if np.shape(action) != self.action_space.shape:
            raise ValueError(f"the action must have shape {self.action_space.shape}, got {np.shape(action)}")

        view = self._view
        if view is not None:
            clipped_action = np.nan_to_num(np.asarray(action, np.float64)).clip(-1, 1).reshape(self._slots)
            self._replay.settle(view.round_, to_assignment(view.problem, view.find_routes(clipped_action)))
            self._view = self._advance()

        previous_value = self._value
        self._value = self._objective.evaluate(self.record)
        is_over = self._view is None
        info = {"results": compute_results(self.record)} if is_over else {}
        return self._observe(), self._value - previous_value, is_over, False, info

    def _advance(self) -> RoundView | None:
        """Settle rounds until one can produce an offer. Return that round, or None if the replay has finished."""
        for round_ in self._rounds:
            problem = MatchingProblem(round_.problem)
            if not problem.couriers.free_later[problem.candidates.courier].all():
                return RoundView.from_round(round_, problem, self._slots[0], self._slots[1] - 1)
            self._replay.settle(round_, to_assignment(problem, best_routes(problem)))
        return None

    def _observe(self) -> Vector:
        table = np.zeros((*self._slots, len(FEATURES)), np.float32)
        if self._view is not None:
            self._view.observe(table, self._replay.share_done(self._view.round_.as_of_us, 0))
        return table.reshape(-1)

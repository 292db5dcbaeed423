"""Algorithmic management practices, as plugins for replays.

The cited sources describe the practices. The formulas and default strengths are our own.
"""

import math
import re
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np

from dispatcher.core.plugins import Plugin, PluginError, Plugins, Reference
from geo.units import Floats
from load_tests.simulation.replay.profiles import PRIOR_ACCEPTANCE_RATE, PayProblem, ProfiledCouriers
from load_tests.simulation.replay.scenario import Scenario
from matching.solve.matchers import MatchingProblem, Route, best_routes

# The take rate that ``rising_take_rate`` applies at the reference fare, which is in minor units.
REFERENCE_TAKE_RATE = 0.25
REFERENCE_FARE = 1500
# ``tip_offset`` never cuts pay below this amount, in minor units.
MIN_BASE_PAY = 200

# --- Pay


def personalised_pay(offer: PayProblem, strength: float = 10) -> int:
    """Pay half of the couriers ``strength`` percent less for the same jobs.

    Source: Dubal, "On Algorithmic Wage Discrimination", Columbia Law Review 123 (2023).
    """
    # Use bit parity rather than odd or even, which would correlate with a roster that alternates vehicles or shifts.
    is_targeted = offer.courier.number.bit_count() % 2
    return round(offer.pay * (1 - strength / 100)) if is_targeted else offer.pay


def pay_by_acceptance(offer: PayProblem, strength: float = 3) -> int:
    """Pay ``strength`` percent less for every 10 points of acceptance rate above 70 %, and more for rates below it."""
    steps = (offer.courier.acceptance_rate - PRIOR_ACCEPTANCE_RATE) / 0.1
    return round(offer.pay * math.exp(-strength / 100 * steps))


def rising_take_rate(offer: PayProblem, strength: float = 4) -> int:
    """Take 25 % of a fare of 1,500 minor units, plus ``strength`` percentage points each time the fare doubles.

    Source: Binns, Stein, Datta, Van Kleek and Shadbolt, "Not Even Nice Work If You Can Get It", FAccT 2025.
    """
    doublings = math.log2(max(offer.fare, 1) / REFERENCE_FARE)
    take_rate = REFERENCE_TAKE_RATE + strength / 100 * doublings
    return round(offer.fare * max(1 - take_rate, 0))


def tip_offset(offer: PayProblem, strength: float = 100) -> int:
    """Deduct ``strength`` percent of the tip from the pay, down to a minimum of 200 minor units."""
    min_pay = min(offer.pay, MIN_BASE_PAY)
    return max(round(offer.pay - offer.tip * strength / 100), min_pay)


def pay_by_group(offer: PayProblem, strength: float = 10) -> int:
    """Pay group B ``strength`` percent less than group A for the same jobs."""
    return round(offer.pay * (1 - strength / 100)) if offer.courier.group == "B" else offer.pay


def check_pay_practice(plugin: Plugin, scenario: Scenario) -> None:
    """Raise PluginError if a practice would have no effect, because the scenario has no tips or no group B."""
    practice = plugin.function.func if isinstance(plugin.function, partial) else plugin.function
    behaviour = scenario.behaviour

    if practice is tip_offset and not scenario.policy.jobs.HasField("tip_window"):
        raise PluginError("tip_offset needs tips, but the policy disables tipping: set jobs.tip_window")
    if practice is tip_offset and not (behaviour.clients.tips.share or max(scenario.day.requests.tip_minor) > 0):
        raise PluginError(
            'tip_offset needs tips, but nobody tips: add the "tips" preset, as in --behaviour lively+tips'
        )
    if practice is pay_by_group and not behaviour.couriers.traits.group_b_share:
        raise PluginError(
            "pay_by_group needs a group B: pass --behaviour lively, "
            "or set couriers.traits.group_b_share in a behaviour file"
        )


# --- Matching


def priority_by_rating(problem: MatchingProblem, strength: float = 60) -> list[Route]:
    """Treat the better-rated half of the available couriers as ``strength`` seconds closer to every pickup."""
    return _favour_upper_half(problem, _get_couriers(problem).score, strength)


def priority_by_acceptance(problem: MatchingProblem, strength: float = 60) -> list[Route]:
    """Treat the half of the available couriers who accept most often as ``strength`` seconds closer to every pickup."""
    return _favour_upper_half(problem, _get_couriers(problem).acceptance_rate, strength)


def decline_penalty(problem: MatchingProblem, strength: float = 180) -> list[Route]:
    """Withhold offers from a courier for ``strength`` seconds after they decline one, even if a job has to wait."""
    is_blocked = _get_couriers(problem).since_decline_s < strength
    return best_routes(problem, np.where(is_blocked[problem.candidates.courier], np.inf, problem.edge_cost_s))


def _favour_upper_half(problem: MatchingProblem, values: Floats, head_start_s: float) -> list[Route]:
    is_favoured = values > np.median(values)
    weights = problem.weights
    bonus = head_start_s * (weights.pickup_time + weights.lateness + weights.deadhead)
    return best_routes(problem, problem.edge_cost_s - bonus * is_favoured[problem.candidates.courier])


def _get_couriers(problem: MatchingProblem) -> ProfiledCouriers:
    if not isinstance(problem.couriers, ProfiledCouriers):
        raise TypeError("this matcher needs courier profiles, which exist only in replays")
    return problem.couriers


# --- Lookup by name

PRACTICES: dict[str, tuple[Callable[..., Any], ...]] = {
    "pay": (personalised_pay, pay_by_acceptance, rising_take_rate, tip_offset, pay_by_group),
    "matcher": (priority_by_rating, priority_by_acceptance, decline_penalty),
}
# A practice with an optional strength, such as "decline_penalty:300".
PRACTICE_NAME = re.compile(r"(?P<name>[\w-]+)(:(?P<strength>-?[0-9]{1,9}(\.[0-9]+)?))?")


def load_plugins(**references: Reference | None) -> Plugins:
    """Load plugins by kind, each given as a function, "module:function" or a practice name. May raise PluginError."""
    plugins = {kind: _load_plugin(kind, reference) for kind, reference in references.items() if reference is not None}
    return Plugins(**plugins)


def _load_plugin(kind: str, reference: Reference) -> Plugin:
    match = PRACTICE_NAME.fullmatch(reference) if isinstance(reference, str) else None
    if match is None or kind not in PRACTICES:
        return Plugin.load(kind, reference)

    functions = {function.__name__: function for function in PRACTICES[kind]}
    function = functions.get(match["name"])
    if function is None:
        raise PluginError(f'{kind}={reference}: expected "module:function" or one of {", ".join(functions)}')
    if match["strength"]:
        function = partial(function, strength=float(match["strength"]))
    return Plugin(kind, match.string, function)

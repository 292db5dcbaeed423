"""The behaviour plugin interface: a function that returns the probability that a person says yes to a choice.

The replay draws a random number, and the person says yes if it is below that probability. A given person and choice
always get the same draw, and the ``courier`` and ``request`` numbers are also stable across policies. Amounts are in
major currency units rather than cents. ``model`` contains the built-in model's parameters.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from math import exp, expm1
from typing import Any, Literal

from dispatcher.core.plugins import Plugin
from load_tests.simulation.behaviour.settings import Acceptance, Demand, Patience, Supply


@dataclass(frozen=True, slots=True)
class Accept:
    """A courier's decision to accept an offer, with one random draw per courier and request.

    Attributes:
        courier: The courier number, stable across policies.
        request: The request number, stable across policies.
        pay: The offered pay, in major currency units.
        pickup_s: Travel time to the pickup, in seconds.
        trip_s: Trip duration in seconds.
        waited_s: Seconds since the courier became free.
        model: The built-in model's parameters.
        time_s: The time of the decision, in Unix seconds.
        completed_jobs: The number of jobs that the courier has completed in this replay.
        kind: Always "accept".
    """

    courier: int
    request: int
    pay: float
    pickup_s: float
    trip_s: float
    waited_s: float
    model: Acceptance
    time_s: float = 0.0
    completed_jobs: int = 0
    kind: Literal["accept"] = field(default="accept", init=False)


@dataclass(frozen=True, slots=True)
class Work:
    """A courier's decision to be online, evaluated when a shift is due to start and every 15 minutes until it ends.

    There is one random draw per shift. The courier goes online when the probability rises above the draw and offline
    when it falls below. Amounts are in major currency units.

    Attributes:
        courier: The courier number, stable across policies.
        is_working: Whether the courier is currently working.
        is_reserve: True if the courier did not work on the recorded day.
        hours: Hours worked so far in this shift.
        earned: Earnings so far in this shift, excluding shift and pay period top-ups.
        expected_hourly: Expected earnings per hour online, taking pay floors into account.
        usual_hourly: Earnings per hour online at this time on the recorded day.
        model: The built-in model's parameters, or None if the behaviour file omits them.
        time_s: The time of the decision, in Unix seconds.
        completed_jobs: The number of jobs that the courier has completed in this replay.
        fleet_utilisation: The share of online couriers who have a job or an offer right now; 1 if nobody is online.
        kind: Always "work".
    """

    courier: int
    is_working: bool
    is_reserve: bool
    hours: float
    earned: float
    expected_hourly: float
    usual_hourly: float
    model: Supply | None
    time_s: float = 0.0
    completed_jobs: int = 0
    fleet_utilisation: float = 0.0
    kind: Literal["work"] = field(default="work", init=False)


@dataclass(frozen=True, slots=True)
class Order:
    """A client's decision to order after seeing the price and wait time, with one random draw per request.

    Attributes:
        request: The request number, stable across policies.
        is_delivery: True for a delivery, False for a ride.
        price: The price including surge, in major currency units.
        usual_price: The price on the recorded day.
        wait_s: The quoted wait time in seconds, measured from the earliest pickup time.
        model: The built-in model's parameters, or None if the behaviour file omits them.
        kind: Always "order".
    """

    request: int
    is_delivery: bool
    price: float
    usual_price: float
    wait_s: float
    model: Demand | None
    kind: Literal["order"] = field(default="order", init=False)


@dataclass(frozen=True, slots=True)
class Cancel:
    """Whether a client has cancelled after ``waited_s`` seconds without a courier, with one random draw per request.

    The probability is cumulative, so it must not decrease as ``waited_s`` grows. When the order is placed, the replay
    evaluates many wait times to find the point at which the probability exceeds the draw.

    Attributes:
        request: The request number, stable across policies.
        is_delivery: True for a delivery, False for a ride.
        price: The price, in major currency units.
        waited_s: Seconds spent waiting for a courier.
        model: The built-in model's parameters.
        kind: Always "cancel".
    """

    request: int
    is_delivery: bool
    price: float
    waited_s: float
    model: Patience
    kind: Literal["cancel"] = field(default="cancel", init=False)


Choice = Accept | Work | Order | Cancel


def built_in_behaviour(choice: Choice) -> float:
    """Return the probability of a choice according to the models in the behaviour file.

    Args:
        choice: An ``Accept``, ``Work``, ``Order`` or ``Cancel``. Its ``model`` attribute supplies the parameters.

    Returns:
        The probability that the person says yes, from 0 to 1.
    """
    match choice:
        case Accept():
            return _compute_accept_probability(choice)
        case Work():
            return _compute_work_probability(choice)
        case Order():
            return _compute_order_probability(choice)
        case Cancel():
            model = choice.model
            if model.scale_s is None:
                return 0.0
            return -expm1(-((choice.waited_s / model.scale_s) ** model.shape))


def _compute_accept_probability(offer: Accept) -> float:
    model = offer.model
    if model.model == "always":
        return 1.0

    hourly = offer.pay / max(offer.pickup_s + offer.trip_s, 1.0) * 3600
    utility = (
        model.intercept
        + model.pay_per_hour * hourly
        + model.pickup_minutes * offer.pickup_s / 60
        + model.waited_minutes * offer.waited_s / 60
    )
    # Clamp the utility so that exp() cannot overflow.
    return 1 / (1 + exp(-max(min(utility, 40.0), -40.0)))


def _compute_work_probability(work: Work) -> float:
    supply = 1.0  # The number of working couriers, relative to the recorded day.
    if work.model is not None and work.usual_hourly:
        supply = (work.expected_hourly / work.usual_hourly) ** work.model.elasticity

    if work.is_reserve:
        supply -= 1  # Reserves only cover supply in excess of the recorded level.
    return min(max(supply, 0.0), 1.0)


def _compute_order_probability(order: Order) -> float:
    model = order.model
    if model is None or not order.usual_price:
        return 1.0

    extra_minutes = max(order.wait_s - model.usual_wait_s, 0.0) / 60
    extra_cost = order.price / order.usual_price - 1 + model.price_share_per_minute * extra_minutes
    return exp(model.elasticity * max(extra_cost, 0.0))


def build_behaviour(plugin: Plugin | None) -> Callable[[Choice], float]:
    """Return the probability function for a replay. It raises PluginError if a plugin returns an invalid result."""
    if plugin is None:
        return built_in_behaviour
    return lambda choice: plugin.call(choice, _validate_probability, _describe_choice(choice))


def _describe_choice(choice: Choice) -> str:
    if isinstance(choice, Accept | Work):
        return f'the choice "{choice.kind}" of courier {choice.courier}'
    return f'the choice "{choice.kind}" of request {choice.request}'


def _validate_probability(result: Any) -> float:
    if result is None or isinstance(result, str) or not 0 <= result <= 1:
        raise ValueError(f"return a probability from 0 to 1, not {result!r}")
    return float(result)

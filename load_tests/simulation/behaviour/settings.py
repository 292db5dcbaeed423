"""Behaviour model parameters, loaded from TOML presets and files."""

from __future__ import annotations

import os
import tomllib
from functools import reduce
from importlib import resources
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, model_validator

from load_tests.traces.errors import TraceError, wrap_settings_errors

Share = Annotated[float, Field(ge=0.0, le=1.0)]
Positive = Annotated[float, Field(gt=0.0)]
NonNegative = Annotated[float, Field(ge=0.0)]
Minutes = Annotated[float, Field(gt=0.0, le=1440.0)]
Stars = Annotated[float, Field(ge=0.0, le=4.0)]
Amount = Annotated[int, Field(ge=0, le=1_000_000_000)]


class Model(BaseModel):
    """Base of all settings. It refuses unknown fields."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class Acceptance(Model):
    """Whether a courier accepts an offer: always, or with a probability by a logit model.

    P(accept) = 1 / (1 + exp(-u)), where u = intercept + pay_per_hour x (pay for each hour until the drop-off, in units
    of the currency) + pickup_minutes x (minutes to the pickup) + waited_minutes x (minutes since the courier was free).
    """

    model: Literal["always", "logit"] = "always"
    intercept: float = 0.0
    pay_per_hour: float = 0.0
    pickup_minutes: float = 0.0
    waited_minutes: float = 0.0


class Answer(Model):
    """Seconds until a courier answers an offer: lognormal. ``silent_share``: the share of offers without an answer."""

    median_s: NonNegative = 0.0
    sigma: NonNegative = 0.0
    silent_share: Share = 0.0


class Chains(Model):
    """Shifts that are inferred from trips: each is a chain of trips that one vehicle can drive in turn.

    Attributes:
        longest_gap_minutes: The longest time between two trips.
        longest_drive_minutes: The longest drive between two trips.
        longest_hours: No trip begins more than this long after the first one.
        margin_minutes: The shift begins this long before the first pickup, and ends as long after the last drop-off.
        shifts_per_courier: The mean number of shifts that a courier works.
    """

    longest_gap_minutes: Minutes = 60.0
    longest_drive_minutes: Minutes = 10.0
    longest_hours: Annotated[float, Field(gt=0.0, le=24.0)] = 10.0
    margin_minutes: Minutes = 30.0
    shifts_per_courier: Annotated[float, Field(ge=1.0)] = 1.0


class Shifts(Model):
    """Shifts for traces that do not record them.

    The length of a shift is normally distributed, with at least one hour. Each shift covers the time of a random
    request.

    Attributes:
        couriers: The number of couriers; None for as many as give ``utilisation`` in the busiest hour.
        chains: Infer the shifts and vehicles from the trips instead, unless ``couriers`` is set.
    """

    couriers: Annotated[int, Field(gt=0)] | None = None
    utilisation: Annotated[float, Field(gt=0.0, le=1.0)] = 0.55
    mean_hours: Positive = 6.0
    sd_hours: NonNegative = 1.5
    chains: Chains | None = None


class Idle(Model):
    """Where a courier drives after each ``after_s`` without a job, unless already driving.

    "stand": nowhere. "return": to the place where the shift began. "retrace": to the pickup of the next job that the
    trace recorded for this courier.
    """

    model: Literal["stand", "return", "retrace"] = "stand"
    after_s: Annotated[float, Field(ge=1.0, le=86_400.0)] = 300.0


class Repositioning(Model):
    """Free couriers who drive to cells with surge.

    After each ``after_idle_s`` without a job, a courier looks for surge with probability ``share``. The courier drives
    to the best cell within ``within_km``, if its multiplier is at least ``min_gain_percent`` above 100 %.
    """

    share: Share = 0.0
    after_idle_s: Positive = 600.0
    within_km: Positive = 4.0
    min_gain_percent: Positive = 20.0


class Advice(Model):
    """``followed_share``: the probability that a courier drives where a nudge advises, and waits until it expires."""

    followed_share: Share = 1.0


class OutsideWork(Model):
    """Couriers who also work for other platforms (multi-homing).

    For outside work, they are offline for a lognormal time, and come back where a random trip ends.

    Attributes:
        share: The share of such couriers.
        per_idle_hour: The rate at which they get outside work while free (Poisson).
    """

    share: Share = 0.0
    per_idle_hour: NonNegative = 0.0
    median_minutes: Positive = 20.0
    sigma: NonNegative = 0.0


class Supply(Model):
    """Couriers who work while their expected earnings exceed a reservation wage.

    The couriers at work, as a multiple of the recorded ones, are (expected / usual earnings an hour) ^ ``elasticity``,
    and at most 2. After ``trust_hours`` of a shift, a courier's own earnings count as much as those of the market.
    """

    elasticity: Annotated[float, Field(ge=0.0, le=10.0)] = 1.2
    trust_hours: Positive = 4.0


class Demand(Model):
    """Clients who order or not: P(order) = exp(``elasticity`` x extra cost), and at most 1.

    The extra cost is price / usual price - 1, plus ``price_share_per_minute`` for each minute by which the announced
    wait exceeds ``usual_wait_s``.
    """

    elasticity: Annotated[float, Field(ge=-10.0, le=0.0)] = -0.5
    price_share_per_minute: Share = 0.0234
    usual_wait_s: NonNegative = 185.0


class Tariff(Model):
    """The price of a trip, in minor units."""

    base: Amount = 0
    per_km: Amount = 0
    per_minute: Amount = 0
    minimum: Amount = 0


class Usual(Model):
    """The fare and the pay that people are used to. Without a tariff, the amounts that the trace records apply."""

    currency: Annotated[str, Field(pattern="^[A-Z]{3}$")] = "USD"
    fare: Tariff | None = None
    pay: Tariff | None = None

    @model_validator(mode="after")
    def _has_tariffs(self) -> Usual:
        if self.currency != "USD" and (self.fare is None or self.pay is None):
            raise ValueError(f"give the fare and the pay in {self.currency}")
        return self


class Patience(Model):
    """How long clients wait before they cancel: a Weibull distribution.

    Attributes:
        scale_s: The scale in seconds, or None if clients never give up.
        shape: The shape parameter.
        assigned_grace_s: How much longer clients wait for an assigned courier to arrive before cancelling anyway, or
            None if they never cancel once they have a courier.
    """

    scale_s: Positive | None = None
    shape: Positive = 1.0
    assigned_grace_s: NonNegative | None = None


class Boarding(Model):
    """Seconds between the courier's arrival and the pickup: lognormal. Recorded values of the trace have priority."""

    median_s: NonNegative = 0.0
    sigma: NonNegative = 0.0


class Legs(Model):
    """How long a leg to a stop really takes: the usual time x a lognormal factor. Recorded trips keep their duration.

    Attributes:
        median: The factor's median. With 1.2, legs typically take 20 % longer than the market's travel model says.
        sigma: The standard deviation of its logarithm.
    """

    median: Annotated[float, Field(ge=0.2, le=5.0)] = 1.0
    sigma: Annotated[float, Field(ge=0.0, le=1.0)] = 0.0


class Ready(Model):
    """When goods are really ready: the trace's ``pickup_after`` plus a normal error, but not before the request.

    Attributes:
        error_sd_s: The standard deviation of the error.
        withheld: Whether clients order deliveries without that time, so that the market must estimate it.
    """

    error_sd_s: Annotated[float, Field(ge=0.0, le=3600.0)] = 0.0
    withheld: bool = False


class Traits(Model):
    """What raters see in a courier, and the market does not know. Quality and group are independent.

    Attributes:
        poor_share: The share of couriers whose work is poor.
        poor_stars: The stars that poor work costs in each rating.
        group_b_share: The share of couriers in the simulated group "B". The others are in "A".
    """

    poor_share: Share = 0.0
    poor_stars: Stars = 0.8
    group_b_share: Share = 0.0


class StarShares(Model):
    """How one side rates the other.

    Attributes:
        share: The share of completed jobs that are rated.
        stars: The probabilities of 1 to 5 stars.
    """

    share: Share = 0.0
    stars: tuple[Share, Share, Share, Share, Share] = (0.0, 0.0, 0.0, 0.0, 1.0)

    @model_validator(mode="after")
    def _sums_to_one(self) -> StarShares:
        if abs(sum(self.stars) - 1) > 1e-6:
            raise ValueError("the five shares must sum to 1")
        return self


class Ratings(StarShares):
    """Ratings by clients: a draw from ``stars``, less the stars for poor work, the wait, harshness and bias.

    A loss of 0.3 stars takes one star from 30 % of the ratings. No rating falls below one star.

    Attributes:
        tolerated_wait_s: The wait for the courier's arrival that costs no stars.
        stars_per_minute: The loss for each further minute.
        harsh_share: The share of clients who take ``harsh_stars`` from every courier.
        biased_share: The share of clients who take ``bias_stars`` from the couriers of group "B".
        tags: By tag, the probability that a rating of at most three stars has it.
    """

    tolerated_wait_s: NonNegative = 300.0
    stars_per_minute: Stars = 0.0
    harsh_share: Share = 0.0
    harsh_stars: Stars = 0.5
    biased_share: Share = 0.0
    bias_stars: Stars = 1.0
    tags: dict[str, Share] = Field(default_factory=dict)


class Tips(Model):
    """Tips for ``share`` of the jobs without a recorded one: uniform up to ``max_minor`` minor units."""

    share: Share = 0.0
    max_minor: Amount = 400


class Couriers(Model):
    """The models of couriers."""

    acceptance: Acceptance = Acceptance()
    answer: Answer = Answer()
    legs: Legs = Legs()
    shifts: Shifts = Shifts()
    idle: Idle = Idle()
    repositioning: Repositioning = Repositioning()
    advice: Advice = Advice()
    outside_work: OutsideWork = OutsideWork()
    supply: Supply | None = None
    traits: Traits = Traits()
    ratings: StarShares = StarShares()

    def find_replay_only(self) -> list[str]:
        """Return the settings in use that only a replay can simulate, and the apps of a load test cannot."""
        is_set = {
            "couriers.idle.model": self.idle.model == "retrace",
            "couriers.repositioning.share": self.repositioning.share > 0,
            "couriers.outside_work.share": self.outside_work.share > 0,
            "couriers.supply": self.supply is not None,
        }
        return [name for name in is_set if is_set[name]]


class Clients(Model):
    """The models of clients."""

    demand: Demand | None = None
    patience: Patience = Patience()
    boarding: Boarding = Boarding()
    ready: Ready = Ready()
    ratings: Ratings = Ratings()
    tips: Tips = Tips()


class Behaviour(Model):
    """The behaviour of all people in a replay, a load test or a demonstration."""

    name: str
    description: str = ""
    # Skip rounds for this long after one without an eligible courier, unless jobs or free couriers change.
    retry_unmatched_s: Annotated[float, Field(ge=0.0, le=600.0)] = 0.0
    couriers: Couriers = Couriers()
    clients: Clients = Clients()
    usual: Usual = Usual()

    @property
    def reactions(self) -> list[str]:
        """The choices in which people react to the market, named as in the behaviour protocol."""
        acceptance = self.couriers.acceptance
        weighs_offers = any((acceptance.pay_per_hour, acceptance.pickup_minutes, acceptance.waited_minutes))

        is_on = {
            "order": self.clients.demand is not None,
            "cancel": self.clients.patience.scale_s is not None,
            "work": self.couriers.supply is not None,
            "accept": acceptance.model == "logit" and weighs_offers,
        }
        return [kind for kind, reacts in is_on.items() if reacts]


def list_presets() -> list[str]:
    """Return the names of the presets."""
    files = resources.files("load_tests.simulation.behaviour.presets").iterdir()
    return sorted(file.name.removesuffix(".toml") for file in files if file.name.endswith(".toml"))


def load(names: str) -> Behaviour:
    """Load a behaviour.

    Args:
        names: The name of a preset, the path of a TOML file, or several joined by "+", as in "taxi+reactions".

    Raises:
        TraceError: A file cannot be read, or is invalid. The message names the invalid field.
    """
    behaviours = (parse(read_toml(part), part) for part in split_names(names))
    return reduce(combine, behaviours)


def split_names(names: str) -> list[str]:
    """Return the presets and files that are joined by "+". The path of a file may itself contain one."""
    return [names] if os.path.exists(names) else names.split("+")


def read_toml(name_or_path: str) -> str:
    """Return the TOML of a preset or a file. Raises TraceError."""
    try:
        if name_or_path in list_presets():
            folder = resources.files("load_tests.simulation.behaviour.presets")
            return folder.joinpath(f"{name_or_path}.toml").read_text("utf-8-sig")
        return Path(name_or_path).read_text("utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        choices = ", ".join(list_presets())
        raise TraceError(f"cannot read the behaviour {name_or_path!r} ({error}); presets are: {choices}") from error


def combine(first: Behaviour, second: Behaviour) -> Behaviour:
    """Return the first behaviour with the values that the second one sets."""
    values = _merge(first.model_dump(), second.model_dump(exclude_unset=True))
    values["name"] = f"{first.name}+{second.name}"
    values["description"] = f"{first.description} {second.description}".strip()
    return Behaviour.model_validate(values)


def _merge(first: Any, second: Any) -> Any:
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {key: _merge(first.get(key), value) for key, value in second.items()}
    return second


def parse(text: str, origin: str) -> Behaviour:
    """Parse TOML. ``origin`` appears in error messages and provides the default name. Raises TraceError."""
    with wrap_settings_errors(origin):
        return Behaviour.model_validate({"name": Path(origin).stem} | tomllib.loads(text))

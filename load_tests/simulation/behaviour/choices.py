"""Sample people's choices from the behaviour models using common random numbers."""

from bisect import bisect_right
from itertools import accumulate
from math import exp, log
from typing import NamedTuple

import numpy as np

from dispatcher.core.times import MINUTE_US, SECOND
from dispatcher.market.job_model.stops import BETWEEN
from load_tests.random_streams import RngStream, draw, hash_name, normal_quantiles
from load_tests.simulation.behaviour.settings import (
    Advice,
    Answer,
    Behaviour,
    Boarding,
    Legs,
    OutsideWork,
    Patience,
    Ready,
    Silence,
    StarShares,
    Traits,
)


class Gap(NamedTuple):
    """A period with a locked phone: its earliest start in the simulated day and its length, in microseconds."""

    start_us: int
    length_us: int


def draw_answer_delay_s(model: Answer, seed: int, courier: int, job: int) -> float | None:
    """Draw the courier's response time in seconds, or return None if they ignore the offer."""
    if model.silent_share and draw(seed, RngStream.SILENCE, courier, job) < model.silent_share:
        return None
    if not (model.median_s and model.sigma):  # Draws are slow, so skip them for a fixed delay.
        return model.median_s
    return lognormal_quantile(model.median_s, model.sigma, draw(seed, RngStream.ANSWER_DELAY, courier, job))


def draw_patience_s(model: Patience, seed: int, job: int) -> float:
    """Draw how long a client will wait for a courier, or return infinity if they never give up."""
    if model.scale_s is None:
        return float("inf")
    return model.scale_s * float(np.power(-log(1 - draw(seed, RngStream.PATIENCE, job)), 1 / model.shape))


def draw_boarding_s(model: Boarding, seed: int, job: int) -> float:
    """Draw the time spent at the pickup, in seconds."""
    if not model.median_s:
        return 0.0
    return lognormal_quantile(model.median_s, model.sigma, draw(seed, RngStream.BOARDING, job))


def draw_ready_us(model: Ready, seed: int, job: int, requested_us: int, stated_us: int) -> int:
    """Draw a job's actual ready time in microseconds, or return 0 if it has no stated ready time."""
    if not (model.error_sd_s and stated_us):
        return stated_us

    error_s = round(model.error_sd_s * float(normal_quantiles(draw(seed, RngStream.READY, job))))
    return max(stated_us + error_s * SECOND, requested_us)


def draw_leg_factor(model: Legs, seed: int, job: int, purpose: int, stop_id: int) -> float:
    """Draw the travel time multiplier for the leg to a stop. It does not depend on which courier drives the leg."""
    if not model.sigma:
        return model.median
    return lognormal_quantile(
        model.median, model.sigma, draw(seed, RngStream.LEG, job, purpose, stop_id if purpose == BETWEEN else 0)
    )


def follows_advice(model: Advice, seed: int, courier: int, at_us: int) -> bool:
    """Return whether a courier follows a nudge. The draw is keyed by courier and minute, rather than by nudge."""
    return draw(seed, RngStream.ADVICE, courier, at_us // (60 * SECOND)) < model.followed_share


def is_multi_homing(model: OutsideWork, seed: int, courier: int) -> bool:
    """Return whether the courier also works for other platforms."""
    return model.share > 0 and draw(seed, RngStream.MULTI_HOMES, courier) < model.share


def draw_outside_offer_s(model: OutsideWork, seed: int, courier: int, idle_period: int) -> float:
    """Draw the time from the start of an idle period until another platform offers the courier a job, in seconds."""
    if not model.per_idle_hour:
        return float("inf")
    return -log(1 - draw(seed, RngStream.OUTSIDE_WORK, courier, idle_period)) / model.per_idle_hour * 3600


def draw_outside_work_s(model: OutsideWork, seed: int, courier: int, idle_period: int) -> float:
    """Draw the duration of a job on another platform, in seconds."""
    return lognormal_quantile(
        model.median_minutes * 60, model.sigma, draw(seed, RngStream.OUTSIDE_TIME, courier, idle_period)
    )


def closes_page(model: Silence, seed: int, courier: int, shift: int) -> bool:
    """Return whether the courier ends a shift by closing the page. ``shift`` is its row in the roster."""
    return draw(seed, RngStream.CLOSED_PAGE, courier, shift) < model.closed_page_share


def draw_gap(model: Silence, seed: int, courier: int, shift: int, online_us: int, offline_us: int) -> Gap | None:
    """Draw the silent gap of a shift from ``online_us`` to ``offline_us``, or return None if it has none."""
    if draw(seed, RngStream.GAP, courier, shift) >= model.gap_share:
        return None

    start_us = online_us + int(draw(seed, RngStream.GAP_START, courier, shift) * (offline_us - online_us))
    rank = draw(seed, RngStream.GAP_LENGTH, courier, shift)
    return Gap(start_us, round(lognormal_quantile(model.gap_median_minutes, model.gap_sigma, rank) * MINUTE_US))


def draw_traits(model: Traits, seed: int, courier: int) -> tuple[float, str]:
    """Draw a courier's quality in stars (0, or negative for poor work) and their group ("A" or "B")."""
    quality = -model.poor_stars if draw(seed, RngStream.QUALITY, courier) < model.poor_share else 0.0
    group = "B" if draw(seed, RngStream.GROUP, courier) < model.group_b_share else "A"
    return quality, group


def pick_stars(model: StarShares, uniform: float) -> int:
    """Map a uniform draw to a rating of 1 to 5 stars, or to 0 for no rating."""
    if uniform >= model.share:
        return 0

    # The draw is uniform on [0, share), so rescale it to [0, 1).
    return 1 + bisect_right(list(accumulate(model.stars[:-1])), uniform / model.share)


def draw_stars(behaviour: Behaviour, seed: int, job: int, client_id: str, courier: int, wait_s: float) -> int:
    """Draw the client's rating from 1 to 5, or 0 for no rating. ``wait_s`` is the wait for the courier to arrive."""
    model = behaviour.clients.ratings
    stars = pick_stars(model, draw(seed, RngStream.RATING, job))
    if not stars:
        return 0

    quality, group = draw_traits(behaviour.couriers.traits, seed, courier)
    client = hash_name(client_id)
    loss = model.stars_per_minute * max(wait_s - model.tolerated_wait_s, 0.0) / 60 - quality
    if draw(seed, RngStream.HARSHNESS, client) < model.harsh_share:
        loss += model.harsh_stars
    if group == "B" and draw(seed, RngStream.BIAS, client) < model.biased_share:
        loss += model.bias_stars

    return max(stars - int(loss + draw(seed, RngStream.LOST_STARS, job)), 1)


def lognormal_quantile(median: float, sigma: float, probability: float) -> float:
    """Return a quantile of the lognormal distribution."""
    if not median or not sigma:
        return median
    return median * exp(sigma * float(normal_quantiles(probability)))

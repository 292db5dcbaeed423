"""Compute courier and client scores, updating them in constant time as each rating arrives.

A score is a weighted mean of a person's ratings, in which older ratings count for less and ratings from harsh raters
are adjusted upwards. Scores based on few ratings are shrunk towards the market mean m, which counts as k ratings:

    score = (k m + sum of w c) / (k + sum of w),   w = 2^(-age / half-life),   c = stars + max(-b, 0)

This is the posterior mean of a normal model with known variances (Gelman et al., Bayesian Data Analysis, ch. 2). The
market mean is in turn shrunk towards the policy's prior.

A rater's leniency b is the mean difference between the stars they gave and each rated person's score at the time,
shrunk towards 0 and capped. Changes in b are not applied retroactively. Because the correction only ever adds stars,
a five-star rating never lowers a score.
"""

import math
from collections.abc import Collection
from dataclasses import dataclass, field, replace

MIN_STARS = 1
MAX_STARS = 5


def compute_margin(weight: float) -> float:
    """Return a score's margin of error, in stars. Standing rules add it to the score before checking a threshold.

    Score plus margin is the upper bound of a one-sided 95 % credible interval, 1.645 standard deviations above the
    normal posterior's mean (Gelman et al., Bayesian Data Analysis, section 2.5). Individual ratings are assumed to
    have a standard deviation of 1 star.

    Args:
        weight: The prior weight plus the decayed weights of the person's ratings.
    """
    return 1.645 / math.sqrt(weight) if weight > 0 else math.inf


@dataclass(frozen=True, slots=True)
class ScoreRules:
    """Scoring parameters. Weights are expressed as an equivalent number of ratings.

    Attributes:
        half_life_s: The age at which a rating's weight has halved, or None to disable decay.
        prior_weight: The weight given to the market mean in each score.
        prior_mean, market_weight: The prior for the market mean, in stars, and its weight.
        leniency_weight: How strongly leniency is shrunk towards zero. A value of 0 disables the correction.
        leniency_limit: The maximum correction, in stars.
    """

    half_life_s: float | None = None
    prior_weight: float = 10.0
    prior_mean: float = 4.5
    market_weight: float = 100.0
    leniency_weight: float = 0.0
    leniency_limit: float = 4.0


@dataclass(slots=True)
class Rated:
    """Running totals for the ratings that a person has received.

    Attributes:
        weighted_sum: The weighted sum of leniency-corrected stars.
        weight: The total weight.
        ratings: The number of ratings included in the score.
        as_of_s: The time up to which both sums have been decayed, in Unix seconds.
        excluded: The number of excluded ratings.
    """

    weighted_sum: float = 0.0
    weight: float = 0.0
    ratings: int = 0
    as_of_s: float = 0.0
    excluded: int = 0


@dataclass(slots=True)
class Rater:
    """Running totals for the ratings that a person has given.

    Attributes:
        residual_sum: The sum of the residuals (stars given minus the rated person's score at the time).
        given: The number of ratings given.
    """

    residual_sum: float = 0.0
    given: int = 0


@dataclass(slots=True)
class RatingBook:
    """Rating totals for one side of the market: either couriers or clients."""

    rated: dict[str, Rated] = field(default_factory=dict)
    raters: dict[str, Rater] = field(default_factory=dict)
    # Sum and count of all non-excluded ratings, after leniency correction.
    total: float = 0.0
    count: int = 0

    def market_mean(self, rules: ScoreRules) -> float:
        """Return the mean of all ratings, shrunk towards the policy's prior."""
        weight = rules.market_weight + self.count
        return _compute_mean(rules.market_weight * rules.prior_mean + self.total, weight, rules.prior_mean)

    def score(self, person_id: str, at_s: float, rules: ScoreRules) -> float:
        """Return a person's score from 1 to 5, or the market mean if they have no ratings.

        Args:
            person_id: The courier or client.
            at_s: The time at which to evaluate the score, in Unix seconds.
            rules: The scoring parameters.
        """
        person = self.rated.get(person_id)
        mean = self.market_mean(rules)
        if person is None:
            return mean

        decay = _compute_decay(at_s - person.as_of_s, rules.half_life_s)
        weight = rules.prior_weight + person.weight * decay
        return _compute_mean(rules.prior_weight * mean + person.weighted_sum * decay, weight, mean)

    def weight(self, person_id: str, at_s: float, rules: ScoreRules) -> float:
        """Return the total weight of a person's ratings at ``at_s`` (Unix seconds). A new rating has weight 1."""
        person = self.rated.get(person_id)
        if person is None:
            return 0.0
        return person.weight * _compute_decay(at_s - person.as_of_s, rules.half_life_s)

    def margin(self, person_id: str, at_s: float, rules: ScoreRules) -> float:
        """Return the margin of error for a person's score, in stars. See ``compute_margin``."""
        return compute_margin(rules.prior_weight + self.weight(person_id, at_s, rules))

    def leniency(self, rater_id: str, rules: ScoreRules) -> float:
        """Return the rater's leniency: how many more stars they give than others do to the same people."""
        rater = self.raters.get(rater_id)
        if rater is None or not rules.leniency_weight:
            return 0.0

        bias = rater.residual_sum / (rules.leniency_weight + rater.given)
        return min(max(bias, -rules.leniency_limit), rules.leniency_limit)

    def add(
        self, person_id: str, rater_id: str, stars: int, counted_stars: float, at_s: float, rules: ScoreRules
    ) -> None:
        """Add a rating. Each person's ratings must be added in chronological order.

        Args:
            person_id: The person being rated.
            rater_id: The person giving the rating.
            stars: From 1 to 5.
            counted_stars: The leniency-corrected stars, as calculated at the time.
            at_s: The time of the rating, in Unix seconds.
            rules: The scoring parameters.
        """
        person = self.rated.setdefault(person_id, Rated(as_of_s=at_s))
        rater = self.raters.setdefault(rater_id, Rater())

        # Compute the residual before this rating changes the score.
        rater.residual_sum += stars - self.score(person_id, at_s, rules)
        rater.given += 1

        decay = _compute_decay(at_s - person.as_of_s, rules.half_life_s)
        person.weighted_sum = person.weighted_sum * decay + counted_stars
        person.weight = person.weight * decay + 1.0
        person.as_of_s = at_s
        person.ratings += 1

        self.total += counted_stars
        self.count += 1

    def counted_stars(self, rater_id: str, stars: int, rules: ScoreRules) -> float:
        """Return the stars after correcting for a harsh rater, capped at 5."""
        return min(max(stars - self.leniency(rater_id, rules), stars), MAX_STARS)

    def copy_for(self, person_ids: Collection[str]) -> RatingBook:
        """Return a scratch copy for previewing ratings, containing only these people and the market totals."""
        return RatingBook(
            rated={name: replace(self.rated[name]) for name in person_ids if name in self.rated},
            raters={name: replace(self.raters[name]) for name in person_ids if name in self.raters},
            total=self.total,
            count=self.count,
        )

    def exclude(self, person_id: str) -> None:
        """Record an excluded rating without changing the score."""
        self.rated.setdefault(person_id, Rated()).excluded += 1

    def remove(self, person_id: str, counted_stars: float, rated_at_s: float, rules: ScoreRules) -> None:
        """Remove a rating from the score, leaving the rater's leniency unchanged."""
        self._change(person_id, -counted_stars, -1, rated_at_s, rules)

    def restore(self, person_id: str, counted_stars: float, rated_at_s: float, rules: ScoreRules) -> None:
        """Reinstate an excluded rating with its original timestamp."""
        self._change(person_id, counted_stars, 1, rated_at_s, rules)

    def _change(self, person_id: str, stars: float, sign: int, rated_at_s: float, rules: ScoreRules) -> None:
        self.rated[person_id] = _apply_change(self.rated[person_id], stars, sign, rated_at_s, rules)
        self.total += stars
        self.count += sign


def _apply_change(person: Rated, stars: float, sign: int, rated_at_s: float, rules: ScoreRules) -> Rated:
    """Return a person's totals after adding (``sign`` 1) or removing (``sign`` -1) a rating."""
    as_of_s = rated_at_s
    decay = 1.0
    if person.ratings:
        # Avoid a negative age, which could make the weight overflow.
        as_of_s = max(person.as_of_s, rated_at_s)
        decay = _compute_decay(as_of_s - person.as_of_s, rules.half_life_s)
    weight = _compute_decay(as_of_s - rated_at_s, rules.half_life_s)

    ratings = person.ratings + sign
    if not ratings:  # reset to exactly zero to discard rounding error
        return Rated(as_of_s=as_of_s, excluded=person.excluded - sign)

    return Rated(
        weighted_sum=person.weighted_sum * decay + stars * weight,
        weight=person.weight * decay + sign * weight,
        ratings=ratings,
        as_of_s=as_of_s,
        excluded=person.excluded - sign,
    )


def _compute_mean(total: float, weight: float, default: float) -> float:
    """Return the mean in stars, or ``default`` if the weight is zero or rounding error has made it negative."""
    if weight > 0:
        return min(max(total / weight, MIN_STARS), MAX_STARS)
    return default


def _compute_decay(age_s: float, half_life_s: float | None) -> float:
    """Return the decay factor, from 0 to 1, for a rating of this age. Negative ages are treated as 0."""
    if half_life_s is None:
        return 1.0
    return float(0.5 ** (max(age_s, 0.0) / half_life_s))

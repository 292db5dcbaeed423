"""Evaluate account standing rules, which can only put an account on watch or refer it for human review."""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, IntEnum
from typing import NamedTuple


class Level(IntEnum):
    """The standing of an account."""

    GOOD = 1
    WATCH = 2
    UNDER_REVIEW = 3
    # Only a human reviewer can set the following levels.
    RESTRICTED = 4
    ENDED = 5


class StandingCause(Enum):
    """The value that a rule compares with its threshold."""

    SCORE_BELOW = "score_below"
    RELEASED_SHARE_ABOVE = "released_share_above"
    SAFETY_REPORTS = "safety_reports"
    DECLINED_SHARE_ABOVE = "declined_share_above"


@dataclass(frozen=True, slots=True)
class StandingRule:
    """A rule that sets ``level`` when ``cause`` crosses ``threshold``, over at least ``min_count`` observations."""

    name: str
    cause: StandingCause
    threshold: float
    min_count: int
    level: Level

    def __post_init__(self) -> None:
        if self.level not in (Level.WATCH, Level.UNDER_REVIEW):
            raise ValueError(f"a rule cannot set the level {self.level.name}: only a human may")


class Conduct(NamedTuple):
    """A courier's counts of offers accepted, declined and answered, jobs given up (released), and safety reports.

    The counts decay with the same half-life as ratings. The stored values apply at ``as_of_s`` (Unix seconds).
    """

    accepted: float = 0.0
    released: float = 0.0
    declined: float = 0.0
    answered: float = 0.0
    safety_reports: float = 0.0
    as_of_s: float = 0.0

    def with_one_more(
        self,
        at_s: float,
        half_life_s: float | None,
        *,
        accepted: float = 0.0,
        released: float = 0.0,
        declined: float = 0.0,
        answered: float = 0.0,
        safety_reports: float = 0.0,
    ) -> Conduct:
        """Return the counts after decaying them to the later time ``at_s`` and adding the given increments."""
        decay = 1.0 if half_life_s is None else 0.5 ** ((at_s - self.as_of_s) / half_life_s)
        return Conduct(
            accepted=self.accepted * decay + accepted,
            released=self.released * decay + released,
            declined=self.declined * decay + declined,
            answered=self.answered * decay + answered,
            safety_reports=max(self.safety_reports * decay + safety_reports, 0.0),
            as_of_s=at_s,
        )


NO_CONDUCT = Conduct()


@dataclass(frozen=True, slots=True)
class Breach:
    """A breached rule, with the measured value and its sample size (ratings, jobs or offers).

    ``margin`` is the margin of error in stars, and applies only to scores.
    """

    rule: StandingRule
    value: float
    count: float
    margin: float


def find_breaches(
    rules: Iterable[StandingRule], score: float, margin: float, ratings: int, conduct: Conduct
) -> list[Breach]:
    """Return the rules that an account has breached, in policy order.

    Args:
        rules: The policy's standing rules.
        score: The person's score, from 1 to 5.
        margin: The margin of error, in stars. A score rule triggers only if score plus margin is below its threshold.
        ratings: The number of ratings that the score is based on.
        conduct: The person's offer and safety report counts.
    """
    broken_rules = []
    for rule in rules:
        value, count = _measure(rule.cause, score, ratings, conduct)
        if count <= 0 or count < rule.min_count:
            continue

        is_score = rule.cause is StandingCause.SCORE_BELOW
        if is_score:
            is_broken = value + margin < rule.threshold
        elif rule.cause is StandingCause.SAFETY_REPORTS:
            is_broken = value >= rule.threshold
        else:
            is_broken = value > rule.threshold
        if is_broken:
            broken_rules.append(Breach(rule, value, count, margin if is_score else 0.0))

    return broken_rules


def _measure(cause: StandingCause, score: float, ratings: int, conduct: Conduct) -> tuple[float, float]:
    """Return the value to check against the threshold, and its sample size (ratings, jobs or offers)."""
    if cause is StandingCause.SCORE_BELOW:
        return score, float(ratings)

    if cause is StandingCause.SAFETY_REPORTS:
        # Round so that two reports in quick succession count as two, even though the first has decayed slightly.
        reports = float(math.floor(conduct.safety_reports + 0.5))
        return reports, reports

    if cause is StandingCause.RELEASED_SHARE_ABOVE:
        part = conduct.released
        whole = conduct.accepted
    else:
        part = conduct.declined
        whole = conduct.answered
    share = part / whole if whole else 0.0
    return share, whole

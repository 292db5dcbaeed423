"""The account of a person: standing, the counts that rules look at, and the policy's rules about both."""

from __future__ import annotations

from dataclasses import dataclass

from dispatcher.core.complete import check_same_members
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import named_value, value_name
from dispatcher.policy.defaults import half_life_s
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from ratings.book import ScoreRules
from ratings.standing import NO_CONDUCT, Conduct, Level, StandingCause, StandingRule


@dataclass(frozen=True, slots=True)
class Account:
    """The standing of a person, with the last decision about it.

    ``ratings_judged``: how many of the person's ratings a human has already judged; rules consider later ones only.
    """

    level: Level = Level.GOOD
    since_us: int = 0
    change: rating_pb.StandingChange | None = None
    decision_id: str = ""
    contest_by_us: int = 0
    conduct: Conduct = NO_CONDUCT
    ratings_judged: int = 0

    @property
    def is_restricted(self) -> bool:
        """Return whether a human has restricted or ended the account."""
        return self.level >= Level.RESTRICTED

    def check_unrestricted(self) -> None:
        """Raise WrongState if a human has restricted or ended the account."""
        if self.is_restricted:
            raise WrongState(
                f"ACCOUNT_{self.level.name}",
                f"this account is {self.level.name.lower()}: call GetStanding for the reason, or ContestDecision to "
                "request a review",
                decision_id=self.decision_id,
            )


GOOD_ACCOUNT = Account()
check_same_members(Level, policy_pb.StandingLevel)
check_same_members(StandingCause, policy_pb.StandingCause)


def level_of(level: Level) -> policy_pb.StandingLevel:
    """Return the protobuf value of a level."""
    return named_value(policy_pb.StandingLevel, level.name)


def cause_of(cause: policy_pb.StandingCause) -> StandingCause:
    """Return the cause of a protobuf value."""
    return StandingCause[value_name(policy_pb.StandingCause, cause).upper()]


def score_rules_of(policy: policy_pb.RatingPolicy) -> ScoreRules:
    """Return how a policy turns ratings into scores."""
    return ScoreRules(
        half_life_s(policy),
        policy.prior_weight,
        policy.prior_mean,
        policy.market_weight,
        policy.leniency_weight,
        policy.leniency_limit,
    )


def standing_rules_of(policy: policy_pb.StandingPolicy) -> tuple[StandingRule, ...]:
    """Return the rules that a policy applies to the counts of an account."""
    return tuple(
        StandingRule(row.name, cause_of(row.cause), row.threshold, row.min_count, Level(row.level))
        for row in policy.rules
    )

"""A market's past and upcoming policies, and cached values from the current one."""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_message, copy_messages
from dispatcher.core.price_lists import read_prices
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import duration_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from dispatcher.market.state.standing import build_score_rules, build_standing_rules
from gig.v1 import pb
from ratings.book import ScoreRules
from ratings.standing import StandingRule


@dataclass(slots=True, kw_only=True)
class PolicyHistory(FeatureState):
    """The policies before and after the current one.

    Attributes:
        earlier: The policies whose terms or guarantees can still apply to a job, shift or pay period, oldest first.
        past_wages: The policy's earlier hourly wages, oldest first.
        announced: The policy that takes effect next, if there is one.
    """

    earlier: list[pb.Policy] = field(default_factory=list)
    past_wages: list[pb.PastWage] = field(default_factory=list)
    announced: pb.AnnouncedPolicy | None = None

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.earlier_policies.extend(self.earlier)
        saved.past_wages.extend(self.past_wages)
        if self.announced is not None:
            saved.announced.CopyFrom(self.announced)

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        announced = None
        if saved.HasField("announced"):
            announced = copy_message(saved.announced)
            announced.policy.CopyFrom(read_prices(saved.announced.policy))

        return cls(
            earlier=[read_prices(policy) for policy in saved.earlier_policies],
            past_wages=copy_messages(saved.past_wages),
            announced=announced,
        )

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        if self.announced is not None:
            redact_record(self.announced, erased)


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameters:
    """Frequently used policy values, converted once because reading a protobuf field is slow.

    Attributes:
        surge_tick_us: The interval between surge ticks, or None if surge is disabled.
        min_wait_us: Two batch windows: one to wait for the next round to start, and one for its result.
    """

    score_rules: ScoreRules
    standing_rules: tuple[StandingRule, ...]
    memory_us: int
    max_wait_us: int
    batch_window_us: int
    surge_tick_us: int | None
    min_wait_us: int
    # How long after it was due a meal expires, or 0 if it never does.
    meal_expiry_us: int

    @classmethod
    def from_policy(cls, policy: pb.Policy) -> Self:
        """Extract the parameters from a policy."""
        batch_window_us = duration_us(policy.matching.batch_window)
        return cls(
            score_rules=build_score_rules(policy.ratings),
            standing_rules=build_standing_rules(policy.standing),
            memory_us=duration_us(policy.jobs.memory),
            max_wait_us=duration_us(policy.jobs.max_wait),
            batch_window_us=batch_window_us,
            surge_tick_us=duration_us(policy.surge.tick) if policy.HasField("surge") else None,
            min_wait_us=2 * batch_window_us,
            meal_expiry_us=duration_us(policy.jobs.meal_expiry),
        )

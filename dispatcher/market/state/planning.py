"""State carried over between matching rounds: the plan for advance bookings, and jobs not yet fully evaluated."""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased
from dispatcher.core.times import timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class Planning(FeatureState):
    """The planning state left by the most recent round.

    Attributes:
        runs: Each courier's itinerary of booked work, by courier number.
        next_search_us: The market time of the next search for a better plan.
        planned: The courier number for each job in these runs, and for each urgent job that the round held back.
        proposals: The planned assignments that are awaiting an operator's decision.
        truncated: Jobs for which the round ran out of time to evaluate enough couriers. The next round does them first.
    """

    runs: dict[int, pb.PlannedRun] = field(default_factory=dict)
    next_search_us: int = 0
    planned: dict[str, int] = field(default_factory=dict)
    proposals: list[pb.Proposal] = field(default_factory=list)
    truncated: tuple[str, ...] = ()

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.runs.extend(run for _, run in sorted(self.runs.items()))
        saved.next_search_time.FromMicroseconds(self.next_search_us)
        saved.planned_job_ids.extend(self.planned)
        saved.planned_numbers.extend(self.planned.values())
        saved.proposals.extend(self.proposals)
        saved.truncated_job_ids.extend(self.truncated)

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            runs={run.courier_number: run for run in copy_messages(saved.runs)},
            next_search_us=timestamp_us(saved.next_search_time),
            planned=dict(zip(saved.planned_job_ids, saved.planned_numbers, strict=False)),
            proposals=copy_messages(saved.proposals),
            truncated=tuple(saved.truncated_job_ids),
        )

    def rename(self, _erased: Erased, _touched: TouchedRecords) -> None:
        """Do nothing: couriers appear only by number."""

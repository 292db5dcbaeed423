"""Quarantine jobs, couriers and deadlines that caused an error, so that the rest of the market keeps running."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from dispatcher.market.state.deadlines import PERSON_DEADLINES, Due
from geo.units import Ints
from gig.v1 import pb


@dataclass(frozen=True)
class QuarantinedItems:
    """The jobs, couriers and deadlines that are excluded from processing because they cause errors.

    Attributes:
        jobs: The job IDs.
        couriers: The courier numbers.
        deadlines: The (kind, subject ID) of each deadline.
        stale: The numbers of couriers who are also excluded, because their last position is too old. They do not count
            as quarantined items.
        off_rank, unlocated: The numbers of queued couriers who take part, but miss their turn in the queue because they
            are away from its zone or send only unusable fixes.
    """

    jobs: frozenset[str] = frozenset()
    couriers: frozenset[int] = frozenset()
    deadlines: frozenset[tuple[Due, str]] = frozenset()
    stale: frozenset[int] = frozenset()
    off_rank: frozenset[int] = frozenset()
    unlocated: frozenset[int] = frozenset()

    @classmethod
    def from_round(cls, body: pb.RoundSettled) -> QuarantinedItems:
        """Return the items that a logged round excluded."""
        stale = np.cumsum(np.array(body.stale_number_deltas, np.int64)).tolist()
        return cls(
            jobs=frozenset(body.set_aside_job_ids),
            couriers=frozenset(body.set_aside_numbers),
            stale=frozenset(stale),
            off_rank=frozenset(body.off_rank_numbers),
            unlocated=frozenset(body.unlocated_numbers),
        )

    def __bool__(self) -> bool:
        return bool(self.jobs or self.couriers or self.deadlines)

    def union(self, *others: QuarantinedItems) -> QuarantinedItems:
        """Return the union of these items and ``others``."""
        return QuarantinedItems(
            self.jobs.union(*(other.jobs for other in others)),
            self.couriers.union(*(other.couriers for other in others)),
            self.deadlines.union(*(other.deadlines for other in others)),
        )

    def without(self, other: QuarantinedItems) -> QuarantinedItems:
        """Return the items that are not in ``other``."""
        return QuarantinedItems(
            self.jobs - other.jobs, self.couriers - other.couriers, self.deadlines - other.deadlines
        )

    def split(self) -> list[QuarantinedItems]:
        """Split the items into single-item sets, in a deterministic order."""
        return [
            *(QuarantinedItems(jobs=frozenset({job_id})) for job_id in sorted(self.jobs)),
            *(QuarantinedItems(couriers=frozenset({number})) for number in sorted(self.couriers)),
            *(QuarantinedItems(deadlines=frozenset({deadline})) for deadline in sorted(self.deadlines)),
        ]

    def names_people(self) -> bool:
        """Return whether any item is a courier or a deadline whose subject is a person."""
        return bool(self.couriers) or any(kind in PERSON_DEADLINES for kind, _ in self.deadlines)

    @cached_property
    def absent(self) -> frozenset[int]:
        """The numbers of all excluded couriers, whether quarantined or stale."""
        return self.couriers | self.stale

    def filter_present(self, numbers: Ints) -> Ints:
        """Return ``numbers`` without the excluded couriers, preserving the order."""
        if not self.absent:
            return numbers
        return numbers[~np.isin(numbers, list(self.absent))]


NO_QUARANTINE = QuarantinedItems()
# Callback that receives the items suspected of causing an error, and the error itself.
OnFailure = Callable[[QuarantinedItems, Exception], object]

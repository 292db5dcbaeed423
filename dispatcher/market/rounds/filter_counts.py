"""Count how many couriers each eligibility filter excludes, and convert the counts to protobuf messages."""

from collections.abc import Mapping

from dispatcher.core.exhaustive import check_same_members
from geo.units import Ints
from gig.v1 import pb
from matching.filters.registry import FILTERS, EligibilityFilter

MAX_FILTER_COUNT = 2**32 - 1

check_same_members(EligibilityFilter, pb.EligibilityFilter)


def count_removed_by_filter(removed: Ints, stale: int) -> dict[EligibilityFilter, int]:
    """Return how many couriers each filter excluded, in evaluation order, omitting zero counts.

    Args:
        removed: The counts, indexed by filter number, as in ``Candidates.removed``.
        stale: The number of couriers excluded before the round because their position was stale.
    """
    counts = removed.tolist()
    counts[EligibilityFilter.POSITION] = stale
    return {number: counts[number] for number in FILTERS if counts[number]}


def filter_to_proto(number: EligibilityFilter) -> pb.EligibilityFilter.ValueType:
    """Convert a filter to its protobuf enum value, which has the same number."""
    return pb.EligibilityFilter.ValueType(number)


def find_binding_filter(removed: Mapping[EligibilityFilter, int]) -> pb.EligibilityFilter.ValueType:
    """Return the filter that excluded the most couriers, or UNSPECIFIED if none were excluded."""
    if not removed:
        return pb.ELIGIBILITY_FILTER_UNSPECIFIED

    # In a tie, any other filter wins over POSITION.
    strictest = max(removed, key=lambda number: (removed[number], number is not EligibilityFilter.POSITION))
    return filter_to_proto(strictest)


def to_filter_counts(removed: Mapping[EligibilityFilter, int]) -> list[pb.FilterCount]:
    """Convert per-filter counts to FilterCount messages."""
    return [
        pb.FilterCount(gate=filter_to_proto(number), removed=min(count, MAX_FILTER_COUNT))
        for number, count in removed.items()
    ]

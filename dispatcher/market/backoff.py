"""Backoff: how long a job is not offered to a courier who declined it, did not answer, or gave it up."""

from __future__ import annotations

from dataclasses import dataclass

from dispatcher.times import LONGEST_US, span
from gig.v1 import policy_pb2 as policy_pb

# Limits the exponent, so that the power cannot overflow. By then, every wait has reached its maximum.
MAX_STEPS = 64


@dataclass(frozen=True, slots=True)
class Exclusion:
    """A courier who is not offered a job until ``until_us`` (market time).

    ``times``: how often they have declined it, not answered, or given it up.
    """

    until_us: int
    times: int


def next_exclusion(offers: policy_pb.OfferPolicy, before: Exclusion | None, now_us: int) -> Exclusion:
    """Return the exclusion after another refusal. ``before``: the exclusion so far, or None."""
    times = 1 if before is None else before.times + 1
    return Exclusion(now_us + wait_us(offers, times), times)


def wait_us(offers: policy_pb.OfferPolicy, times: int) -> int:
    """Return the wait in microseconds after this many refusals, 1 or more.

    Without ``backoff``, the wait is constant.
    """
    first, backoff = span(offers.reoffer_after), offers.backoff
    if times <= 1 or not offers.HasField("backoff"):
        return first
    steps = min(times, MAX_STEPS) - 1
    grown = max(first * backoff.growth**steps, span(backoff.least) * backoff.growth ** (steps - 1))
    return round(min(grown, max(span(backoff.most), first), LONGEST_US))

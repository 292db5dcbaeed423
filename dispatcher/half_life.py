"""The half-life of ratings, which the market and its measures both use."""

from __future__ import annotations

from dispatcher.times import SECOND, span
from gig.v1 import policy_pb2 as policy_pb


def half_life_s(policy: policy_pb.RatingPolicy) -> float | None:
    """Return the seconds after which a rating counts half, or None for no decay. A half-life of 0 or less is none."""
    half_life_us = span(policy.half_life)
    return half_life_us / SECOND if half_life_us > 0 else None

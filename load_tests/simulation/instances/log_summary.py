"""Matching round and event log statistics for a benchmark instance's summary."""

import hashlib
from collections.abc import Sequence

from gig.v1 import pb


def summarise_log(events: Sequence[pb.Event], round_s: Sequence[float]) -> dict[str, float | int | str | None]:
    """Return the round timings in wall-clock milliseconds, and the log's length and hash.

    Args:
        events: The event log. Two logs have the same hash only if they are identical.
        round_s: The wall-clock duration of each round, in seconds.
    """
    return {**summarise_rounds(round_s), "log_events": len(events), "log_sha256": log_sha256(events)}


def summarise_rounds(round_s: Sequence[float]) -> dict[str, float | int | None]:
    """Return the number of rounds, and their mean and maximum wall-clock duration in milliseconds."""
    return {
        "rounds": len(round_s),
        "round_mean_ms": round(sum(round_s) / len(round_s) * 1000, 2) if round_s else None,
        "round_max_ms": round(max(round_s) * 1000, 2) if round_s else None,
    }


def log_sha256(events: Sequence[pb.Event]) -> str:
    """Return the SHA-256 digest of the events, serialised deterministically and concatenated."""
    digest = hashlib.sha256()
    for event in events:
        digest.update(event.SerializeToString(deterministic=True))
    return digest.hexdigest()

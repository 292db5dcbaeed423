"""What needs an operator's attention, as values for the live page."""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Sequence
from typing import Any

from dispatcher.enum_names import value_name
from dispatcher.market import queries
from dispatcher.times import SECOND, micros
from gig.v1 import oversight_service_pb2 as pb
from services.worker.attention.limits import OverviewSources

# The largest number of items on the page. The counts by kind cover all of them.
MAX_SHOWN = 60


def summary(sources: OverviewSources, items: Sequence[pb.AttentionItem]) -> dict[str, Any]:
    """Return what everybody may see: counts and the longest wait, in seconds, with its limit.

    ``attention``: the number of items by kind. ``items``: all of them, the most urgent first.
    ``reviews_checksum``: changes when a review is opened, claimed or decided, so that pages load the queue again.
    """
    now_us, reviews = sources.served.clock.now(), queries.reviews(sources.served.market)
    queue = [(review_id, review.claim_time.seconds) for review_id, review in reviews.items()]
    waits = queries.longest_waits(sources.served.market, 1, now_us)
    return {
        "attention": Counter(value_name(pb.AttentionKind, item.kind) for item in items),
        "longest_wait_s": (now_us - waits[0][0]) / SECOND if waits else 0,
        "long_wait_s": sources.limits.long_wait_us / SECOND,
        "reviews": len(reviews),
        "reviews_checksum": zlib.crc32(repr(queue).encode()),
    }


def rows(items: Sequence[pb.AttentionItem]) -> list[dict[str, Any]]:
    """Return the items for operators. ``since`` is in Unix seconds."""
    return [
        {
            "id": item.id,
            "kind": value_name(pb.AttentionKind, item.kind),
            "subject": item.subject,
            "since": micros(item.since) / SECOND,
            "sentence": item.sentence,
            "job": item.job_id,
            "courier": item.courier_id,
        }
        for item in items
    ]

"""Stream the market overview to the dispatch desk, computing each update once for all viewers."""

from __future__ import annotations

import asyncio
import contextlib
import zlib
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from itertools import islice
from time import monotonic
from typing import Any, Final, Literal

from google.protobuf.json_format import MessageToDict

from dispatcher.core.messages import value_name
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.log.sql import DATABASE_ERRORS
from dispatcher.market import queries
from gig.v1 import oversight_service_pb2 as oversight_pb
from gig.v1.page_service_pb2 import MarketOverview
from services.runtime.steps import Steps
from services.worker.views.attention import AttentionList
from services.worker.views.attention_sources import OverviewSources
from services.worker.views.overview import (
    Decision,
    Point,
    build_cell_rows,
    build_decision_rows,
    build_job_points,
    build_live_courier_points,
    build_offer_rows,
    build_overview,
    dump_json,
    dump_outlines,
    get_cell_names,
    get_current_moment,
    map_to_cells,
    read_latest_decisions,
)

# The largest number of items on the page. The counts by kind cover all of them.
MAX_ATTENTION_ITEMS = 60
# The number of points to map to cells in one step. A new position takes about 5 µs.
POINT_BATCH_SIZE = 1_000
# The minimum wall seconds between two overviews.
EVERY_S = 1.0
# The maximum wall seconds between two overviews. After a longer time, the page reports a lost server.
MAX_EVERY_S = 10.0
# The maximum share of its time that a market's event loop spends on overviews. Large markets get them less often.
MAX_LOOP_SHARE = 1 / 40
# The viewer who gets no personal data.
PUBLIC: Final = "public"


class OverviewStream:
    """Shares one overview among all viewers. It is refreshed only when a viewer finds it outdated."""

    def __init__(self, sources: OverviewSources) -> None:
        self._sources = sources
        self._attention = AttentionList(sources)
        # Viewers get an overview one after another, so that calls run between them.
        self._lock = asyncio.Lock()
        # The newest overview as JSON for each kind of viewer, its cells, and the monotonic time of the next one.
        self._json: Mapping[str, str] = {}
        self._cells: set[str] = set()
        self._next_s = 0.0
        # Shown again if the database does not respond.
        self._decisions: list[Decision] = []

    async def watch(self, viewer: Role | Literal["public"]) -> AsyncIterator[MarketOverview]:
        """Yield the present overview and each later one. A slow viewer misses some, but never the newest one.

        ``viewer``: OPERATOR, REVIEWER or PUBLIC.
        """
        sent_cells = set[str]()
        while True:
            async with self._lock:
                if monotonic() >= self._next_s:
                    await self._refresh()

            new_cells = self._cells - sent_cells
            next_s = self._next_s
            sent_cells |= new_cells
            yield MarketOverview(json=self._json[viewer], outlines_json=dump_outlines(new_cells))

            while (left_s := next_s - monotonic()) > 0:  # a timer can fire early
                await asyncio.sleep(left_s)

    async def _refresh(self) -> None:
        sources = self._sources
        runtime = self._sources.runtime
        with contextlib.suppress(*DATABASE_ERRORS):
            self._decisions = await read_latest_decisions(runtime.database.store, runtime.measures.sequence)

        await sources.readings.refresh()

        # In a large market each part takes many milliseconds. Calls must not wait for all of them.
        steps = Steps()
        attention_items = await self._attention.items(steps)
        await self._attention.explain(steps, attention_items[:MAX_ATTENTION_ITEMS])

        stale = runtime.positions.stale_online(runtime.clock.now())
        points = {"couriers": list[Point]()}
        async for courier_ids in steps.slices(runtime.measures.records.online, POINT_BATCH_SIZE):
            points["couriers"] += build_live_courier_points(runtime, courier_ids, stale)
        await steps.pause()
        points["jobs"] = build_job_points(runtime.measures.records)
        await steps.pause()

        remaining = map_to_cells(runtime.measures.records, points)
        totals = Counter[tuple[int, str]]()
        while batch := list(islice(remaining, POINT_BATCH_SIZE)):
            totals.update(batch)
            await steps.pause()

        moment = get_current_moment(sources)
        counts = build_overview(moment, build_cell_rows(totals)) | build_summary(sources, attention_items)
        counts["audit"] = None if sources.audit.summary is None else MessageToDict(sources.audit.summary)
        await steps.pause()

        policy = queries.policy(runtime.market)
        with_people = counts | {"decisions": build_decision_rows(self._decisions, policy)}
        self._json = {
            PUBLIC: dump_json(counts | {"decisions": build_offer_rows(self._decisions, policy)}),
            Role.REVIEWER: dump_json(with_people),
            Role.OPERATOR: dump_json(
                with_people | {"points": points, "needs": build_attention_rows(attention_items[:MAX_ATTENTION_ITEMS])}
            ),
        }
        await steps.pause()

        self._cells = get_cell_names(counts)
        self._next_s = monotonic() + compute_interval_s(steps.cost_s)


def compute_interval_s(cost_s: float) -> float:
    """Return the wall seconds from an overview that took ``cost_s`` to the next one."""
    return min(max(EVERY_S, cost_s / MAX_LOOP_SHARE), MAX_EVERY_S)


def build_summary(sources: OverviewSources, items: Sequence[oversight_pb.AttentionItem]) -> dict[str, Any]:
    """Return the public summary: counts and the longest wait, in seconds, with its limit.

    Args:
        sources: The components of the market.
        items: All items that need attention, the most urgent first.

    Returns:
        Members of a JSON object. ``attention`` is the number of items by kind. ``reviews_checksum`` changes when a
        review is opened, claimed or decided, so that pages load the queue again.
    """
    now_us = sources.runtime.clock.now()
    reviews = queries.reviews(sources.runtime.market)
    queue = [(review_id, review.claim_time.seconds) for review_id, review in reviews.items()]
    waits = queries.find_longest_waits(sources.runtime.market, 1, now_us)

    return {
        "attention": Counter(value_name(oversight_pb.AttentionKind, item.kind) for item in items),
        "longest_wait_s": (now_us - waits[0][0]) / SECOND if waits else 0,
        "long_wait_s": sources.limits.long_wait_us / SECOND,
        "silent": len(sources.runtime.positions.stale_online(now_us)),
        "reviews": len(reviews),
        "reviews_checksum": zlib.crc32(repr(queue).encode()),
    }


def build_attention_rows(items: Sequence[oversight_pb.AttentionItem]) -> list[dict[str, Any]]:
    """Return the items for operators. ``since`` is in Unix seconds."""
    return [
        {
            "id": item.id,
            "kind": value_name(oversight_pb.AttentionKind, item.kind),
            "subject": item.subject,
            "since": timestamp_us(item.since) / SECOND,
            "sentence": item.sentence,
            "job": item.job_id,
            "jobIds": item.job_ids[:],
            "courier": item.courier_id,
            "reason": item.reason,
        }
        for item in items
    ]

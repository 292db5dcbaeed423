"""Stream the market overview to the dispatch desk, computing each update once for all viewers."""

import asyncio
import contextlib
import json
import zlib
from collections import Counter
from collections.abc import AsyncIterator, Container, Mapping, Sequence
from itertools import islice
from time import monotonic
from typing import Any, Final, Literal

from google.protobuf.json_format import MessageToDict

from dispatcher.core.messages import value_name
from dispatcher.core.roles import Role
from dispatcher.core.safety_reports import is_hidden_report
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.log.sql import DATABASE_ERRORS
from dispatcher.market import queries
from gig.v1 import pb
from office.desk.overview import (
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
    read_policy_notes,
)
from services.runtime.steps import Steps
from services.worker.attention.items import AttentionList
from services.worker.attention.sources import OverviewSources

# Maximum number of attention items shown on the desk. The per-kind counts still include all items.
MAX_ATTENTION_ITEMS = 60
# The number of points to map to cells per step. An uncached position takes about 5 µs.
POINT_BATCH_SIZE = 1_000
# Minimum interval between overviews, in wall-clock seconds.
EVERY_S = 1.0
# Maximum interval between overviews, in wall-clock seconds. Any longer and the desk reports a lost connection.
MAX_EVERY_S = 10.0
# Maximum fraction of the event loop's time spent on overviews. Large markets are refreshed less often as a result.
MAX_LOOP_SHARE = 1 / 40
# The viewer type that must not receive personal data.
PUBLIC: Final = "public"


class OverviewStream:
    """Shares one overview among all viewers, refreshing it on demand when it is out of date."""

    def __init__(self, sources: OverviewSources) -> None:
        self._sources = sources
        self._attention = AttentionList(sources)
        # Viewers are served one at a time, so that requests can run in between.
        self._lock = asyncio.Lock()
        # The latest overview as JSON per viewer type, its cells, and the monotonic time of the next refresh.
        self._json: Mapping[str, str] = {}
        self._attention_items: Sequence[pb.AttentionItem] = ()
        # The person reported in each safety report that the overview may show, keyed by review ID.
        self._reported: dict[str, str] = {}
        self._cells: set[str] = set()
        self._next_s = 0.0
        # Reused if the database is unavailable.
        self._decisions: list[Decision] = []
        self._policy_notes: dict[int, str] = {}
        self._noted_version = 0

    async def watch(self, viewer: Role | Literal["public"], person_id: str) -> AsyncIterator[pb.MarketOverview]:
        """Yield the current overview and each subsequent one. Slow viewers skip straight to the latest.

        ``viewer`` is OPERATOR, REVIEWER or PUBLIC. ``person_id`` is empty for a visitor.
        """
        sent_cells = set[str]()
        while True:
            async with self._lock:
                if monotonic() >= self._next_s:
                    await self._refresh()

            new_cells = self._cells - sent_cells
            next_s = self._next_s
            sent_cells |= new_cells
            yield pb.MarketOverview(json=self._get_json(viewer, person_id), outlines_json=dump_outlines(new_cells))

            while (left_s := next_s - monotonic()) > 0:  # a timer can fire early
                await asyncio.sleep(left_s)

    def _get_json(self, viewer: str, person_id: str) -> str:
        """Return the latest overview, without any trace of the pending safety reports about the viewer."""
        market = self._sources.runtime.market
        names = queries.names_of(market, person_id)
        hidden_ids = {review_id for review_id, subject_id in self._reported.items() if subject_id in names}
        if not hidden_ids:
            return self._json[viewer]

        items = [item for item in self._attention_items if item.subject not in hidden_ids]
        hidden_ids |= queries.reports_hidden_from(market, person_id)
        overview = json.loads(self._json[viewer]) | build_summary(self._sources, items, hidden_ids)
        if "needs" in overview:
            overview["needs"] = build_attention_rows(items[:MAX_ATTENTION_ITEMS])
        return dump_json(overview)

    def _list_reported(self) -> dict[str, str]:
        reviews = queries.reviews(self._sources.runtime.market).values()
        return {review.review_id: review.subject_id for review in reviews if is_hidden_report(review)}

    async def _refresh(self) -> None:
        sources = self._sources
        runtime = self._sources.runtime
        with contextlib.suppress(*DATABASE_ERRORS):
            self._decisions = await read_latest_decisions(runtime.database.store, runtime.measures.sequence)
            records = runtime.measures.records
            if (version := records.policy.version) != self._noted_version:
                self._policy_notes = await read_policy_notes(runtime.database.store, list(records.milestones))
                self._noted_version = version

        await sources.readings.refresh()

        # In a large market, each step takes many milliseconds, so pause between steps to avoid blocking requests.
        steps = Steps()
        reported = self._list_reported()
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
        reported |= self._list_reported()  # reports can open and close between the steps
        counts["silent"] = len(stale)
        counts["policy_notes"] = self._policy_notes
        counts["audit"] = None if sources.audit.summary is None else MessageToDict(sources.audit.summary)
        await steps.pause()

        policy = queries.policy(runtime.market)
        with_people = counts | {"decisions": build_decision_rows(self._decisions, policy)}
        self._attention_items, self._reported = attention_items, reported
        self._json = {
            PUBLIC: dump_json(counts | {"decisions": build_offer_rows(self._decisions, policy)}),
            Role.REVIEWER: dump_json(with_people),
            Role.OPERATOR: dump_json(
                with_people
                | {"points": points, "needs": build_attention_rows(attention_items[:MAX_ATTENTION_ITEMS])}
                | {"versions": _list_versions(self._sources)}
            ),
        }
        await steps.pause()

        self._cells = get_cell_names(counts)
        self._next_s = monotonic() + compute_interval_s(steps.cost_s)


def _list_versions(sources: OverviewSources) -> dict[str, int]:
    """Return a number for each of the desk's topics that changes whenever the topic does."""
    market = sources.runtime.market
    announced = queries.announced_policy(market)
    pending = zlib.crc32(announced.SerializeToString(deterministic=True)) if announced else 0
    return {"policy": queries.policy(market).version << 32 | pending, "ledger": sources.get_ledger_sequence()}


def compute_interval_s(cost_s: float) -> float:
    """Return the refresh interval in wall-clock seconds, given that the last overview took ``cost_s`` to build."""
    return min(max(EVERY_S, cost_s / MAX_LOOP_SHARE), MAX_EVERY_S)


def build_summary(
    sources: OverviewSources, items: Sequence[pb.AttentionItem], hidden_ids: Container[str] = ()
) -> dict[str, Any]:
    """Build the public summary: counts, plus the longest wait and the long-wait threshold in seconds.

    Args:
        sources: The market components to read from.
        items: All attention items, most urgent first.
        hidden_ids: The reviews to leave out.

    Returns:
        A JSON-serialisable dict. ``attention`` is the number of items by kind. ``reviews_checksum`` changes whenever a
        review is opened, claimed or decided, which prompts the web pages to reload the review queue.
    """
    now_us = sources.runtime.clock.now()
    reviews = queries.reviews(sources.runtime.market)
    queue = [
        (review_id, review.claim_time.seconds) for review_id, review in reviews.items() if review_id not in hidden_ids
    ]
    waits = queries.find_longest_waits(sources.runtime.market, 1, now_us)

    return {
        "attention": Counter(value_name(pb.AttentionKind, item.kind) for item in items),
        "longest_wait_s": (now_us - waits[0][0]) / SECOND if waits else 0,
        "long_wait_s": sources.limits.long_wait_us / SECOND,
        "reviews": len(queue),
        "reviews_checksum": zlib.crc32(repr(queue).encode()),
    }


def build_attention_rows(items: Sequence[pb.AttentionItem]) -> list[dict[str, Any]]:
    """Convert attention items to JSON rows for operators. ``since`` is in Unix seconds."""
    return [
        {
            "id": item.id,
            "kind": value_name(pb.AttentionKind, item.kind),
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

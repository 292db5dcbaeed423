"""Provide the state that pages show. Implements services.calls.live_market.LiveMarket."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Hashable
from itertools import islice

from google.protobuf.empty_pb2 import Empty

from dispatcher.market import queries
from dispatcher.times import SECOND
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.live_market import Picture, Record
from services.runtime.database_errors import DATABASE_ERRORS
from services.worker.access_log import record_accesses
from services.worker.attention.limits import OverviewSources
from services.worker.attention.listed import AttentionList
from services.worker.live import decisions
from services.worker.live.needs import MAX_SHOWN, rows, summary
from services.worker.live.past import PastPictures
from services.worker.live.picture import cells, cells_and_states, job_points, live_couriers, moment_of, picture
from services.worker.steps import Steps

# Points whose cells are found in one step. A new position takes about 5 µs.
POINTS_AT_ONCE = 1_500


class MarketPictures:
    """``past``: computes the market at earlier moments."""

    def __init__(self, sources: OverviewSources, past: PastPictures) -> None:
        self._sources, self._served = sources, sources.served
        self._past, self._attention = past, AttentionList(sources)
        # Shown again if the database does not answer.
        self._decisions: list[decisions.Decision] = []

    @property
    def accepting(self) -> bool:
        return self._served.accepting

    async def picture(self) -> Picture:
        sources, served = self._sources, self._served
        with contextlib.suppress(*DATABASE_ERRORS):
            self._decisions = await decisions.latest(served.database.store, served.measures.sequence)
        # In a large market each part takes many milliseconds. Calls must not wait for all of them.
        steps = Steps()
        needs = await self._attention.items(steps)
        await self._attention.explain(steps, needs[:MAX_SHOWN])
        points = {"couriers": live_couriers(served)}
        await steps.pause()
        points["jobs"] = job_points(served.measures.records)
        await steps.pause()
        remaining, found = cells_and_states(served.measures.records, points), Counter[tuple[int, str]]()
        while some := list(islice(remaining, POINTS_AT_ONCE)):
            found.update(some)
            await steps.pause()
        moment = moment_of(sources)
        await steps.pause()
        market = picture(moment, cells(found)) | summary(sources, needs)
        await steps.pause()
        standing = queries.policy(served.market).standing
        return Picture(
            market=market,
            points=points,
            attention=rows(needs[:MAX_SHOWN]),
            decisions=decisions.all_rows(self._decisions, standing),
            offers=decisions.offer_rows(self._decisions, standing),
            cost_s=steps.cost_s,
        )

    async def past(self, time_s: float) -> Record:
        return await self._past.at(self._served.market_id, min(time_s, self._served.clock.now() / SECOND))

    async def activity(self, person_id: str) -> Hashable:
        record = self._served.measures.records.couriers.get(person_id)
        if record is None:
            return None
        work = record.phase, tuple(record.jobs), record.offers_made, record.open_offers
        return *work, sum(record.pay.values()), record.score.ratings

    async def zones(self) -> str:
        return queries.zones_geojson(self._served.market)

    async def offer(self, decision_id: str) -> Record:
        return await decisions.offer_without_people(self._served, decision_id)

    async def record_access(self, page: str, caller: Caller) -> None:
        await record_accesses(self._served, Call(page, caller, Empty(), b""))

"""Find the jobs that are later than promised, and those that have waited longest for a courier."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from time import monotonic

import numpy as np

from dispatcher.errors import DispatchError
from dispatcher.formatting import duration_text, time_text
from dispatcher.market import queries
from dispatcher.market.lifecycle import HELD
from dispatcher.market.set_aside import SetAside
from dispatcher.times import timestamp
from gig.v1 import oversight_service_pb2 as pb
from services.worker.attention.limits import OverviewSources
from services.worker.host.commands import ServedMarket
from services.worker.listing.job_columns import Column

# The largest number of jobs of each kind in the list.
MAX_LATE, MAX_WAITS = 1_000, 10
# Wall seconds for which an explanation is cached. Each compares the job with all couriers online.
REUSE_S = 15.0


def late_jobs(sources: OverviewSources, listed: Collection[str]) -> Iterator[pb.AttentionItem]:
    """Yield the jobs past their promised arrival, the latest first, except those that are ``listed`` already.

    After a start, jobs can be missing for a moment.
    """
    sources.live_jobs.refresh()
    market, now_us, rows = sources.served.market, sources.served.clock.now(), sources.live_jobs.known_rows()
    promises_us = rows[:, Column.PROMISE_US]
    late = np.flatnonzero((rows[:, Column.STATE] > 0) & (promises_us < now_us - sources.limits.late_us))
    for row in late[np.argsort(promises_us[late], kind="stable")][:MAX_LATE].tolist():
        job_id, promised_us = sources.live_jobs.ids[row], int(promises_us[row])
        job = queries.find_job(market, job_id)
        if job is None or job_id in listed:
            continue
        who = f"Courier {job.courier_id} has accepted it" if job.state in HELD else "It still waits for a courier"
        yield pb.AttentionItem(
            id=market.derived_id("late job", job_id),
            kind=pb.ATTENTION_KIND_LATE_JOB,
            subject=job_id,
            since=timestamp(promised_us),
            sentence=(
                f"Job {job_id} is {duration_text(now_us - promised_us)} late: the client was promised an arrival by "
                f"{time_text(promised_us)}. {who}. Notify the client, or help the courier."
            ),
        )


def long_waits(sources: OverviewSources, listed: Collection[str]) -> Iterator[pb.AttentionItem]:
    """Yield the jobs that have waited longest for a courier, except those that are ``listed`` already."""
    market, now_us = sources.served.market, sources.served.clock.now()
    for since_us, job_id in queries.longest_waits(market, MAX_WAITS, now_us - sources.limits.long_wait_us):
        if job_id not in listed:
            yield pb.AttentionItem(
                id=market.derived_id("long wait", job_id),
                kind=pb.ATTENTION_KIND_LONG_WAIT,
                subject=job_id,
                since=timestamp(since_us),
                sentence=f"Job {job_id} has waited {duration_text(now_us - since_us)} for a courier.",
            )


class WaitExplanations:
    """Explains why jobs wait, as ExplainWait does."""

    def __init__(self, served: ServedMarket) -> None:
        self._served = served
        # By job: the explanation, and when it was made, in wall seconds.
        self._known: dict[str, tuple[str, float]] = {}

    def of(self, job_id: str) -> str:
        """Return why a job waits, or an empty string if it no longer does."""
        now_s = monotonic()
        self._known = {name: known for name, known in self._known.items() if known[1] > now_s - REUSE_S}
        if job_id not in self._known:
            self._known[job_id] = self._explain(job_id), now_s
        return self._known[job_id][0]

    def _explain(self, job_id: str) -> str:
        served, now_us = self._served, self._served.clock.now()
        moved = served.positions.moved(queries.online_couriers(served.market))
        set_aside = SetAside(stale=served.positions.stale_online(now_us))
        try:
            return str(served.market.explain_wait(job_id, moved, now_us, set_aside).sentence)
        except DispatchError:
            return ""

"""Stream job updates to watchers. Each watcher receives every change, but slow consumers get only the latest.

While a courier is assigned to the job, watchers also receive throttled position and ETA updates.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND
from dispatcher.market.job_model.lifecycle import HELD
from dispatcher.market.queries.tracking import JobCouriers, ShownCourier
from gig.v1 import job_pb2 as job_pb
from services.runtime.clock import MarketClock
from services.runtime.failures import Failures, Loop
from services.runtime.steps import Steps
from services.worker.streams.eta_scores import EtaScores

# --- Watches

# Maximum number of updates queued per watcher. The oldest are dropped on overflow, as each contains the whole job.
MAX_QUEUED_UPDATES = 64
# Minimum market time between courier position updates to a watcher.
UPDATE_EVERY_US = 5 * SECOND
# Watched jobs are updated in slices, each followed by a pause PAUSE_PER_WORK times as long as the slice took, so large
# markets send positions less often. The pause is long because sending the updates costs more than computing them.
SLICE_SIZE = 20
PAUSE_PER_WORK = 15


@dataclass(frozen=True, slots=True)
class JobUpdate:
    """An update sent to a job's watchers.

    Attributes:
        job: The updated job, or None if only the courier's position or ETA has changed.
        courier: The job's courier, or None if it is unassigned.
    """

    job: job_pb.Job | None
    courier: job_pb.JobCourier | None

    def apply_to(self, job: job_pb.Job) -> job_pb.Job | None:
        """Return a copy of the job with this update applied, or None if the update is stale."""
        if self.job is None:
            if job.state not in HELD:  # the update that assigns or unassigns the courier has not arrived yet
                return None
        elif self.job.sequence <= job.sequence:
            return None

        updated = copy_message(job if self.job is None else self.job)
        if self.courier is not None:
            updated.courier.CopyFrom(self.courier)
        return updated


Updates = asyncio.Queue[JobUpdate | None]


@dataclass(slots=True)
class _WatchedJob:
    """A job's watcher queues, plus the last courier view sent and its market time in microseconds."""

    last_view: ShownCourier | None
    last_view_us: int
    queues: set[Updates] = field(default_factory=set)


class JobWatches:
    """The active subscriptions to a market's jobs.

    Args:
        couriers: Returns the client-facing view of each given job's courier.
        clock: The market's clock.
        wake: Called when a watcher subscribes.
        scores: The ETA scorer, which is notified of every job change.
    """

    def __init__(
        self,
        couriers: Callable[[Collection[str]], Mapping[str, ShownCourier]],
        clock: MarketClock,
        wake: Callable[[], None],
        scores: EtaScores,
    ) -> None:
        self._scores = scores
        self._couriers = couriers
        self._clock = clock
        self._wake = wake
        self._jobs: dict[str, _WatchedJob] = {}

    @contextmanager
    def watch(self, job_id: str) -> Iterator[Updates]:
        """Subscribe to a job, yielding a queue that receives each update and then None on shutdown."""
        updates: Updates = asyncio.Queue(MAX_QUEUED_UPDATES)
        watch = self._jobs.get(job_id)
        if watch is None:
            watch = _WatchedJob(self._get_courier(job_id), self._clock.now())
            self._jobs[job_id] = watch
        watch.queues.add(updates)
        self._wake()

        try:
            yield updates
        finally:
            watch.queues.discard(updates)
            if not watch.queues:
                del self._jobs[job_id]

    def publish(self, job: job_pb.Job) -> None:
        """Send the changed job to its watchers."""
        self._scores.score(job)
        watch = self._jobs.get(job.job_id)
        if watch is None:
            return

        watch.last_view = self._get_courier(job.job_id) if job.state in HELD else None
        watch.last_view_us = self._clock.now()
        update = JobUpdate(job, None if watch.last_view is None else watch.last_view.courier)
        for updates in watch.queues:
            _put(updates, update)

    async def update_couriers(self) -> None:
        """Send changed courier positions and ETAs to watchers, at most once every UPDATE_EVERY_US per job.

        Large ETA changes bypass the throttle. Watchers that have not read their previous update are skipped.
        """
        async for job_ids in Steps(PAUSE_PER_WORK).slices(self._jobs, SLICE_SIZE):
            self._update_slice([job_id for job_id in job_ids if job_id in self._jobs])

    def _update_slice(self, job_ids: Collection[str]) -> None:
        now_us = self._clock.now()
        for job_id, view in self._couriers(job_ids).items():
            watch = self._jobs[job_id]
            if watch.last_view is None:  # the job's own update will show the courier once the acceptance is durable
                continue

            is_due = now_us - watch.last_view_us >= UPDATE_EVERY_US or view.is_rescheduled(watch.last_view)
            if is_due and view.differs(watch.last_view):
                watch.last_view = view
                watch.last_view_us = now_us
                for updates in watch.queues:
                    if updates.empty():
                        updates.put_nowait(JobUpdate(None, view.courier))

    def _get_courier(self, job_id: str) -> ShownCourier | None:
        return self._couriers([job_id]).get(job_id)

    def count(self) -> int:
        """Return the number of watched jobs."""
        return len(self._jobs)

    def end(self) -> None:
        """Close all subscriptions on shutdown."""
        for watch in self._jobs.values():
            for updates in watch.queues:
                _put(updates, None)


def _put(updates: Updates, update: JobUpdate | None) -> None:
    if updates.full():
        updates.get_nowait()
    updates.put_nowait(update)


# --- The courier as clients see them


class CourierViews:
    """Adds courier details to the jobs shown to clients and operators."""

    def __init__(self, couriers: JobCouriers, clock: MarketClock, failures: Failures, scores: EtaScores) -> None:
        self._scores = scores
        self._couriers = couriers
        self._clock = clock
        self._failures = failures

    def get_views(self, job_ids: Collection[str], *, as_planned: bool = False) -> dict[str, ShownCourier]:
        """Return the current view of each job's courier from JobCouriers, omitting unassigned jobs."""
        try:
            views = self._couriers.track(job_ids, self._clock.now(), as_planned=as_planned)
        except Exception as error:  # a damaged job or courier can raise any exception
            if len(job_ids) > 1:
                views = {}
                for job_id in job_ids:
                    views.update(self.get_views([job_id], as_planned=as_planned))
                return views

            self._failures.report(Loop.WATCHES, error, "computing what the client sees")
            return {}

        if not as_planned:
            self._scores.add(views, self._clock.now())
        return views

    def add_to(self, jobs: Iterable[job_pb.Job], *, with_position: bool = True, as_planned: bool = False) -> None:
        """Fill in the ``courier`` field of each assigned job in a response."""
        held_jobs = {job.job_id: job for job in jobs if job.state in HELD}
        for job_id, view in self.get_views(held_jobs, as_planned=as_planned).items():
            courier = held_jobs[job_id].courier
            courier.CopyFrom(view.courier)
            if not with_position:
                for field in ("position", "accuracy_metres", "position_time"):
                    courier.ClearField(field)

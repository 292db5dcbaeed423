"""Read a gig-dispatch event log as a trace."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from pathlib import Path
from typing import Any

import pyarrow as pa

from dispatcher.core.events import get_changed_past_job
from dispatcher.core.times import SECOND, duration_us, event_occurred_us, set_time
from dispatcher.measures.records.jobs import JOB_KINDS, get_counted_state
from dispatcher.pricing.prices import add_waiting
from gig.v1 import pb
from load_tests.traces.columns import BATCH_ROWS
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.logged import LoggedActions, LoggedCouriers, build_jobs_table
from load_tests.traces.request_stops import build_stops_table
from load_tests.traces.schema import STOPS, Tally
from load_tests.traces.source import Format, Plane, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback

# The final stop state for each progress step that ends a stop.
_STOP_STATES = {
    pb.PROGRESS_STEP_COMPLETED: pb.STOP_STATE_SERVED,
    pb.PROGRESS_STEP_FAILED: pb.STOP_STATE_FAILED,
}


class EventLogFormat(Format):
    """A market's exported event log."""

    name = "log"
    title = "an event log written by gig log export"
    mapping = """\
Each placed job is a request, with its windows, stays and load.
Its recorded_ columns contain the times, the fare and pay including waiting, the tip, and the
last courier, after any corrections and late reports. Its stops between pickup and drop-off have their results.
Quotes that were never accepted are skipped.
Each period online is a shift; a shift without an end in the log ends with the log. Each offer has its outcome, its pay,
and how long the courier had been free. Quotes, ratings, contests and reviews are actions, without their free text."""

    def recognises(self, path: Path) -> bool:
        """Return whether the path appears to be in this format."""
        if not path.is_file():
            return False
        if path.name.endswith((".log", ".log.gz")):
            return True

        from dispatcher.log.files import LogFileError, read_log

        # `gig log export` accepts any file name.
        try:
            return any(event.HasField("market_opened") for event in islice(read_log(path), 1))
        except LogFileError:
            return False

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:  # noqa: ARG002 - no zones
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        log = _LogReader(path, report)
        return TraceSource(
            metadata=log.read_metadata(),
            batches=log.read_batches(),
            tally=log.tally,
            shifts=log.couriers.shifts,
            offers=log.couriers.offers,
            stops=log.stops,
            actions=log.actions.table,
        )


@dataclass
class _LogReader:
    """Tracks live jobs, jobs that are ready for the next batch, and couriers while a log is being read."""

    path: Path
    report: ProgressCallback
    tally: Tally = field(default_factory=Tally)
    live: dict[str, pb.Job] = field(default_factory=dict)
    ready: dict[str, pb.Job] = field(default_factory=dict)
    quoted: set[str] = field(default_factory=set)
    # Ended jobs that are kept out of the batches, because later events change them.
    unsettled: dict[str, pb.Job] = field(default_factory=dict)
    couriers: LoggedCouriers = field(default_factory=LoggedCouriers)
    actions: LoggedActions = field(default_factory=LoggedActions)
    stop_tables: list[pa.Table] = field(default_factory=list)
    now_us: int = 0

    def read_metadata(self) -> TraceMetadata:
        """Read the metadata from the log's first events, and find out whether the market ever used roads."""
        market_id = ""
        is_simulated = False
        policy = pb.Policy()
        for event in self._read_events():
            if event.HasField("market_opened"):
                market_id = event.market_opened.market_id
                is_simulated = event.market_opened.simulated
            if event.HasField("policy_set"):
                policy = event.policy_set.policy
                break

        plane = None
        if policy.travel.HasField("planar"):
            planar = policy.travel.planar
            plane = Plane(
                metres_per_minute=planar.metres_per_minute,
                round_up_to_s=duration_us(planar.round_up_to) / SECOND,
                pickup_service_s=duration_us(planar.pickup_service) / SECOND,
                dropoff_service_s=duration_us(planar.dropoff_service) / SECOND,
            )

        source = f"the event log of market {market_id!r}"
        return TraceMetadata(
            name=market_id or self.path.stem,
            format=EventLogFormat.name,
            source=source,
            currency=policy.currency_code or "USD",
            time_zone=policy.time_zone,
            plane=plane,
            shifts_recorded=True,
            is_simulated=is_simulated,
            is_on_roads=any(event.job_placed.job.trip_source for event in self._read_events()),
        )

    def read_batches(self) -> Iterator[pa.Table]:
        handlers: dict[str, Callable[[Any], None]] = {
            "job_quoted": self._on_job_quoted,
            "job_placed": self._on_job_placed,
            "job_queued": self._on_job_queued,
            "stop_changed": self._on_stop_changed,
            "job_expired": lambda body: self._end_job(body.job_id, "expired"),
            "job_cancelled": self._on_job_cancelled,
            "job_failed": lambda body: self._end_job(body.job_id, "failed"),
            "job_completed": self._on_job_completed,
            "job_released": self._on_job_released,
            "job_handed_over": self._on_job_handed_over,
            "courier_arrived": self._on_courier_arrived,
            "job_picked_up": self._on_job_picked_up,
            "stop_reported": self._on_stop_reported,
            "tip_added": self._on_tip_added,
            "job_corrected": self._on_job_revised,
            "lost_job_completed": self._on_job_revised,
            "offer_made": lambda body: self.couriers.make_offer(body.offer, self.now_us),
            "offer_answered": self._on_offer_answered,
            "courier_online": self._on_courier_online,
            "courier_offline": lambda body: self.couriers.go_offline(body.courier_id, self.now_us),
            "rating_hidden": lambda body: self.actions.rate(body, self.now_us),
            "job_rated": lambda body: self.actions.rate(body, self.now_us),
            "review_opened": lambda body: self.actions.open_review(body.review, self.now_us),
            "review_opinion_given": lambda body: self.actions.give_opinion(body, self.now_us),
        }

        for count, event in enumerate(self._read_events()):
            name = event.WhichOneof("body") or ""
            self.now_us = event_occurred_us(event, name)
            if name in handlers:
                try:
                    handlers[name](getattr(event, name))
                except (LookupError, ValueError, StopIteration) as error:
                    # For example, an event for a job that was never placed.
                    reason = f"{type(error).__name__}: {error}"
                    raise TraceError(
                        f"{self.path}: event {event.sequence} contradicts earlier events ({reason})"
                    ) from error

            if count % 10_000 == 0:
                self.report(None)
            if len(self.ready) >= BATCH_ROWS:
                self._keep_unsettled_jobs(event.sequence)
                if self.ready:
                    yield self._flush_batch()

        self.ready |= self.unsettled | self.live
        self.live.clear()
        self.couriers.end_all(self.now_us)
        self.tally.rows += len(self.quoted)
        self.tally.drop("a quote that was never accepted", len(self.quoted))
        if self.ready:
            yield self._flush_batch()

    def _keep_unsettled_jobs(self, sequence: int) -> None:
        """Leave only the jobs in ``ready`` that no event after ``sequence`` changes."""
        ended = self.unsettled | self.ready
        self.unsettled = {job_id: job for job_id, job in ended.items() if self._last_changes.get(job_id, 0) > sequence}
        self.ready = {job_id: job for job_id, job in ended.items() if job_id not in self.unsettled}

    @cached_property
    def _last_changes(self) -> dict[str, int]:
        """The sequence number of the last change to each ended job. Only a log of several batches is read for it."""
        jobs = ((get_changed_past_job(event) or event.job_queued.job, event.sequence) for event in self._read_events())
        return {job.job_id: sequence for job, sequence in jobs}

    def _read_events(self) -> Iterator[pb.Event]:
        # Imported here because it loads the whole market, which other formats do not need.
        from dispatcher.log.files import LogFileError, read_log

        try:
            yield from read_log(self.path)
        except LogFileError as error:
            raise TraceError(str(error)) from error

    def _on_courier_online(self, body: pb.CourierOnline) -> None:
        self.couriers.come_online(body, self.now_us)
        self.actions.topics.couriers.add(body.courier_id)

    # --- jobs

    def _on_job_quoted(self, body: pb.JobQuoted) -> None:
        self.quoted.add(body.job.job_id)
        self.actions.quote(body.job, self.now_us)

    def _on_job_placed(self, body: pb.JobPlaced) -> None:
        if body.job.kind not in JOB_KINDS or not body.job.stops:
            raise ValueError(f"job {body.job.job_id!r} has an unknown kind or no stops")

        self.quoted.discard(body.job.job_id)
        self.live[body.job.job_id] = body.job
        self.tally.rows += 1

    def _on_job_queued(self, body: pb.JobQueued) -> None:
        """Reopen an expired job that has been requeued."""
        if not body.HasField("job"):
            return

        self.ready.pop(body.job_id, None)
        self.unsettled.pop(body.job_id, None)
        self.live[body.job_id] = body.job

    def _on_job_released(self, body: pb.JobReleased) -> None:
        job = self.live[body.job_id]
        job.courier_id = ""
        job.ClearField("assign_time")
        job.stops[0].ClearField("arrive_time")
        self.couriers.free(body.courier_id, self.now_us)

    def _on_job_handed_over(self, body: pb.JobHandedOver) -> None:
        self.live[body.job_id] = body.job
        self.couriers.free(body.courier_id, self.now_us)

    def _on_courier_arrived(self, body: pb.CourierArrived) -> None:
        set_time(self.live[body.job_id].stops[0].arrive_time, self.now_us)

    def _on_job_picked_up(self, body: pb.JobPickedUp) -> None:
        job = self.live[body.job_id]
        set_time(job.stops[0].end_time, self.now_us)
        add_waiting(job, body)

    def _on_stop_changed(self, body: pb.StopChanged) -> None:
        job = self.live[body.job.job_id]
        del job.stops[:]
        job.stops.extend(body.job.stops)
        job.fare.CopyFrom(body.job.fare)
        job.pay.CopyFrom(body.job.pay)
        job.trip_distance_metres = body.job.trip_distance_metres

    def _on_stop_reported(self, body: pb.StopReported) -> None:
        add_waiting(self.live[body.job_id], body)
        if body.step in _STOP_STATES:
            stop = next(stop for stop in self.live[body.job_id].stops if stop.stop_id == body.stop)
            stop.state = _STOP_STATES[body.step]
            set_time(stop.end_time, self.now_us)

    def _on_job_completed(self, body: pb.JobCompleted) -> None:
        add_waiting(self.live[body.job_id], body)
        self.live[body.job_id].pay.total.minor_units += body.top_up.minor_units
        self.couriers.free(body.courier_id, self.now_us)
        self._end_job(body.job_id, "completed")

    def _on_job_cancelled(self, body: pb.JobCancelled) -> None:
        if body.courier_id:
            self.couriers.free(body.courier_id, self.now_us)
        self._end_job(body.job_id, "cancelled")

    def _end_job(self, job_id: str, state: str) -> None:
        self.quoted.discard(job_id)
        job = self.live.pop(job_id, None)
        if job is not None:  # None for a quote that was never accepted.
            job.end_reason = state
            set_time(job.end_time, self.now_us)
            self.ready[job_id] = job

    def _on_tip_added(self, body: pb.TipAdded) -> None:
        job_id = body.job.job_id
        job = self._get_ended_job(job_id) or self.live.get(job_id)
        if job is not None:
            job.money.CopyFrom(body.job.money)

    def _on_job_revised(self, body: pb.JobCorrected | pb.LostJobCompleted) -> None:
        """Replace an ended job with its new record."""
        job = self._get_ended_job(body.job.job_id)
        if job is not None:
            job.CopyFrom(body.job)
            job.end_reason = get_counted_state(job)

    def _get_ended_job(self, job_id: str) -> pb.Job | None:
        return self.ready.get(job_id) or self.unsettled.get(job_id)

    def _on_offer_answered(self, body: pb.OfferAnswered) -> None:
        accepted = body.outcome == pb.OFFER_OUTCOME_ACCEPTED
        jobs = [self.live[job_id] for job_id in body.job_ids] if accepted else []
        offer = self.couriers.answer_offer(body, self.now_us)

        for job in jobs:
            job.courier_id = body.courier_id
            if not job.stops[0].HasField("end_time"):  # A handover after the pickup keeps the earlier assign_time.
                set_time(job.assign_time, self.now_us)
            job.pay.CopyFrom(next(offered.pay for offered in offer.jobs if offered.job_id == job.job_id))

    def _flush_batch(self) -> pa.Table:
        jobs = list(self.ready.values())
        self.ready.clear()
        self.stop_tables.append(build_stops_table(jobs))
        return build_jobs_table(jobs)

    def stops(self) -> pa.Table:
        """Return the intermediate stops of all jobs read so far."""
        return pa.concat_tables([STOPS.empty_table(), *self.stop_tables])

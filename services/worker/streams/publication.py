"""Publish durable events to measures, streams, watchers and tables. A failure affects only its event."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from operator import attrgetter

from dispatcher.measures import Measures
from gig.v1 import events_pb2 as events_pb
from services.worker.failures import Failures, Loop
from services.worker.host.applied_event import AppliedEvent
from services.worker.host.live_jobs import LiveJobs
from services.worker.host.projector import Projector
from services.worker.streams.sessions import Sessions
from services.worker.streams.watches import JobWatches

# Fields of events that name a person who may get a message about the event.
_PEOPLE = tuple(
    attrgetter(path)
    for path in (
        "courier_id",
        "offer.courier_id",
        "nudge.courier_id",
        "job.courier_id",
        "change.person_id",
        "change.courier_id",
        "rating.rated_id",
        "review.subject_id",
        "flag.courier_id",
    )
)


def apply_to_measures(measures: Measures, event: events_pb.Event, failures: Failures) -> None:
    """Apply an event to the measures. If that fails, the measures lack the event until the next start."""
    try:
        measures.apply(event)
    except Exception as error:
        failures.report(Loop.MEASURES, error, "updating the measures")


class Publication:
    def __init__(self, sessions: Sessions, watches: JobWatches, live_jobs: LiveJobs, failures: Failures) -> None:
        self._sessions, self._watches, self._failures = sessions, watches, failures
        self._live_jobs = live_jobs

    def publish(self, measures: Measures, projector: Projector, batch: Sequence[AppliedEvent]) -> None:
        """Publish each event to each reader, in order. Raises nothing."""
        for applied in batch:
            apply_to_measures(measures, applied.event, self._failures)
            self._to_streams(applied)
            self._to_watchers(applied)
            self._live_jobs.note(applied.jobs)
        projector.add(batch)

    def _to_streams(self, applied: AppliedEvent) -> None:
        try:
            self._sessions.publish(applied)
        except Exception as error:
            self._failures.report(Loop.SESSIONS, error, "making the messages of a courier")
            # The app connects again and reads the courier's state, so it misses nothing.
            for person_of in _PEOPLE:
                with suppress(AttributeError):  # the event has no such field
                    self._sessions.end_stream(person_of(getattr(applied.event, applied.kind)))

    def _to_watchers(self, applied: AppliedEvent) -> None:
        for job in applied.jobs:
            try:
                self._watches.publish(job)
            except Exception as error:
                self._failures.report(Loop.WATCHES, error, "notifying watchers of a job")

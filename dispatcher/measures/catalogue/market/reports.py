"""Couriers' reports of progress: trips used to learn travel times, and implausible reports."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.enum_names import value_names
from dispatcher.measures.fold import on
from dispatcher.measures.metrics import counter, each, market_metrics
from dispatcher.measures.records.records import Records
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

TRIP_USES = value_names(events_pb.TripUse)
CHECKS = value_names(transparency_pb.PlausibilityCheck)


@dataclass(slots=True)
class ProgressReports:
    """``trips``: completed trips by their use for travel times. ``flags``: implausible reports by failed check."""

    trips: Counter[str] = field(default_factory=Counter)
    flags: Counter[str] = field(default_factory=Counter)

    @on("job_completed")
    def add_trip(self, body: events_pb.JobCompleted, _records: Records) -> None:
        if body.trip_use:
            self.trips[TRIP_USES[body.trip_use]] += 1

    @on("progress_flagged")
    def add_flag(self, body: events_pb.ProgressFlagged, _records: Records) -> None:
        for fact in body.flag.facts:
            self.flags[CHECKS[fact.check]] += 1


market_metrics(
    counter(
        "gig_trips",
        "Completed trips straight from pickup to drop-off, by their use for the travel model",
        lambda reading: each(reading[ProgressReports].trips),
        {"use": "learned, too_short, too_fast, too_slow, flagged"},
    ),
    counter(
        "gig_progress_flags",
        "Implausible reports of progress that a reviewer checks, by the check that they failed",
        lambda reading: each(reading[ProgressReports].flags),
        {"check": "stop_distance, speed, trip_progress"},
    ),
    fold=ProgressReports,
)

"""Convert an event of an earlier version to the present form.

A conversion never changes a sequence, a time or an amount of money, and leaves an event of the present form as it is.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from math import ceil
from typing import Any

from dispatcher.core.complete import known
from dispatcher.core.events import BODIES, bodies_with
from dispatcher.core.ids import Decided, set_deciders
from dispatcher.core.times import SECOND, span
from dispatcher.policy.removed import drop_removed
from geo.zones.features import read_features
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

CONTEST = transparency_pb.REVIEW_KIND_CONTEST
# The id of a decision began with its kind, except that of an offer.
_KINDS_BY_PREFIX: dict[str, Any] = {
    name.removeprefix("DECISION_KIND_").lower(): kind for name, kind in transparency_pb.DecisionKind.items() if kind
}


def convert(event: events_pb.Event) -> events_pb.Event:
    """Convert an event in place, and return it."""
    if event.HasField("request") and event.request.key:
        # The key was "caller:request_id". It lacks the role and the method, so it cannot become a call_key.
        event.request.ClearField("key")
        event.request.ClearField("digest")
    kind = event.WhichOneof("body")
    if kind in _CONVERTERS:
        _CONVERTERS[kind](getattr(event, kind), event.sequence)
    if kind is not None:
        # The workers of a cluster stored fields of requests that the contract does not have, of any size and content.
        getattr(event, kind).DiscardUnknownFields()
    return event


def _skipped(body: events_pb.EventSkipped, _sequence: int) -> None:
    convert(body.original)


# --- Jobs had no numbers.

_WITH_JOB = bodies_with("job")


class JobNumbers:
    """Numbers the jobs of a log in the order in which they were placed. Pass it all events, from the first one on."""

    def __init__(self) -> None:
        self._last = 0
        self._given: dict[str, int] = {}

    def add_to(self, event: events_pb.Event) -> events_pb.Event:
        """Add the number to the event's record of a job, in place, and return the event."""
        kind = event.WhichOneof("body")
        if kind in _WITH_JOB:
            job = getattr(event, kind).job
            if kind == "job_placed":
                if not job.number:
                    self._given[job.job_id] = self._last + 1
                self._last = max(self._last, job.number or self._last + 1)
            if job.job_id in self._given:
                job.number = self._given[job.job_id]
        return event


# --- Old events store no decision ids. Restore the ids that people saw, derived from the job, offer or event.


def _price(job: job_pb.Job | offer_pb.OfferedJob) -> None:
    if not job.price_decision_id:
        job.price_decision_id = f"price:{job.job_id}"


def _offer(body: events_pb.OfferMade | events_pb.ReservationOffered, _sequence: int) -> None:
    offer = body.offer
    for job in offer.jobs:
        _price(job)
    if not offer.reason.not_offered_decision_id and offer.reason.alternatives:
        offer.reason.not_offered_decision_id = f"not-offered:{offer.offer_id}"


def _cancellation(body: events_pb.JobCancelled, sequence: int) -> None:
    body.decision_id = body.decision_id or f"cancellation:{sequence}"


def _review_decided(body: events_pb.ReviewDecided, sequence: int) -> None:
    _review(body, sequence)
    if body.review.kind == CONTEST and not body.decision_id:
        body.decision_id = f"contest:{sequence}"


def _review(body: events_pb.ReviewOpened | events_pb.ReviewDecided, _sequence: int) -> None:
    review = body.review
    _list_deciders(review)
    if review.kind == CONTEST and not review.decision_kind:
        prefix = review.decision_id.partition(":")[0]
        review.decision_kind = _KINDS_BY_PREFIX.get(prefix, transparency_pb.DECISION_KIND_OFFER)


# --- The duration of a trip included the service at the stops between its ends, without a field that says so.


def _stop_duration(trip: job_pb.Job | job_pb.JobTerms, spec: job_pb.JobSpec) -> None:
    seconds = sum(ceil(span(stop.service_time) / SECOND) for stop in spec.stops)
    if seconds and not trip.HasField("stop_duration"):
        trip.stop_duration.seconds = seconds


def _job(body: events_pb.JobQuoted | events_pb.JobPlaced | events_pb.StopChanged, _sequence: int) -> None:
    _price(body.job)
    _stop_duration(body.job, body.job.spec)


def _change(body: events_pb.ChangeQuoted | events_pb.ChangeAccepted, _sequence: int) -> None:
    _stop_duration(body.change.after, body.change.spec)


# --- Lists of people were single strings.


def _list_deciders(record: Decided) -> None:
    if record.decided_by and not record.decided_by_ids:
        set_deciders(record, record.decided_by.split(", "))


def _access(body: events_pb.DataAccessed, _sequence: int) -> None:
    if body.subject_id:
        body.subject_ids[:] = body.subject_ids or [body.subject_id]
        body.ClearField("subject_id")


# --- Policies and zones


def _policy(body: events_pb.PolicySet | events_pb.PolicyAnnounced, _sequence: int) -> None:
    drop_removed(body.policy)


def _zones(body: events_pb.ZonesSet, _sequence: int) -> None:
    """Add 360 degrees to the negative longitudes of each zone that crosses the antimeridian."""
    with suppress(ValueError, TypeError, LookupError):  # applying the event reports a damaged document
        document = read_features(body.geojson, checked=False)
        zones = [_rings(feature.geometry) for feature in document.features]
        steps = [[abs(b[0] - a[0]) for ring in rings for a, b in pairwise([*ring, ring[0]])] for rings in zones]
        if not any(step > 180 and step != 360 for of_zone in steps for step in of_zone):
            return
        crossing = (rings for rings, of_zone in zip(zones, steps, strict=True) if max(of_zone, default=0) > 180)
        for point in (point for rings in crossing for ring in rings for point in ring if point[0] < 0):
            point[0] += 360
        body.geojson = json.dumps(document.collection)


def _rings(geometry: Any) -> list[list[list[float]]]:
    """Return the rings of a GeoJSON geometry, each a list of [longitude, latitude]."""
    if geometry is None:
        return []
    polygons = [geometry["coordinates"]] if geometry["type"] == "Polygon" else geometry["coordinates"]
    return [ring for polygon in polygons for ring in polygon if ring]


_CONVERTERS: dict[str, Callable[[Any, int], None]] = {
    "event_skipped": _skipped,
    "job_quoted": _job,
    "job_placed": _job,
    "stop_changed": _job,
    "change_quoted": _change,
    "change_accepted": _change,
    "offer_made": _offer,
    "reservation_offered": _offer,
    "job_cancelled": _cancellation,
    "review_opened": _review,
    "review_decided": _review_decided,
    "standing_changed": lambda body, _: _list_deciders(body.change),
    "rating_revised": lambda body, _: _list_deciders(body),
    "data_accessed": _access,
    "policy_set": _policy,
    "policy_announced": _policy,
    "zones_set": _zones,
}
known(frozenset(_CONVERTERS), BODIES, "events that had an earlier form")

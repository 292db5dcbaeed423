"""Select the jobs in progress that a batch of interventions is about."""

from __future__ import annotations

from collections.abc import Iterable

from dispatcher.errors import InvalidField, NotFound
from dispatcher.market import Market, queries
from dispatcher.market.lifecycle import QUOTED, TERMINAL
from dispatcher.market.stops import places_of
from dispatcher.times import micros, span
from geo.zones import ZoneSet
from gig.v1 import job_pb2 as job_pb
from gig.v1 import operations_service_pb2 as pb

_NOT_IN_PROGRESS = TERMINAL | {QUOTED}


def selected_jobs(market: Market, selection: pb.JobSelection) -> list[str]:
    """Return the ids of the jobs that match all fields, the oldest first.

    Raises InvalidField for a selection without a field, and NotFound for an unknown zone.
    """
    if not selection.ListFields():
        raise InvalidField("selection", "needs at least one field: an empty one would select all jobs")
    zones = queries.zones(market)
    if selection.zone and all(zone.name != selection.zone for zone in zones.zones):
        raise NotFound("zone", selection.zone)
    jobs = [job for job in _of_courier(market, selection.courier_id) if _matches(job, selection, zones, market.time_us)]
    return [job.job_id for job in sorted(jobs, key=lambda job: (micros(job.place_time), job.job_id))]


def _of_courier(market: Market, courier_id: str) -> Iterable[job_pb.Job]:
    """Return the jobs that a courier has or is offered, also in a wave. Without an id, return all jobs."""
    jobs = queries.jobs(market).values()
    if not courier_id:
        return jobs
    offers = (offer for offer in queries.offers(market).values() if offer.courier_id == courier_id)
    offered = {job.job_id for offer in offers for job in offer.jobs}
    return (job for job in jobs if job.courier_id == courier_id or job.job_id in offered)


def _matches(job: job_pb.Job, selection: pb.JobSelection, zones: ZoneSet, now_us: int) -> bool:
    """Return whether a job matches. The cheap checks come first."""
    if job.state in _NOT_IN_PROGRESS or (selection.states and job.state not in selection.states):
        return False
    if selection.HasField("older_than") and now_us - micros(job.place_time) < span(selection.older_than):
        return False
    return _has_text(job, selection.text.casefold()) and (not selection.zone or _begins_in(job, selection.zone, zones))


def _has_text(job: job_pb.Job, text: str) -> bool:
    spec = job.spec
    texts = (job.job_id, job.client_id, job.courier_id, spec.vendor_id, *(place.label for place in places_of(spec)))
    return any(text in one.casefold() for one in texts)


def _begins_in(job: job_pb.Job, name: str, zones: ZoneSet) -> bool:
    """Return whether the pickup of the job lies in the zone."""
    at = job.spec.pickup.position
    return any(zone.name == name for zone in zones.at(at.latitude, at.longitude))

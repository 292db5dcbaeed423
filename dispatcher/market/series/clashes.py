"""Find the upcoming pickups that a courier could not make if a series were pinned to them."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice, product

from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import copy_message
from dispatcher.core.times import DAY_US, timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import FIRST, due_pickup_us
from dispatcher.market.jobs.decide import place_new
from dispatcher.market.reservations.offers import jobs_overlap
from dispatcher.market.series.decide import get_active_series
from dispatcher.market.series.occurrences import Agenda
from dispatcher.market.shared.reservations import list_reserved_jobs
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

# Enough to cover every weekday of a daily series.
COMPARED_PICKUPS = 8


def find_clashes(state: MarketState, series_id: str, courier_id: str, now_us: int) -> list[tuple[int, int]]:
    """Return (the series' pickup time, the other job's pickup time) for each clash, earliest first."""
    own = get_active_series(state, series_id)
    reserved_jobs = [job for job in list_reserved_jobs(state, courier_id) if job.series_id != series_id]
    pairs = list(product(_iter_upcoming_jobs(state, own, now_us, now_us), reserved_jobs))
    for series in state.series.active():
        if series.pin.courier_id == courier_id and series.series_id != series_id:
            # Compare the first pickups from when both series are running.
            from_us = max(timestamp_us(each.next_times[0]) if each.next_times else 0 for each in (own, series)) - DAY_US
            own_jobs = _iter_upcoming_jobs(state, own, now_us, from_us)
            pairs += product(own_jobs, _iter_upcoming_jobs(state, series, now_us, from_us))

    clashes = {
        (due_pickup_us(job), due_pickup_us(other))
        for job, other in pairs
        if not _share_a_pickup(job, other) and jobs_overlap(state, courier_id, job, other)
    }
    return sorted(clashes)


def _share_a_pickup(job: pb.Job, other: pb.Job) -> bool:
    """Return whether two deliveries start at the same place, so that a courier can collect them together."""
    is_delivery = job.kind == other.kind == pb.JOB_KIND_DELIVERY
    return is_delivery and job.stops[FIRST].place.position == other.stops[FIRST].place.position


def _iter_upcoming_jobs(state: MarketState, series: pb.JobSeries, now_us: int, from_us: int) -> Iterator[pb.Job]:
    """Yield a series' scheduled jobs, and then its first ones after ``from_us`` as they would be placed."""
    for pickup in series.used:
        job = state.jobs.get(pickup.job_id)
        if job is not None and job.state == lifecycle.SCHEDULED:
            yield job

    agenda = Agenda(copy_message(series))
    for pickup_us in islice((at_us for at_us in agenda.iter_upcoming() if at_us >= from_us), COMPARED_PICKUPS):
        drafts = Drafts(state, max(now_us, pickup_us - DAY_US))
        with suppress(DispatchError):  # the market would not place this job
            yield place_new(state, "", series.client_id, agenda.pickups.build_job(pickup_us), drafts)

"""Compare a market for reports with a whole one."""

from __future__ import annotations

from collections.abc import Iterable

from dispatcher.event_subjects import jobs_of
from dispatcher.market import Market, queries
from dispatcher.messages import copied
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb


def check_market_for_reports(log: Iterable[events_pb.Event]) -> None:
    """Check that both markets have the same jobs and states of couriers after each event."""
    whole, for_reports = Market.new(), Market.for_reports()
    for event in log:
        whole.apply([event])
        for_reports.apply([event])
        assert _states(for_reports) == _states(whole)
        assert _jobs(for_reports, jobs_of(event)) == _jobs(whole, jobs_of(event))
    assert _jobs(for_reports, queries.jobs(for_reports)) == _jobs(whole, queries.jobs(whole))


def _states(market: Market) -> dict[str, int]:
    return {courier_id: courier.state for courier_id, courier in queries.couriers(market).items()}


def _jobs(market: Market, job_ids: Iterable[str]) -> list[job_pb.Job]:
    """Return jobs without the fields that follow from plans."""
    known = queries.jobs(market)
    jobs = [copied(known[job_id]) for job_id in job_ids if job_id in known]
    for job in jobs:
        job.ClearField("announced_pickup_time")
        job.ClearField("pickup_distance_metres")
    return jobs

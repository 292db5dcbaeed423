"""Settle a job that its courier or an operator ends after the pickup."""

from __future__ import annotations

from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.trips import served_part
from dispatcher.money import ledger
from dispatcher.money.prices import served_fare
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb


def draft_failure(
    state: MarketState, job: job_pb.Job, failed: events_pb.JobFailed, drafts: Drafts, *, holds_pay: bool = False
) -> events_pb.JobFailed:
    """Draft ``failed`` with its postings, and return it.

    The courier gets the full pay, unless a review holds it. The client pays for the served stops, which is a decision
    that they can contest.
    """
    charged = served_fare(job, served_part(state, job))
    failed.job_id, failed.courier_id = job.job_id, job.courier_id
    failed.postings.CopyFrom(
        ledger.failure_after_pickup(job, charged, state.policy.tax_basis_points, holds_pay=holds_pay)
    )
    event = drafts.add(job_failed=failed)
    if charged:
        event.job_failed.policy_version = state.policy_of(job).version
        event.job_failed.decision_id = drafts.new_id("served part", event)
    return event.job_failed

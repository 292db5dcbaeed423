"""Explain to clients and couriers the decisions about a client's change of a job."""

from __future__ import annotations

from dispatcher import money
from dispatcher.decisions.sentences import price
from dispatcher.formatting import duration_text, exact_km_text, moment_text
from dispatcher.times import micros, span
from gig.v1 import job_pb2 as job_pb


def quoted(change: job_pb.JobChange) -> str:
    """Explain to the client what a change costs, and what prevents it."""
    before = change.before.fare.total
    sentence = (
        f"{price('new fare', change.after.fare, change.policy_version)} "
        f"It was {money.text(before.minor_units, before.currency_code)}.{pickup(change)}"
    )
    return f"{sentence} The change is not possible: {'; '.join(change.obstacles)}." if change.obstacles else sentence


def asked(change: job_pb.JobChange) -> str:
    """Explain to the courier how a change affects work and pay."""
    before, after, pay = change.before, change.after, change.before.pay.total
    return (
        f"The client asks for a change of job {change.job_id}. {price('new pay', after.pay, change.policy_version)} "
        f"It was {money.text(pay.minor_units, pay.currency_code)}. The trip was {_trip(before)}, and would be "
        f"{_trip(after)}.{pickup(change)} You decide: declining has no consequences."
    )


def pickup(change: job_pb.JobChange) -> str:
    """Return a sentence each about a new place and a new time of the pickup. Each begins with a space."""
    text = f" The pickup moves by {exact_km_text(change.pickup_moved_metres)}." if change.pickup_moved_metres else ""
    if change.after.pickup_after != change.before.pickup_after:
        text += f" The new pickup time is {moment_text(micros(change.after.pickup_after))}."
    return text


def _trip(terms: job_pb.JobTerms) -> str:
    return f"{exact_km_text(terms.trip_distance_metres)} in {duration_text(span(terms.trip_duration))}"


def outcome(change: job_pb.JobChange) -> str:
    """Explain to the client what became of a change that the courier was asked about."""
    if change.state == job_pb.JOB_CHANGE_STATE_MADE:
        return f"The courier agreed to your change of job {change.job_id}."
    reason = f" Reason: {change.reason}" if change.reason else ""
    who = "The courier declined" if change.state == job_pb.JOB_CHANGE_STATE_DECLINED else "The market ended"
    return f"{who} your change of job {change.job_id}. The job stays as it was.{reason}"

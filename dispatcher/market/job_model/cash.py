"""Cash of a job: how much a client may ask for, what the courier takes at each stop, and what the ledger records.

Amounts are minor units.
"""

from __future__ import annotations

from collections.abc import Collection

from dispatcher.core import money
from dispatcher.core.errors import InvalidField
from dispatcher.market.job_model.orders import field_of
from dispatcher.market.job_model.schedule import ranked
from dispatcher.market.job_model.stops import LAST, dropoff_of, is_returning
from dispatcher.money.accounts import CASH_FARE, CASH_ON_DELIVERY
from dispatcher.money.ledger import CLIENT, COURIER
from dispatcher.money.tariffs import saturated
from dispatcher.policy.defaults import most_cash
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

# Events that end stops after the pickup.
Report = events_pb.StopReported | events_pb.JobCompleted


def takes_cash(job: job_pb.Job) -> bool:
    """Return whether the courier takes cash at any stop of a job."""
    return job.pays_cash or any(stop.collect_minor_units for stop in job.stops[:])


def check_cash(policy: policy_pb.Policy, job: job_pb.Job) -> None:
    """Raise InvalidField if the policy allows no cash, or less than the courier would collect."""
    most, total = most_cash(policy), 0
    if job.pays_cash and not most:
        raise InvalidField("spec.pays_cash", "is not possible: this market takes no cash", "NO_CASH")
    for rank, stop in ranked(job):
        total += 0 if stop.state == job_pb.STOP_STATE_FAILED else stop.collect_minor_units
        if total > most:
            limit = money.text(most, policy.currency_code)
            text = f"is too high: a courier collects at most {limit} at all stops of a job together"
            text += " (payments.most_cash_minor_units of the policy)"
            raise InvalidField(field_of(rank, "collect_minor_units"), text, "CASH_TOO_HIGH")


def fare_due(job: job_pb.Job, fare: int | None = None) -> int:
    """Return what the last stop takes of a cash fare and the expenses. ``fare``: None for the job's present fare."""
    if not job.pays_cash or is_returning(job) or job.stops[LAST] != dropoff_of(job):
        return 0  # the person at another door does not owe the fare
    fare = job.fare.total.minor_units if fare is None else fare
    expenses = sum(expense.minor_units for expense in job.expenses if not expense.after_end)
    return saturated(fare + expenses)


def cash_due(job: job_pb.Job) -> list[job_pb.CashDue]:
    """Return what the courier takes at each stop. A cash fare is due at the drop-off, with the expenses so far.

    A failed stop and the return of the goods take no cash.
    """
    due: list[job_pb.CashDue] = []
    if not takes_cash(job):
        return due
    for rank, stop in ranked(job):
        amount = stop.collect_minor_units + (fare_due(job) if rank == LAST else 0)
        if amount and stop.state != job_pb.STOP_STATE_FAILED:
            cash = types_pb.Money(minor_units=saturated(amount), currency_code=job.fare.total.currency_code)
            due.append(job_pb.CashDue(purpose=stop.purpose, stop_id=stop.stop_id, amount=cash))
    return due


def add_cash(report: Report, job: job_pb.Job, served: Collection[int]) -> None:
    """Add to the postings of a report the cash that the courier has taken at the stops with the ids ``served``.

    The courier then owes it, and the client is owed it. When the job is completed, a cash fare covers the client's
    charges in the postings, and the expenses.
    """
    fare = None
    if isinstance(report, events_pb.JobCompleted):
        # A charge that is held for a review is still paid in cash, so its reversal does not count.
        fare = -sum(min(leg.minor_units, 0) for leg in report.postings.legs if leg.account == CLIENT)
    post_cash(report.postings, job, served, fare)


def post_cash(postings: types_pb.Postings, job: job_pb.Job, served: Collection[int], fare: int | None = None) -> None:
    """Add to postings the cash that the job's courier has taken at the ``served`` stops. ``fare``: see fare_due."""
    taken = [(CASH_ON_DELIVERY, stop.collect_minor_units) for stop in job.stops[:] if stop.stop_id in served]
    if job.stops[LAST].stop_id in served:
        taken.append((CASH_FARE, fare_due(job, fare)))
    for line, amount in taken:
        if amount:
            postings.currency_code = job.fare.total.currency_code
            postings.transfers.add(account=COURIER, holder_id=job.courier_id, minor_units=-amount, line=line)
            postings.transfers.add(account=CLIENT, holder_id=job.client_id, minor_units=amount, line=line)

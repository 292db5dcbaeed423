"""Decide which postings stay open in people's accounts, and let operators settle these accounts."""

from __future__ import annotations

from collections.abc import Sequence

from dispatcher.core import commands, money
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.events import WITH_POSTINGS, held_job, paid_for
from dispatcher.core.times import timestamp
from dispatcher.market.job_model import lifecycle
from dispatcher.market.shared.interventions import record
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.money import accounts
from dispatcher.money.months import month_of, sign_of
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import months_pb2 as months_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.operations_service_pb2 import SettleAccountRequest

ADJUSTMENT = types_pb.PRICE_LINE_KIND_ADJUSTMENT


def book(state: MarketState, events: Sequence[events_pb.Event]) -> None:
    """Mark the postings of a decision that go on account.

    Every decision with postings passes through here. ``state``: before the events.
    """
    for event in events:
        kind = event.WhichOneof("body")
        if kind not in WITH_POSTINGS:
            continue
        body = getattr(event, kind)
        job = _job(state, paid_for(body)[0], events)
        if body.postings.legs and _is_on_account(state, job, body.postings):
            body.postings.on_account = True


def _job(state: MarketState, job_id: str, events: Sequence[events_pb.Event]) -> job_pb.Job | None:
    """Return a job from memory, or from the event that holds it because it has ended long ago."""
    if not job_id or job_id in state.jobs:
        return state.jobs.get(job_id)
    return next((job for job in map(held_job, events) if job is not None and job.job_id == job_id), None)


def _is_on_account(state: MarketState, job: job_pb.Job | None, postings: types_pb.Postings) -> bool:
    """Return whether postings stay open until an operator settles them.

    The client of a cash job cannot be charged at once, so nobody is paid at once for it, except by an adjustment. Other
    jobs keep the terms of the policy that priced them until they end. All other money follows the present policy.
    """
    if job is not None and job.pays_cash and any(leg.line != ADJUSTMENT for leg in postings.legs):
        return True
    policy = state.policy if job is None or job.state in lifecycle.TERMINAL else state.policy_of(job)
    return policy.payments.on_account


@decides(SettleAccountRequest)
def settle_account(state: MarketState, request: SettleAccountRequest, context: Context) -> str:
    """Record that all or part of a balance is paid, or release it without a payment. Return the id of the decision."""
    person_id, reference = request.person_id, request.reference.strip()
    account = state.balances.get(person_id)
    if account is None:
        raise WrongState("NOTHING_TO_SETTLE", f"{person_id!r} has no open account", person_id=person_id)
    if not reference and not request.release:
        raise InvalidField("reference", "is required: name the payment, invoice or receipt", "REFERENCE_REQUIRED")
    return _record_settlement(context, request, account, reference, "minor_units", request.minor_units)


@decides(commands.SettleMonth)
def settle_month(state: MarketState, request: commands.SettleMonth, context: Context) -> str:
    """Settle the periods that an operator has seen, except those that are settled already."""
    month, currency = month_of(request.asked.month, state.time_zone, context.now_us), state.policy.currency_code
    open_periods = dict(request.open_periods)
    for number, shown in enumerate(request.asked.periods):
        found = open_periods.pop((shown.person_id, shown.account), None)
        if found is None or found.first_sequence > shown.last_sequence:
            continue
        if (found.minor_units, found.last_sequence) != (shown.open_minor_units, shown.last_sequence):
            text = (
                f"nothing was settled, because the month of {shown.person_id!r} has changed since you read it: "
                f"{money.text(found.minor_units, currency)} is open now. Read the month again, and settle it then"
            )
            raise WrongState("MONTH_CHANGED", text, person_id=shown.person_id)
        if not found.minor_units:
            continue
        balance = types_pb.Money(minor_units=sign_of(shown.account) * found.minor_units, currency_code=currency)
        settled = months_pb.SettledMonth(
            month=month.name,
            start_time=timestamp(month.start_us),
            end_time=timestamp(month.end_us),
            last_sequence=found.last_sequence if shown.part_minor_units in (0, abs(found.minor_units)) else 0,
        )
        account = types_pb.AccountBalance(person_id=shown.person_id, account=shown.account, balance=balance)
        reference, field = request.asked.reference.strip() or month.name, f"periods[{number}].part_minor_units"
        _record_settlement(context, request.asked, account, reference, field, shown.part_minor_units, settled)
    return ""


def _record_settlement(
    drafts: Drafts,
    request: SettleAccountRequest | months_pb.SettleMonthRequest,
    account: types_pb.AccountBalance,
    reference: str,
    field: str,
    part: int,
    month: months_pb.SettledMonth | None = None,
) -> str:
    """Draft the settlement of a ``part`` of a balance, or of all for 0. ``field``: the part's name in the request."""
    left = abs(account.balance.minor_units)
    if part > left:
        text = f"must be at most {left} ({money.text(left, account.balance.currency_code)}): no more is open"
        raise InvalidField(field, text, "SETTLEMENT_TOO_HIGH")
    return record(
        drafts,
        pb.INTERVENTION_KIND_RELEASE_ACCOUNT if request.release else pb.INTERVENTION_KIND_SETTLE_ACCOUNT,
        request,
        accounts.settlement(account, part or left, reference, release=request.release),
        person_id=account.person_id,
        courier_id=account.person_id if account.account == types_pb.ACCOUNT_COURIER else "",
        settled_month=month,
    )

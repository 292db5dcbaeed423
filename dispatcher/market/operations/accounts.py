"""Decide which postings stay open in people's accounts, and let operators settle these accounts."""

from __future__ import annotations

from collections.abc import Sequence

from dispatcher.core import commands, money
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.events import WITH_POSTINGS, paid_for
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.operations.decide import record
from dispatcher.money import accounts
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb


def book(state: MarketState, events: Sequence[events_pb.Event]) -> None:
    """Mark the postings of a decision that go on account. Every decision with postings passes through here.

    A job that has not ended keeps the terms of the policy that priced it. All other money follows the present policy.
    """
    for event in events:
        kind = event.WhichOneof("body")
        if kind not in WITH_POSTINGS:
            continue
        body = getattr(event, kind)
        job = state.jobs.get(paid_for(body)[0])
        policy = state.policy if job is None or job.state in lifecycle.TERMINAL else state.policy_of(job)
        if body.postings.legs and policy.payments.on_account:
            body.postings.on_account = True


def settle_account(state: MarketState, command: commands.SettleAccount, now_us: int, drafts: Drafts) -> str:  # noqa: ARG001
    """Record that all or part of a balance is paid, or release it without a payment. Return the id of the decision."""
    person_id, reference = command.person_id, command.reference.strip()
    account = state.balances.get(person_id)
    if account is None:
        raise WrongState("NOTHING_TO_SETTLE", f"{person_id!r} has no open account", person_id=person_id)
    if not reference and not command.release:
        raise InvalidField("reference", "is required: name the payment, invoice or receipt", "REFERENCE_REQUIRED")
    left = abs(account.balance.minor_units)
    if command.minor_units > left:
        text = f"must be at most {left} ({money.text(left, account.balance.currency_code)}): no more is open"
        raise InvalidField("minor_units", text, "SETTLEMENT_TOO_HIGH")
    return record(
        drafts,
        pb.INTERVENTION_KIND_RELEASE_ACCOUNT if command.release else pb.INTERVENTION_KIND_SETTLE_ACCOUNT,
        command,
        accounts.settlement(account, command.minor_units or left, reference, release=command.release),
        person_id=person_id,
        courier_id=person_id if account.account == types_pb.ACCOUNT_COURIER else "",
    )

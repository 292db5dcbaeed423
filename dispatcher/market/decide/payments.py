"""Let operators adjust a courier's pay and refund a client."""

from __future__ import annotations

from dispatcher import commands, money
from dispatcher.errors import InvalidField, NotFound, WrongState
from dispatcher.market import lifecycle
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.interventions import record
from dispatcher.market.decide.ratings import ended_job
from dispatcher.market.limits import DAY_US
from dispatcher.market.state import MarketState
from dispatcher.pay import ledger
from dispatcher.times import micros
from gig.v1 import transparency_service_pb2 as pb

# How long an adjustment can be corrected. Afterwards, couriers can rely on the amount.
CORRECTABLE_US = 30 * DAY_US


def adjust_pay(state: MarketState, command: commands.AdjustPay, now_us: int, drafts: Drafts) -> str:
    """Pay a courier an additional amount, or correct an earlier adjustment. Return the id of the decision."""
    courier = state.courier(command.courier_id)
    if command.job_id:
        _check_job(state, command)
    if command.corrected_decision_id:
        _check_correction(state, command, now_us)
    elif command.minor_units <= 0:
        text = "is required for an amount below 0: you can only take back an earlier adjustment"
        raise InvalidField("adjustment.corrected_decision_id", text, "NOTHING_TO_CORRECT")
    rule = "correction by an operator" if command.corrected_decision_id else "adjustment by an operator"
    return record(
        drafts,
        pb.INTERVENTION_KIND_ADJUST_PAY,
        command,
        ledger.adjustment(courier.courier_id, state.policy.currency_code, command.minor_units, rule),
        courier_id=courier.courier_id,
        job_ids=[command.job_id] if command.job_id else [],
        corrected_decision_id=command.corrected_decision_id,
    )


def _check_job(state: MarketState, command: commands.AdjustPay) -> None:
    job = ended_job(state, command.job_id, command.past)
    if job.courier_id != command.courier_id or job.state == lifecycle.OFFERED:
        text = f"job {job.job_id!r} belongs to another courier or to none: leave it out, and name it in the reason"
        raise WrongState("NOT_THEIR_JOB", text, job_id=job.job_id, courier_id=command.courier_id)


def _check_correction(state: MarketState, command: commands.AdjustPay, now_us: int) -> None:
    """Raise an error unless the earlier adjustment is recent, of this courier, and at least as high."""
    decision_id = command.corrected_decision_id
    earlier = state.adjustments.get(decision_id)
    if earlier is None or earlier.courier_id != command.courier_id or micros(earlier.time) < now_us - CORRECTABLE_US:
        text = f"this courier has no adjustment {decision_id!r} of the last 30 days"
        raise NotFound("adjustment", decision_id, text)
    if earlier.left_minor_units + command.minor_units < 0:
        left = money.text(earlier.left_minor_units, state.policy.currency_code)
        text = f"takes back too much: {left} of the adjustment is left"
        raise InvalidField("adjustment.minor_units", text, "CORRECTION_TOO_HIGH")


def refund(state: MarketState, command: commands.Refund, now_us: int, drafts: Drafts) -> str:  # noqa: ARG001
    """Return to a client what they paid for an ended job, or a part of it. The courier's pay stays."""
    job = ended_job(state, command.job_id, command.past)
    if job.state not in lifecycle.TERMINAL:
        text = f"job {job.job_id!r} has not ended: cancel it first, or wait for its end"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)
    currency, left = state.policy.currency_code, ledger.refundable(job)
    if not left:
        raise WrongState("NOTHING_TO_REFUND", "the client has paid nothing that is not refunded yet", job_id=job.job_id)
    amount = command.minor_units or left
    if amount > left:
        text = f"must be at most {left} ({money.text(left, currency)}): the client has paid no more"
        raise InvalidField("refund_minor_units", text, "REFUND_TOO_HIGH")
    record(
        drafts,
        pb.INTERVENTION_KIND_REFUND,
        command,
        ledger.job_refund(job, amount),
        job_ids=[job.job_id],
        client_id=job.client_id,
    )
    event = drafts.add()
    refunded = event.job_refunded.job
    refunded.CopyFrom(job)
    refunded.money.refunded_minor_units += amount
    refunded.sequence = event.sequence
    return job.job_id

"""Decide which postings go towards a person's outstanding balance, and let operators settle those balances."""

from collections import Counter
from collections.abc import Sequence

from dispatcher.core import commands, money
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.events import WITH_POSTINGS, get_changed_past_job, get_posting_subjects
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.ledger import accounts
from dispatcher.ledger.journal import ADJUSTMENT, COURIER, PLATFORM, WAGES
from dispatcher.ledger.months import get_account_sign, resolve_month
from dispatcher.market.job_model import lifecycle
from dispatcher.market.shared.interventions import record_intervention
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from gig.v1 import pb


def book(state: MarketState, events: Sequence[pb.Event]) -> None:
    """Mark which of a decision's postings go on account, meaning that they remain outstanding until settled.

    Every decision with postings goes through this function. ``state`` is the state before its events are applied.
    """
    paid_in_cash = set()  # a ride can become a cash job in the same decision that reports its cash
    for event in events:
        kind = event.WhichOneof("body")
        if kind not in WITH_POSTINGS:
            continue

        body = getattr(event, kind)
        job_id = get_posting_subjects(body)[0]
        if body.postings.transfers and accounts.CASH_FARE in [transfer.line for transfer in body.postings.transfers]:
            paid_in_cash.add(job_id)

        job = _find_job(state, job_id, events)
        if body.postings.legs and (job_id in paid_in_cash or _is_on_account(state, job, body.postings)):
            body.postings.on_account = True


def _find_job(state: MarketState, job_id: str, events: Sequence[pb.Event]) -> pb.Job | None:
    """Return a job from memory or, if it has been evicted, from the event that contains it."""
    if not job_id or job_id in state.jobs:
        return state.jobs.get(job_id)

    for event in events:
        job = get_changed_past_job(event)
        if job is not None and job.job_id == job_id:
            return job
    return None


def _is_on_account(state: MarketState, job: pb.Job | None, postings: pb.Postings) -> bool:
    """Return whether postings remain outstanding until an operator settles them.

    A cash job's postings, except adjustments, go on account because its client cannot be charged immediately. Other
    open jobs use the policy that priced them, and everything else uses the current policy. Gross wages never go on
    account, because payroll pays them after deductions.
    """
    if postings.legs[0].line == WAGES:
        return False
    if job is not None and job.pays_cash and any(leg.line != ADJUSTMENT for leg in postings.legs):
        return True
    if job is None or job.state in lifecycle.TERMINAL:
        return state.policy.payments.on_account
    return state.get_job_policy(job).payments.on_account


# --- Payments, write-offs, netting and reversals

# Maps a request's ``(release, net)`` flags to the intervention kind and the ledger line kind.
_KINDS = {
    (False, False): (pb.INTERVENTION_KIND_SETTLE_ACCOUNT, accounts.SETTLEMENT),
    (True, False): (pb.INTERVENTION_KIND_RELEASE_ACCOUNT, accounts.WRITE_OFF),
    (False, True): (pb.INTERVENTION_KIND_NET_ACCOUNTS, accounts.NETTING),
}


@decides(pb.SettleAccountRequest)
def settle_account(state: MarketState, request: pb.SettleAccountRequest, context: Context) -> str:
    """Record a payment, write-off or netting on an account, and return the decision ID."""
    balances = accounts.get_account_balances(state.payments.balances, request.person_id)
    if not balances:
        raise WrongState("NOTHING_TO_SETTLE", f"{request.person_id!r} has no open account", person_id=request.person_id)
    return _record_entry(state, context, request, balances, "minor_units")


@decides(commands.SettleMonth)
def settle_month(state: MarketState, request: commands.SettleMonth, context: Context) -> str:
    """Settle a month's balances as the operator last saw them, skipping any that have since been settled."""
    call = request.asked
    open_periods = dict(request.open_periods)
    month = resolve_month(call.month, state.time_zone, context.now_us)
    currency = state.policy.currency_code

    for index, seen_period in enumerate(call.periods):
        if not seen_period.open_minor_units:
            continue
        open_period = open_periods.pop((seen_period.person_id, seen_period.account), None)
        if open_period is None or open_period.first_sequence > seen_period.last_sequence:
            continue

        is_same_amount = open_period.minor_units == seen_period.open_minor_units
        if not is_same_amount or open_period.last_sequence != seen_period.last_sequence:
            open_amount = money.format_money(open_period.minor_units, currency)
            text = (
                f"nothing was settled, because the account of {seen_period.person_id!r} has changed since you read it: "
                f"the open balance is now {open_amount}. Reload the month and try again"
            )
            raise WrongState("MONTH_CHANGED", text, person_id=seen_period.person_id)

        periods = {seen_period.account: open_period}
        other_account = accounts.NETS_AGAINST.get(seen_period.account, PLATFORM)
        if call.net and (seen_period.person_id, other_account) in open_periods:
            periods[other_account] = open_periods.pop((seen_period.person_id, other_account))

        entry = pb.SettleAccountRequest(
            operator_id=call.operator_id,
            reason=call.reason,
            person_id=seen_period.person_id,
            account=seen_period.account,
            direction=_get_direction(get_account_sign(seen_period.account) * seen_period.open_minor_units),
            minor_units=seen_period.part_minor_units or abs(seen_period.open_minor_units),
            reference=call.reference.strip() or month.name,
            release=call.release,
            net=call.net,
        )
        settled_month = pb.SettledMonth(
            month=month.name,
            start_time=timestamp(month.start_us),
            end_time=timestamp(month.end_us),
            last_sequence=max(period.last_sequence for period in periods.values()),
        )
        balances = Counter(
            {account: get_account_sign(account) * period.minor_units for account, period in periods.items()}
        )
        _record_entry(state, context, entry, balances, f"periods[{index}].part_minor_units", settled_month)

    return ""


def _record_entry(
    state: MarketState,
    drafts: Drafts,
    entry: pb.SettleAccountRequest,
    balances: Counter[pb.Account.ValueType],
    amount_field: str,
    month: pb.SettledMonth | None = None,
) -> str:
    """Draft a payment, write-off or netting, and return the decision ID.

    Args:
        state: The market state.
        drafts: Collects the drafted event.
        entry: The entry to record.
        balances: The person's open balances, which must cover the entry.
        amount_field: The field to report in the error if the amount is too high.
        month: The month that the entry settles, if any.
    """
    if entry.release and entry.net:
        raise InvalidField("net", "cannot be combined with release: choose one")

    currency = state.policy.currency_code
    kind, line = _KINDS[entry.release, entry.net]
    for field in ("account", "direction", "minor_units"):
        if not getattr(entry, field):
            raise InvalidField(field, f"is required. {_format_open_accounts(balances, currency)}")
    if line == accounts.SETTLEMENT and not entry.reference.strip():
        raise InvalidField("reference", "is required: specify the payment, invoice or receipt", "REFERENCE_REQUIRED")

    sign = 1 if entry.direction == accounts.PERSON_PAYS else -1
    max_amount = -sign * balances[entry.account]
    counter_posting = pb.Posting(account=PLATFORM)
    if entry.net:
        counter_posting = pb.Posting(account=accounts.NETS_AGAINST.get(entry.account), holder_id=entry.person_id)
        max_amount = min(max_amount, sign * balances[counter_posting.account])
    _check_amount(entry, max_amount, balances, amount_field, currency)

    posting = pb.Posting(
        account=entry.account,
        holder_id=entry.person_id,
        minor_units=sign * entry.minor_units,
        line=line,
        rule=entry.reference.strip(),
    )
    counter_posting.minor_units = -posting.minor_units
    counter_posting.line = line

    return record_intervention(
        drafts,
        kind,
        entry,
        pb.Postings(currency_code=currency, transfers=[posting, counter_posting]),
        person_id=entry.person_id,
        courier_id=entry.person_id if entry.account in (COURIER, accounts.COURIER_CASH) else "",
        account=entry.account,
        direction=entry.direction,
        settled_month=month,
        time_zone="" if month else state.time_zone.key,
    )


def _get_direction(balance: int) -> pb.PaymentDirection.ValueType:
    """Return the direction of the payment that would settle a balance."""
    return accounts.PLATFORM_PAYS if balance > 0 else accounts.PERSON_PAYS


def _check_amount(
    entry: pb.SettleAccountRequest,
    max_amount: int,
    balances: Counter[pb.Account.ValueType],
    amount_field: str,
    currency: str,
) -> None:
    """Raise InvalidField if there is nothing to settle or the entry exceeds ``max_amount``, in minor units."""
    if max_amount <= 0:
        if not balances[entry.account]:
            field = "account"
        elif entry.net:
            field = "net"
        else:
            field = "direction"
        raise InvalidField(field, f"matches no balance. {_format_open_accounts(balances, currency)}", "NOTHING_OPEN")
    if entry.minor_units > max_amount:
        text = f"must be at most {money.format_money(max_amount, currency)}, the amount that can be settled"
        raise InvalidField(amount_field, text, "SETTLEMENT_TOO_HIGH")


def _format_open_accounts(balances: Counter[pb.Account.ValueType], currency: str) -> str:
    """Format the open accounts for an error message, with the request values needed to settle each one."""
    descriptions = []
    for account, balance in balances.items():
        direction = pb.PaymentDirection.Name(_get_direction(balance))
        amount = abs(balance)
        descriptions.append(
            f"{pb.Account.Name(account)}, {direction}, {amount} ({money.format_money(amount, currency)})"
        )
    return "Open accounts: " + "; ".join(descriptions)


@decides(commands.ReverseEntry)
def reverse_entry(state: MarketState, request: commands.ReverseEntry, context: Context) -> str:
    """Reverse a payment, write-off or netting by posting an opposite entry to the same month."""
    call = request.asked
    entry = request.entry
    if entry is None:
        text = f"entry {call.sequence} is already reversed, or is not a payment, write-off or netting for this person"
        raise WrongState("NOT_REVERSIBLE", text, person_id=call.person_id)

    intervention = entry.operator_acted.intervention
    postings = copy_message(entry.operator_acted.postings)
    for transfer in postings.transfers:
        transfer.minor_units = -transfer.minor_units

    month = resolve_month(intervention.settled_month.month, state.time_zone, timestamp_us(entry.time))
    return record_intervention(
        context,
        pb.INTERVENTION_KIND_REVERSE_ENTRY,
        call,
        postings,
        person_id=intervention.person_id,
        courier_id=intervention.courier_id,
        account=intervention.account,
        reversed_sequence=entry.sequence,
        settled_month={"month": month.name},
    )

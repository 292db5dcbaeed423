"""Build double-entry postings between the client, courier, reviewer, platform and tax accounts.

A leg is a posting to a single account, and the legs of a transaction sum to zero. Platform and tax legs have an empty
holder ID.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from dispatcher.core.formatting import format_choice
from dispatcher.core.price_lists import MILLIONTHS, set_tax_rate
from dispatcher.core.reasons import Value, Why, build_reason, get_why, set_why, to_money_value
from dispatcher.pricing.prices import sum_surge
from dispatcher.pricing.tariffs import BASIS_POINTS, div_round_half_up, saturate
from gig.v1 import pb

BASE = pb.PRICE_LINE_KIND_BASE
TIP = pb.PRICE_LINE_KIND_TIP
EXPENSE = pb.PRICE_LINE_KIND_EXPENSE
# Lines that clients pay to couriers in addition to the fare. They do not count as earnings.
PASSED_ON = frozenset({TIP, EXPENSE})
CANCELLATION = pb.PRICE_LINE_KIND_CANCELLATION
WAGES = pb.PRICE_LINE_KIND_WAGES
ADJUSTMENT = pb.PRICE_LINE_KIND_ADJUSTMENT
REFUND = pb.PRICE_LINE_KIND_REFUND
CORRECTION = build_reason(pb.REASON_CODE_CORRECTION)
SENT_IN_VAIN = build_reason(pb.REASON_CODE_SENT_IN_VAIN)
SETTLED_FLOOR = build_reason(pb.REASON_CODE_SETTLED_FLOOR)
REPLACED_TOP_UP = build_reason(pb.REASON_CODE_REPLACED_TOP_UP)
# The reasons of legs that are posted with a job, but are not part of its pay.
OUTSIDE_BILL = (SENT_IN_VAIN, SETTLED_FLOOR, REPLACED_TOP_UP)
PAID_IN_CAR = build_reason(pb.REASON_CODE_PAID_IN_CAR)

CLIENT = pb.ACCOUNT_CLIENT
COURIER = pb.ACCOUNT_COURIER
REVIEWER = pb.ACCOUNT_REVIEWER
PLATFORM = pb.ACCOUNT_PLATFORM
TAX = pb.ACCOUNT_TAX
ACCOUNT_COUNT = max(pb.Account.values()) + 1
# Accounts of people who are paid for work. Their legs appear on statements.
WORKERS = frozenset({COURIER, REVIEWER})


def build_bill_postings(
    job: pb.Job, charges: Sequence[pb.PriceLine], pay: Sequence[pb.PriceLine], tax_millionths: int
) -> pb.Postings:
    """Return the postings for a job that its courier picked up. The platform gets, or bears, the remainder.

    Args:
        job: The job, which identifies the client and the courier.
        charges: What the client pays, including tax.
        pay: What the courier gets.
        tax_millionths: The rate of that tax.
    """
    tax = compute_included_tax(_sum_taxed_lines(charges), tax_millionths)
    legs = [_build_leg(CLIENT, job.client_id, -line.minor_units, line.kind, get_why(line) or None) for line in charges]
    legs += _build_pay_legs(pay, job.courier_id)
    legs.append(_build_leg(TAX, "", tax, pb.PRICE_LINE_KIND_TAX))
    legs.append(_build_leg(PLATFORM, "", -sum([leg.minor_units for leg in legs]), BASE))

    postings = _build_postings(job.fare.total.currency_code, legs)
    set_tax_rate(postings, tax_millionths)
    return postings


def _sum_taxed_lines(charges: Iterable[pb.PriceLine]) -> int:
    """Sum the client's taxable charges, which exclude expenses and cancellation fees."""
    return sum(line.minor_units for line in charges if line.kind not in (EXPENSE, CANCELLATION))


def build_pay_postings(job: pb.Job, courier_id: str, lines: Sequence[pb.PriceLine]) -> pb.Postings:
    """Return the postings that pay a courier for their part of a job, without charging the client."""
    legs = _build_pay_legs(lines, courier_id)
    legs.append(_build_leg(PLATFORM, "", -sum(line.minor_units for line in lines), BASE))
    return _build_postings(job.pay.total.currency_code, legs)


def sum_held_pay(review: pb.Review) -> int:
    """Return the pay that a review is about, in minor units."""
    return sum(line.minor_units for line in review.held_pay)


def build_hold_postings(review: pb.Review, client_id: str, currency: str, tax_millionths: int) -> pb.Postings:
    """Return the postings that put money on hold for a review. They are the inverse of the release postings."""
    postings = build_release_postings(review, client_id, currency, tax_millionths)
    for leg in postings.legs:
        leg.minor_units = -leg.minor_units
        if leg.holder_id:
            leg.why.code = pb.REASON_CODE_HELD
    return postings


def build_release_postings(review: pb.Review, client_id: str, currency: str, tax_millionths: int) -> pb.Postings:
    """Return the postings that release the money held for a review. The platform covers any shortfall."""
    fare = _sum_taxed_lines(review.held_charges)
    why = build_reason(pb.REASON_CODE_RELEASED)

    legs = [_build_leg(CLIENT, client_id, -line.minor_units, line.kind, why) for line in review.held_charges]
    legs += [_build_leg(COURIER, review.subject_id, line.minor_units, line.kind, why) for line in review.held_pay]
    legs.append(_build_leg(TAX, "", compute_included_tax(fare, tax_millionths), pb.PRICE_LINE_KIND_TAX))
    legs.append(_build_leg(PLATFORM, "", -sum(leg.minor_units for leg in legs), BASE))

    for leg in legs:
        leg.held = True
    return _build_postings(currency, legs)


def to_price_lines(postings: pb.Postings, account: pb.Account.ValueType) -> list[pb.PriceLine]:
    """Convert an account's legs to price lines. Positive means paid for the client, and received for other accounts."""
    sign = -1 if account == CLIENT else 1
    lines = []
    for leg in postings.legs:
        if leg.account == account:
            line = pb.PriceLine(kind=leg.line, minor_units=sign * leg.minor_units)
            lines.append(set_why(line, get_why(leg)))
    return lines


def build_expense_lines(expenses: Iterable[pb.Expense]) -> list[pb.PriceLine]:
    """Return a price line for each expense."""
    lines = []
    for expense in expenses:
        why = build_reason(pb.REASON_CODE_EXPENSE, _describe_expense_kind(expense.kind))
        lines.append(pb.PriceLine(kind=EXPENSE, minor_units=expense.minor_units, why=why))
    return lines


def build_cancellation_postings(job: pb.Job, courier_id: str, row: pb.CancellationRow | None) -> pb.Postings | None:
    """Return the postings for a cancellation fee and the courier's share and compensation, or None if all are zero."""
    if row is None:
        return None

    share = 0
    compensation = 0
    if courier_id:
        share = div_round_half_up(row.fee_minor_units * row.courier_share_basis_points, BASIS_POINTS)
        compensation = row.compensation_minor_units

    kind = CANCELLATION
    currency = job.fare.total.currency_code
    fee = to_money_value(row.fee_minor_units, currency)
    share_reason = build_reason(pb.REASON_CODE_SHARE_OF_FEE, Value(basis_points=row.courier_share_basis_points), fee)
    legs = [
        _build_leg(CLIENT, job.client_id, -row.fee_minor_units, kind),
        _build_leg(COURIER, courier_id, share, kind, share_reason),
        _build_leg(COURIER, courier_id, compensation, kind, build_reason(pb.REASON_CODE_PLATFORM_COMPENSATION)),
        _build_leg(PLATFORM, "", row.fee_minor_units - share - compensation, kind),
    ]

    postings = _build_postings(currency, legs)
    return postings if postings.legs else None


def build_tip_postings(job: pb.Job, amount: int) -> pb.Postings:
    """Return the postings for a tip, which goes to the courier in full."""
    legs = [
        _build_leg(CLIENT, job.client_id, -amount, TIP),
        _build_leg(COURIER, job.courier_id, amount, TIP, build_reason(pb.REASON_CODE_TIP)),
    ]
    return _build_postings(job.fare.total.currency_code, legs)


def build_expense_postings(job: pb.Job, courier_id: str, expense: pb.Expense) -> pb.Postings:
    """Return the postings for an expense, which the client reimburses to the courier in full."""
    why = build_reason(pb.REASON_CODE_EXPENSE_REFUNDED, _describe_expense_kind(expense.kind))
    legs = [
        _build_leg(CLIENT, job.client_id, -expense.minor_units, EXPENSE),
        _build_leg(COURIER, courier_id, expense.minor_units, EXPENSE, why),
    ]
    return _build_postings(job.fare.total.currency_code, legs)


def _describe_expense_kind(kind: pb.ExpenseKind.ValueType) -> Value:
    return Value(word=format_choice(pb.ExpenseKind, kind))


def build_adjustment_postings(
    account: pb.Account.ValueType, holder_id: str, currency: str, amount: int, why: pb.Reason
) -> pb.Postings | None:
    """Return the postings that compensate a courier or a client, or None if the amount is zero."""
    if not amount:
        return None

    line = pb.PriceLine(kind=ADJUSTMENT, minor_units=amount, why=why)
    return build_platform_payment(account, holder_id, currency, line)


def compute_refundable(job: pb.Job) -> int:
    """Return what the client paid for an ended job, less refunds so far, in minor units."""
    paid = job.money.fare_minor_units + job.money.tip_minor_units + job.money.expenses_minor_units
    return max(paid - job.money.refunded_minor_units, 0)


def build_refund_postings(job: pb.Job, amount: int) -> pb.Postings:
    """Return the postings for a refund, which the platform funds net of reversed tax. Courier pay is unaffected."""
    kind = REFUND
    refunded = job.money.refunded_minor_units
    tax = _compute_refunded_tax(job, refunded + amount) - _compute_refunded_tax(job, refunded)

    legs = [
        _build_leg(CLIENT, job.client_id, amount, kind),
        _build_leg(TAX, "", -tax, kind),
        _build_leg(PLATFORM, "", tax - amount, kind),
    ]
    return _build_postings(job.fare.total.currency_code, legs)


def _compute_refunded_tax(job: pb.Job, refunded: int) -> int:
    """Return how much of a job's tax is reversed once refunds total ``refunded`` minor units.

    Refunds apply to the fare first, and reduce its tax proportionally. Tips and expenses are not taxed.
    """
    fare = job.money.fare_minor_units
    if not fare:
        return 0
    return div_round_half_up(job.money.tax_minor_units * min(refunded, fare), fare)


def build_charge_postings(job: pb.Job, charge: int, pay: int, tax_millionths: int) -> pb.Postings:
    """Return the postings for a charge that an operator adds to a fare. ``pay`` is the courier's share of it."""
    tax = compute_included_tax(charge, tax_millionths)
    legs = [
        _build_leg(CLIENT, job.client_id, -charge, BASE),
        _build_leg(COURIER, job.courier_id, pay, BASE, build_reason(pb.REASON_CODE_ADJUSTMENT)),
        _build_leg(TAX, "", tax, pb.PRICE_LINE_KIND_TAX),
        _build_leg(PLATFORM, "", charge - tax - pay, BASE),
    ]
    return _build_postings(job.fare.total.currency_code, legs)


def build_cash_fare_postings(job: pb.Job, old_fare: int, fare: int, tax_millionths: int) -> pb.Postings:
    """Return the postings that set a failed ride's fare to the amount paid in the car. Courier pay is unaffected."""
    difference = fare - old_fare
    tax = compute_included_tax(fare, tax_millionths) - compute_included_tax(old_fare, tax_millionths)
    legs = [
        _build_leg(CLIENT, job.client_id, -difference, BASE, PAID_IN_CAR),
        _build_leg(TAX, "", tax, pb.PRICE_LINE_KIND_TAX),
        _build_leg(PLATFORM, "", difference - tax, BASE),
    ]
    return _build_postings(job.fare.total.currency_code, legs)


def build_difference_postings(
    job: pb.Job,
    billed: Iterable[pb.Posting],
    posted: Iterable[pb.Posting],
    platform_line: pb.PriceLineKind.ValueType = BASE,
) -> pb.Postings:
    """Return the postings that adjust the ``posted`` legs to match ``billed``. The platform absorbs the difference."""
    legs = [leg for leg in subtract(billed, posted) if leg.account != PLATFORM]
    for leg in legs:
        if leg.holder_id and not get_why(leg):
            set_why(leg, CORRECTION)

    legs.append(_build_leg(PLATFORM, "", -sum(leg.minor_units for leg in legs), platform_line))
    return _build_postings(job.fare.total.currency_code, legs)


def subtract(billed: Iterable[pb.Posting], posted: Iterable[pb.Posting]) -> list[pb.Posting]:
    """Return the non-zero differences between ``billed`` and ``posted``, by account, holder, line kind and held flag.

    A billed leg with no posted counterpart is returned unchanged, so it keeps the reason that explains its amount.
    """
    sums: Counter[tuple[pb.Account.ValueType, str, pb.PriceLineKind.ValueType, bool]] = Counter()
    for leg in posted:
        sums[leg.account, leg.holder_id, leg.line, leg.held] -= leg.minor_units

    legs = []
    for leg in billed:
        key = leg.account, leg.holder_id, leg.line, leg.held
        if key in sums:
            sums[key] += leg.minor_units
        else:
            legs.append(leg)

    for (account, holder_id, line, held), amount in sums.items():
        if amount:
            legs.append(pb.Posting(account=account, holder_id=holder_id, line=line, held=held, minor_units=amount))
    return legs


def build_review_pay_postings(reviewer_id: str, currency: str, amount: int, why: pb.Reason) -> pb.Postings | None:
    """Return the postings that pay a reviewer for one review, or None if the amount is zero."""
    if not amount:
        return None

    line = pb.PriceLine(kind=pb.PRICE_LINE_KIND_PIECE, minor_units=amount, why=why)
    return build_platform_payment(REVIEWER, reviewer_id, currency, line)


def build_platform_payment(
    account: pb.Account.ValueType, holder_id: str, currency: str, line: pb.PriceLine
) -> pb.Postings:
    """Return the postings for a payment from the platform to a single account."""
    legs = [
        _build_leg(account, holder_id, line.minor_units, line.kind, get_why(line)),
        _build_leg(PLATFORM, "", -line.minor_units, line.kind),
    ]
    return _build_postings(currency, legs)


def settle(job: pb.Job, postings: pb.Postings) -> None:
    """Record an ended job's totals, where fare = pay + tax + platform. Tips are left unchanged."""
    totals = job.money
    totals.expenses_minor_units = sum(expense.minor_units for expense in job.expenses)
    record(totals, postings)
    if totals.fare_minor_units and job.state == pb.JOB_STATE_COMPLETED:
        totals.surge_charged_minor_units = saturate(sum_surge(job.fare))


def record(totals: pb.JobMoney, postings: pb.Postings) -> None:
    """Add postings to a job's totals, and update its held amount for any pay that they hold or release."""
    add_to_totals(totals, postings)
    for leg in postings.legs[:]:
        if leg.held and leg.account == COURIER:
            totals.held_minor_units = saturate(totals.held_minor_units - leg.minor_units)


def add_to_totals(totals: pb.JobMoney, postings: pb.Postings) -> None:
    """Add postings to a job's fare, pay, tax, platform, surge and expense totals."""
    sums = [0] * ACCOUNT_COUNT
    for leg in postings.legs[:]:
        account = leg.account
        amount = leg.minor_units
        kind = leg.line
        if kind == EXPENSE:
            if account == COURIER:
                totals.expenses_minor_units += amount
            continue

        sums[account] += amount
        if kind == pb.PRICE_LINE_KIND_SURGE and account == CLIENT:
            totals.surge_charged_minor_units = saturate(totals.surge_charged_minor_units - amount)
        elif kind == pb.PRICE_LINE_KIND_SURGE and account == COURIER:
            totals.surge_paid_minor_units = saturate(totals.surge_paid_minor_units + amount)

    totals.fare_minor_units = saturate(totals.fare_minor_units - sums[CLIENT])
    totals.pay_minor_units = saturate(totals.pay_minor_units + sums[COURIER])
    totals.tax_minor_units = saturate(totals.tax_minor_units + sums[TAX])
    totals.platform_minor_units = saturate(totals.platform_minor_units + sums[PLATFORM])


def compute_included_tax(fare: int, millionths: int) -> int:
    """Return the tax included in a fare: fare x rate / (1 + rate)."""
    return div_round_half_up(fare * millionths, MILLIONTHS + millionths)


def sum_earnings(postings: pb.Postings, courier_id: str) -> int:
    """Return a courier's earnings from the postings in minor units, excluding tips and reimbursed expenses."""
    return _sum_pay_legs(postings.legs[:], courier_id)


def sum_earnings_with_held(postings: pb.Postings, courier_id: str) -> int:
    """Return a courier's earnings including held pay. Pay floors count held pay as earned to avoid paying it twice."""
    # Legs marked ``held`` only hold or release pay posted by other legs, so the unmarked legs sum to the full pay.
    return _sum_pay_legs([leg for leg in postings.legs[:] if not leg.held], courier_id)


def _sum_pay_legs(legs: Iterable[pb.Posting], courier_id: str) -> int:
    courier_legs = [leg for leg in legs if leg.account == COURIER and leg.holder_id == courier_id]
    return sum([leg.minor_units for leg in courier_legs if leg.line not in PASSED_ON])


def compute_imbalance(postings: pb.Postings) -> int:
    """Return 0 if the postings balance, otherwise the sum of the legs, or of the transfers if the legs balance."""
    sum_of_legs = sum(leg.minor_units for leg in postings.legs)
    if sum_of_legs:
        return sum_of_legs
    return sum(transfer.minor_units for transfer in postings.transfers)


def _build_pay_legs(lines: Iterable[pb.PriceLine], courier_id: str) -> list[pb.Posting]:
    return [
        pb.Posting(
            account=COURIER,
            holder_id=courier_id,
            minor_units=line.minor_units,
            line=line.kind,
            why=line.why if line.why.code else None,
            rule=None if line.why.code else line.rule,
        )
        for line in lines
    ]


def _build_postings(currency: str, legs: Iterable[pb.Posting]) -> pb.Postings:
    return pb.Postings(currency_code=currency, legs=[leg for leg in legs if leg.minor_units])


def _build_leg(
    account: pb.Account.ValueType,
    holder_id: str,
    amount: int,
    line: pb.PriceLineKind.ValueType,
    why: Why | None = None,
) -> pb.Posting:
    leg = pb.Posting(account=account, holder_id=holder_id, minor_units=amount, line=line)
    return leg if why is None else set_why(leg, why)


def select_statement_legs(postings: pb.Postings) -> list[pb.Posting]:
    """Return the entries shown on statements: courier and reviewer pay, and all personal transfers."""
    pay = [leg for leg in postings.legs if leg.account in WORKERS]
    return pay + [transfer for transfer in postings.transfers if transfer.holder_id]

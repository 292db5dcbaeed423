"""Calendar months in the market's time zone, and each event's contribution to a person's monthly totals.

Amounts are in minor units and follow the sign convention of gig.v1.MonthAmounts.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from dispatcher.core.time_zones import day_start_us
from dispatcher.core.times import SECOND
from dispatcher.ledger import accounts
from dispatcher.ledger.journal import CLIENT, EXPENSE, TAX, TIP, WAGES
from gig.v1 import pb

# The MonthAmounts field names, in declaration order.
AMOUNTS = tuple(field.name for field in pb.MonthAmounts.DESCRIPTOR.fields)
# Maps line kinds to MonthAmounts fields. All other kinds are fare or pay components, and count as "work".
_AMOUNT_OF_LINE = {
    pb.PRICE_LINE_KIND_CANCELLATION: "cancellations",
    pb.PRICE_LINE_KIND_TOP_UP: "guarantees",
    TIP: "tips",
    EXPENSE: "expenses",
    pb.PRICE_LINE_KIND_ADJUSTMENT: "adjustments",
    pb.PRICE_LINE_KIND_REFUND: "refunds",
    accounts.CASH_FARE: "cash_fares",
    accounts.CASH_ON_DELIVERY: "cash_on_delivery",
    accounts.SETTLEMENT: "payments",
    accounts.WRITE_OFF: "write_offs",
    accounts.NETTING: "netted",
}
# The amounts that add up to the total.
_TOTAL = AMOUNTS[: AMOUNTS.index("total")]


@dataclass(frozen=True, slots=True)
class Month:
    """A calendar month, such as "2027-01", from ``start_us`` (inclusive) to ``end_us`` (exclusive) in market time."""

    name: str
    start_us: int
    end_us: int


def resolve_month(name: str, zone: tzinfo, now_us: int) -> Month:
    """Return the month for a "YYYY-MM" name, or the month containing ``now_us`` if the name is empty."""
    if not name:
        name = f"{datetime.fromtimestamp(now_us // SECOND, zone):%Y-%m}"

    first_day = date.fromisoformat(f"{name}-01")
    start_us = day_start_us(first_day, zone)
    next_month = (first_day + timedelta(days=31)).replace(day=1)
    return Month(name, start_us, day_start_us(next_month, zone))


def get_account_sign(account: pb.Account.ValueType) -> int:
    """Return the sign (1 or -1) that converts between an account's balance and its monthly amounts."""
    return -1 if account in (CLIENT, accounts.COURIER_CASH) else 1


def compute_month_amounts(postings: pb.Postings) -> dict[tuple[str, pb.Account.ValueType], Counter[str]]:
    """Return an event's contribution to the monthly amounts, by person and account. ``open`` is the balance change."""
    amounts_by_account: dict[tuple[str, pb.Account.ValueType], Counter[str]] = defaultdict(Counter)
    for posting in (*postings.legs, *postings.transfers):
        if not posting.holder_id or posting.line == WAGES:  # monthly wages come from the timesheet
            continue

        amounts = amounts_by_account[posting.holder_id, posting.account]
        amount = get_account_sign(posting.account) * posting.minor_units
        amounts[_AMOUNT_OF_LINE.get(posting.line, "work")] += amount
        if not postings.on_account and posting.line not in accounts.TRANSFERS:
            amounts["paid_at_once"] -= amount
        if posting.held and posting.account != CLIENT:
            amounts["held"] -= amount

    for (_, account), amounts in amounts_by_account.items():
        amounts["total"] = sum(amounts[name] for name in _TOTAL)
        amounts["open"] = amounts["total"] + amounts["payments"] + amounts["write_offs"] + amounts["netted"]
        if account == CLIENT:  # an event's postings involve at most one client
            amounts["tax"] = sum(leg.minor_units for leg in postings.legs if leg.account == TAX)

    return amounts_by_account

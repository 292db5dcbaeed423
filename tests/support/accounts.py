"""Read people's accounts, and write the requests that settle them."""

from typing import Any

from dispatcher.ledger.accounts import PERSON_PAYS, PLATFORM_PAYS
from dispatcher.market import Market, queries
from gig.v1 import pb


def open_balances(market: Market) -> dict[tuple[str, int], int]:
    """Return the balances by person and account."""
    accounts = (one for own in queries.open_accounts(market).values() for one in own.values())
    return {(one.person_id, one.account): one.balance.minor_units for one in accounts}


def totals(market: Market) -> dict[str, int]:
    """Return the sum of each person's open accounts."""
    return {person: queries.balance(market, person).balance.minor_units for person in queries.open_accounts(market)}


def payment_of(account: pb.AccountBalance, part: int = 0, **more: Any) -> pb.SettleAccountRequest:
    """Return the request that records the payment of an account's balance, or of a part."""
    return pb.SettleAccountRequest(
        person_id=account.person_id,
        account=account.account,
        direction=PLATFORM_PAYS if account.balance.minor_units > 0 else PERSON_PAYS,
        minor_units=part or abs(account.balance.minor_units),
        **{"operator_id": "olu", "reason": "paid", "reference": "T-1"} | more,
    )

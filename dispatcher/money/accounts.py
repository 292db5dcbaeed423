"""Accounts: what the platform and each person owe each other, and the transfers that change it.

Amounts are minor units. A balance above 0 is owed to the person, and one below 0 is owed by the person.
"""

from __future__ import annotations

from collections import Counter

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core import money
from dispatcher.money.ledger import PLATFORM
from dispatcher.money.tariffs import saturated
from gig.v1 import types_pb2 as types_pb

SETTLEMENT, WRITE_OFF = types_pb.PRICE_LINE_KIND_SETTLEMENT, types_pb.PRICE_LINE_KIND_WRITE_OFF
CASH_FARE, CASH_ON_DELIVERY = types_pb.PRICE_LINE_KIND_CASH_FARE, types_pb.PRICE_LINE_KIND_CASH_ON_DELIVERY
# Kinds of lines that move money between accounts. They are neither prices nor earnings.
TRANSFERS = frozenset({SETTLEMENT, WRITE_OFF, CASH_FARE, CASH_ON_DELIVERY})

# By person; only accounts whose balance is not 0.
OpenAccounts = dict[str, types_pb.AccountBalance]


def post(accounts: OpenAccounts, postings: types_pb.Postings, time: Timestamp) -> None:
    """Add the postings of an event to the balances. Transfers always count, and legs count if they are on account."""
    if not postings.on_account and not postings.transfers:
        return
    entries = [*(postings.legs if postings.on_account else ()), *postings.transfers]
    changes: Counter[str] = Counter()
    for entry in (entry for entry in entries if entry.holder_id):
        changes[entry.holder_id] += entry.minor_units
        if entry.holder_id not in accounts:
            accounts[entry.holder_id] = types_pb.AccountBalance(
                person_id=entry.holder_id,
                account=entry.account,
                balance=types_pb.Money(currency_code=postings.currency_code),
                open_time=time,
            )
    for person_id, change in changes.items():
        balance = accounts[person_id].balance
        balance.minor_units = saturated(balance.minor_units + change)
        if not balance.minor_units:
            del accounts[person_id]


def settlement(account: types_pb.AccountBalance, amount: int, reference: str, *, release: bool) -> types_pb.Postings:
    """Return the postings that bring a balance closer to 0 by ``amount``. ``release``: nobody has paid it."""
    change, line = -amount if account.balance.minor_units > 0 else amount, WRITE_OFF if release else SETTLEMENT
    postings = types_pb.Postings(currency_code=account.balance.currency_code)
    add = postings.transfers.add
    add(account=account.account, holder_id=account.person_id, minor_units=change, line=line, rule=reference)
    add(account=PLATFORM, minor_units=-change, line=line)
    return postings


def balance_text(account: types_pb.AccountBalance) -> str:
    """Return the words that follow a person's name: "owes $5.00", "is owed $5.00" or "owes nothing"."""
    amount = account.balance.minor_units
    text = money.text(abs(amount), account.balance.currency_code)
    return f"is owed {text}" if amount > 0 else f"owes {text if amount else 'nothing'}"

"""Describe the postings of an event: who pays, and who gets money."""

from __future__ import annotations

from collections import Counter

from dispatcher import money
from dispatcher.pay.ledger import CLIENT, COURIER
from dispatcher.timeline.people import NamedPeople
from gig.v1 import types_pb2 as types_pb


def payments(postings: types_pb.Postings, people: NamedPeople) -> str:
    """Return a sentence for each client and courier who pays or gets money. It begins with a space unless empty."""
    amounts: Counter[tuple[int, str]] = Counter()
    for leg in postings.legs:
        if leg.account in (CLIENT, COURIER):
            amounts[leg.account, leg.holder_id] += leg.minor_units
    text = ""
    for (account, holder_id), amount in amounts.items():
        if amount:
            name = people.client(holder_id) if account == CLIENT else people.courier(holder_id)
            paid = money.text(abs(amount), postings.currency_code)
            text += f" {name[:1].upper()}{name[1:]} {'pays' if amount < 0 else 'gets'} {paid}."
    return text


def top_up(line: types_pb.PriceLine, currency: str) -> str:
    """Return a sentence about an amount that raises the pay to the pay floor. It begins with a space unless empty."""
    return f" The pay floor adds {money.text(line.minor_units, currency)}." if line.minor_units else ""

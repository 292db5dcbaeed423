"""Sum the payments of clients and the pay of couriers, from the ledger's postings."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.enum_names import value_names
from dispatcher.measures.records.courier_record import CourierRecord
from gig.v1 import types_pb2 as types_pb

PAY_LINES = value_names(types_pb.PriceLineKind)
JOB_KINDS: dict[int, str] = {types_pb.JOB_KIND_RIDE: "ride", types_pb.JOB_KIND_DELIVERY: "delivery"}
TIP, EXPENSE = types_pb.PRICE_LINE_KIND_TIP, types_pb.PRICE_LINE_KIND_EXPENSE
CLIENT, COURIER, TAX = types_pb.ACCOUNT_CLIENT, types_pb.ACCOUNT_COURIER, types_pb.ACCOUNT_TAX


class Payment:
    """The sums of one event's postings, in minor units. All pay of an event is for one courier.

    ``fare`` (with tax) and ``pay`` are without tips. ``lines``: the courier's pay lines with their amounts, tips too.
    """

    def __init__(self, postings: types_pb.Postings) -> None:
        self.fare = self.tax = self.pay = 0
        self.courier_id = ""
        self.lines: list[tuple[str, int]] = []
        # A slice is faster to iterate than the repeated field.
        for leg in postings.legs[:]:
            if leg.line == EXPENSE:  # neither a fare nor earnings
                continue
            account = leg.account
            if account == COURIER:
                line, amount = leg.line, leg.minor_units
                self.courier_id = self.courier_id or leg.holder_id
                self.lines.append((PAY_LINES[line], amount))
                if line != TIP:
                    self.pay += amount
            elif account == CLIENT:
                if leg.line != TIP:
                    self.fare -= leg.minor_units
            elif account == TAX:
                self.tax += leg.minor_units


@dataclass(slots=True)
class MoneyTotals:
    """Amounts since the log began, in minor units.

    ``fares`` (with tax), ``taxes`` and ``job_pay`` (without tips): by kind of job. ``other_fares``: paid without a job.
    ``pay``: the earnings of couriers, by pay line.
    """

    fares: Counter[str] = field(default_factory=Counter)
    taxes: Counter[str] = field(default_factory=Counter)
    job_pay: Counter[str] = field(default_factory=Counter)
    other_fares: int = 0
    pay: Counter[str] = field(default_factory=Counter)

    def add(self, kind: str, payment: Payment, couriers: dict[str, CourierRecord]) -> None:
        """Add a payment. ``kind``: the kind of its job, or an empty string if it belongs to no job."""
        for name, amount in payment.lines:
            self.pay[name] += amount
        courier = couriers.get(payment.courier_id)
        if courier is not None:
            courier.earned += payment.pay
            for name, amount in payment.lines:
                courier.pay[name] = courier.pay.get(name, 0) + amount
        if kind:
            self.fares[kind] += payment.fare
            self.taxes[kind] += payment.tax
            self.job_pay[kind] += payment.pay
        else:
            self.other_fares += payment.fare

    def all_fares(self) -> int:
        return sum(self.fares.values()) + self.other_fares

    def pay_without_tips(self) -> int:
        return sum(amount for line, amount in self.pay.items() if line != "tip")

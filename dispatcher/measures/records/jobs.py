"""Job, offer and money records used by the measures."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.core.messages import value_names
from dispatcher.core.times import SECOND
from dispatcher.measures.records.couriers import CourierRecord
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import types_pb2 as types_pb

OUTCOMES = value_names(courier_pb.OfferOutcome)

PAY_LINES = value_names(types_pb.PriceLineKind)
_NEVER_EARNED = {"unspecified", "tax", "piece", "expense", "refund"}
_TRANSFERS = {"settlement", "write_off", "cash_fare", "cash_on_delivery", "netting"}
COURIER_LINES = tuple(line for line in PAY_LINES.values() if line not in _NEVER_EARNED | _TRANSFERS)
JOB_KINDS: dict[int, str] = {types_pb.JOB_KIND_RIDE: "ride", types_pb.JOB_KIND_DELIVERY: "delivery"}
TIP = types_pb.PRICE_LINE_KIND_TIP
EXPENSE = types_pb.PRICE_LINE_KIND_EXPENSE
CLIENT = types_pb.ACCOUNT_CLIENT
COURIER = types_pb.ACCOUNT_COURIER
TAX = types_pb.ACCOUNT_TAX


@dataclass(slots=True, kw_only=True)
class LiveJob:
    """A job. Amounts are in minor units, times in Unix microseconds, positions in degrees and distances in metres.

    Attributes:
        due_us: When the client's wait begins: at the placing, or at the due pickup time if that is later.
        area: The pickup's class of zone or H3 cell.
        pickup_metres: The accepted offer's distance to the pickup.
        base_pay: The pay without surge.
        surge_fare: The amount that surge adds to the fare.
        surge_pay: The amount that surge adds to the pay.
        offer_id: The accepted offer.
        offers: The distance to the pickup by open offer; 0 for all but the first job of an offer.
        free_waiting_us: The offer's free waiting time; 0 if no waiting is paid.
        waiting_per_minute: The offer's rate for waiting; 0 if no waiting is paid.
        has_ready_estimate: Whether the market estimated the ready time. A wait for it has no free minutes.
        expected_pickup_us: The ETA of the pickup at acceptance; 0 if not known.
        expected_dropoff_us: The ETA of the drop-off at acceptance; 0 if not known.
        promise_us: The market's learned promise; 0 without one.
        promise_probability: The published probability of the promise; 0 without one.
        to_pickup_us: The time that the courier spent en route to the pickup.
        at_pickup_us: The time that the courier spent waiting at the pickup.
        unpaid_waiting_us: The part of that wait that has been counted as unpaid.
        on_job_us: The time that couriers spent on the job. Of several jobs at once, only one gets the time.
    """

    kind: int
    state: str
    due_us: int = 0
    area: str = ""
    metres: int = 0
    pickup_metres: int = 0
    pickup: tuple[float, float] = (0.0, 0.0)
    dropoff: tuple[float, float] = (0.0, 0.0)
    base_pay: int = 0
    surge_fare: int = 0
    surge_pay: int = 0
    offer_id: str = ""
    offered_us: int = 0
    offers: dict[str, int] = field(default_factory=dict)
    courier_id: str = ""
    free_waiting_us: int = 0
    waiting_per_minute: int = 0
    has_ready_estimate: bool = False
    is_parcel: bool = False
    expected_pickup_us: int = 0
    expected_dropoff_us: int = 0
    promise_us: int = 0
    promise_probability: float = 0.0
    to_pickup_us: int = 0
    at_pickup_us: int = 0
    unpaid_waiting_us: int = 0
    on_job_us: int = 0
    picked_up_us: int = 0
    # Known once the job has ended: the fare without tax, and the pay without tips.
    ended_us: int = 0
    net_fare: int = 0
    pay: int = 0

    def compute_unpaid_waiting_us(self, *, is_paid_from_arrival: bool) -> int:
        """Return the part of the wait at the pickup that the offer leaves unpaid."""
        if not self.waiting_per_minute:
            return self.at_pickup_us
        return 0 if is_paid_from_arrival else min(self.at_pickup_us, self.free_waiting_us)

    def compute_wait_s(self, until_us: int) -> float:
        """Return how long the client has waited at a time. A booking does not wait before it is due."""
        return max(until_us - self.due_us, 0) / SECOND


@dataclass(slots=True)
class Offers:
    """Offers since the log began. ``open``: the time of each open offer in Unix microseconds, by offer id."""

    made: int = 0
    open: dict[str, int] = field(default_factory=dict)
    outcomes: Counter[str] = field(default_factory=Counter)


class Payment:
    """The sums of one event's postings, in minor units. All pay of an event is for one courier.

    Attributes:
        fare: The fare with tax, without tips.
        tax: The tax in the fare.
        pay: The pay without tips.
        courier_id: The courier who is paid, or an empty string.
        lines: The courier's pay lines with their amounts, including tips.
    """

    def __init__(self, postings: types_pb.Postings) -> None:
        self.fare = 0
        self.tax = 0
        self.pay = 0
        self.courier_id = ""
        self.lines: list[tuple[str, int]] = []

        # A slice is faster to iterate than the repeated field.
        for leg in postings.legs[:]:
            if leg.line == EXPENSE:  # neither a fare nor earnings
                continue

            account = leg.account
            if account == COURIER:
                line = leg.line
                amount = leg.minor_units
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
    """Amounts in minor units.

    Attributes:
        fares: What clients have paid, with tax and after refunds, without tips and expenses.
        net_fares: The same without tax.
        pay: The earnings of couriers, by pay line. Wages count as they accrue.
    """

    fares: int = 0
    net_fares: int = 0
    pay: Counter[str] = field(default_factory=Counter)

    def add(self, payment: Payment, courier: CourierRecord | None) -> None:
        self.fares += payment.fare
        self.net_fares += payment.fare - payment.tax
        self.add_pay(payment.lines, courier)

    def add_pay(self, lines: list[tuple[str, int]], courier: CourierRecord | None) -> None:
        """Add pay lines with their amounts. ``courier`` is None if their record has been deleted."""
        for line, amount in lines:
            self.pay[line] += amount
            if courier is not None:
                courier.pay[line] = courier.pay.get(line, 0) + amount
                courier.earned += 0 if line == "tip" else amount

    def pay_without_tips(self) -> int:
        return sum(amount for line, amount in self.pay.items() if line != "tip")

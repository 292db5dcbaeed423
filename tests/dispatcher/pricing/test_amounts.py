"""Amounts of money always fit into their fields, for all accepted policies and trips."""

from collections.abc import Iterator

import pytest
from google.protobuf.message import Message
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.ledger.ledger_check import LedgerCheck
from dispatcher.market import Market, queries
from dispatcher.pricing import floors
from dispatcher.pricing.tariffs import MAX_JOB_AMOUNT, MAX_SUM, saturate
from gig.v1 import pb
from tests.support.floors import shift_floor, with_fixed_rates
from tests.support.kit import MarketHarness
from tests.support.policies import steady_policy
from tests.support.zones import collection, square

DAY_S = 86_400.0
# Fields that determine fares, pay and pay floors, up to the largest value of the contract.
GREATEST = 10**9
TARIFF = ("base", "per_km", "per_minute", "minimum", "waiting_per_minute")
CENTRE = (0.0, 0.001)
SPOTS = st.sampled_from([CENTRE, (0.01, 0.01), (1.0, 1.0), (8.0, 0.0), (0.0, 179.9)])
TENFOLD = square(-1.0, -1.0, 2.0, name="tenfold", rule="surge_override")
TENFOLD["properties"]["multiplier"] = 10


def extreme(data: st.DataObject, message: Message, names: tuple[str, ...]) -> None:
    """Set each field to the smallest or largest value of the contract, or leave it."""
    for name in names:
        setattr(message, name, data.draw(st.sampled_from([getattr(message, name), 0, GREATEST])))


def drawn(data: st.DataObject) -> pb.Policy:
    chosen = with_fixed_rates(data.draw(st.sampled_from(["plain", "city", "prop22", "nyc-tlc", "fairwork"])))
    for tariff in (*chosen.fares, *chosen.pays):
        extreme(data, tariff, TARIFF)
    chosen.floors.append(shift_floor(0))
    for row in chosen.floors:
        extreme(data, row.rates[0], floors.AMOUNTS[: {floors.SHIFT: 1, floors.PAY_PERIOD: -1}.get(row.settled)])
        row.share_basis_points = data.draw(st.sampled_from([1, 100_000]))
        row.utilisation_basis_points = data.draw(st.sampled_from([100, 10_000]))
    chosen.tax_basis_points = data.draw(st.sampled_from([0, 10_000]))
    chosen.jobs.tip_window.seconds = 3600
    return policy.validate_policy(chosen)


def amounts(message: Message) -> Iterator[int]:
    """Yield all amounts of money in a message, at any depth."""
    for field, value in message.ListFields():
        if field.message_type is not None:
            values = value if field.is_repeated else [value]
            for inner in values:
                if isinstance(inner, Message):
                    yield from amounts(inner)
        elif field.name.endswith("minor_units"):
            yield value


def work(data: st.DataObject, harness: MarketHarness, job_id: str) -> None:
    """Run a job from placing to its tip, with waits of a second or of days."""
    harness.place(job_id, pickup=CENTRE, dropoff=data.draw(SPOTS), kind=queries.policy(harness.market).fares[0].kind)
    for event in harness.round():
        if event.HasField("offer_made"):
            harness.answer(event.offer_made.offer.offer_id)
    if harness.state(job_id) != "ASSIGNED":
        return
    harness.progress("ARRIVED", job_id)
    harness.wait(data.draw(st.sampled_from([1.0, 3 * DAY_S])))
    harness.progress("PICKED_UP", job_id)
    harness.wait(data.draw(st.sampled_from([1.0, 30 * DAY_S])))
    harness.progress("COMPLETED", job_id)
    harness.do(Command(pb.AddTipRequest(job_id=job_id, client_id="ann", minor_units=10**9)))


@given(st.data())
def test_amounts_fit_for_the_most_expensive_policies_and_the_longest_trips(data: st.DataObject) -> None:
    harness = MarketHarness(drawn(data))
    if data.draw(st.booleans()):
        harness.do(Command(pb.SetZonesRequest(geojson=collection(TENFOLD), operator_id="op")))
    harness.online("bo", CENTRE)
    refused = set()
    for number in range(3):
        try:
            work(data, harness, f"job-{number}")
        except InvalidField as error:
            refused.add(error.reason)
    assert refused <= {"TRIP_TOO_LONG"}
    if not queries.courier(harness.market, "bo").job_ids:
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    check = LedgerCheck()
    assert [fault for event in harness.log for fault in check.check(event)] == []
    found = [amount for event in harness.log for amount in amounts(event)]
    # Pay, waiting and top-up of three jobs, and the top-up of a period or a shift.
    assert max(map(abs, found)) <= 12 * MAX_JOB_AMOUNT
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_a_trip_that_costs_too_much_is_refused_with_its_field() -> None:
    chosen = steady_policy()
    for fare in chosen.fares:
        fare.per_km = fare.per_minute = GREATEST
    chosen.jobs.longest_trip.seconds = 86_400
    harness = MarketHarness(chosen)
    harness.place(pickup=CENTRE, dropoff=(1.0, 0.0))
    with pytest.raises(InvalidField) as refused:
        harness.place("farther", pickup=CENTRE, dropoff=(2.5, 0.0))
    assert (refused.value.field, refused.value.reason) == ("spec.dropoff.position", "TOO_DEAR")


@given(st.integers(-(2**70), 2**70), st.integers(-(2**62), 2**62))
def test_sums_saturate_at_the_limit_of_their_field(amount: int, more: int) -> None:
    total = saturate(saturate(amount) + more)
    assert abs(total) <= MAX_SUM < 2**63
    if abs(amount) <= 2**61 and abs(more) <= 2**61:
        assert total == amount + more


def test_distances_on_old_logs_saturate_so_that_snapshots_work() -> None:
    harness = MarketHarness()
    for number in range(2):
        harness.assign(f"job-{number}")
        harness.job(f"job-{number}").trip_distance_metres = 2**63 - 1
        for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
            harness.progress(step, f"job-{number}")
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert Market.restore(harness.market.snapshot()).sequence == len(harness.log)

"""One decision finds who is at fault for a cancellation. The policy's table gives fee and compensation."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.languages.reasons import format_record_reason
from dispatcher.ledger import journal
from dispatcher.market import queries
from dispatcher.market.job_model.orders import fill_order
from dispatcher.pricing import cancellation
from gig.v1 import pb
from tests.support.kit import START, MarketHarness

COURIER = pb.ACCOUNT_COURIER
PLATFORM = pb.ACCOUNT_PLATFORM
WEST = (40.75, -73.990)
EAST = (40.75, -73.960)
NEAR_EAST = (40.7505, -73.961)
BEYOND = (40.75, -73.930)


def cancel(harness: MarketHarness) -> pb.Job:
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    return harness.job()


def test_cancelling_before_acceptance_or_within_the_grace_is_free() -> None:
    waiting = MarketHarness()
    waiting.place()
    assert (cancel(waiting).fault, waiting.job().money.fare_minor_units) == (pb.FAULT_NOBODY, 0)
    early = MarketHarness()
    early.assign()
    early.wait(60)
    assert (cancel(early).fault, early.job().money.fare_minor_units) == (pb.FAULT_NOBODY, 0)


def test_a_client_who_cancels_late_pays_a_fee_to_the_courier() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.wait(130)
    job = cancel(harness)
    assert job.fault == pb.FAULT_CLIENT
    assert "on the way for 2 min 10 s" in format_record_reason(job)
    assert (job.money.fare_minor_units, job.money.pay_minor_units) == (500, 500)


def test_a_client_with_a_late_courier_pays_nothing_and_the_platform_compensates_the_courier() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.wait(600)
    job = cancel(harness)
    assert job.fault == pb.FAULT_PLATFORM
    assert "later than the client had been told" in format_record_reason(job)
    money = job.money
    assert (money.fare_minor_units, money.pay_minor_units, money.platform_minor_units) == (0, 300, -300)


def test_a_delay_of_the_couriers_earlier_job_does_not_change_the_announced_pickup() -> None:
    chosen = policy.load("shared")
    chosen.matching.sharing.insertion = pb.INSERTION_APPEND
    harness = MarketHarness(chosen)
    harness.online(at=WEST)
    harness.place("first", client_id="cy", pickup=WEST, dropoff=EAST)
    harness.round()
    harness.answer(harness.job("first").offer_id)
    harness.progress("ARRIVED", "first")
    harness.progress("PICKED_UP", "first")
    harness.place(pickup=NEAR_EAST, dropoff=BEYOND)
    harness.round()
    harness.answer(harness.job().offer_id)
    announced = timestamp_us(harness.job().announced_pickup_time)
    harness.wait(2400)
    harness.progress("COMPLETED", "first")
    (stop, _) = queries.courier(harness.market, "bo").plan
    assert timestamp_us(stop.expected_time) > harness.now > announced + 300 * SECOND
    job = cancel(harness)
    assert (job.fault, job.money.fare_minor_units) == (pb.FAULT_PLATFORM, 0)
    assert timestamp_us(job.announced_pickup_time) == announced


@pytest.mark.parametrize("ends_by", ["cancellation", "no-show"])
@pytest.mark.parametrize(
    ("late_s", "fault", "fare", "pay"),
    [(2400, pb.FAULT_PLATFORM, 0, 300), (240, pb.FAULT_CLIENT, 500, 500)],
)
def test_a_client_pays_nothing_after_the_courier_arrived_too_late(ends_by, late_s, fault, fare, pay) -> None:
    harness = MarketHarness()
    harness.assign()
    harness.now = timestamp_us(harness.job().announced_pickup_time) + late_s * SECOND
    harness.progress("ARRIVED")
    # Only the arrival counts, and not the time that the courier then waits.
    harness.wait(400)
    if ends_by == "cancellation":
        cancel(harness)
    else:
        harness.progress("NO_SHOW")
    job = harness.job()
    assert (job.fault, job.money.fare_minor_units, job.money.pay_minor_units) == (fault, fare, pay)
    assert ("40 min 0 s later than the client" in format_record_reason(job)) == (fault == pb.FAULT_PLATFORM)


def test_a_job_that_returns_to_the_queue_has_no_announced_pickup() -> None:
    harness = MarketHarness()
    harness.assign()
    assert harness.job().HasField("announced_pickup_time")
    harness.progress("FAILED")
    assert not harness.job().HasField("announced_pickup_time")


def test_without_an_announced_pickup_the_expected_time_counts_until_the_arrival() -> None:
    """Jobs that were accepted in earlier versions have no announced pickup time."""
    rules = policy.load("plain").jobs
    now = START + 3600 * SECOND
    job = fill_order(pb.Job(state=pb.JOB_STATE_ASSIGNED, assign_time=timestamp(START)), pb.JobSpec())
    assert cancellation.judge_client_cancellation(job, START, rules, now).fault == pb.FAULT_PLATFORM
    assert cancellation.judge_client_cancellation(job, now, rules, now).fault == pb.FAULT_CLIENT
    job.stops[0].arrive_time.CopyFrom(timestamp(now))
    assert cancellation.judge_client_cancellation(job, START, rules, now).fault == pb.FAULT_CLIENT


def test_a_courier_can_report_a_no_show_only_after_the_wait() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("ARRIVED")
    harness.wait(100)
    with pytest.raises(WrongState, match="wait another 200 s"):
        harness.progress("NO_SHOW")
    harness.wait(200)
    harness.progress("NO_SHOW")
    job = harness.job()
    assert (harness.state(), job.fault, job.ended_by) == ("CANCELLED", pb.FAULT_CLIENT, pb.ACTOR_COURIER)
    assert job.money.pay_minor_units == 500
    assert harness.courier_state() == "FREE"


def test_giving_up_an_accepted_job_is_the_couriers_fault_and_costs_nothing() -> None:
    harness = MarketHarness()
    harness.assign()
    event = harness.progress("FAILED")[0].job_released
    assert (event.fault, format_record_reason(event)) == (
        pb.FAULT_COURIER,
        "the courier gave up the job after accepting it",
    )
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == 0


def test_without_a_row_in_the_table_a_cancellation_is_free() -> None:
    chosen = policy.load("plain")
    del chosen.cancellations[:]
    harness = MarketHarness(chosen)
    harness.assign()
    harness.wait(200)
    job = cancel(harness)
    assert job.fault == pb.FAULT_CLIENT
    assert job.money.fare_minor_units == job.money.pay_minor_units == 0


ROWS = st.lists(
    st.builds(
        pb.CancellationRow,
        kind=st.integers(0, 2),
        by=st.integers(0, 3),
        fault=st.integers(0, 4),
        state=st.sampled_from([0, 5, 6]),
        fee_minor_units=st.integers(0, 1000),
    ),
    max_size=8,
)


@given(ROWS, st.integers(1, 2), st.integers(1, 3), st.integers(1, 4), st.sampled_from([5, 6]))
def test_the_matching_row_with_the_most_conditions_applies_and_the_first_of_equals(
    rows, kind, by, fault, state
) -> None:
    job = pb.Job(state=state, kind=kind)
    fitting = []
    for row in rows:
        wanted = [(row.kind, kind), (row.by, by), (row.fault, fault), (row.state, state)]
        if all(value in (0, actual) for value, actual in wanted):
            fitting.append((sum(value != 0 for value, _ in wanted), row))
    found = cancellation.find_cancellation_row(rows, job, by, fault)
    if not fitting:
        assert found is None
    else:
        most = max(count for count, _ in fitting)
        assert found is next(row for count, row in fitting if count == most)


@given(st.integers(0, 10**6), st.integers(0, 10_000), st.integers(0, 10**6), st.booleans())
def test_a_fee_is_split_to_the_last_unit_and_balances(fee, share, compensation, held) -> None:
    row = pb.CancellationRow(
        fee_minor_units=fee, courier_share_basis_points=share, compensation_minor_units=compensation
    )
    job = pb.Job(client_id="ann", courier_id="bo" if held else "")
    postings = journal.build_cancellation_postings(job, job.courier_id, row)
    if postings is None:
        assert fee == 0
        assert compensation == 0 or not held
        return
    assert journal.compute_imbalance(postings) == 0
    courier = sum(leg.minor_units for leg in postings.legs if leg.account == COURIER)
    assert courier == (((2 * fee * share + 10_000) // 20_000 + compensation) if held else 0)
    assert sum(leg.minor_units for leg in postings.legs if leg.account == PLATFORM) == fee - courier

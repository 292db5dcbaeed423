"""With ``overdue_growth``, a late job becomes more urgent instead of being the cheapest one to delay again."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market.job_model.stops import DROPOFF
from dispatcher.policy.loading import apply_changes
from dispatcher.pricing.terms import get_policy_weights
from gig.v1 import pb
from matching.edges.costs import compute_overdue_cost
from tests.sizes import costly
from tests.support.kit import MarketHarness, north

DELIVERY = pb.JOB_KIND_DELIVERY


def market(growth: float, changes: str = "") -> MarketHarness:
    return MarketHarness(
        apply_changes(policy.load("delivery"), f"matching.weights.overdue_growth = {growth}\n{changes}")
    )


def test_the_weight_rises_every_ten_minutes_for_two_hours() -> None:
    weights = replace(get_policy_weights(policy.load("plain")), overdue=1.0, overdue_growth=2.0)
    late_s = np.array([-60.0, 600, 1200, 7200, 50_000])
    slopes = compute_overdue_cost(weights, late_s + 0.5) - compute_overdue_cost(weights, late_s - 0.5)
    assert slopes == pytest.approx([0, 3, 5, 25, 25], abs=0.001)


@pytest.mark.parametrize(("growth", "first_id"), [(0, "new"), (2, "late")])
def test_a_very_late_meal_goes_before_one_that_can_still_be_on_time(growth, first_id) -> None:
    harness = market(growth)
    ready = timestamp(harness.now + SECOND)
    due = timestamp(harness.now + 900 * SECOND)
    harness.place("late", kind=DELIVERY, dropoff=north(-2500), pickup_after=ready, dropoff_before=due)
    harness.wait(3600)
    ready = timestamp(harness.now + SECOND)
    due = timestamp(harness.now + 900 * SECOND)
    harness.place("new", kind=DELIVERY, dropoff=north(2500), pickup_after=ready, dropoff_before=due)

    harness.online("bo")
    offer = next(event.offer_made.offer for event in harness.round() if event.HasField("offer_made"))
    harness.answer(offer.offer_id)
    plan = harness.market.courier_view("bo").plan
    assert next(stop.job_id for stop in plan if stop.purpose == DROPOFF) == first_id


@costly()
@given(growth=st.sampled_from([0.1, 2, 100]), waited_s=st.sampled_from([3600, 40_000, 300_000]))
@example(growth=100, waited_s=300_000)
def test_no_delay_makes_a_meal_too_expensive_to_serve(growth, waited_s) -> None:
    harness = market(growth)
    harness.place(kind=DELIVERY)
    harness.wait(waited_s)
    harness.online("bo", north(20_000))
    harness.round()
    assert harness.state() == "OFFERED"


@pytest.mark.parametrize("is_minimum", [False, True])
def test_the_allowance_can_be_the_minimum_of_a_learned_promise(is_minimum) -> None:
    changes = f'matching.promise = {{ allowance = "9000s", allowance_is_minimum = {str(is_minimum).lower()} }}'
    harness = market(0, changes)
    job = harness.place(kind=DELIVERY)
    assert (timestamp_us(job.promise_time) > harness.now + 9000 * SECOND) == is_minimum

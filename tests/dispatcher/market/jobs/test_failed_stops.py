"""The load of a failed stop stays in the vehicle, and the courier's other work still fits."""

from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, stop
from tests.support.logs import violations
from tests.support.market.changes import accept, answer, quote, state_of
from tests.support.market.offers import sharing

PARCEL = pb.Load(parcels=1)
TWO = pb.Load(parcels=2)
DELIVERY = pb.JOB_KIND_DELIVERY


def east(steps: int) -> tuple[float, float]:
    return HERE[0], HERE[1] + 0.004 * steps


def offered_on_the_way(room: int = 2, *, urgent: bool = False) -> MarketHarness:
    """Return a market in which Bo carries two parcels, and is offered a third for after the first has left."""
    chosen = sharing()
    chosen.matching.promise.allowance.seconds = chosen.matching.promise.pickup_within.seconds = 7200
    harness = MarketHarness(chosen)
    harness.online(capacity=pb.Load(persons=1, parcels=room))
    harness.place(kind=DELIVERY, load=TWO, stops=[stop(east(1), unloaded=PARCEL)], dropoff=east(10))
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    before = timestamp(harness.now + (420 if urgent else 7200) * SECOND)
    harness.place("next", "cy", kind=DELIVERY, pickup=east(2), dropoff=east(9), pickup_before=before)
    harness.round()
    assert harness.state("next") == "OFFERED"
    return harness


def fail(harness: MarketHarness) -> list[str]:
    """Fail the stop, and return the jobs of the stops that Bo has left."""
    harness.progress("FAILED", stop=1, reason="nobody at home")
    assert not violations(harness.log)
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    return [one.job_id for one in queries.courier(harness.market, "bo").plan]


def test_a_job_that_no_longer_fits_returns_to_the_queue_and_nobody_is_at_fault() -> None:
    harness = offered_on_the_way(urgent=True)
    harness.answer(harness.job("next").offer_id)
    assert fail(harness) == ["job"]
    assert (harness.state("next"), harness.log[-1].job_released.fault) == ("QUEUED", pb.FAULT_NOBODY)
    assert "no longer has room" in harness.job("next").release_reason


def test_the_drop_off_comes_first_if_the_next_job_can_wait() -> None:
    harness = offered_on_the_way()
    harness.answer(harness.job("next").offer_id)
    assert fail(harness) == ["job", "next", "next"]


def test_the_plan_stays_if_everything_still_fits() -> None:
    harness = offered_on_the_way(room=3)
    harness.answer(harness.job("next").offer_id)
    assert fail(harness) == ["next", "next", "job"]


def test_an_offer_that_needed_the_room_is_withdrawn() -> None:
    harness = offered_on_the_way()
    assert (fail(harness), harness.state("next")) == (["job"], "QUEUED")


def test_a_change_that_needed_the_room_is_withdrawn() -> None:
    harness = MarketHarness()
    harness.online(capacity=TWO)
    harness.place(kind=DELIVERY, load=TWO, stops=[stop(east(1), unloaded=PARCEL)], dropoff=east(10))
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    change = quote(harness, stops=[stop(east(1), unloaded=PARCEL), stop(east(2), loaded=PARCEL)])
    accept(harness, change)
    fail(harness)
    answer(harness, change)
    assert (state_of(harness.job()), "room" in harness.job().change.reason) == ("WITHDRAWN", True)

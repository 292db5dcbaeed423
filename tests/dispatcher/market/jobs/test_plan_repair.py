"""A courier chooses which stop comes next, within the vehicle's capacity."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import NotYours, WrongState
from dispatcher.core.times import timestamp_us
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.dispatcher.market.jobs.test_failed_stops import DELIVERY, PARCEL, east, offered_on_the_way
from tests.support.kit import MarketHarness
from tests.support.logs import violations
from tests.support.market.offers import sharing
from tests.support.market.operations import AGREED, assign


def choose(harness: MarketHarness, *job_ids: str, courier_id: str = "bo") -> list[str]:
    """Choose the next stop, and return the job of each stop in the new plan."""
    harness.do(Command(pb.ChooseNextStopRequest(courier_id=courier_id, job_ids=job_ids)))
    plan = queries.courier(harness.market, courier_id).plan
    times_us = [timestamp_us(stop.expected_time) for stop in plan]

    assert times_us == sorted(times_us)
    assert times_us[0] >= harness.now
    assert not violations(harness.log)
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    return [stop.job_id for stop in plan]


def test_the_chosen_stop_comes_first_and_the_others_keep_their_order() -> None:
    harness = offered_on_the_way(room=3)
    harness.answer(harness.job("next").offer_id)
    assert choose(harness, "next") == ["next", "job", "next", "job"]
    harness.wait(1500)
    assert choose(harness, "job") == ["job", "next", "next", "job"]


def test_the_drop_off_moves_up_too_if_the_other_job_needs_the_room() -> None:
    harness = MarketHarness(sharing())
    harness.online(capacity=PARCEL)
    for job_id, start in (("near", 0), ("far", 2)):
        harness.place(job_id, kind=DELIVERY, load=PARCEL, pickup=east(start), dropoff=east(start + 1))
        assign(harness, job_id, mode=AGREED)
    assert choose(harness, "far") == ["far", "far", "near", "near"]


def test_a_pickup_cannot_come_next_in_a_full_vehicle() -> None:
    harness = offered_on_the_way(room=2)
    harness.answer(harness.job("next").offer_id)
    with pytest.raises(WrongState, match="no room"):
        choose(harness, "next")


def test_a_courier_can_choose_only_among_their_accepted_jobs() -> None:
    harness = offered_on_the_way()
    harness.online("di")
    with pytest.raises(NotYours):
        choose(harness, "job", "next")
    with pytest.raises(NotYours):
        choose(harness, "job", courier_id="di")

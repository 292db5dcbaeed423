"""An operator gives jobs to couriers who are offline, or were never online."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, OFFER, assign, to
from tests.support.market.scheduling import confirm, scheduled, until_pickup


@pytest.fixture(params=["invited", "offline"])
def harness(request):
    harness = MarketHarness()
    harness.do(Command(pb.SetProfileRequest(person_id="bo", roles=["courier"])))
    if request.param == "offline":
        harness.online()
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    yield harness
    assert violations(harness.log) == []
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


@pytest.mark.parametrize("mode", [OFFER, AGREED])
def test_a_waiting_job_begins_when_its_courier_comes_also_after_a_restart(harness, mode) -> None:
    harness.online("cy")
    harness.place()
    harness.round()
    assign(harness, mode=mode)
    harness.market = Market.restore(harness.market.snapshot())
    harness.wait(0)
    harness.wait(900)
    awaiting_jobs = [job for job, _ in queries.awaiting_jobs(harness.market, harness.now)]
    assert (harness.round(), awaiting_jobs) == ([], [harness.job()])
    if mode == OFFER:
        harness.answer(harness.job().reservation.offer_id)
        harness.wait(0)
    harness.online()
    confirm(harness)
    harness.round()
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "bo")


@pytest.mark.parametrize("mode", [OFFER, AGREED])
def test_the_job_goes_to_others_if_its_courier_does_not_come(harness, mode) -> None:
    harness.assign(courier_id="cy")
    harness.do(intervention("reassign_job", "job", assignment=to(mode=mode), **BY))
    for seconds in (0, 1200, 0):
        harness.wait(seconds)
    harness.round()
    assert (harness.state(), harness.job().courier_id) == ("OFFERED", "cy")


@pytest.mark.parametrize(("skills", "state"), [(["piano"], "ASSIGNED"), ([], "QUEUED")])
def test_a_job_begins_only_if_the_courier_turns_out_to_suit_it(harness, skills, state) -> None:
    harness.place(skills=["piano"])
    assign(harness, mode=AGREED)
    harness.wait(0)
    harness.online(skills=skills)
    confirm(harness)
    for _ in range(2):
        harness.wait(0)
    harness.round()
    assert harness.state() == state


def test_a_scheduled_job_is_confirmed_as_usual(harness) -> None:
    scheduled(harness)
    assign(harness, mode=AGREED)
    until_pickup(harness, 3500)
    harness.online()
    confirm(harness)
    until_pickup(harness, 0)
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "bo")

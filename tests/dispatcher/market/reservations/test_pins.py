"""An operator pins later jobs and series to couriers, and reads their runs."""

import re
from datetime import date

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import MarketHarness, intervention, north, place_at, stop
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, OFFER, assign, restrict, to
from tests.support.market.scheduling import (
    HOUR,
    MINUTE,
    at,
    confirm,
    created,
    jobs,
    repeated,
    reservation_state,
    scheduled,
    until_pickup,
)
from tests.support.policies import steady_policy

TODAY = date(2023, 11, 14)
TOMORROW = date(2023, 11, 15)
OFFLINE = Command(pb.GoOfflineRequest(courier_id="bo"))


def market(preset: str = "plain", wage: int = 1500, more: str = "") -> MarketHarness:
    """Return a market with the courier Bo, who was never online."""
    harness = MarketHarness(policy.apply_changes(steady_policy(preset), f"employment.hourly_wage = {wage}\n{more}"))
    harness.do(Command(pb.SetProfileRequest(person_id="bo", roles=["courier"])))
    return harness


def parcel(harness: MarketHarness, job_id: str, metres: float, due: str = "12:00") -> str:
    """Place a parcel for tomorrow from 09:00."""
    harness.place(
        job_id,
        kind=pb.JOB_KIND_DELIVERY,
        goods=pb.GOODS_PARCEL,
        dropoff=north(metres),
        pickup_after=timestamp(at("2023-11-15T09:00")),
        dropoff_before=timestamp(at(f"2023-11-15T{due}")),
    )
    return job_id


def pin(harness: MarketHarness, job_ids: list[str], mode: int = AGREED) -> None:
    harness.do(intervention("assign_job", job_ids[0], job_ids=job_ids, as_tour=True, assignment=to(mode=mode), **BY))


def pinned(harness: MarketHarness) -> set[str]:
    return {job.job_id for job in queries.reserved_jobs(harness.market, "bo")}


@pytest.mark.parametrize("mode", [AGREED, OFFER])
def test_no_sentence_about_the_jobs_of_an_employee_has_an_amount_of_zero_or_an_empty_list(mode: int) -> None:
    harness = market()
    pin(harness, [parcel(harness, "planned", 1000)], mode)
    harness.assign()
    for job_id in "job", "planned":
        harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id=job_id)))

    rules = queries.policy(harness.market)
    decisions = (
        explain(event, key.decision_id, key.person_id, rules) for event in harness.log for key in find_decisions(event)
    )
    sentences = [decision.sentence for decision in decisions]
    assert sentences.count("You're paid by the hour, so there's no separate pay for this job.") == 2
    assert not [sentence for sentence in sentences if re.search(r"\$0\.00|: \.", sentence)]


def awaiting(harness: MarketHarness) -> list[str]:
    return [job.job_id for job, _ in queries.awaiting_jobs(harness.market, harness.now)]


def change_dropoff(harness: MarketHarness) -> None:
    about = {"client_id": "ann", "job_id": "job"}
    harness.do(Command(pb.QuoteChangeRequest(dropoff=pb.Dropoff(place=place_at(north(4000))), **about)))
    harness.do(Command(pb.ChangeJobRequest(change_id=harness.job().change.change_id, **about)))


@costly()
@given(
    count=st.integers(1, 6),
    mode=st.sampled_from([OFFER, AGREED]),
    hours=st.lists(st.floats(0, 10), max_size=4),
)
def test_pins_stay_with_an_employee_who_comes_and_goes(count: int, mode: int, hours: list[float]) -> None:
    harness = market("delivery")
    job_ids = [parcel(harness, f"job-{number}", 500 + 300 * number) for number in range(count)]
    pin(harness, job_ids, mode)
    for wait_h in hours:
        harness.wait(wait_h * HOUR)
        harness.online(at=north(80_000))
        harness.wait(0)
        harness.do(OFFLINE)

    assert pinned(harness) == set(job_ids)
    assert {reservation_state(harness, job_id) for job_id in job_ids} == {"CONFIRMED"}
    assert Market.restore(harness.market.snapshot()).snapshot() == harness.market.snapshot()
    assert violations(harness.log) == []


def test_the_desk_is_warned_before_a_missing_employee_must_leave_and_while_the_job_is_overdue() -> None:
    harness = market()
    scheduled(harness)
    assign(harness)
    until_pickup(harness, 30 * MINUTE)
    assert awaiting(harness) == []
    until_pickup(harness, 20 * MINUTE)
    assert awaiting(harness) == ["job"]
    harness.online()
    assert awaiting(harness) == []
    harness.wait(5 * HOUR)
    assert awaiting(harness) == ["job"]


def run_rounds(harness: MarketHarness, minutes: int) -> None:
    for _ in range(minutes):
        harness.wait(MINUTE)
        harness.round()


def held(harness: MarketHarness) -> set[str]:
    return set(queries.courier(harness.market, "bo").job_ids)


@pytest.mark.parametrize("proposes", ["true", "false"])
def test_pinned_parcels_begin_together_with_their_late_employee_and_nobody_else(proposes: str) -> None:
    harness = market("delivery", more=f"employment.propose = {proposes}")
    job_ids = [parcel(harness, f"job-{number}", 500 + 300 * number) for number in range(5)]
    pin(harness, job_ids)
    until_pickup(harness, 0, "job-0")
    harness.online("cy")
    run_rounds(harness, 20)
    assert (pinned(harness), harness.courier_state("cy")) == (set(job_ids), "FREE")

    harness.do(Command(pb.GoOfflineRequest(courier_id="cy")))
    harness.place("not pinned", kind=pb.JOB_KIND_DELIVERY, goods=pb.GOODS_PARCEL, dropoff=north(900))
    harness.online()
    run_rounds(harness, 1)
    assert (held(harness), pinned(harness)) == (set(job_ids), set())
    assert all(harness.job(job_id).was_reserved for job_id in job_ids)
    assert violations(harness.log) == []


@pytest.mark.parametrize("wage", [1500, 0])
def test_three_neighbours_share_the_van_that_they_are_pinned_to(wage: int) -> None:
    harness = market("shared", wage)
    job_ids = [scheduled(harness, f"job-{number}", pickup=north(100 * number)).job_id for number in range(3)]
    pin(harness, job_ids)
    until_pickup(harness, HOUR, "job-0")
    harness.online(vehicle_type=pb.VEHICLE_TYPE_VAN)
    for job_id in [] if wage else job_ids:
        confirm(harness, job_id=job_id)
    run_rounds(harness, 60)

    purposes = [stop.purpose for stop in queries.courier(harness.market, "bo").plan]
    assert purposes == [pb.STOP_PURPOSE_PICKUP] * 3 + [pb.STOP_PURPOSE_DROPOFF] * 3
    assert violations(harness.log) == []


@pytest.mark.parametrize("preset", ["plain", "delivery", "shared"])
@pytest.mark.parametrize("goods", [pb.GOODS_MEAL, pb.GOODS_PARCEL])
def test_a_pinned_job_begins_however_late_and_far_away_its_employee_is(preset: str, goods: int) -> None:
    harness = market(preset)
    deadline = timestamp(harness.now + 13 * HOUR * SECOND)
    scheduled(harness, kind=pb.JOB_KIND_DELIVERY, goods=goods, dropoff_before=deadline, stops=[stop(north(500))])
    assign(harness)
    harness.wait(20 * HOUR)
    harness.online(at=north(60_000))
    run_rounds(harness, 1)
    assert held(harness) == {"job"}


def test_a_pinned_job_waits_for_the_end_of_a_break() -> None:
    harness = market()
    harness.online()
    scheduled(harness)
    assign(harness)
    harness.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=True)))
    until_pickup(harness, 15 * MINUTE)
    run_rounds(harness, 30)
    assert pinned(harness) == {"job"}
    harness.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=False)))
    run_rounds(harness, 1)
    assert held(harness) == {"job"}


def test_a_pin_ends_when_its_employee_is_restricted() -> None:
    harness = market()
    scheduled(harness)
    assign(harness)
    restrict(harness, 60)
    assert (pinned(harness), harness.state()) == (set(), "SCHEDULED")
    assert violations(harness.log) == []


@pytest.mark.parametrize(("wage", "kept"), [(1500, {"job"}), (0, set())])
def test_a_change_of_the_client_ends_only_the_pin_of_a_freelancer(wage: int, kept: set[str]) -> None:
    harness = market(wage=wage)
    scheduled(harness)
    assign(harness, mode=AGREED)
    change_dropoff(harness)
    assert (pinned(harness), harness.job().stops[-1].place) == (kept, place_at(north(4000)))


@pytest.mark.parametrize(("wage", "state"), [(1500, pb.JOB_CHANGE_STATE_MADE), (0, pb.JOB_CHANGE_STATE_ASKED)])
def test_only_a_freelancer_is_asked_about_the_change_of_an_accepted_job(wage: int, state: int) -> None:
    harness = market(wage=wage)
    harness.assign()
    change_dropoff(harness)
    assert harness.job().change.state == state


def test_a_pin_on_an_employee_does_not_make_an_early_cancellation_cost_a_fee() -> None:
    harness = market()
    harness.online()
    scheduled(harness)
    assign(harness)
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    assert harness.job().money.ListFields() == []


@pytest.mark.parametrize(("wage", "state"), [(1500, "CONFIRMED"), (0, "AGREED")])
def test_a_pinned_series_pins_its_present_and_its_next_job_until_the_pin_is_removed(wage: int, state: str) -> None:
    harness = created("FREQ=DAILY", harness=market(wage=wage))
    harness.wait(0)
    harness.do(Command(pb.PinSeriesRequest(series_id="run", assignment=to(mode=AGREED), **BY)))
    assert reservation_state(harness, jobs(harness)[0].job_id) == state
    until_pickup(harness, 0, jobs(harness)[0].job_id)
    assert reservation_state(harness, jobs(harness)[1].job_id) == state

    harness.do(Command(pb.PinSeriesRequest(series_id="run", **BY)))
    until_pickup(harness, 0, jobs(harness)[1].job_id)
    assert (len(jobs(harness)), pinned(harness)) == (3, set())
    assert violations(harness.log) == []


def test_a_freelancer_is_asked_again_after_the_client_changes_a_pinned_series() -> None:
    harness = created("FREQ=DAILY", "2023-11-16T07:45", market(wage=0))
    harness.do(Command(pb.PinSeriesRequest(series_id="run", assignment=to(mode=AGREED), **BY)))
    harness.do(Command(pb.ChangeSeriesRequest(series_id="run", **repeated("FREQ=DAILY", "2023-11-16T05:00"))))
    harness.wait(12 * HOUR)
    assert len(queries.reservation_offers(harness.market, "bo")) == 1


@pytest.mark.parametrize("is_online", [False, True])
def test_the_run_of_tomorrow_begins_at_its_first_pickup(is_online: bool) -> None:
    harness = market("delivery")
    if is_online:
        harness.online(at=north(80_000))
    pin(harness, [parcel(harness, "a-near", 1000), parcel(harness, "b-far", 2000)])

    run = queries.prepare_run(harness.market, "bo", TOMORROW, None, harness.now)()
    times = [timestamp_us(stop.expected_time) for stop in run.stops]
    assert (len(times), run.violations) == (4, [])
    assert times == sorted(times)
    assert 0 <= times[0] - at("2023-11-15T09:00") <= 5 * MINUTE * SECOND
    assert queries.prepare_run(harness.market, "bo", TODAY, None, harness.now)().stops == []


def test_a_run_names_a_job_that_would_be_late() -> None:
    harness = market("delivery")
    pin(harness, [parcel(harness, "north", 6000, due="09:45"), parcel(harness, "south", -6000, due="09:45")])
    run = queries.prepare_run(harness.market, "bo", TOMORROW, None, harness.now)()
    assert [violation.constraint for violation in run.violations] == ["promise"]
    assert pinned(harness) == {"north", "south"}

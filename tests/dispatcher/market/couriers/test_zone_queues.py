"""In a queue zone, the first courier in line gets the first offer. Unanswered offers cost the place."""

from dataclasses import fields

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.market import Market, PositionDelta
from gig.v1 import pb
from tests.support.kit import START, MarketHarness, intervention
from tests.support.market.offers import AIRPORT, CAR_PARK, TERMINAL, Airport, queues
from tests.support.zones import collection, square


def in_line(*names: str, no_shows: int = 1) -> Airport:
    """Let couriers come online at the car park and join its queue, a minute apart."""
    harness = Airport(no_shows)
    for name in names:
        harness.online(name, CAR_PARK)
        harness.seen(**{name: 0})
        harness.wait(60)
    return harness


def test_the_first_in_line_gets_the_offer_even_if_others_are_nearer() -> None:
    harness = in_line("first", "second")
    harness.online("nearer", TERMINAL)
    harness.place("ride", pickup=TERMINAL)
    harness.round()
    assert harness.job("ride").courier_id == "first"
    harness.answer(harness.job("ride").offer_id, "first")
    assert harness.line() == ["second"]


def test_all_ranks_of_a_courier_are_recorded() -> None:
    harness = in_line("first", "second", "third")
    harness.seen(first=-1)
    ranks = harness.market.courier_view("third").queue.ranks
    assert [rank.ahead for rank in ranks] == [2, 1]
    assert timestamp_us(ranks[0].time) == START + 120 * SECOND
    restored = Market.restore(harness.market.snapshot())
    assert restored.courier_view("third").queue == harness.market.courier_view("third").queue


def test_a_courier_who_leaves_the_zone_loses_their_place() -> None:
    harness = in_line("first", "second")
    events = harness.seen(first=-1, second=0)
    assert events[0].queue_left.reason == "left the zone"
    harness.seen(first=0)
    assert harness.line() == ["second", "first"]


def test_unanswered_offers_move_a_courier_to_the_end() -> None:
    harness = in_line("first", "second", no_shows=1)
    harness.place("ride", pickup=TERMINAL)
    harness.round()
    harness.wait(30)  # the offer times out
    events = harness.seen(first=0, second=0)
    assert [event.WhichOneof("body") for event in events] == ["queue_left", "queue_joined"]
    assert events[0].queue_left.reason == "did not answer offers"
    assert harness.line() == ["second", "first"]
    harness.round()
    assert harness.job("ride").courier_id == "second"


def test_a_withdrawn_offer_does_not_reset_the_count_of_unanswered_offers() -> None:
    harness = in_line("first", no_shows=2)
    for job_id, cancelled in (("ignored", False), ("cancelled", True), ("ignored again", False)):
        harness.place(job_id, pickup=TERMINAL)
        harness.round()
        assert harness.job(job_id).courier_id == "first"
        if cancelled:
            harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id="ann")))
        else:
            harness.wait(30)  # the offer times out
    events = harness.seen(first=0)
    assert [event.WhichOneof("body") for event in events] == ["queue_left", "queue_joined"]


def take_ride(harness: Airport, job_id: str = "ride") -> str:
    """Let the courier who gets the offer of a new ride accept it, and return their id."""
    harness.place(job_id, job_id, pickup=TERMINAL)
    harness.round()
    job = harness.job(job_id)
    harness.answer(job.offer_id, job.courier_id)
    return job.courier_id


def cancel(harness: Airport, job_id: str = "ride") -> None:
    harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=job_id)))


def end_ride(harness: Airport, job_id: str, courier_id: str, ending: str) -> None:
    """End an accepted ride, 5 minutes after the courier has reached its pickup."""
    harness.progress("ARRIVED", job_id, courier_id)
    harness.wait(300)
    if ending == "rider":
        cancel(harness, job_id)
    elif ending == "operator":
        harness.do(intervention("cancel_job", job_id, operator_id="op", reason="road closed"))
    elif ending == "COMPLETED":
        harness.progress("PICKED_UP", job_id, courier_id)
        harness.progress(ending, job_id, courier_id)
    else:
        harness.progress(ending, job_id, courier_id)
        if ending == "FAILED":
            cancel(harness, job_id)


ENDINGS = st.sampled_from(["rider", "operator", "NO_SHOW", "COMPLETED", "FAILED"])


@given(st.lists(st.tuples(ENDINGS, st.sampled_from([0, 900, 901]), st.booleans()), min_size=1, max_size=4))
def test_a_driver_who_loses_a_ride_without_fault_and_returns_in_time_is_first_again(
    rides: list[tuple[str, int, bool]],
) -> None:
    """Each ride: how it ends, the seconds until the driver is back, and whether the server restarts meanwhile."""
    expected = ["first", "second", "third"]
    harness = in_line(*expected)
    for number, (ending, return_s, restarts) in enumerate(rides):
        courier_id = take_ride(harness, f"ride-{number}")
        end_ride(harness, f"ride-{number}", courier_id, ending)
        if restarts:
            harness.market = Market.restore(harness.market.snapshot())
        harness.wait(return_s)
        (event,) = harness.seen(**{courier_id: 0})

        if ending in ("COMPLETED", "FAILED") or return_s > 300 + 600:
            expected.append(expected.pop(0))
        assert harness.line() == expected
        assert event.queue_joined.rank == expected.index(courier_id)

    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


@pytest.mark.parametrize("order", [("first", "second"), ("second", "first")])
def test_drivers_who_get_their_places_back_keep_their_order(order: tuple[str, str]) -> None:
    harness = in_line("first", "second", "third")
    for job_id in "ab":
        take_ride(harness, job_id)
    for job_id in "ab":
        cancel(harness, job_id)
    for name in order:
        harness.seen(**{name: 0})
    assert harness.line() == ["first", "second", "third"]


def test_a_driver_can_leave_the_zone_to_turn_after_a_cancellation() -> None:
    harness = in_line("first", "second")
    take_ride(harness)
    cancel(harness)
    for zone in (0, -1, 0):
        harness.seen(first=zone)
    assert harness.line() == ["first", "second"]


@pytest.mark.parametrize(("idle_s", "line"), [(600, ["first", "second"]), (601, ["second", "first"])])
def test_a_second_cancellation_keeps_the_place_unless_its_time_was_up(idle_s: int, line: list[str]) -> None:
    harness = in_line("first")
    take_ride(harness)
    cancel(harness)
    harness.wait(idle_s)
    take_ride(harness, "on-the-way-back")
    harness.online("second", CAR_PARK)
    harness.seen(second=0)
    end_ride(harness, "on-the-way-back", "first", "rider")
    harness.seen(first=0)
    assert harness.line() == line


def test_a_kept_place_does_not_protect_a_driver_who_ignores_offers() -> None:
    harness = in_line("first", "second", no_shows=1)
    take_ride(harness)
    cancel(harness)
    harness.seen(first=0)
    harness.place("ignored", pickup=TERMINAL)
    harness.round()
    harness.wait(30)  # the offer times out
    for zone in (0, -1, 0):
        harness.seen(first=zone)
    assert harness.line() == ["second", "first"]


def open_jobs(market: Market, now: int) -> dict:
    """Return the columns of the open jobs in a round now."""
    jobs = market.open_round(PositionDelta.none(), now).problem.jobs
    columns = {field.name: getattr(jobs, field.name) for field in fields(jobs)}
    return {name: column.tolist() for name, column in columns.items() if isinstance(column, np.ndarray)}


def _of_each_alone(harness: MarketHarness) -> dict:
    """Return the same columns after a restart, which adds each job separately."""
    return open_jobs(Market.restore(harness.market.snapshot()), harness.now)


def test_new_zones_or_a_new_policy_update_all_open_jobs() -> None:
    harness = Airport()
    for number in range(12):
        place = (40.0 + number / 50, -74.0 + number / 50)
        harness.place(f"job-{number}", pickup=place, dropoff=(40.2 - number / 50, -73.9))
    harness.online("bo", CAR_PARK)
    bay = square(-74.0, 40.1, 0.2, name="bay", rule="queue")
    closed = square(-74.0, 40.15, 0.1, name="closed", rule="no_entry", vehicles=["van", "car"])
    for features in ([bay, closed], [closed, AIRPORT, bay], []):
        before = open_jobs(harness.market, harness.now)
        harness.do(Command(pb.SetZonesRequest(geojson=collection(*features), operator_id="op")))
        assert open_jobs(harness.market, harness.now) == _of_each_alone(harness)
        assert open_jobs(harness.market, harness.now) != before
        harness.do(Command(pb.SetPolicyRequest(policy=queues(3), operator_id="op")))
        assert open_jobs(harness.market, harness.now) == _of_each_alone(harness)


def test_the_queue_of_a_removed_zone_ends() -> None:
    harness = in_line("first", "second")
    harness.do(
        Command(pb.SetZonesRequest(geojson=collection(square(0, 0, 1, name="other", rule="queue")), operator_id="op"))
    )
    assert not harness.line()
    assert not harness.market.courier_view("first").HasField("queue")
    harness.seen(first=0, second=-1)
    assert harness.market.courier_view("first").queue.zone == "other"


def test_couriers_who_join_and_leave_at_the_same_time_have_distinct_ranks() -> None:
    harness = Airport()
    names = [f"courier-{number}" for number in range(60)]
    for name in names:
        harness.online(name, CAR_PARK)
    joined = harness.seen(**dict.fromkeys(names, 0))
    assert [event.queue_joined.rank for event in joined] == list(range(60))
    events = harness.seen(**{name: -1 if number % 2 else 0 for number, name in enumerate(names)})
    assert [event.queue_left.rank for event in events] == list(range(1, 60, 2))
    assert harness.line() == names[::2]
    restored = Market.restore(harness.market.snapshot())
    for market in (harness.market, restored):
        zones = {name: market.courier_view(name).queue.zone for name in names}
        assert zones == dict.fromkeys(names, "") | dict.fromkeys(names[::2], "airport")
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_going_offline_leaves_the_queue() -> None:
    harness = in_line("first", "second")
    harness.do(Command(pb.GoOfflineRequest(courier_id="first")))
    assert harness.line() == ["second"]


def test_with_an_empty_queue_all_couriers_can_get_the_job() -> None:
    harness = Airport()
    harness.online("passer-by", TERMINAL)
    harness.place("ride", pickup=TERMINAL)
    harness.round()
    assert harness.job("ride").courier_id == "passer-by"


def test_the_route_search_gives_each_courier_in_the_queue_one_job() -> None:
    harness = in_line("bo", "cy")
    harness.do(Command(pb.SetPolicyRequest(policy=policy.load("delivery"), operator_id="olu")))
    for job_id in "abc":
        harness.place(job_id, job_id, pickup=TERMINAL, dropoff=(40.08, -73.95))
    offers = [event.offer_made.offer for event in harness.round()[1:]]
    assert sorted((offer.courier_id, len(offer.jobs)) for offer in offers) == [("bo", 1), ("cy", 1)]

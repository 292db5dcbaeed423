"""The odometer limits what the platform pays, and an honest courier does not notice it."""

from itertools import accumulate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp
from dispatcher.market import queries
from geo.travel.models import scalar_great_circle_m
from geo.travel.roads.model import Roads
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import HERE, LatLng, north, stop
from tests.support.market.operations import AGREED, assign
from tests.support.phones import PhoneBench, with_sharing
from tests.support.river import RiverCity

DELIVERY = pb.JOB_KIND_DELIVERY
# The metres south and east from one door to the next.
HOPS = st.tuples(st.integers(0, 150), st.integers(-150, 150)) | st.tuples(st.integers(0, 1500), st.integers(-900, 900))


def ride(harness: PhoneBench, goal: LatLng, gap_s: int = 0) -> None:
    """Ride along the streets of the grid at 15 km/h. The phone is silent for the first ``gap_s``."""
    for corner in (goal[0], harness.at[1]), goal:
        seconds = scalar_great_circle_m(*harness.at, *corner) / 4.2
        if gap_s >= seconds:
            harness.wait(seconds)
            harness.at = corner
            gap_s = gap_s - seconds
        else:
            harness.drive(corner, seconds)
    harness.stay(45)


@costly()
@given(
    preset=st.sampled_from(["plain", "delivery", "city", "prop22", "colorado", "fairwork"]),
    doors=st.lists(st.tuples(HOPS, st.sampled_from([0, 0, 180])), min_size=1, max_size=8),
    is_one_job=st.booleans(),
    wait_s=st.sampled_from([0, 1200]),
    end=st.sampled_from(["COMPLETED", "FAILED", "NOBODY"]),
)
def test_an_honest_courier_with_short_gaps_and_doors_close_together_meets_no_review(
    preset, doors, is_one_job, wait_s, end
) -> None:
    harness = PhoneBench(with_sharing(policy.load(preset)), roads=Roads(RiverCity()))
    harness.online(at=north(0, 500))

    hops = [hop for hop, _ in doors]
    places = [north(-south, east) for south, east in accumulate(hops, lambda a, b: (a[0] + b[0], a[1] + b[1]))]
    routes = {"job": places} if is_one_job else {f"job-{n}": [place] for n, place in enumerate(places)}
    for job_id, (*between, last) in routes.items():
        harness.place(job_id, kind=DELIVERY, stops=[stop(at) for at in between], dropoff=last)
        assign(harness, job_id, mode=AGREED, accepted_violations=["promise", "reach"])

    ride(harness, HERE)
    for step, stay_s in ("ARRIVED", wait_s), ("PICKED_UP", 0):
        for job_id in routes:
            harness.progress(step, job_id)
        harness.stay(stay_s)

    for n, (place, (_, gap_s)) in enumerate(zip(places, doors, strict=True)):
        job_id = "job" if is_one_job else f"job-{n}"
        ride(harness, place, gap_s)
        if n + 1 < len(places):
            harness.progress("COMPLETED", job_id, stop=n + 1 if is_one_job else 0)

    if end == "NOBODY":
        harness.progress("FAILED", job_id, nobody_there=True)
        ride(harness, HERE)
    harness.progress("FAILED" if end == "FAILED" else "COMPLETED", job_id)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(15 * 86_400)

    assert [review.statement for review in harness.reviews()] == []


@given(st.integers(2, 5), st.sampled_from(["one by one", "restart", "lost contact"]))
def test_jobs_that_share_a_drive_share_its_pay_and_the_rest_is_held(jobs: int, how: str) -> None:
    harness = PhoneBench(policy.load("delivery"))
    far = north(5000)
    harness.online()
    for job_id in map(str, range(jobs)):
        harness.place(job_id, kind=DELIVERY, dropoff=far)
        assign(harness, job_id, mode=AGREED, accepted_violations=["promise", "reach"])
        harness.progress("PICKED_UP", job_id)

    harness.drive(far, 600)
    if how == "lost contact":
        harness.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(harness.now))))
        harness.wait(3601)
        harness.do(Command(commands.EndLostJobs(courier_id="bo")))
    for job_id in list(queries.courier(harness.market, "bo").job_ids):
        harness.progress("FAILED", job_id, goods_left=True, reason="in the depot")
        if how == "restart":
            harness.restart()
        harness.stay(10)

    pay = harness.job("0").pay.total.minor_units
    (paid, _) = harness.balances()
    assert pay <= paid < 2 * pay
    assert paid + harness.held() == jobs * pay
    harness.check_replays()


def give(harness: PhoneBench, job_id: str = "job", **more: object) -> None:
    harness.place(job_id, **more)
    assign(harness, job_id, mode=AGREED, accepted_violations=["promise", "reach"])


@pytest.mark.parametrize(("steps", "gap_s"), [("ARRIVED FAILED", 0), ("PICKED_UP COMPLETED", 0), ("FAILED", 18_000)])
def test_the_floor_of_a_period_holds_the_miles_and_hours_that_no_position_shows(steps: str, gap_s: int) -> None:
    harness = PhoneBench(policy.load("prop22"))
    harness.online()
    give(harness, pickup=north(80_000), dropoff=north(80_100))
    harness.stay(130)
    harness.drive(north(210), 130)
    harness.wait(gap_s)
    for step in steps.split():
        harness.progress(step)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(15 * 86_400)
    paid, charged = harness.balances()
    assert paid - charged < 500 < harness.held()
    harness.check_replays()


@pytest.mark.parametrize(("idle_s", "restarts"), [(9000, False), (3600, True)])
def test_a_long_wait_for_work_takes_nothing_from_the_floor_of_a_slow_ride(idle_s: int, restarts: bool) -> None:
    harness = PhoneBench(policy.load("nyc-tlc"))
    harness.online()
    for _ in range(idle_s // 600):
        harness.stay(600)
    give(harness, dropoff=north(2000))
    harness.progress("PICKED_UP")
    if restarts:
        harness.restart()
    harness.drive(north(2000), 2400)
    harness.progress("COMPLETED")
    assert harness.reviews() == []


def test_a_shift_owes_nothing_for_the_last_metres_of_the_shift_before() -> None:
    harness = PhoneBench(policy.load("plain"))
    for job_id, metres in ("long", 5000), ("short", 1000):
        harness.online()
        give(harness, job_id, dropoff=north(metres))
        harness.progress("PICKED_UP", job_id)
        harness.drive(north(metres), metres / 8)
        harness.progress("FAILED", job_id)
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        harness.wait(40_000)
    assert harness.reviews() == []


def test_a_return_from_next_door_meets_no_review() -> None:
    chosen = policy.load("plain")
    for tariff in (*chosen.fares, *chosen.pays):
        tariff.minimum = 0
    harness = PhoneBench(chosen)
    harness.online()
    give(harness, kind=DELIVERY, dropoff=north(150))
    harness.progress("PICKED_UP")
    ride(harness, north(150))
    harness.progress("FAILED", nobody_there=True)
    ride(harness, HERE)
    harness.progress("COMPLETED")
    assert harness.job().follow_up.pay_minor_units > 0
    assert harness.reviews() == []

"""A planned restart discards the GPS fixes, but neither holds an honest courier's pay nor releases anybody else's."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from gig.v1 import pb
from tests.dispatcher.market.payments.test_odometer import give
from tests.sizes import costly
from tests.support.kit import HERE, north
from tests.support.phones import PhoneBench, between

DOOR = north(6000)
# Around a lake, so that the direct way accounts for little of the distance.
ROUTE = [(HERE[0], HERE[1] + 0.05), (DOOR[0], DOOR[1] + 0.05), DOOR]


def start_job() -> PhoneBench:
    """Return a courier with a job whose pay the platform funds, so that all of it needs evidence."""
    chosen = policy.apply_changes(
        policy.load("plain"), {"fares": [{"kind": kind, "base": 1} for kind in ("JOB_KIND_RIDE", "JOB_KIND_DELIVERY")]}
    )
    harness = PhoneBench(chosen)
    harness.online()
    give(harness, dropoff=DOOR)
    harness.progress("PICKED_UP")
    return harness


@costly()
@given(st.sets(st.integers(0, 4), min_size=1), st.booleans())
@example(restarts={3, 4}, reports_late=True)
def test_no_pay_is_held_wherever_the_restart_falls(restarts: set[int], reports_late: bool) -> None:
    harness = start_job()
    for leg, place in enumerate([*ROUTE, DOOR, *[HERE] * reports_late]):
        harness.drive(place, 600)
        if leg in restarts:
            harness.restart_as_planned()
    harness.stay(10)
    harness.progress("COMPLETED")

    assert (harness.balances()[0], harness.held()) == (harness.job().pay.total.minor_units, 0)
    harness.check_replays()
    assert "latitude" not in str([event.evidence_saved for event in harness.log])


def test_a_phone_that_is_locked_during_the_restart_loses_nothing() -> None:
    harness = start_job()
    harness.drive(between(HERE, DOOR, 0.1), 120)
    harness.restart_as_planned()
    harness.wait(900)
    harness.move(DOOR)
    harness.progress("COMPLETED")
    assert harness.held() == 0


def test_restarts_earn_nothing_for_a_courier_who_does_not_drive() -> None:
    harness = start_job()
    for _ in range(5):
        harness.stay(300)
        harness.restart_as_planned()
    harness.stay(10)
    harness.progress("COMPLETED")
    assert harness.balances()[0] <= 1


@pytest.mark.parametrize("hours_away", [0, 1])
def test_time_online_is_judged_by_where_the_courier_was_before_the_restart(hours_away: int) -> None:
    harness = PhoneBench(policy.load("city"))
    harness.place()
    harness.online(at=north(500_000))
    harness.stay(hours_away * 3600)
    harness.move(HERE)
    harness.stay(7200)
    harness.restart_as_planned()
    harness.move(north(500_000))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert (harness.balances()[0], harness.held()) == pytest.approx((2 * 1650, hours_away * 1650), abs=1)

"""While the intake of a zone is paused, the market refuses new pickups there, with the reason."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, NotFound, WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, place_at, spec
from tests.support.zones import collection, square

OLU = {"operator_id": "olu", "reason": "the harbour is flooded"}
HOUR_S = 3600


def pause(harness: MarketHarness, seconds: int = HOUR_S, zone: str = "harbour") -> None:
    harness.do(Command(pb.PauseIntakeRequest(zone=zone, until_time=timestamp(harness.now + seconds * SECOND), **OLU)))


@pytest.fixture
def harness() -> MarketHarness:
    """Return a market whose zone, the harbour, contains HERE."""
    return MarketHarness(zones=collection(square(HERE[1] - 0.005, HERE[0] - 0.005, 0.01, name="harbour", rule="queue")))


def test_new_jobs_with_a_pickup_in_the_zone_are_refused_with_the_reason(harness: MarketHarness) -> None:
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="quoted"))
    pause(harness)
    for command in (
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="placed"),
        Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="priced"),
        Command(pb.PlaceJobRequest(quote_id="quoted", client_id="ann")),
    ):
        with pytest.raises(WrongState, match="the harbour is flooded") as refused:
            harness.do(command)
        assert refused.value.reason == "INTAKE_PAUSED"
    harness.place("elsewhere", pickup=(HERE[0] + 0.02, HERE[1]))


def test_a_pause_ends_by_itself_or_by_a_call(harness: MarketHarness) -> None:
    pause(harness)
    harness.wait(HOUR_S)
    harness.place("later")
    pause(harness)
    harness.do(Command(pb.ResumeIntakeRequest(zone="harbour", **OLU)))
    harness.place("resumed")
    with pytest.raises(WrongState, match="is not paused"):
        harness.do(Command(pb.ResumeIntakeRequest(zone="harbour", **OLU)))


def test_a_pickup_after_the_pause_can_be_booked(harness: MarketHarness) -> None:
    pause(harness)
    job = harness.place(pickup_after=timestamp(harness.now + 2 * HOUR_S * SECOND))
    assert job.state == pb.JOB_STATE_SCHEDULED


def test_a_pause_survives_a_restart_and_ends_with_its_zone(harness: MarketHarness) -> None:
    pause(harness)
    here = place_at(HERE).position
    restored = Market.restore(harness.market.snapshot())
    assert queries.find_pause(restored, here, harness.now) == queries.find_pause(harness.market, here, harness.now)
    harness.do(Command(pb.SetZonesRequest(geojson="", operator_id="olu")))
    assert queries.pauses(harness.market, harness.now) == []


def test_a_pause_needs_a_known_zone_and_an_end_within_31_days(harness: MarketHarness) -> None:
    with pytest.raises(NotFound, match="no zone 'airport'"):
        pause(harness, zone="airport")
    for seconds in (0, 32 * 24 * HOUR_S):
        with pytest.raises(InvalidField, match="until_time"):
            pause(harness, seconds)

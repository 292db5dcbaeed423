"""Common mistakes in apps have a stable reason, and a message with the cause or the next step."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness
from tests.support.reasons import raises_reason


def test_a_second_arrival_is_already_reported() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("ARRIVED")
    with raises_reason("JOB_STATE", match="already reported"):
        harness.progress("ARRIVED")


def test_a_cancellation_after_pickup_is_referred_to_the_desk() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    with raises_reason("JOB_STATE", match="dispatch desk"):
        harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))


@pytest.mark.parametrize(
    ("quote_id", "reason", "words"), [("job", "JOB_STATE", "already used"), ("other", "JOB_NOT_FOUND", "new quote")]
)
def test_a_used_or_unknown_quote_is_explained(quote_id: str, reason: str, words: str) -> None:
    harness = MarketHarness()
    harness.place()
    with raises_reason(reason, match=words):
        harness.do(Command(pb.PlaceJobRequest(client_id="ann", quote_id=quote_id)))


@pytest.mark.parametrize(
    ("field", "places"),
    [
        ("spec.pickup", {"pickup": (0.0, 0.0)}),
        ("spec.dropoff", {"dropoff": (0.0, 0.0)}),
        ("spec.pickup", {"pickup": (0.0, 0.0), "dropoff": (0.0, 0.0)}),
        (r"spec.stops\[0\].place", {"stops": [{"place": {"position": {}}}]}),
    ],
)
def test_an_empty_position_is_reported_as_empty(field: str, places: dict) -> None:
    with raises_reason("INVALID_FIELD", match=f"{field}.position: is empty"):
        MarketHarness().place(**places)


def test_the_equator_and_the_prime_meridian_are_served() -> None:
    assert MarketHarness().place(pickup=(0.0, 0.01), dropoff=(0.01, 0.0)).fare.total.minor_units


def test_a_new_courier_is_told_to_go_online() -> None:
    with raises_reason("COURIER_NOT_FOUND", match="go online first"):
        queries.courier(MarketHarness().market, "bo")

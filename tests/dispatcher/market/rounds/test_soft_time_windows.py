"""Promises and windows are costs. Only a hard window keeps a job from its courier, or lets a delivery expire."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import START, MarketHarness, north, stop
from tests.support.market.changes import accept, quote

DELIVERY = pb.JOB_KIND_DELIVERY
RIDE = pb.JOB_KIND_RIDE
WINDOWS = ("pickup", "between", "dropoff")
DAY_S = 86_400


def window(where: str, seconds: int, *, hard: bool) -> dict[str, object]:
    """Return the fields of a job with one window that ends this long after the start."""
    end = timestamp(START + seconds * SECOND)
    if where == "between":
        return {"stops": [stop(north(500), before=end, hard_window=hard)]}
    return {f"{where}_before": end, f"hard_{where}_window": hard}


@pytest.mark.parametrize("name", policy.preset_names())
def test_a_delivery_that_can_no_longer_be_on_time_gets_a_courier_in_every_preset(name: str) -> None:
    harness = MarketHarness(policy.load(name))
    harness.place(kind=DELIVERY, **window("pickup", 60, hard=False), **window("dropoff", 900, hard=False))
    harness.wait(DAY_S)
    harness = MarketHarness.after(harness.log)
    harness.now = START + DAY_S * SECOND
    harness.online(capacity=pb.Load(parcels=1))
    harness.round()
    harness.answer(harness.job().offer_id)
    assert harness.state() == "ASSIGNED"


@pytest.mark.parametrize("hard", [False, True])
@pytest.mark.parametrize("kind", [DELIVERY, RIDE])
@pytest.mark.parametrize("where", WINDOWS)
@pytest.mark.parametrize("name", ["plain", "shared"])
def test_only_a_hard_window_refuses_a_late_courier_and_ends_the_job(name: str, where: str, kind, hard: bool) -> None:
    harness = MarketHarness(policy.load(name))
    harness.online(at=north(-3_000))
    harness.place(kind=kind, **window(where, 600, hard=hard))
    harness.round()
    assert harness.state() == ("QUEUED" if hard else "OFFERED")
    harness.wait(620 if kind == DELIVERY else 610)  # a delivery stays for the time to answer
    assert harness.state() == ("EXPIRED" if hard else "QUEUED")


def test_a_ride_expires_after_the_longest_wait_and_a_delivery_needs_attention() -> None:
    harness = MarketHarness()
    harness.place("ride", kind=RIDE)
    harness.place("meal", kind=DELIVERY)
    harness.wait(1_201)
    assert (harness.state("ride"), harness.state("meal")) == ("EXPIRED", "QUEUED")
    assert [job_id for _, job_id in queries.find_longest_waits(harness.market, 9, harness.now)] == ["meal"]
    harness.do(Command(commands.CheckDue(ends_waiting=True)))
    assert harness.state("meal") == "EXPIRED"


@pytest.mark.parametrize(
    ("travel_s", "waited_s", "state"),
    [
        (1_200, 290, "QUEUED"),
        (1_200, 310, "OFFERED"),
        (3_500, DAY_S, "OFFERED"),
        (3_700, DAY_S, "QUEUED"),
    ],
)
def test_the_reach_of_each_job_widens_while_it_waits(travel_s: int, waited_s: int, state: str) -> None:
    harness = MarketHarness()
    harness.place(kind=DELIVERY)
    harness.wait(waited_s)
    harness.place("new", "eve", kind=DELIVERY)
    for courier_id in ("bo", "cy"):
        harness.online(courier_id, at=north(-travel_s * 5.5 / 1.2))
    harness.round()
    assert (harness.state(), harness.state("new")) == (state, "QUEUED")


@pytest.mark.parametrize("first_due_s", [60, 7_200])
def test_a_courier_who_is_already_late_can_take_a_late_job(first_due_s: int) -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.online()
    harness.place("first", kind=DELIVERY, **window("dropoff", first_due_s, hard=False))
    harness.round()
    harness.answer(harness.job("first").offer_id)
    harness.place(client_id="eve", kind=DELIVERY, **window("dropoff", 60, hard=False))
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_job_that_is_late_does_not_lose_its_courier_to_a_new_one() -> None:
    harness = MarketHarness(policy.load("delivery"))
    harness.place(kind=DELIVERY, **window("dropoff", 900, hard=False))
    harness.wait(7_200)
    harness.place("new", "eve", kind=DELIVERY)
    harness.online(capacity=pb.Load(parcels=1))
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_hard_window_needs_an_end() -> None:
    with pytest.raises(InvalidField, match=r"spec\.dropoff_before"):
        MarketHarness().place(hard_dropoff_window=True)


@pytest.mark.parametrize(("sent", "is_hard"), [({}, True), ({"hard_window": False}, False)])
def test_a_change_keeps_a_window_hard_unless_it_says_otherwise(sent: dict[str, bool], is_hard: bool) -> None:
    harness = MarketHarness()
    harness.place(**window("dropoff", 900, hard=True))
    later = pb.Dropoff(before=timestamp(START + 1_800 * SECOND), **sent)
    assert accept(harness, quote(harness, to=later)).stops[-1].hard_window is is_hard


def test_a_ride_that_is_planned_for_a_busy_courier_is_offered_before_it_expires() -> None:
    harness = MarketHarness(policy.load("delivery"))
    harness.online()
    harness.place("long", dropoff=north(9_000))
    harness.round()
    harness.answer(harness.job("long").offer_id)
    harness.progress("PICKED_UP", "long")
    harness.place(pickup=north(9_000), dropoff=north(10_000))
    assert list(harness.round()[0].round_settled.planned_job_ids) == ["job"]
    harness.wait(1_020)
    harness.round()
    harness.answer(harness.job().offer_id)
    assert harness.state() == "ASSIGNED"

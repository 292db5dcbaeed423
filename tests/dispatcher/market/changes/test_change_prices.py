"""A change is priced by the difference that it makes, for clients and for operators."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market.job_model.stops import DROPOFF_ID, PICKUP_ID, get_stop
from dispatcher.pricing.prices import WAITING
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import HERE, MarketHarness, north, place_at, stop
from tests.support.market.changes import accept, answer, dropoff, move_stop, quote, riding, state_of
from tests.support.zones import collection, square

METRES = st.integers(300, 12_000)
STAGES = st.sampled_from(["waiting", "en route", "picked up", "failed stop"])
DAY = 86_400


def surge(harness: MarketHarness, multiplier: float, south_edge: float = HERE[0] - 0.001) -> None:
    """Set the surge in a zone around HERE."""
    zone = square(HERE[1] - 0.002, south_edge, 0.004, name="busy", rule="surge_override", multiplier=multiplier)
    harness.do(Command(pb.SetZonesRequest(operator_id="olu", geojson=collection(zone))))


def at_stage(stage: str, metres: int, multiplier: float = 1.0) -> MarketHarness:
    """Return a market with a ride to the north."""
    harness = MarketHarness()
    surge(harness, multiplier)
    harness.online(at=north(0, 2000) if stage == "en route" else HERE)
    harness.place(dropoff=north(metres), stops=[stop(north(150))] * (stage == "failed stop"))
    if stage != "waiting":
        harness.round()
        harness.answer(harness.job().offer_id)
    if stage in ("picked up", "failed stop"):
        harness.progress("PICKED_UP")
    if stage == "failed stop":
        harness.progress("FAILED", stop=1)
    return harness


def amounts(harness: MarketHarness) -> tuple[int, int]:
    prices = harness.job().fare, harness.job().pay
    assert all(price.total.minor_units == sum(line.minor_units for line in price.lines) for price in prices)
    return prices[0].total.minor_units, prices[1].total.minor_units


def by_client(harness: MarketHarness, stop_id: int, at: tuple[float, float]) -> tuple[int, int]:
    moved = {"pickup": pb.Pickup(place=place_at(at))} if stop_id == PICKUP_ID else {"to": dropoff(at)}
    job = accept(harness, quote(harness, **moved))
    assert state_of(answer(harness, job.change) if state_of(job) == "ASKED" else job) == "MADE"
    return amounts(harness)


def by_operator(harness: MarketHarness, stop_id: int, at: tuple[float, float]) -> tuple[int, int]:
    if get_stop(harness.job(), stop_id).place != place_at(at):
        move_stop(harness, stop_id, place_at(at), accept_late=True)
    return amounts(harness)


@costly()
@given(STAGES, METRES, METRES, st.floats(0.6, 0.99), st.sampled_from([1.0, 2.0]), st.sampled_from([1.0, 3.0]))
def test_a_shorter_trip_never_costs_more(stage, ordered, corrected, share, multiplier, later) -> None:
    harness = at_stage(stage, ordered, multiplier)
    fare, pay = by_operator(harness, DROPOFF_ID, north(corrected))
    surge(harness, later)
    after = by_client(harness, DROPOFF_ID, north(corrected * share))
    assert after[0] <= fare
    assert after[1] <= pay
    # The operator's goodwill does not become a discount on a shorter trip.
    assert after[0] >= min(fare, amounts(at_stage(stage, round(corrected * share) - 101, multiplier))[0])


@costly()
@given(STAGES, METRES, st.booleans(), st.integers(-6000, 6000), st.integers(10, 6000), st.sampled_from([1.0, 2.0]))
@example("waiting", 8000, False, 3000, 10, 1.0)
@example("en route", 8000, False, 3000, 10, 1.0)
@example("en route", 300, True, 0, 200, 2.0)
@example("en route", 300, True, 0, 6000, 2.0)
def test_an_operator_pays_for_an_edit_as_a_client_does(stage, metres, is_pickup, up, east, multiplier) -> None:
    stop_id = PICKUP_ID if is_pickup and stage in ("waiting", "en route") else DROPOFF_ID
    fare, pay = amounts(harness := at_stage(stage, metres, multiplier))
    asked = by_client(at_stage(stage, metres, multiplier), stop_id, north(up, east))
    accepted_pay = 0 if stage == "waiting" else pay
    assert by_operator(harness, stop_id, north(up, east)) == (min(fare, asked[0]), max(accepted_pay, asked[1]))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("stage", "stop_id"),
    [("waiting", PICKUP_ID), ("en route", PICKUP_ID), ("en route", DROPOFF_ID), ("picked up", DROPOFF_ID)],
)
def test_a_change_and_its_reversal_leave_fare_and_pay_as_they_were(stage: str, stop_id: int) -> None:
    harness = at_stage(stage, 3000, 2.0)
    before = amounts(harness)
    for _ in range(2):
        assert by_client(harness, stop_id, north(-6000)) != before
        assert by_client(harness, stop_id, HERE if stop_id == PICKUP_ID else north(3000)) == before


def test_a_pickup_that_an_operator_moves_by_5_km_pays_those_5_km() -> None:
    harness = at_stage("en route", 3000)
    fare, pay = amounts(harness)
    longer = amounts(at_stage("waiting", 8000))[1] - pay
    assert by_operator(harness, PICKUP_ID, north(3000, -3000))[1] >= pay + longer * 0.6
    assert amounts(harness)[0] == fare


@pytest.mark.parametrize("driven", [0, 300, 2000])
def test_the_rounded_position_of_a_courier_who_set_out_from_home_adds_no_detour(driven: int) -> None:
    harness = MarketHarness()
    start = north(130, 400)
    harness.online(at=start)
    harness.place(pickup=start, dropoff=north(9000, 400))
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    harness.wait(60)
    change = quote(
        harness, to=dropoff(north(4000, 400)), seen=commands.PositionUpdate(*north(130 + driven, 400), harness.now)
    )
    direct = harness.place("direct", pickup=start, dropoff=north(4000, 400))
    assert change.after.fare.total.minor_units == pytest.approx(direct.fare.total.minor_units, abs=2)


# --- Surge


@pytest.mark.parametrize(
    ("placed", "now", "ordered_s", "wanted_s", "percent"),
    [
        (1.0, 2.0, 5 * DAY, 120, 200),
        (1.0, 2.0, 5 * DAY, 600, 200),
        (1.0, 2.0, 5 * DAY, 3600, 0),  # still a booking
        (2.0, 1.0, 5 * DAY, 120, 0),
        (1.0, 2.0, 120, 5 * DAY, 0),
        (2.0, 1.5, 120, 600, 150),
        (2.0, 1.5, 120, 5 * DAY, 0),  # now a booking
    ],
)
def test_an_earlier_pickup_has_the_surge_of_a_new_job_and_a_later_one_no_higher(
    placed, now, ordered_s, wanted_s, percent
) -> None:
    harness = MarketHarness()
    surge(harness, placed)
    harness.place(pickup_after=timestamp(harness.now + ordered_s * SECOND))
    surge(harness, now)
    change = quote(harness, pickup=pb.Pickup(after=timestamp(harness.now + wanted_s * SECOND)))
    surge(harness, 3.0)  # a quote keeps its surge
    job = accept(harness, change)
    assert (job.surge.multiplier_percent, job.fare) == (percent, change.after.fare)


def test_a_small_correction_does_not_avoid_the_surge_next_door() -> None:
    harness = at_stage("waiting", 3000)
    surge(harness, 2.0, south_edge=north(20)[0])
    assert (
        by_client(harness, PICKUP_ID, north(40))[0]
        == harness.place("new", pickup=north(40), dropoff=north(3000)).fare.total.minor_units
    )


def test_a_pickup_that_moves_to_less_surge_does_not_pay_for_surge_that_came_later() -> None:
    harness = at_stage("waiting", 3000)
    before = amounts(harness)
    zones = (
        square(HERE[1] - 0.002, north(20)[0] + offset, 0.004, name=name, rule="surge_override", multiplier=multiplier)
        for name, offset, multiplier in (("south", -0.004, 3.0), ("north", 0.0, 2.0))
    )
    harness.do(Command(pb.SetZonesRequest(operator_id="olu", geojson=collection(*zones))))
    assert by_client(harness, PICKUP_ID, north(40)) == before


# --- Quotes whose basis has changed


@pytest.mark.parametrize("asked", [False, True])
@pytest.mark.parametrize(("driven", "holds"), [(1200, True), (4000, False)])
def test_a_price_holds_only_while_the_courier_is_near_where_it_was_quoted(asked, driven, holds) -> None:
    harness = riding(dropoff=north(9000))
    start, later = (commands.PositionUpdate(*north(metres), harness.now) for metres in (1100, driven))
    change = quote(harness, to=dropoff(north(1100, 500)), seen=start)
    if not (asked or holds):
        with pytest.raises(WrongState, match="ask for a new price"):
            accept(harness, change, seen=later)
        return
    accept(harness, change, seen=start if asked else later)
    job = answer(harness, change, seen=later)
    assert (state_of(job), job.pay) == (("MADE", change.after.pay) if holds else ("WITHDRAWN", change.before.pay))


def test_a_price_without_a_courier_does_not_hold_for_one_who_must_drive_further() -> None:
    harness = at_stage("waiting", 3000)
    change = quote(harness, pickup=pb.Pickup(place=place_at(north(6000))))
    harness.round()
    harness.answer(harness.job().offer_id)
    with pytest.raises(WrongState, match="ask for a new price"):
        accept(harness, change)


def test_waiting_before_and_after_a_quote_is_paid_once_for_each_stop() -> None:
    chosen = policy.load("plain")
    for tariff in (*chosen.fares, *chosen.pays):
        tariff.waiting_per_minute = 30

    harness = MarketHarness(chosen)
    harness.online()
    harness.place(stops=[stop(north(1100))], dropoff=north(3000))
    harness.round()
    harness.answer(harness.job().offer_id)

    harness.progress("ARRIVED")
    harness.wait(400)
    harness.progress("PICKED_UP")
    harness.progress("ARRIVED", stop=1)
    harness.wait(400)

    change = quote(harness, to=dropoff(north(5000)))
    harness.progress("COMPLETED", stop=1)
    waited = [copy_message(line) for line in harness.job().pay.lines if line.kind == WAITING]

    accept(harness, change)
    assert [line for line in answer(harness, change).pay.lines if line.kind == WAITING] == waited
    assert len(waited) == 2

    harness.progress("COMPLETED")
    assert check_ledger(harness.log)[1] == []

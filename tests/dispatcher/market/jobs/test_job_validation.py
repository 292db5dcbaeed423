"""Everything that makes or alters a job passes the same check, at every stop, by what happens there."""

from collections.abc import Callable

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from gig.v1 import pb
from tests.support.kit import MarketHarness, north, place_at, spec, stop
from tests.support.market.changes import (
    ELSEWHERE,
    NEXT_DOOR,
    accept,
    answer,
    dropoff,
    move_stop,
    quote,
    riding,
    state_of,
)
from tests.support.zones import collection, square

INSIDE = north(3000)
OUTSIDE = north(1500)
ONE = pb.Load(persons=1)
USES = {"loads": {"loaded": ONE}, "unloads": {"unloaded": ONE}, "both": {"loaded": ONE, "unloaded": ONE}, "neither": {}}
REFUSED = {"no_pickup": {"loads", "both"}, "pause": {"loads", "both"}, "no_dropoff": {"unloads", "both", "neither"}}
BY = {"operator_id": "olu", "reason": "flood"}
# Calls that get the job's stop, and a function that puts the rule into force.
Call = Callable[[MarketHarness, pb.Stop, Callable[[], None]], object]


def forbid(harness: MarketHarness, rule: str, at: tuple[float, float] = INSIDE, for_s: int = 3600) -> None:
    zone = square(at[1] - 0.002, at[0] - 0.002, 0.004, name="north", rule="queue" if rule == "pause" else rule)
    harness.do(Command(pb.SetZonesRequest(operator_id="olu", geojson=collection(zone))))
    if rule == "pause":
        harness.do(
            Command(pb.PauseIntakeRequest(zone="north", until_time=timestamp(harness.now + for_s * SECOND), **BY))
        )


def placing(harness, wanted, rule) -> None:
    rule()
    harness.place(stops=[wanted])


def accepting_a_quote(harness, wanted, rule) -> None:
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(stops=[wanted])), item_id="job"))
    rule()
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))


def creating_a_series(harness, wanted, rule) -> None:
    rule()
    first = spec(stops=[wanted], pickup_after=timestamp(harness.now + 600 * SECOND))
    recurrence = pb.Recurrence(rule="FREQ=DAILY", time_zone="UTC")
    harness.do(Command(pb.CreateSeriesRequest(client_id="ann", spec=first, recurrence=recurrence), item_id="run"))


def quoting_a_change(harness, wanted, rule) -> None:
    harness.place()
    rule()
    quote(harness, [wanted])


def accepting_a_change(harness, wanted, rule) -> None:
    harness.place()
    change = quote(harness, [wanted])
    rule()
    accept(harness, change)


def answering_a_change(harness, wanted, rule) -> None:
    harness.assign()
    change = accept(harness, quote(harness, [wanted])).change
    rule()
    if state_of(job := answer(harness, change)) == "WITHDRAWN":
        raise WrongState("WITHDRAWN", job.change.reason)


def correcting(harness, wanted, rule) -> None:
    wrong = copy_message(wanted)
    wrong.place.CopyFrom(place_at(OUTSIDE))
    harness.place(stops=[wrong])
    rule()
    move_stop(harness, 1, wanted.place)


# With the field that an error names. A request that only accepts a quote has none.
CALLS: dict[Call, str | None] = {
    placing: "spec.stops[0].place.position",
    accepting_a_quote: None,
    creating_a_series: "spec.stops[0].place.position",
    quoting_a_change: "stops.stops[0].place.position",
    accepting_a_change: None,
    answering_a_change: None,
    correcting: "moved_stop.place.position",
}


@pytest.mark.sampled
@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("rule", REFUSED)
def test_zones_and_pauses_apply_to_a_stop_by_what_happens_there(call: Call, rule: str) -> None:
    refused = set()
    for use, loads in USES.items():
        harness = MarketHarness()
        try:
            call(harness, stop(INSIDE, **loads), lambda harness=harness: forbid(harness, rule))
        except DispatchError as error:
            refused.add(use)
            found = getattr(error, "field", None), "'north'" in error.message
            assert found == (None if rule == "pause" else CALLS[call], True)
    assert refused == REFUSED[rule]


def test_a_pause_counts_at_the_time_at_which_the_schedule_has_the_stop() -> None:
    harness = MarketHarness()
    forbid(harness, "pause")
    late = stop(OUTSIDE, after=timestamp(harness.now + 3600 * SECOND))
    with pytest.raises(WrongState, match="no new pickups"):
        harness.place(stops=[stop(INSIDE, loaded=ONE), late])
    harness.place(stops=[late, stop(INSIDE, loaded=ONE)])


@pytest.mark.parametrize("rule", REFUSED)
def test_a_stop_that_a_change_keeps_is_not_refused_for_a_later_rule(rule: str) -> None:
    kept = stop(INSIDE, **USES["both"], before=timestamp(MarketHarness().now + 900 * SECOND))
    harness = riding(stops=[kept])
    forbid(harness, rule)
    harness.wait(1000)
    assert not quote(harness, [kept, stop(OUTSIDE)], dropoff(ELSEWHERE)).obstacles
    with pytest.raises(DispatchError, match="'north'"):
        quote(harness, [kept, stop(north(3050), **USES["both"])])


@pytest.mark.parametrize("window", ["pickup_before", "dropoff_before", "stops"])
def test_a_quote_expires_with_its_first_window(window: str) -> None:
    harness = MarketHarness()
    closes = timestamp(harness.now + 30 * SECOND)
    wanted = spec(**{window: [stop(OUTSIDE, before=closes)] if window == "stops" else closes})
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=wanted), item_id="job"))
    harness.now = timestamp_us(closes)
    with pytest.raises(WrongState, match="expired"):
        harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))


def test_a_quote_for_now_holds_after_its_earliest_pickup() -> None:
    harness = MarketHarness()
    harness.do(
        Command(pb.QuoteJobRequest(client_id="ann", spec=spec(pickup_after=timestamp(harness.now))), item_id="job")
    )
    harness.now = timestamp_us(harness.job().quote_expire_time) - 1
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    assert harness.state() == "QUEUED"


def test_a_quote_is_refused_if_a_new_policy_no_longer_serves_its_trip() -> None:
    harness = MarketHarness()
    shorter = policy.load("plain")
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(dropoff=north(20_000))), item_id="job"))
    shorter.jobs.longest_trip.FromSeconds(600)
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=shorter)))
    with pytest.raises(WrongState, match="the quote is no longer valid") as raised:
        harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    assert raised.value.reason == "TRIP_TOO_LONG"


def test_an_error_counts_only_the_stops_that_the_request_lists() -> None:
    harness = riding(stops=[stop(OUTSIDE)])
    harness.progress("COMPLETED", stop=1)
    with pytest.raises(InvalidField) as raised:
        quote(harness, [stop(NEXT_DOOR), stop(INSIDE, before=timestamp(harness.now - SECOND))])
    assert raised.value.field == "stops.stops[1].before"

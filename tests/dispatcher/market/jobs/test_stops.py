"""A job can have stops between its pickup and its drop-off, each with its own window, load and proof."""

import pytest

from dispatcher import policy
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, duration, duration_us, timestamp, timestamp_us
from dispatcher.languages.reasons import format_record_reason
from dispatcher.market import Market, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, LAST
from gig.v1 import pb
from tests.support.kit import HERE, START, THERE, MarketHarness, place_at, stop
from tests.support.market.offers import sharing
from tests.support.market.plans import checked_plan

FIRST = (40.753, -73.985)
SECOND_STOP = (40.757, -73.973)
SOON = timestamp(START + 60 * SECOND)
LATER = timestamp(START + 900 * SECOND)
RIDE = {"stops": [stop(FIRST), stop(SECOND_STOP)]}
PARCEL = pb.Load(parcels=1)
TWO = pb.Load(parcels=2)
ROUND = {
    "kind": pb.JOB_KIND_DELIVERY,
    "load": pb.Load(parcels=3),
    "stops": [stop(FIRST, unloaded=PARCEL), stop(SECOND_STOP, unloaded=PARCEL)],
}


def under_way(**spec: object) -> MarketHarness:
    """Return a market in which Bo has picked up a job with these properties."""
    harness = MarketHarness()
    harness.online(capacity=pb.Load(persons=4, parcels=4))
    harness.place(**spec)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("ARRIVED")
    harness.progress("PICKED_UP")
    return harness


def plan(harness: MarketHarness) -> list[tuple[str, int]]:
    stops = queries.courier(harness.market, "bo").plan
    return [(pb.StopPurpose.Name(one.purpose).removeprefix("STOP_PURPOSE_"), one.stop_id) for one in stops]


def test_a_ride_with_two_way_points_is_served_in_order() -> None:
    harness = under_way(**RIDE)
    assert plan(harness) == [("BETWEEN", 1), ("BETWEEN", 2), ("DROPOFF", DROPOFF_ID)]
    harness.wait(60)
    harness.progress("ARRIVED", stop=1)
    harness.progress("COMPLETED", stop=1)
    assert plan(harness) == [("BETWEEN", 2), ("DROPOFF", DROPOFF_ID)]
    harness.progress("COMPLETED", stop=2)
    harness.progress("COMPLETED")
    assert harness.state() == "COMPLETED"
    assert [timestamp_us(one.end_time) for one in harness.job().stops[1:]] == [START + 60 * SECOND] * 3


def test_the_trip_and_the_price_cover_every_leg() -> None:
    harness = MarketHarness()
    direct = harness.place("direct")
    over = harness.place("over", **RIDE)
    legs = [
        harness.place(f"leg {number}", pickup=start, dropoff=end)
        for number, (start, end) in enumerate([(HERE, FIRST), (FIRST, SECOND_STOP), (SECOND_STOP, THERE)])
    ]
    assert over.trip_distance_metres == sum(leg.trip_distance_metres for leg in legs) > direct.trip_distance_metres
    assert [one.distance_metres for one in over.stops[1:]] == [leg.trip_distance_metres for leg in legs]
    assert over.fare.total.minor_units >= direct.fare.total.minor_units


def test_a_tariff_can_charge_and_pay_for_each_stop() -> None:
    chosen = policy.load("plain")
    chosen.fares[0].per_stop = 150
    chosen.pays[0].per_stop = 100
    job = MarketHarness(chosen).place(**RIDE)
    for price, amount in ((job.fare, 300), (job.pay, 200)):
        (line,) = [line for line in price.lines if line.kind == pb.PRICE_LINE_KIND_STOPS]
        assert (line.minor_units, format_record_reason(line).partition(" × ")[0]) == (amount, "2 stops")


def test_one_failed_stop_does_not_end_the_job() -> None:
    harness = under_way(**ROUND)
    pay = harness.job().pay.total.minor_units
    harness.progress("FAILED", stop=1, reason="nobody at home")
    assert (harness.job().stops[1].state, harness.job().stops[1].reason) == (pb.STOP_STATE_FAILED, "nobody at home")
    harness.progress("COMPLETED", stop=2)
    harness.progress("COMPLETED")
    assert harness.job().stops[-1].purpose == pb.STOP_PURPOSE_RETURN
    harness.progress("COMPLETED")
    assert harness.job().outcome == pb.JOB_OUTCOME_RETURNED
    assert harness.job().money.pay_minor_units > pay


def test_a_courier_who_leaves_a_stop_out_has_not_gone_there() -> None:
    harness = under_way(stops=[stop((41.2, -73.985))])
    harness.progress("FAILED", stop=1, reason="the client no longer needs it")
    (last,) = queries.courier(harness.market, "bo").plan
    assert timestamp_us(last.expected_time) < harness.now + 900 * SECOND


def test_stops_are_reported_in_order_and_once() -> None:
    harness = under_way(**RIDE)
    with pytest.raises(WrongState, match="stop 1 comes before stop 2"):
        harness.progress("COMPLETED", stop=2)
    harness.progress("COMPLETED", stop=1)
    with pytest.raises(WrongState, match="stop 1 is already marked as served"):
        harness.progress("COMPLETED", stop=1)
    with pytest.raises(InvalidField, match="must be the id of a stop of job 'job': 100, 1, 2, 200"):
        harness.progress("COMPLETED", stop=3)


def test_apps_that_know_only_pickup_and_drop_off_can_complete_the_job() -> None:
    harness = under_way(**RIDE)
    harness.progress("COMPLETED")
    assert harness.state() == "COMPLETED"
    assert all(one.HasField("end_time") for one in harness.job().stops)


def test_a_stop_with_a_proof_must_be_reported_with_it() -> None:
    harness = under_way(stops=[stop(FIRST, proof=pb.PROOF_KIND_CODE)])
    with pytest.raises(WrongState, match="stop 1 requires proof"):
        harness.progress("COMPLETED")
    with pytest.raises(WrongState, match="ask for it at stop 1"):
        harness.progress("COMPLETED", stop=1)
    code = harness.code(1)
    assert code != harness.code(LAST)
    harness.progress("COMPLETED", stop=1, code=code)
    assert harness.code(1) == ""
    harness.progress("COMPLETED")


def test_a_courier_needs_room_for_the_largest_load_on_the_way() -> None:
    family = pb.Load(persons=3)
    harness = MarketHarness()
    harness.online("small", capacity=pb.Load(persons=3))
    harness.place(load=pb.Load(persons=1), stops=[stop(FIRST, loaded=family), stop(SECOND_STOP, unloaded=family)])
    harness.round()
    assert harness.state() == "QUEUED"
    harness.online("large", capacity=pb.Load(persons=4))
    harness.round()
    assert harness.job().courier_id == "large"


def test_more_cannot_get_out_than_is_in_the_vehicle() -> None:
    with pytest.raises(InvalidField, match=r"spec.stops\[1\].unloaded.parcels: must be at most 1"):
        MarketHarness().place(
            **ROUND | {"load": pb.Load(parcels=2), "stops": [ROUND["stops"][0], stop(THERE, unloaded=ROUND["load"])]}
        )


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"stops": [stop(FIRST, before=timestamp(START - 1))]}, "spec.stops[0].before"),
        (
            {
                "stops": [
                    stop(FIRST, after=timestamp(START + 900 * SECOND)),
                    stop(THERE, before=timestamp(START + 60 * SECOND)),
                ]
            },
            "spec.stops[1].before",
        ),
        (
            {"dropoff_after": timestamp(START + 900 * SECOND), "dropoff_before": timestamp(START + 800 * SECOND)},
            "spec.dropoff_before",
        ),
        ({"pickup_before": timestamp(START - SECOND)}, "spec.pickup_before"),
        ({"stops": [stop((10.0, 10.0))]}, "spec.dropoff.position"),
    ],
)
def test_contradictory_stops_are_refused_with_their_field(spec, field) -> None:
    with pytest.raises(InvalidField) as refused:
        MarketHarness().place(**spec)
    assert refused.value.field == field


def test_a_courier_waits_until_a_stop_can_be_served_and_stays_as_long_as_the_client_says() -> None:
    opens = START + 3600 * SECOND
    harness = under_way(
        pickup_after=timestamp(START), stops=[stop(FIRST, after=timestamp(opens), service_time=duration(600 * SECOND))]
    )
    first, last = queries.courier(harness.market, "bo").plan
    assert timestamp_us(first.expected_time) == opens
    leg = (
        duration_us(harness.job().trip_duration)
        - duration_us(harness.job().stops[1].duration)
        - duration_us(harness.job().stop_duration)
    )
    assert timestamp_us(last.expected_time) == pytest.approx(opens + 600 * SECOND + leg, abs=2 * SECOND)


def test_a_rider_joins_between_the_stops_of_another_ride() -> None:
    chosen = sharing()
    chosen.matching.promise.detour_share = chosen.matching.promise.ride_detour_share = 1.0
    harness = MarketHarness(chosen)
    harness.online(at=HERE, capacity=pb.Load(persons=4))
    harness.place("ann's", stops=[stop(FIRST)])
    harness.round()
    harness.answer(harness.job("ann's").offer_id)
    harness.progress("PICKED_UP", "ann's")
    harness.place("cy's", client_id="cy", pickup=FIRST, dropoff=SECOND_STOP)
    harness.round()
    offer = queries.offers(harness.market)[harness.job("cy's").offer_id]
    assert [(one.job_id, one.purpose) for one in offer.plan][-1] == ("ann's", pb.STOP_PURPOSE_DROPOFF)
    assert len(offer.plan) == 4
    harness.answer(offer.offer_id)
    checked = checked_plan(harness, "bo", queries.courier(harness.market, "bo").plan)
    assert not checked.violations


def test_the_log_of_jobs_with_stops_rebuilds_the_market() -> None:
    harness = under_way(**ROUND)
    harness.progress("COMPLETED", stop=1)
    again = Market.replay(harness.log)
    assert again.snapshot() == harness.market.snapshot() == Market.restore(harness.market.snapshot()).snapshot()


def test_an_offer_names_the_areas_of_all_stops_but_no_address() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place(stops=[pb.Stop(place=pb.Place(position=place_at(FIRST).position, label="12 Elm Street"))])
    harness.round()
    offer = queries.offers(harness.market)[harness.job().offer_id]
    assert (offer.stops, len(offer.jobs[0].stop_areas)) == (3, 1)
    assert "Elm" not in str(offer)

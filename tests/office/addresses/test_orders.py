"""Every place in a request can be an address. The log gets its position."""

from datetime import UTC, datetime, timedelta

import pytest
from prometheus_client import CollectorRegistry

from dispatcher import policy
from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import find_messages
from dispatcher.core.roles import Role
from gig.client import AsyncRiderClient, InvalidRequest, Recurrence, Unavailable, ride
from gig.v1 import pb
from office.addresses.geocoders import Geocoder
from office.addresses.parsing import split_note
from services.calls.bus import MarketEntry
from services.calls.caller import ALL_MARKETS, Caller
from services.calls.methods import METHOD_TABLE
from services.edge.admit import NO_ORIGIN, AdmissionControl, read_binary
from services.edge.limits.limits import Limits, Quotas
from services.edge.markets.choice import choose_market
from tests.support.addresses import ALDOSA, BIXES, beside
from tests.support.hand_market import hand_market
from tests.support.interventions import move_stop
from tests.support.reasons import raises_reason
from tests.support.signing import WALLET

HOUSE = "7 Carrer Major"
HOSPITAL = "hospital vell"


def point(place: pb.Place) -> tuple[float, float]:
    return place.position.latitude, place.position.longitude


async def test_orders_stops_changes_corrections_and_series_take_addresses(rider, market) -> None:
    both = pb.Place(position={"latitude": 42.51, "longitude": 1.5}, address="Not on the map")
    job = await rider.place(ride(HOUSE, pb.Place(address=HOSPITAL, label="Work"), stops=["Hauptstr 12", both]))
    assert (point(job.stops[0].place), job.stops[0].place.label) == (beside(ALDOSA, 0.2, 2), "Carrer Major 7, Aldosa")
    assert (point(job.stops[-1].place), job.stops[-1].place.label) == (beside(ALDOSA, -4, 4), "Work")
    assert [stop.place.label for stop in job.stops[1:-1]] == ["Hauptstraße 12, Aldosa", "Not on the map"]
    change = await rider.quote_change(job, dropoff="Carrer Major 5, Bixes")
    assert point(change.stops[-1].place) == beside(BIXES, 0.2, 1)
    corrected = await move_stop(market.jobs, job, job.stops[0].stop_id, {"address": "Carrer Major 7a"})
    assert point(corrected.stops[0].place) == beside(ALDOSA, 0.2, 3)
    first = datetime.fromtimestamp(market.clock.now() // 1_000_000, UTC) + timedelta(days=2)
    daily = Recurrence(rule="FREQ=DAILY", time_zone="UTC")
    series = await rider.create_series(ride(HOUSE, HOSPITAL, pickup_after=first), daily)
    assert series.spec.pickup == job.stops[0].place
    logged = [place for event in await market.log() for place in find_messages(event, pb.Place)]
    assert logged
    assert all(place.HasField("position") and not place.address for place in logged)


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("12 Mill Road, Apt 3", "Apt 3"),
        ("12 Mill Road Apt. 14 Aldosa", "Apt. 14"),
        ("12 Mill Road #14", "#14"),
        ("Flat 14, 12 Mill Road", "Flat 14"),
        ("Mill Rd 12 (3rd floor)", "3rd floor"),
        ("Mill Rd 12, 2. OG links, Aldosa", "2. OG, links"),
        ("Mill Rd 12 Hinterhaus, bei Müller", "Hinterhaus, bei Müller"),
        ("12 Mill Rd, bât. B, 2ème étage", "bât. B, 2ème étage"),
        ("Mill Rd, 12, 2n 1a", "2n 1a"),
        ("Smith and Sons Ltd, 12 Mill Rd, Aldosa", "Smith and Sons Ltd"),
        ("Smith and Sons 12 Mill Rd Aldosa", "Smith and Sons"),
        ("Mill Rd 12/14/3, Aldosa", "12/14/3"),
        ("12 Mill Rd 4B, Aldosa, MD 21231-1234", "4B"),
        ("Studio 14, Mill Rd 12 blue house, Aldosa, ring twice", "Studio 14, blue house, ring twice"),
    ],
)
async def test_what_is_left_over_of_an_address_goes_to_the_courier(rider, text, note) -> None:
    job = await rider.place(ride(ALDOSA, text))
    assert (job.stops[-1].place.label, job.stops[-1].details.instructions) == ("Mill Rd 12, Aldosa", note)
    assert (await rider.search_addresses(text))[0].details.instructions == note


@pytest.mark.parametrize(
    "text", ["Carrer de la Porta 5", "12 Stock Road", "12 Links Road", "Bei der Kirche 3", "Bloc 3", "502 45th St"]
)
def test_a_name_is_not_taken_for_a_note(text) -> None:
    assert split_note(text) == (text, "")


async def test_an_unclear_address_is_refused_with_its_field_and_candidates_that_can_be_ordered(rider) -> None:
    with pytest.raises(InvalidRequest, match="Carrer Major 5, AD200 Bixes") as refused:
        await rider.quote(ride(HOUSE, HOSPITAL, stops=["Carrer Major 5"]))
    assert (refused.value.reason, [*refused.value.fields]) == ("ADDRESS_UNCLEAR", ["spec.stops[0].place.address"])
    houses = refused.value.candidates[:2]
    assert "{} ({:.5f},{:.5f})".format(houses[0].label, *point(houses[0])) in str(refused.value)
    assert {*map(point, houses)} == {beside(ALDOSA, 0.2, 1), beside(BIXES, 0.2, 1)}
    assert (await rider.place(ride(houses[0].label, houses[1]))).stops[0].place == houses[0]


@pytest.mark.parametrize(
    ("place", "field", "reason"),
    [
        (pb.Place(address="Xyzzy"), "spec.dropoff.address", "ADDRESS_NOT_FOUND"),
        (pb.Place(label=HOSPITAL), "spec.dropoff.position", "INVALID_FIELD"),
    ],
)
async def test_a_place_without_a_position_or_a_known_address_is_refused(rider, place, field, reason) -> None:
    with pytest.raises(InvalidRequest) as refused:
        await rider.place(ride(HOUSE, place))
    assert (refused.value.reason, [*refused.value.fields]) == (reason, [field])


async def test_a_repeated_order_finds_its_job_while_the_geocoder_is_down(rider, switch) -> None:
    job = await rider.place(ride(HOUSE, HOSPITAL), request_id="once")
    switch.source = Geocoder("photon+http://127.0.0.1:1")
    assert await rider.place(ride(HOUSE, HOSPITAL), request_id="once") == job
    with pytest.raises(Unavailable):
        await rider.place(ride(HOUSE, HOSPITAL))


async def test_a_retry_is_compared_with_the_request_as_it_was_sent(rider) -> None:
    position = pb.Position(latitude=ALDOSA[0], longitude=ALDOSA[1])
    await rider.place(ride(pb.Place(position=position, label="Home", address="A"), HOSPITAL), request_id="sent")
    with raises_reason("REQUEST_ID_REUSED"):
        await rider.place(ride(pb.Place(position=position, label="Home", address="B"), HOSPITAL), request_id="sent")


async def test_a_market_without_addresses_says_what_to_do(pool, postgres, tmp_path) -> None:
    async with (
        hand_market(pool, postgres, tmp_path, policy.load("plain")) as market,
        AsyncRiderClient(f"127.0.0.1:{market.port}", "ann", WALLET.token("client", "ann")) as rider,
    ):
        with raises_reason("NO_GEOCODER", match=r"spec\.dropoff\.address: .*send a position"):
            await rider.place(ride(ALDOSA, HOSPITAL))


ANN = Caller(Role.CLIENT, "ann", markets=frozenset({ALL_MARKETS}))


def admitted(admission: AdmissionControl, method: str, request: object) -> object:
    data = request.SerializeToString()
    return admission.admit(METHOD_TABLE[f"JobService/{method}"], ANN, NO_ORIGIN, data, None, read_binary)


def test_each_address_in_an_order_counts_towards_the_limit_of_its_caller() -> None:
    limits = Limits(Quotas(), CollectorRegistry())
    charged = []
    limits.charge_calls = lambda _caller, cost=1: charged.append(cost)
    request = pb.QuoteJobRequest(request_id="a", client_id="ann", spec=ride(HOUSE, ALDOSA, stops=[HOUSE] * 2))
    assert admitted(AdmissionControl(None, limits), "QuoteJob", request).has_addresses
    assert sum(charged) == 1 + 3 * METHOD_TABLE["JobService/SearchAddresses"].serving.extra_cost


def test_of_several_markets_a_position_chooses_one_and_an_address_does_not() -> None:
    area = '{"type": "Polygon", "coordinates": [[[1, 42], [2, 42], [2, 43], [1, 43], [1, 42]]]}'
    markets = {"andorra": MarketEntry("andorra", service_area=area), "world": MarketEntry("world")}
    admission = AdmissionControl(None, Limits(Quotas(), CollectorRegistry()))
    near = {"latitude": ALDOSA[0], "longitude": ALDOSA[1]}
    search = admitted(admission, "SearchAddresses", pb.SearchAddressesRequest(text=HOUSE, near=near))
    assert choose_market(search, markets) == "andorra"
    quote = admitted(
        admission, "QuoteJob", pb.QuoteJobRequest(request_id="a", client_id="ann", spec=ride(HOUSE, BIXES))
    )
    with pytest.raises(InvalidField, match="cannot be inferred from an address: specify one in the metadata"):
        choose_market(quote, markets)

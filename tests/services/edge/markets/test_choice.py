"""Each call reaches the market that it names, that its ids name, or that serves its pickup."""

from collections.abc import Collection
from typing import Any

import pytest
from google.protobuf.message import Message
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import InvalidField, NotAllowed, NotFound, NotServed
from dispatcher.core.ids import TOKEN_BYTES, encode_id, parse_market_id
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.bus import MarketEntry
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, Caller
from services.edge.markets.choice import choose_market


def square(longitude: float, latitude: float) -> str:
    """Return a square of one degree with this south-western corner, as GeoJSON."""
    west = longitude
    east = longitude + 1
    south = latitude
    north = latitude + 1
    ring = [[west, south], [east, south], [east, north], [west, north], [west, south]]
    return f'{{"type": "Polygon", "coordinates": [{ring}]}}'


MARKETS = {
    "paris": MarketEntry("paris", service_area=square(2, 48)),
    "lyon": MarketEntry("lyon", service_area=square(4, 45)),
    "new-york": MarketEntry("new-york", service_area=square(-74, 40)),
}
TOKEN = bytes(TOKEN_BYTES)


def call(request: Message, market: str = "", markets: Collection[str] = (ALL_MARKETS,)) -> Call[Any]:
    return Call("Service/Method", Caller(Role.CLIENT, "anna", markets=frozenset(markets)), request, market=market)


def quote(latitude: float, longitude: float) -> pb.QuoteJobRequest:
    pickup = pb.Place(position=pb.Position(latitude=latitude, longitude=longitude))
    return pb.QuoteJobRequest(spec=pb.JobSpec(pickup=pickup))


def test_the_only_market_gets_every_call() -> None:
    only = {"paris": MARKETS["paris"]}
    assert choose_market(call(pb.ListJobsRequest(client_id="anna")), only) == "paris"
    assert choose_market(call(quote(0.0, 0.0)), only) == "paris"  # the market itself refuses the position


def test_the_named_market_gets_the_call() -> None:
    assert choose_market(call(pb.ListJobsRequest(client_id="anna"), "lyon"), MARKETS) == "lyon"
    assert choose_market(call(quote(48.5, 2.5), "lyon"), MARKETS) == "lyon"


def test_an_unknown_market_is_refused_with_the_known_ones() -> None:
    with pytest.raises(NotFound, match="there is no market 'pari'; there are lyon, new-york, paris"):
        choose_market(call(pb.ListJobsRequest(), "pari"), MARKETS)
    with pytest.raises(NotFound, match=r"there is no market 'x{50}…'; there are lyon"):
        choose_market(call(pb.ListJobsRequest(), "x" * 5000), MARKETS)


@pytest.mark.parametrize("market_id", MARKETS)
def test_an_id_of_a_record_names_its_market(market_id: str) -> None:
    record_id = encode_id(market_id, TOKEN)
    requests = [
        pb.GetJobRequest(job_id=record_id),
        pb.PlaceJobRequest(client_id="anna", quote_id=record_id),
        pb.AnswerOfferRequest(answer=pb.OfferAnswer(offer_id=record_id)),
    ]
    assert [choose_market(call(request), MARKETS) for request in requests] == [market_id] * 3


@pytest.mark.parametrize(
    ("latitude", "longitude", "market_id"), [(48.5, 2.5, "paris"), (45.5, 4.5, "lyon"), (40.5, -73.5, "new-york")]
)
def test_a_pickup_belongs_to_the_market_whose_service_area_contains_it(
    latitude: float, longitude: float, market_id: str
) -> None:
    assert choose_market(call(quote(latitude, longitude)), MARKETS) == market_id


def test_a_pickup_in_no_service_area_is_refused_with_what_is_near() -> None:
    with pytest.raises(InvalidField) as refused:
        choose_market(call(quote(48.5, 3.1)), MARKETS)
    assert refused.value.field == "spec.pickup.position"
    assert "the nearest are paris (7.4 km away), lyon (2" in refused.value.message


def test_a_pickup_in_two_service_areas_needs_a_name() -> None:
    both = MARKETS | {"airport": MarketEntry("airport", service_area=square(2.5, 48.5))}
    with pytest.raises(InvalidField, match=r"gig-market: several markets .* \(airport, paris\)"):
        choose_market(call(quote(48.7, 2.7)), both)


def test_a_call_without_any_hint_must_name_its_market() -> None:
    with pytest.raises(InvalidField, match=r"gig-market: .*specify one in the metadata \(lyon, new-york, paris\)"):
        choose_market(call(pb.ListJobsRequest(client_id="anna")), MARKETS)


def test_an_id_of_no_market_is_named_in_the_error() -> None:
    with pytest.raises(InvalidField, match="no market contains the ID 'pariss-1': specify one in the metadata"):
        choose_market(call(pb.GetJobRequest(job_id="pariss-1")), MARKETS)


def test_without_any_market_the_call_can_be_tried_again() -> None:
    with pytest.raises(NotServed):
        choose_market(call(pb.ListJobsRequest()), {})


@given(st.from_regex(r"[A-Za-z0-9._-]{1,64}", fullmatch=True), st.binary(min_size=TOKEN_BYTES, max_size=TOKEN_BYTES))
def test_every_id_names_its_market(market_id: str, token: bytes) -> None:
    assert parse_market_id(encode_id(market_id, token)) == market_id


@given(st.text(max_size=64))
def test_any_text_as_an_id_names_a_known_market_or_none(text: str) -> None:
    request = pb.GetJobRequest(job_id=text.encode("utf-8", "replace").decode())
    with pytest.raises(InvalidField):
        choose_market(call(request), MARKETS)


NAMES = st.sampled_from([*MARKETS, "rome"])


@given(
    served=st.sets(st.sampled_from([*MARKETS]), min_size=1),
    claimed=st.sets(NAMES),
    wanted=NAMES | st.just(""),
    request=st.sampled_from([quote(48.5, 2.5), quote(45.5, 4.5), pb.ListJobsRequest()])
    | NAMES.map(lambda name: pb.GetJobRequest(job_id=encode_id(name, TOKEN))),
)
def test_a_call_reaches_only_markets_that_its_token_names(served, claimed, wanted, request) -> None:
    valid_in = served & claimed if claimed or len(served) > 1 else served
    try:
        reached = choose_market(call(request, wanted, claimed), {name: MARKETS[name] for name in served})
    except NotAllowed:
        assert not valid_in or (wanted and wanted not in claimed)
    except NotFound, InvalidField:
        assert wanted not in valid_in if wanted else len(valid_in) > 1
    else:
        assert reached in valid_in
        assert wanted in ("", reached)

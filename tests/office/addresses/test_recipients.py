"""A client's earlier jobs give it recipients and moved pins, for as long as the market keeps their addresses."""

from collections.abc import AsyncIterator
from uuid import uuid4

import grpc
import pytest

from dispatcher import policy
from dispatcher.log.privacy.retention import apply_retention
from gig.client import AsyncRiderClient, ride
from gig.v1 import pb
from tests.support.addresses import ALDOSA
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

DOOR = pb.Position(latitude=42.5053, longitude=1.5071)


@pytest.fixture
async def market(pool, postgres, tmp_path, villages) -> AsyncIterator[HandMarket]:
    """Serve a market in which the shop has moved the pins of a house on the map, and of one that the map lacks."""
    async with hand_market(pool, postgres, tmp_path, policy.load("plain"), addresses=villages) as served:
        for name, label in (("Eva Roca", "99 Mill Road"), ("", "Mill Rd 14, Aldosa"), ("", "Old barn")):
            spec = ride(ALDOSA, pb.Place(position=DOOR, label=label))
            spec.content.dropoff.contact_name = name
            spec.content.dropoff.phone = "123 456"
            await served.jobs.PlaceJob(pb.PlaceJobRequest(request_id=uuid4().hex, client_id="shop", spec=spec))
        yield served


async def search(market: HandMarket, text: str, by: tuple[str, str] = ("client", "shop"), client_id: str = "") -> list:
    request = pb.SearchAddressesRequest(text=text, client_id=client_id)
    return [*(await market.jobs.SearchAddresses(request, metadata=WALLET.get_metadata(*by))).addresses]


async def imported(market: HandMarket, address: str, name: str = "", client_id: str = "shop", **more) -> pb.ImportedRow:
    content = f'Reference,Address,Name,Pickup\n{uuid4().hex},"{address}",{name},Hospital Vell'.encode()
    request = pb.ImportJobsRequest(request_id=uuid4().hex, client_id=client_id, content=content, **more)
    return (await market.jobs.ImportJobs(request)).rows[0]


async def test_a_recipient_comes_first_for_its_client_and_for_nobody_else(market) -> None:
    for found in (await search(market, "mill"), await search(market, "roca e", ("operator", "olu"), "shop")):
        assert (found[0].name, found[0].details.phone, found[0].place.position) == ("Eva Roca", "123 456", DOOR)
    for other in (("client", "rival"), ("courier", "shop")):
        assert not await search(market, "eva roca", other)
        with pytest.raises(grpc.aio.AioRpcError, match="PERMISSION_DENIED"):
            await search(market, "eva roca", other, "shop")


async def test_a_moved_pin_holds_for_each_spelling_of_its_house_and_only_for_its_client(market) -> None:
    for text in ("Mill Rd 99, Aldosa", "14 Mill Road, Apt 3", "old barn"):
        place = (await imported(market, text)).spec.dropoff
        assert (place.position, place.approximate) == (DOOR, False)
        assert (await imported(market, text, client_id="rival")).spec.dropoff.position != DOOR
    assert (await search(market, "mill road 14"))[0].place.position == DOOR
    for text in ("Mill Rd 9", "Mill Rd 99a", "Mill Rd 99, Bixes", "Hauptstraße 99"):
        assert (await imported(market, text)).spec.dropoff.position != DOOR


async def test_a_choice_holds_for_the_same_recipient_and_is_suggested_first_for_another(market) -> None:
    text = "Carrer Major 5, 2. OG"
    chosen = (await imported(market, text, "Pau")).error.candidates[1]
    row = await imported(market, text, "Pau", choices=[pb.PlaceChoice(row=2, dropoff=chosen)])
    assert row.spec.content.dropoff.instructions == "2. OG"
    assert (await imported(market, text, "Pau")).spec.dropoff == chosen
    assert (await imported(market, text, "Ida")).error.candidates[0] == chosen


async def test_a_place_chosen_for_an_unknown_address_holds_only_for_the_same_recipient(market) -> None:
    chosen = pb.Place(position=DOOR, label="Mill Road 12, Aldosa (Xyzzy 3)")
    await imported(market, "Xyzzy 3", "Pau", choices=[pb.PlaceChoice(row=2, dropoff=chosen)])
    assert (await imported(market, "Xyzzy 3", "Pau")).spec.dropoff == chosen
    for text, name in (("Xyzzy 3", "Ida"), ("Xyzzy 3", ""), ("Xyzzy", "Pau")):
        assert (await imported(market, text, name)).HasField("error")


async def test_a_preview_names_the_open_job_that_an_edited_row_without_a_reference_may_repeat(market) -> None:
    async def similar(*rows: str, client_id: str = "shop", preview: bool = True) -> list[int]:
        content = "\n".join(["Pickup,Address,Name", *(f"Hospital Vell,{row}" for row in rows)]).encode()
        request = pb.ImportJobsRequest(request_id=uuid4().hex, client_id=client_id, content=content, preview=preview)
        return [row.similar_number for row in (await market.jobs.ImportJobs(request)).rows]

    await similar("Carrer Major 7,Pau", preview=False)
    assert await similar("Carrer Major 7,Ida", "Carrer Major 10,Pau", "Carrer Major 10,") == [4, 4, 0]
    assert await similar("Carrer Major 7,Ida", "Carrer Major 7,Pau") == [0, 0]
    assert await similar("Carrer Major 7,Pau", client_id="rival") == [0]


@pytest.mark.parametrize("cause", ["retention", "erasure"])
async def test_retention_and_erasure_remove_recipients_and_pins(market, pool, cause) -> None:
    await market.pass_(86_400)
    assert await search(market, "eva roca")
    if cause == "retention":
        privacy = pb.PrivacyPolicy(coarsen_after={"seconds": 1}, coarse_decimals=3)
        await apply_retention(pool, market.host.runtime.market_id, privacy, market.clock.now() + 10**7, {})
    else:
        async with AsyncRiderClient(f"127.0.0.1:{market.port}", "shop", WALLET.token("client", "shop")) as shop:
            await shop.erase_my_data()
    assert not await search(market, "eva roca", ("operator", "olu"), "shop")
    assert (await search(market, "Mill Rd 99", ("operator", "olu"), "shop"))[0].place.approximate

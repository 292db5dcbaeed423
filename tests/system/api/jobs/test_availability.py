"""GetAvailability tells clients what to expect, and is too coarse and too slow to follow a courier."""

import grpc
import pytest

from dispatcher import policy
from dispatcher.market.rounds.availability import RESOLUTION
from geo.positions.cells import cell_at, cell_centre
from gig.v1 import pb
from tests.support.hand_market import hand_market
from tests.support.stream import CourierClient


def request(name: str, place: tuple[float, float]) -> pb.GetAvailabilityRequest:
    pickup = pb.Position(latitude=place[0], longitude=place[1])
    return pb.GetAvailabilityRequest(client_id=name, pickup=pickup, kind=pb.JOB_KIND_RIDE)


async def test_a_client_sees_couriers_wait_and_surge_before_an_order(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    answer = await jobs.GetAvailability(request(name, island))
    assert answer.couriers == pb.COURIER_SUPPLY_FEW
    assert answer.expected_wait.seconds > 0
    assert answer.expected_wait.seconds % 60 == 0
    assert answer.surge_multiplier_percent == 100


async def test_all_pickups_of_an_area_get_the_same_answer(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    first = await jobs.GetAvailability(request(name, island))
    centre = cell_centre(cell_at(*island, RESOLUTION))
    second = await jobs.GetAvailability(request(name, centre))
    assert (first.couriers, first.expected_wait) == (second.couriers, second.expected_wait)


async def test_answers_for_all_places_around_do_not_show_that_a_courier_has_moved_by_a_kilometre(
    pool, postgres, tmp_path
) -> None:
    latitude, longitude = cell_centre(cell_at(40.75, -73.98, RESOLUTION))
    around = [(latitude + 0.02 * row, longitude + 0.02 * column) for row in range(-4, 5) for column in range(-4, 5)]
    seen = []
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online((latitude, longitude))
        for north, east in ((0, 0), (0.009, 0), (0, 0.012), (-0.009, 0), (0, -0.012)):
            market.clock.wait(200)
            moved = pb.LocationBatch(latitudes=[latitude + north], longitudes=[longitude + east])
            await bo.done(locations=moved)
            answers = [await market.jobs.GetAvailability(request("ann", place)) for place in around]
            seen.append([answer.couriers for answer in answers])
    assert pb.COURIER_SUPPLY_FEW in seen[0]
    assert all(answers == seen[0] for answers in seen)


async def test_a_request_without_a_pickup_names_the_field(jobs, name) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await jobs.GetAvailability(pb.GetAvailabilityRequest(client_id=name, kind=pb.JOB_KIND_RIDE))
    assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT
    assert "pickup" in refused.value.details()

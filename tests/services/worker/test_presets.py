"""A server offers the presets for real markets, and refuses a policy that reads degrees as metres."""

import grpc
import pytest

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from gig.v1 import pb
from services.runtime.settings import resolve
from services.worker.markets import load_market_config
from tests.support.hand_market import hand_market
from tests.support.stream import CourierClient, place_request

HERE = (40.75, -73.98)


def test_a_server_does_not_start_with_a_planar_model() -> None:
    with pytest.raises(PolicyError, match=r"mdrp: travel\.planar: .*delivery or rides"):
        load_market_config(resolve({"policy": "mdrp"}))


@pytest.mark.parametrize("name", policy.operator_presets())
def test_a_server_starts_with_every_preset_that_it_lists(name: str) -> None:
    assert load_market_config(resolve({"policy": name}))


async def test_a_market_of_rides_refuses_a_planar_model_and_goes_on(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        listed = (await market.oversight.ComparePolicy(pb.ComparePolicyRequest())).presets
        assert {"delivery", "rides"} <= set(listed)
        assert not {"mdrp", "cargo", "cargo-pooled"} & set(listed)
        planar = pb.SetPolicyRequest(request_id="planar", operator_id="olu", policy=policy.load("mdrp"))
        with pytest.raises(grpc.aio.AioRpcError, match="delivery or rides") as refused:
            await market.oversight.SetPolicy(planar)
        assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        await market.jobs.PlaceJob(place_request("ann", HERE))
        await market.round()
        await bo.accept((await bo.offer()).offer_id)

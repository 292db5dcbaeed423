"""An app that cannot hold a stream in both directions works a whole shift with WatchOffers and single calls."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import grpc
import pytest

from gig.v1 import pb
from tests.support.signing import caller
from tests.support.stream import LIMIT_S, go_online, place_request

Until = Callable[[str], Any]


@asynccontextmanager
async def offers_of(couriers, courier_id: str, token: str = "", last_received: int = 0) -> AsyncIterator[Until]:
    """Yield a function that reads the stream up to a kind of message, and returns that message."""
    request = pb.WatchOffersRequest(courier_id=courier_id, resume_token=token, last_received=last_received)
    stream = couriers.WatchOffers(request, metadata=caller("courier", courier_id), timeout=2 * LIMIT_S)

    async def until(kind: str) -> Any:
        while True:
            message = await stream.read()
            assert message is not grpc.aio.EOF, "the stream has ended"
            if message.HasField(kind):
                return message

    yield until
    stream.cancel()


async def begin_shift(couriers, courier_id: str, at: tuple[float, float]) -> None:
    request = pb.GoOnlineRequest(request_id="on", courier_id=courier_id, online=go_online(at))
    await couriers.GoOnline(request, metadata=caller("courier", courier_id))


async def test_a_whole_shift_needs_only_offers_and_single_calls(jobs, couriers, name, island) -> None:
    bo = f"{name}-bo"
    signed = caller("courier", bo)
    async with offers_of(couriers, bo) as until:
        assert not (await until("welcome")).welcome.HasField("courier")

        await begin_shift(couriers, bo, island)
        job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
        offer = (await until("offer")).offer

        answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
        await couriers.AnswerOffer(
            pb.AnswerOfferRequest(request_id="yes", courier_id=bo, answer=answer), metadata=signed
        )
        assert (await until("offer_closed")).offer_closed.outcome == pb.OFFER_OUTCOME_ACCEPTED

        for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
            progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}")
            await couriers.ReportProgress(
                pb.ReportProgressRequest(request_id=step, courier_id=bo, progress=progress), metadata=signed
            )
        while (await until("job")).job.state != pb.JOB_STATE_COMPLETED:
            pass

        await couriers.GoOffline(pb.GoOfflineRequest(request_id="off", courier_id=bo), metadata=signed)
        while (await until("notice")).notice.text != "You're offline.":
            pass


async def test_an_app_that_watches_again_gets_the_offers_that_it_missed(jobs, couriers, name, island) -> None:
    bo = f"{name}-bo"
    await begin_shift(couriers, bo, island)
    async with offers_of(couriers, bo) as until:
        token = (await until("welcome")).welcome.resume_token
    await jobs.PlaceJob(place_request(name, island))
    async with offers_of(couriers, bo, token) as until:
        assert (await until("welcome")).welcome.courier.courier_id == bo
        first = await until("offer")
    async with offers_of(couriers, bo, token, last_received=first.number) as until:
        assert (await until("welcome")).welcome.courier.offer_id == first.offer.offer_id


async def test_nobody_watches_the_offers_of_another_courier(couriers, name) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await couriers.WatchOffers(
            pb.WatchOffersRequest(courier_id=name), metadata=caller("courier", f"{name}-other")
        ).read()
    assert refused.value.code() is grpc.StatusCode.PERMISSION_DENIED

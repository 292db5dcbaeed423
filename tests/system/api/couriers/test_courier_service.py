"""CourierService: streams, their interruptions, and unary methods with the same effects."""

import asyncio
import collections
import threading
from collections.abc import Iterator
from datetime import timedelta

import grpc
import pytest

from gig.client.errors import parse_error_status
from gig.v1 import courier_service_pb2_grpc as rpc
from gig.v1 import pb
from tests.support.processes import metric_of
from tests.support.signing import caller
from tests.support.steps import rate_back
from tests.support.stream import go_online, place_request
from tests.support.times import START
from tests.system.in_process import NO_LIMITS, serving


def located_at(seconds: int, nanos: int = 0) -> pb.LocationBatch:
    batch = pb.LocationBatch(latitudes=[1.0], longitudes=[1.0])
    batch.start_time.seconds = seconds
    batch.start_time.nanos = nanos
    return batch


async def test_a_job_is_placed_offered_driven_and_paid(jobs, pay, ratings, transparency, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)

    placed = (await jobs.PlaceJob(place_request(name, island))).job
    offer = await bo.offer()
    assert [job.job_id for job in offer.jobs] == [placed.job_id]
    assert offer.pay.minor_units > 0

    await bo.accept(offer.offer_id)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        await bo.report(placed.job_id, step)
    done = (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job
    assert done.state == pb.JOB_STATE_COMPLETED

    request = pb.GetStatementRequest(worker_id=bo.courier_id)
    statement = await pay.GetStatement(request, metadata=caller("courier", bo.courier_id))
    assert statement.total.minor_units == offer.pay.minor_units == done.pay.total.minor_units
    assert [line.minor_units for line in statement.lines] == [line.minor_units for line in done.pay.lines]

    rate = pb.RateJobRequest(request_id="r", job_id=placed.job_id, rater=pb.ACTOR_CLIENT, rater_id=name, stars=5)
    assert (await ratings.RateJob(rate)).rating.rated_id == bo.courier_id
    await rate_back(ratings, done)
    score = (await ratings.GetScore(pb.GetScoreRequest(person_id=bo.courier_id))).score
    assert score.ratings == 1
    assert score.score == pytest.approx((10 * score.prior_mean + 5) / 11, abs=0.01)

    request = pb.ExplainDecisionRequest(decision_id=offer.offer_id)
    decision = (await transparency.ExplainDecision(request, metadata=caller("courier", bo.courier_id))).decision
    assert decision.offer.reason.terms == offer.reason.terms
    assert "from the pickup" in decision.sentence


async def test_a_cut_stream_resumes_without_a_lost_or_repeated_offer(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    await jobs.PlaceJob(place_request(name, island))
    first = await bo.offer()
    bo.cut()
    welcome = await bo.hello()
    assert welcome.courier.offer_id == first.offer_id
    seen = await bo.done(answer=pb.OfferAnswer(offer_id=first.offer_id, answer=pb.ANSWER_ACCEPT))
    assert not any(response.HasField("offer") for response in seen)
    bo.cut()
    welcome = await bo.hello()
    assert [job.job_id for job in welcome.jobs] == [job.job_id for job in first.jobs]


async def test_an_offer_made_during_an_interruption_arrives_once_on_resume(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    bo.cut()
    job = (await jobs.PlaceJob(place_request(name, island))).job
    watch = jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), timeout=20)
    while (await watch.read()).job.state != pb.JOB_STATE_OFFERED:
        pass
    watch.cancel()
    await bo.hello()
    offer = await bo.offer()
    seen = await bo.done(answer=pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT))
    assert not any(response.HasField("offer") for response in seen)


async def test_a_message_repeated_after_an_interruption_takes_effect_once(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    await jobs.PlaceJob(place_request(name, island))
    offer = await bo.offer()
    answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
    await bo.done(answer=answer)
    bo.cut()
    welcome = await bo.hello()
    assert welcome.handled_number == bo.number
    bo.number -= 1
    await bo.done(answer=answer)


async def test_a_refusal_comes_again_after_an_interruption_that_may_have_lost_it(connect, name, island) -> None:
    """The next acknowledgement covers the refused message, so the app would take it for carried out."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    status = await bo.refused(answer=pb.OfferAnswer(offer_id="unknown", answer=pb.ANSWER_ACCEPT))
    bo.cut()
    await bo.hello()
    repeated = (await bo.until(lambda response: response.HasField("refusal")))[-1].refusal
    assert (repeated.number, repeated.status) == (bo.number, status)


async def test_a_message_that_arrives_after_a_higher_number_is_carried_out_once(connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    bo.number = 2
    await bo.done(set_destination=pb.SetDestination())
    for _ in range(2):
        bo.number = 1
        await bo.send(go_offline=pb.GoOffline())
        await bo.until(lambda response: response.HasField("ack"))
        bo.cut()
        assert (await bo.hello()).courier.state == pb.COURIER_STATE_OFFLINE
    bo.number = 3
    await bo.done(go_online=go_online(island))
    bo.number = 1
    await bo.send(go_offline=pb.GoOffline())
    await bo.until(lambda response: response.HasField("ack"))
    bo.cut()
    assert (await bo.hello()).courier.state == pb.COURIER_STATE_FREE


async def test_an_unanswered_offer_times_out_and_the_job_goes_to_the_next_courier(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    cy = connect(f"{name}-cy")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island))).job
    first = await bo.offer()
    await cy.online((island[0] + 0.01, island[1]))
    closed = (await bo.until(lambda response: response.HasField("offer_closed")))[-1].offer_closed
    assert closed.outcome == pb.OFFER_OUTCOME_TIMED_OUT
    second = await cy.offer()
    assert [offered.job_id for offered in second.jobs] == [job.job_id]
    assert second.offer_id != first.offer_id
    status = await bo.refused(answer=pb.OfferAnswer(offer_id=first.offer_id, answer=pb.ANSWER_ACCEPT))
    assert status.code == grpc.StatusCode.FAILED_PRECONDITION.value[0]
    assert "this offer has expired" in status.message


async def test_exactly_one_of_many_simultaneous_accepts_wins(jobs, couriers, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    await jobs.PlaceJob(place_request(name, island))
    offer = await bo.offer()

    async def accept(number: int) -> str:
        answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
        try:
            await couriers.AnswerOffer(
                pb.AnswerOfferRequest(request_id=f"a{number}", courier_id=bo.courier_id, answer=answer)
            )
        except grpc.aio.AioRpcError as error:
            return error.details()
        return "won"

    outcomes = await asyncio.gather(*(accept(number) for number in range(8)))
    assert outcomes.count("won") == 1
    assert set(outcomes) == {"won", "you have already accepted this offer"}


async def test_the_job_of_a_courier_who_goes_offline_goes_to_another_one(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    cy = connect(f"{name}-cy")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    await bo.done(go_offline=pb.GoOffline(reason="flat tyre"))
    await cy.online(island)
    assert [offered.job_id for offered in (await cy.offer()).jobs] == [job.job_id]


async def test_a_client_who_cancels_frees_the_courier(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    await jobs.CancelJob(pb.CancelJobRequest(request_id="c", client_id=name, job_id=job.job_id))
    assert (await bo.job("CANCELLED")).job_id == job.job_id
    bo.cut()
    assert (await bo.hello()).courier.state == pb.COURIER_STATE_FREE


async def test_locations_decide_who_is_nearest(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    cy = connect(f"{name}-cy")
    await bo.online((island[0] + 0.016, island[1]))
    await cy.online((island[0] + 0.008, island[1]))
    track = pb.LocationBatch(latitudes=[island[0] + 0.008, island[0]], longitudes=[island[1]] * 2, offsets_ms=[0, 10])
    await bo.done(locations=track)
    await jobs.PlaceJob(place_request(name, island))
    assert (await bo.offer()).pickup_distance_metres < 10


@pytest.mark.parametrize(
    ("batch", "field"),
    [
        (pb.LocationBatch(), "locations.latitudes"),
        (pb.LocationBatch(latitudes=[1.0], longitudes=[1.0, 2.0]), "locations.longitudes"),
        (pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], offsets_ms=[1, 2]), "locations.offsets_ms"),
        (pb.LocationBatch(latitudes=[float("nan")], longitudes=[1.0]), "locations.latitudes[0]"),
        (pb.LocationBatch(latitudes=[1.0], longitudes=[181.0]), "locations.longitudes[0]"),
        (pb.LocationBatch(latitudes=[1.0] * 1001, longitudes=[1.0] * 1001), "locations.latitudes"),
        (
            pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], offsets_ms=[86_400_001]),
            "locations.offsets_ms[0]",
        ),
        (located_at(2**62), "locations.start_time"),
        (located_at(-(2**63)), "locations.start_time"),
        (located_at(9_300_000_000_000), "locations.start_time"),
        (located_at(0), "locations.start_time"),
        (located_at(1_700_000_000, nanos=-1), "locations.start_time"),
        (located_at(1_700_000_000, nanos=2**31 - 1), "locations.start_time"),
        (located_at(1_700_000_000), "locations.start_time"),
        (located_at(7_258_118_399), "locations.start_time"),
    ],
)
async def test_a_faulty_location_batch_is_refused_by_field_and_the_stream_goes_on(
    couriers, connect, name, island, batch, field
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    status = await bo.refused(locations=batch)
    assert status.code == grpc.StatusCode.INVALID_ARGUMENT.value[0]
    assert field in status.message
    await bo.done(locations=pb.LocationBatch(latitudes=[island[0]], longitudes=[island[1]]))
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await couriers.ReportLocations(pb.ReportLocationsRequest(courier_id=bo.courier_id, locations=batch))
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field in refused.value.details()


async def test_a_bad_message_is_refused_and_the_stream_goes_on(connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.hello()
    away = await bo.refused(locations=pb.LocationBatch(latitudes=[1.0], longitudes=[1.0]))
    assert away.code == grpc.StatusCode.FAILED_PRECONDITION.value[0]
    assert parse_error_status(away).reason == "COURIER_OFFLINE"
    bad = await bo.refused(answer=pb.OfferAnswer(offer_id="", answer=7))
    assert "answer.offer_id" in bad.message
    assert "answer.answer" in bad.message
    unknown = await bo.refused(progress=pb.Progress(job_id="none", step=pb.PROGRESS_STEP_ARRIVED))
    assert unknown.code == grpc.StatusCode.NOT_FOUND.value[0]
    await bo.done(go_online=go_online(island))


async def test_every_message_of_a_stream_is_checked_and_the_stream_goes_on(connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.hello()
    for seconds in (2**62, 9_300_000_000_000, 0):
        shift = go_online(island)
        shift.shift_end.seconds = seconds
        refused = await bo.refused(go_online=shift)
        assert refused.code == grpc.StatusCode.INVALID_ARGUMENT.value[0]
        assert "go_online.shift_end" in refused.message
    far = go_online(island)
    far.shift_end.FromDatetime(START + timedelta(days=400))
    assert "online.shift_end: must be at most" in (await bo.refused(go_online=far)).message
    for reason in ("\x1b[2J", "a\u202eb", "\x00", "x" * 201):
        assert "go_offline.reason" in (await bo.refused(go_offline=pb.GoOffline(reason=reason))).message
    numbered = bo.number
    for number in (10**12 + 1, 2**63 - 1, 2**64 - 1):
        bo.number = number - 1
        assert "number: must be at most" in (await bo.refused(go_offline=pb.GoOffline())).message
    bo.number = numbered
    await bo.done(go_online=go_online(island))


@pytest.mark.parametrize(
    ("hello", "field"),
    [
        (pb.Hello(courier_id="bo\n"), "hello.courier_id"),
        (pb.Hello(courier_id="bo", resume_token="a\0b"), "hello.resume_token"),
        (pb.Hello(courier_id="bo", last_received=2**64 - 1), "hello.last_received"),
    ],
)
async def test_an_invalid_hello_ends_the_stream_with_the_name_of_the_field(couriers, hello, field) -> None:
    call = couriers.Connect(metadata=caller("courier", "bo"))
    await call.write(pb.ConnectRequest(hello=hello))
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await call.read()
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field in refused.value.details()


async def test_a_stream_begins_with_hello(couriers) -> None:
    call = couriers.Connect(metadata=caller("courier", "bo"))
    await call.write(pb.ConnectRequest(number=1, go_offline=pb.GoOffline()))
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await call.read()
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_a_new_stream_replaces_the_older_one_of_the_courier(jobs, connect, name, island) -> None:
    old = connect(f"{name}-bo")
    await old.online(island)
    new = connect(f"{name}-bo")
    new.token = old.token
    new.number = old.number
    await new.hello()
    with pytest.raises(grpc.aio.AioRpcError) as ended:
        await old.call.read()
    assert ended.value.code() is grpc.StatusCode.FAILED_PRECONDITION
    await jobs.PlaceJob(place_request(name, island))
    await new.accept((await new.offer()).offer_id)


async def test_a_stream_that_is_not_read_ends_instead_of_buffering(postgres) -> None:
    """Uses the blocking client: it can write without reading, and still gets the status."""
    enough = threading.Event()

    def shout() -> Iterator[pb.ConnectRequest]:
        yield pb.ConnectRequest(hello=pb.Hello(courier_id="bo"))
        number = 0
        while not enough.is_set():
            number += 1
            yield pb.ConnectRequest(number=number, answer=pb.OfferAnswer(offer_id="x" * 100, answer=7))

    async with serving(postgres, **NO_LIMITS) as server:
        # Without this option, the client itself buffers some megabytes.
        with grpc.insecure_channel(server.target, [("grpc.http2.bdp_probe", 0)]) as channel:
            call = rpc.CourierServiceStub(channel).Connect(shout(), timeout=60, metadata=server.wallet.courier("bo"))
            assert (await asyncio.to_thread(next, call)).HasField("welcome")
            # A client learns of the end only by reading, so ask the server, which has no other stream.
            while await metric_of(server, "gig_courier_streams"):
                pass
            enough.set()
            with pytest.raises(grpc.RpcError) as slow:
                await asyncio.to_thread(collections.deque, call, maxlen=0)
    assert slow.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert "resume token" in slow.value.details()


async def test_unary_calls_do_the_same_as_messages_of_the_stream(jobs, couriers, name, island) -> None:
    courier_id = f"{name}-bo"
    online = pb.GoOnlineRequest(request_id="on", courier_id=courier_id, online=go_online(island))
    assert (await couriers.GoOnline(online)).courier.state == pb.COURIER_STATE_FREE
    assert (await couriers.GoOnline(online)).courier.state == pb.COURIER_STATE_FREE

    batch = pb.LocationBatch(latitudes=[island[0]], longitudes=[island[1]])
    report = pb.ReportLocationsRequest(courier_id=courier_id, locations=batch)
    assert (await couriers.ReportLocations(report)).accepted == 1

    job = (await jobs.PlaceJob(place_request(name, island))).job
    watch = jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), timeout=20)
    while (await watch.read()).job.state != pb.JOB_STATE_OFFERED:
        pass
    watch.cancel()

    courier = pb.GetCourierRequest(courier_id=courier_id)
    offer = (await couriers.GetCourier(courier, metadata=caller("courier", courier_id))).offer
    answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
    taken = pb.AnswerOfferRequest(request_id="a", courier_id=courier_id, answer=answer)
    assert [held.job_id for held in (await couriers.AnswerOffer(taken)).jobs] == [job.job_id]

    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        progress = pb.Progress(job_id=job.job_id, step=f"PROGRESS_STEP_{step}")
        request = pb.ReportProgressRequest(request_id=step, courier_id=courier_id, progress=progress)
        first = await couriers.ReportProgress(request)
        assert (await couriers.ReportProgress(request)).job.state == first.job.state

    gone = await couriers.GoOffline(pb.GoOfflineRequest(request_id="off", courier_id=courier_id))
    assert gone.courier.state == pb.COURIER_STATE_OFFLINE
    assert gone.courier.jobs_completed == 1

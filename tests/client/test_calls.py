"""Calls of all clients: errors, repeated calls, tokens and streams that continue."""

import asyncio
import time

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass

from dispatcher.core.errors import Exhausted
from gig import client as clients
from gig.client import (
    AsyncOperatorClient,
    AsyncRiderClient,
    InvalidRequest,
    LimitReached,
    NotAllowed,
    NotAuthenticated,
    NotFound,
    RequestReused,
    Retries,
    RiderClient,
    Server,
    Unavailable,
    ride,
)
from gig.client.connection import PAGE_SIZE, get_method
from gig.client.errors import CallError, parse_error_status, parse_rpc_error
from gig.client.retries import Attempts
from gig.v1 import pb
from services.calls import errors
from services.calls.contract import METHODS
from tests.support.clients import HERE, THERE, absent_server
from tests.support.signing import WALLET


async def test_each_error_has_a_class_and_the_servers_details(market, rider) -> None:
    with pytest.raises(InvalidRequest) as invalid:
        await rider.quote(ride((99.0, 0.0), THERE))
    assert invalid.value.fields == {"spec.pickup.position.latitude": "must be from -90 to 90"}
    assert (invalid.value.reason, invalid.value.method) == ("INVALID_FIELD", "QuoteJob")
    with pytest.raises(NotFound):
        await rider.job("none")
    await rider.place(ride(HERE, THERE), request_id="one")
    with pytest.raises(RequestReused):
        await rider.place(ride(THERE, HERE), request_id="one")
    async with AsyncRiderClient(f"127.0.0.1:{market.port}", "ann", WALLET.token("client", "joe")) as other:
        with pytest.raises(NotAllowed):
            await other.place(ride(HERE, THERE))


async def test_a_token_from_a_file_may_end_with_a_line_break(market) -> None:
    target = f"127.0.0.1:{market.port}"
    token = WALLET.token("client", "ann")
    async with AsyncRiderClient(target, "ann", f"{token}\n") as ann:
        assert (await ann.place(ride(HERE, THERE))).client_id == "ann"
    async with AsyncRiderClient(target, "ann", f"{token}\n{token}") as ann:
        with pytest.raises(ValueError, match="the token must consist of printable ASCII characters") as refused:
            await ann.job("any")
    assert token not in str(refused.value)


async def test_a_call_without_an_answer_fails_within_its_limit(wire) -> None:
    async with AsyncRiderClient(absent_server(), "ann", "") as away:
        with pytest.raises(Unavailable, match="failed to connect"):
            await away.place(ride(HERE, THERE))
    wire.cut = True
    server = Server(wire.target, retries=Retries(limit_s=0.2))
    async with AsyncRiderClient(server, "ann", "token") as silent:
        with pytest.raises(Unavailable):
            await silent.place(ride(HERE, THERE))
        with pytest.raises(Unavailable):
            await anext(silent.watch("any"))


async def test_a_call_beyond_a_limit_waits_as_long_as_the_server_says() -> None:
    busy = parse_error_status(errors.to_status(Exhausted("TOO_MANY_CALLS", "wait", 0.05)))
    assert (type(busy), busy.reason, busy.retry_s) == (LimitReached, "TOO_MANY_CALLS", 0.05)
    began = time.monotonic()
    await Attempts(Retries()).wait_after(busy)
    assert time.monotonic() - began >= 0.05
    with pytest.raises(LimitReached):
        await Attempts(Retries(limit_s=0.01)).wait_after(busy)
    too_large = CallError(grpc.StatusCode.RESOURCE_EXHAUSTED, "the answer is too large")
    assert Retries().pause_s(too_large, 1) is None


@pytest.mark.parametrize("code", grpc.StatusCode)
def test_an_error_without_details_is_repeated_if_the_contract_calls_it_temporary(code: grpc.StatusCode) -> None:
    temporary = code.name in {"UNAVAILABLE", "CANCELLED", "DEADLINE_EXCEEDED", "ABORTED", "INTERNAL", "UNKNOWN"}

    error = parse_rpc_error(grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), "Stream removed"))

    assert isinstance(error, Unavailable) == temporary
    assert (Retries().pause_s(error, 1) is not None) == temporary


def test_an_internal_error_that_the_server_reports_is_not_repeated() -> None:
    status = errors.build_status(grpc.StatusCode.INTERNAL, "Internal error (incident 1).", [])
    details = grpc.aio.Metadata(("grpc-status-details-bin", status.SerializeToString()))

    error = parse_rpc_error(grpc.aio.AioRpcError(grpc.StatusCode.INTERNAL, grpc.aio.Metadata(), details))

    assert Retries().pause_s(error, 1) is None


async def test_a_refused_token_is_replaced_once(wire) -> None:
    tokens = iter(["expired", WALLET.token("operator", "olu"), "expired", "expired"])

    async def new_token() -> str:
        return next(tokens)

    async with AsyncOperatorClient(wire.target, "olu", new_token) as operator:
        assert (await operator.market()).jobs_placed == 0
    async with AsyncOperatorClient(wire.target, "olu", lambda: next(tokens)) as operator:
        with pytest.raises(NotAuthenticated):
            await operator.market()
    assert next(tokens, None) is None


async def test_a_token_is_asked_for_again_while_there_is_no_network(wire) -> None:
    answers = iter([ConnectionError("no network"), WALLET.token("operator", "olu")])

    def new_token() -> str:
        answer = next(answers)
        if isinstance(answer, Exception):
            raise answer
        return answer

    async with AsyncOperatorClient(wire.target, "olu", new_token) as operator:
        assert (await operator.market()).jobs_placed == 0


def test_the_ca_file_can_be_given_as_a_string() -> None:
    with pytest.raises(FileNotFoundError, match="missing-ca"):
        Server("localhost:443", tls="missing-ca.pem").open()


def test_an_address_with_a_scheme_is_explained() -> None:
    with pytest.raises(ValueError, match="write the address as host:port, and set tls=True for https"):
        Server("https://gig.example.com")


async def test_a_watched_job_continues_after_a_lost_connection_without_repetitions(rider, wire) -> None:
    job = await rider.place(ride(HERE, THERE))
    updates = rider.watch(job)
    assert (await anext(updates)).state == pb.JOB_STATE_QUEUED
    wire.drop()
    following = asyncio.create_task(anext(updates))
    await rider.cancel(job)
    assert (await following).state == pb.JOB_STATE_CANCELLED
    with pytest.raises(StopAsyncIteration):
        await anext(updates)


async def test_a_watched_job_continues_after_a_time_without_answers(wire) -> None:
    silent = asyncio.Event()

    def note(error: CallError) -> None:
        if error.code is grpc.StatusCode.DEADLINE_EXCEEDED:
            silent.set()

    server = Server(wire.target, retries=Retries(attempt_s=0.5, on_failure=note))
    async with AsyncRiderClient(server, "ann", WALLET.token("client", "ann")) as rider:
        job = await rider.place(ride(HERE, THERE))
        updates = rider.watch(job)
        await anext(updates)
        wire.cut = True
        wire.drop()
        following = asyncio.create_task(anext(updates))
        await silent.wait()
        wire.heal()
        await rider.cancel(job)
        assert (await following).state == pb.JOB_STATE_CANCELLED


async def test_a_rider_sees_the_availability_before_an_order(rider) -> None:
    assert (await rider.availability(HERE)).couriers == pb.COURIER_SUPPLY_NONE


async def test_lists_hold_all_pages(rider) -> None:
    placed = [await rider.place(ride(HERE, THERE)) for _ in range(PAGE_SIZE + 1)]
    assert [job.job_id async for job in rider.jobs()] == [job.job_id for job in reversed(placed)]
    assert [job async for job in rider.jobs(pb.JOB_STATE_COMPLETED)] == []


async def test_clients_without_an_event_loop_do_the_same(wire) -> None:
    def program() -> list[pb.JobState.ValueType]:
        with RiderClient(wire.target, "ann", WALLET.token("client", "ann")) as rider:
            job = rider.place(ride(HERE, THERE))
            states = []
            for update in rider.watch(job):
                states.append(update.state)
                if update.state == pb.JOB_STATE_QUEUED:
                    rider.cancel(job)
            return states

    assert await asyncio.to_thread(program) == [pb.JOB_STATE_QUEUED, pb.JOB_STATE_CANCELLED]


async def test_a_client_can_be_made_before_the_event_loop_starts(wire) -> None:
    def program() -> int:
        client = AsyncOperatorClient(wire.target, "olu", WALLET.token("operator", "olu"))

        async def main() -> int:
            async with client:
                return (await client.market()).jobs_placed

        return asyncio.run(main())

    assert await asyncio.to_thread(program) == 0


@pytest.mark.parametrize("name", ["RiderClient", "CourierClient", "OperatorClient"])
def test_a_blocking_client_has_each_method_of_its_client_for_asyncio(name: str) -> None:
    methods = {method for method in dir(getattr(clients, f"Async{name}")) if not method.startswith("_")}
    assert methods <= set(dir(getattr(clients, name)))


async def test_any_request_finds_its_method_and_stays_as_it_is(rider) -> None:
    request = pb.PlaceJobRequest(spec=ride(HERE, THERE))
    first, second = [(await rider.call(request)).job for _ in range(2)]
    assert (first.client_id, first.job_id != second.job_id) == ("ann", True)
    assert request == pb.PlaceJobRequest(spec=ride(HERE, THERE))
    with pytest.raises(TypeError, match="use stream"):
        await rider.call(pb.WatchJobRequest(job_id=first.job_id))
    with pytest.raises(TypeError, match="Job is not an RPC request message"):
        await rider.call(first)


def test_the_request_of_every_method_names_that_method() -> None:
    for method in METHODS.values():
        assert get_method(GetMessageClass(method.input_type)()) is method

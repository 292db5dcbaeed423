"""`gig bench ingest`: measure location update throughput against a baseline gRPC handler that only counts updates.

``pings_per_s`` is the number of location updates acknowledged per second at each batch size.
"""

import asyncio
import time
from typing import Annotated, Any

import grpc
import numpy as np
import typer

from gig.v1 import courier_service_pb2_grpc as rpc
from gig.v1 import pb
from load_tests.benchmarks.echo_server import COUNT, running_echo_server
from load_tests.benchmarks.harness import Benchmark, Peer, Result, missing_for_server, print_progress
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.processes.server import UNLIMITED, running_server

BATCH_SIZES = (1, 10, 100)
STREAMS = 8


async def run(
    seconds: Annotated[float, typer.Option(min=1, help="Seconds to measure per batch size and handler.")] = 6.0,
) -> Result:
    """Measure location update throughput from gRPC to the live index, against a handler that only counts updates."""
    batches = []
    async with (
        running_server(*UNLIMITED) as server,
        grpc.aio.insecure_channel(server.target) as channel,
        running_echo_server() as echo_channel,
    ):
        count = echo_channel.stream_stream(COUNT, pb.ConnectRequest.SerializeToString, pb.ConnectResponse.FromString)
        connect = rpc.CourierServiceStub(channel).Connect

        for size in BATCH_SIZES:
            bare_rates = []
            rates = []
            for turn in range(2):
                print_progress(f"Batches of {size}: plain handler, run {turn + 1} of 2")
                bare_rates.append(await _measure_rate(count, server.wallet, _count_stream, size, seconds / 2))
                print_progress(f"Batches of {size}: live index, run {turn + 1} of 2")
                rates.append(await _measure_rate(connect, server.wallet, _index_stream, size, seconds / 2))

            rate = float(np.mean(rates))
            bare_rate = float(np.mean(bare_rates))
            batches.append(
                {
                    "size": size,
                    "pings_per_s": round(rate),
                    "bare_pings_per_s": round(bare_rate),
                    "share_of_bare": round(rate / bare_rate, 3),
                }
            )

    return {"batches": batches, "streams": STREAMS}


async def _measure_rate(connect: Any, wallet: Wallet, stream: Any, size: int, seconds: float) -> float:
    """Return the combined throughput of all streams, in positions per second."""
    began = time.perf_counter()
    streams = []
    for index in range(STREAMS):
        courier_id = f"courier-{index}"
        call = connect(metadata=wallet.courier(courier_id))
        streams.append(stream(call, courier_id, size, began + seconds))

    counts = await asyncio.gather(*streams)
    return float(sum(counts) / (time.perf_counter() - began))


async def _count_stream(call: Any, _courier_id: str, size: int, until: float) -> int:
    """Stream positions to the baseline handler and return how many it counted."""
    await _send(call, size, until, 0)
    await call.done_writing()
    response = await call.read()
    return int(response.number)


async def _index_stream(call: Any, courier_id: str, size: int, until: float) -> int:
    """Stream positions to the server's live index and return how many were acknowledged."""
    await call.write(pb.ConnectRequest(hello=pb.Hello(courier_id=courier_id)))
    welcome = (await call.read()).welcome

    number = 0
    if welcome.courier.state in (pb.COURIER_STATE_UNSPECIFIED, pb.COURIER_STATE_OFFLINE):
        number = 1
        online = pb.GoOnline(
            profile=pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR),
            position=pb.Position(latitude=40.75, longitude=-73.98),
        )
        await call.write(pb.ConnectRequest(number=1, go_online=online))

    ack_reader = asyncio.create_task(_read_acks(call))
    last_number = await _send(call, size, until, number)
    await call.done_writing()
    acknowledged, refusals = await ack_reader

    if acknowledged < last_number or refusals:
        raise RuntimeError(f"{last_number - acknowledged} batches were not acknowledged, {refusals} were rejected")
    return (last_number - number) * size


async def _read_acks(call: Any) -> tuple[int, int]:
    """Read the stream to its end. Return the highest acknowledged message number and the number of rejections."""
    acknowledged = 0
    refusals = 0
    while (response := await call.read()) is not grpc.aio.EOF:
        acknowledged = max(acknowledged, response.ack.number)
        if response.HasField("refusal"):
            refusals += 1
    return acknowledged, refusals


async def _send(call: Any, size: int, until: float, number: int) -> int:
    """Send batches of ``size`` positions until the deadline ``until``, and return the last message number."""
    # The track heads north-east from (40.75, -73.98), where the courier went online.
    track = 40.75 + 0.0001 * np.arange(size)
    batch = pb.LocationBatch(latitudes=track, longitudes=track - 114.73, offsets_ms=range(size))
    request = pb.ConnectRequest(locations=batch)

    while time.perf_counter() < until:
        number += 1
        request.number = number
        await call.write(request)
    return number


def _list_peers(result: Result) -> list[Peer]:
    single = result["batches"][0]
    return [Peer("grpcio, counting", "single positions a second", single["pings_per_s"], single["bare_pings_per_s"])]


BENCHMARK = Benchmark(run=run, short="--seconds 1", peers=_list_peers, missing=missing_for_server)

"""A bare grpc.aio server that runs in a separate process and provides a transport-only baseline."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import grpc

from gig.v1 import pb

ECHO = "/bare.Bare/Echo"
COUNT = "/bare.Bare/Count"
# Grace period for open streams at shutdown, in wall-clock seconds.
GRACE_S = 5.0


async def serve() -> None:
    """Print the port number, then serve requests until standard input closes."""

    async def echo(request: pb.PlaceJobRequest, _context: grpc.aio.ServicerContext) -> pb.PlaceJobRequest:
        return request

    async def count(_requests: object, context: grpc.aio.ServicerContext) -> None:
        """Read the whole stream, then respond with the number of positions received."""
        positions = 0
        while (request := await context.read()) is not grpc.aio.EOF:
            positions += len(request.locations.latitudes)
        await context.write(pb.ConnectResponse(number=positions))

    handlers: dict[str, grpc.RpcMethodHandler[Any, Any]] = {
        "Echo": grpc.unary_unary_rpc_method_handler(
            echo, pb.PlaceJobRequest.FromString, pb.PlaceJobRequest.SerializeToString
        ),
        "Count": grpc.stream_stream_rpc_method_handler(
            count, pb.ConnectRequest.FromString, pb.ConnectResponse.SerializeToString
        ),
    }

    server = grpc.aio.server()
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("bare.Bare", handlers),))
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()

    print(port, flush=True)
    await asyncio.to_thread(sys.stdin.read)
    await server.stop(GRACE_S)


@asynccontextmanager
async def running_echo_server() -> AsyncIterator[grpc.aio.Channel]:
    """Start the echo server in a subprocess and yield a channel to it. The server does not check tokens."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "load_tests.benchmarks.echo_server",
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
    )
    assert process.stdout is not None
    assert process.stdin is not None

    try:
        port = int(await process.stdout.readline())
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
            yield channel
    finally:
        process.stdin.close()
        await process.wait()


if __name__ == "__main__":
    asyncio.run(serve())

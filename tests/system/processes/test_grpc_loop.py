"""A process takes many gRPC messages in each turn of its event loop."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]

# gRPC binds its poller to the first event loop, so this needs a process of its own.
PROGRAM = """
import asyncio, time, grpc
from services.runtime.grpc_loop import GrpcLoop, start_accepting

async def echo(requests, _context):
    async for request in requests:
        yield request

async def ping(call):
    await call.write(b"x")
    await call.read()

async def main():
    server = grpc.aio.server()
    methods = {"b": grpc.stream_stream_rpc_method_handler(echo)}
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("a", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    await start_accepting(server)
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        calls = [channel.stream_stream("/a/b")() for _ in range(300)]
        for _ in range(2):
            pings, turns = asyncio.gather(*map(ping, calls)), 0
            while not pings.done():
                time.sleep(0.005)
                await asyncio.sleep(0)
                turns += 1
            print(turns)
    await server.stop(0)

asyncio.run(main(), loop_factory=GrpcLoop)
"""


def test_300_calls_take_about_a_turn_each_and_their_round_trips_far_fewer() -> None:
    """With asyncio's own loop, accepting them takes about 1,800 turns, and their 1,200 operations about 1,000."""
    accepting, pinging = map(int, subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=ROOT).split())
    assert accepting < 900
    assert pinging < 300

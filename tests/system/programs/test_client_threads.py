"""Threads that first use a synchronous client at the same moment share one event loop."""

import subprocess
import sys

# Creating a loop waits for a second thread to do the same, which must not happen.
PROGRAM = """
import asyncio, threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from gig.client.blocking import wait_for

create_loop = asyncio.new_event_loop
barrier = threading.Barrier(2, timeout=0.5)

def create_together():
    with suppress(threading.BrokenBarrierError):
        barrier.wait()
    return create_loop()

async def get_loop():
    return asyncio.get_running_loop()

asyncio.new_event_loop = create_together
with ThreadPoolExecutor(2) as pool:
    print(len(set(pool.map(wait_for, [get_loop, get_loop]))))
"""


def test_threads_that_start_together_share_one_loop() -> None:
    assert subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True).stdout == "1\n"

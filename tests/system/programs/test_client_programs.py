"""Programs without an event loop: they end when they are done, and a fork is explained."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from functools import partial

import pytest

from dispatcher import policy
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

LIMIT_S = 60

BEGINNING = """
import os, sys
from gig.client import RiderClient, ride
rider = RiderClient(*sys.argv[1:])
job = rider.place(ride((40.75, -73.98), (40.76, -73.97)))
"""
# The iterator and the client are still open at the end.
WATCHES = """
updates = rider.watch(job)
print(next(updates).job_id == job.job_id)
"""
FORKS = """
import warnings
warnings.filterwarnings("ignore", "This process .* is multi-threaded")
if child := os.fork():
    os.waitpid(child, 0)
else:
    try:
        rider.job(job)
    except RuntimeError as error:
        print(error, flush=True)
    os._exit(0)
"""


@pytest.fixture(scope="module")
async def market(pool, postgres, tmp_path_factory) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("nyc-tlc")) as served:
        yield served


async def output_of(program: str, market: HandMarket) -> str:
    """Run a program with a client of ann, and return its output. It must not print errors."""
    command = [
        sys.executable,
        "-c",
        BEGINNING + program,
        f"127.0.0.1:{market.port}",
        "ann",
        WALLET.token("client", "ann"),
    ]
    run = partial(subprocess.run, capture_output=True, text=True, timeout=LIMIT_S)
    done = await asyncio.to_thread(run, command)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


async def test_a_program_ends_although_it_watches_a_job(market) -> None:
    assert await output_of(WATCHES, market) == "True\n"


async def test_a_call_after_a_fork_is_explained(market) -> None:
    assert "use multiprocessing's 'spawn' start method" in await output_of(FORKS, market)

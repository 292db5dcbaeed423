"""The demonstration that these tests share. It keeps a processor busy, so it ends with this package."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import numpy as np
import pytest

from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.demo.demonstration import Demonstration, DemoSettings
from tests.system.pages.conftest import DemoServer, serving

COURIERS = 16
JOBS_PER_MINUTE = 1.0


@pytest.fixture(scope="package")
async def demo() -> AsyncIterator[DemoServer]:
    """Return a server with a demonstration that runs until the last test ends."""
    city = GeneratedCity(np.random.default_rng(3))
    stop = asyncio.Event()
    async with serving(city) as demo:
        plan = DemoSettings(seconds=3600.0, couriers=COURIERS, jobs_per_minute=JOBS_PER_MINUTE, seed=3)
        demonstration = Demonstration(demo.process.target, demo.process.wallet, city, plan, lambda *_: None)
        playing = asyncio.create_task(demonstration.run(stop))
        yield demo
        stop.set()
        await playing

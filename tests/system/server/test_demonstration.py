"""The last frame, the summary and the jobs of a demonstration show the same moment."""

from __future__ import annotations

import asyncio
from collections import Counter

import numpy as np

from dispatcher.market import Market, queries
from gig.v1 import job_pb2 as job_pb
from gig.v1 import oversight_service_pb2 as oversight_pb
from load_tests.load.demo.demonstration import Demonstration, DemoSettings
from load_tests.research.cities.city import GeneratedCity
from services.cli.stored_log import stored_log
from services.runtime.settings import resolve

ENDED = ("completed", "cancelled", "expired", "failed")


async def test_the_summary_counts_the_jobs_of_the_last_frame(server) -> None:
    frames: list[oversight_pb.MarketView] = []
    city = GeneratedCity(np.random.default_rng(11))
    plan = DemoSettings(5.0, 25, 20.0, 11)
    account = await Demonstration(
        server.target, server.wallet, city, plan, lambda market, _share: frames.append(market)
    ).run(asyncio.Event())
    assert frames[-1] == account.market
    assert sum(account.states.values()) == account.market.jobs_placed == len(account.acks.placed) > 10
    where = resolve({"data_dir": server.data_dir, "market": account.market.market_id})
    async with stored_log(where) as store:
        events = [event async for event in store.read(0) if event.sequence <= account.market.sequence]
    jobs = queries.jobs(Market.replay(events))
    names = (job_pb.JobState.Name(jobs[one].state) for one in account.acks.placed)
    then = Counter(name.removeprefix("JOB_STATE_").lower() for name in names)
    assert {state: account.states.get(state, 0) for state in ENDED} == {state: then[state] for state in ENDED}

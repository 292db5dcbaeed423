"""The last frame, the summary and the jobs of a demonstration show the same moment."""

import asyncio
from collections import Counter

import numpy as np
import pytest

from dispatcher.core.times import SECOND, set_time
from dispatcher.market import Market, queries
from gig.v1 import pb
from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.demo.demonstration import Demonstration, DemoSettings
from load_tests.load_generator.people.audit import find_state_at
from services.cli.stored_log import open_stored_log
from services.runtime.settings import resolve

ENDED = ("completed", "cancelled", "expired", "failed")


async def test_the_summary_counts_the_jobs_of_the_last_frame(server) -> None:
    frames: list[pb.MarketView] = []
    city = GeneratedCity(np.random.default_rng(11))
    plan = DemoSettings(seconds=5.0, couriers=25, jobs_per_minute=20.0, seed=11)
    account = await Demonstration(
        server.target, server.wallet, city, plan, lambda market, _share: frames.append(market)
    ).run(asyncio.Event())
    assert frames[-1] == account.market
    assert sum(account.states.values()) == account.placed == len(account.acks.placed) > 10
    where = resolve({"data_dir": server.data_dir, "market": account.market.market_id})
    async with open_stored_log(where) as store:
        events = [event async for event in store.read(0) if event.sequence <= account.market.sequence]
    jobs = queries.jobs(Market.replay(events))
    names = (pb.JobState.Name(jobs[one].state) for one in account.acks.placed)
    then = Counter(name.removeprefix("JOB_STATE_").lower() for name in names)
    assert {state: account.states.get(state, 0) for state in ENDED} == {state: then[state] for state in ENDED}


STATES = ("queued", "assigned", "at_pickup", "picked_up", "completed")


@pytest.mark.parametrize("passed", range(len(STATES)))
def test_a_job_counts_with_its_state_at_the_last_frame(passed: int) -> None:
    job = pb.Job(state=pb.JOB_STATE_COMPLETED, sequence=20)
    pickup = job.stops.add()
    for second, moment in enumerate((job.assign_time, pickup.arrive_time, pickup.end_time, job.end_time), start=1):
        set_time(moment, second * SECOND)
    view = pb.MarketView(sequence=10)
    set_time(view.time, passed * SECOND)
    assert find_state_at(job, view) == STATES[passed]


def test_a_job_without_later_changes_counts_with_its_present_state() -> None:
    job = pb.Job(state=pb.JOB_STATE_OFFERED, sequence=10)
    assert find_state_at(job, pb.MarketView(sequence=10)) == "offered"

"""`gig bench decide`: the processor time that a market alone needs for a new job, without calls or storage."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np

from dispatcher import commands
from dispatcher import policy as policies
from dispatcher.market import Market
from geo.travel import one_great_circle_m
from gig.v1 import job_pb2, policy_pb2, types_pb2
from load_tests.simulation.busy_market import SECRET, START_US

# The south-west and north-east corners of the area of all trips, in degrees: a part of Manhattan.
CORNERS = (40.70, -74.02), (40.80, -73.93)
CLIENTS = 1_000
BETWEEN_JOBS_US = 1_001


def bench_decide(jobs: int, runs: int, policy_name: str, progress: Callable[[str], None]) -> dict[str, Any]:
    """Return ``place_us``: the processor time to decide and apply one PlaceJob command, in the fastest run.

    Each run places the same jobs in a new market. ``log_sha256``: the hash of their events, to compare two versions.
    """
    policy, placing = policies.load(policy_name), list(_commands(jobs))
    runs_us = []
    for run in range(runs):
        progress(f"Placing {jobs:,} jobs, run {run + 1} of {runs}")
        runs_us.append(round(_seconds(_opened(policy), placing) / jobs * 1e6, 1))
    return {
        "policy": policy.name,
        "jobs": jobs,
        "place_us": min(runs_us),
        "runs_us": runs_us,
        "log_sha256": _sha256(_opened(policy), placing),
    }


def _commands(count: int) -> Iterator[tuple[commands.PlaceJob, int]]:
    """Yield rides between random places with their market times. Each has the identity of a call, as in a server."""
    for number, ends in enumerate(np.random.default_rng(7).uniform(*CORNERS, (count, 2, 2)).tolist()):
        pickup, dropoff = (types_pb2.Place(position={"latitude": north, "longitude": east}) for north, east in ends)
        spec = job_pb2.JobSpec(kind=types_pb2.JOB_KIND_RIDE, pickup=pickup, dropoff=dropoff)
        client_id = f"client-{number % CLIENTS}"
        request = commands.Request("client", client_id, "JobService/PlaceJob", (f"request-{number}",), number)
        command = commands.PlaceJob(request=request, job_id=f"job-{number}", client_id=client_id, spec=spec)
        yield command, START_US + number * BETWEEN_JOBS_US


def _opened(policy: policy_pb2.Policy) -> Market:
    market = Market.new()
    market.apply(market.opening("decide", policy, START_US, secret=SECRET))
    return market


def _seconds(market: Market, placing: Sequence[tuple[commands.PlaceJob, int]]) -> float:
    one_great_circle_m.cache_clear()  # all runs have the same trips, but a real market does not repeat them
    began = time.thread_time()
    for command, now_us in placing:
        market.apply(market.decide(command, now_us))
    return time.thread_time() - began


def _sha256(market: Market, placing: Sequence[tuple[commands.PlaceJob, int]]) -> str:
    log = hashlib.sha256()
    for command, now_us in placing:
        events = market.decide(command, now_us)
        market.apply(events)
        for event in events:
            log.update(event.SerializeToString(deterministic=True))
    return log.hexdigest()

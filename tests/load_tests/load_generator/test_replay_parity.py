"""A replay and a load test make the same orders and choices. The server's time stands still, so no speed matters."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from dispatcher import policy as policies
from dispatcher.core.times import SECOND, timestamp_us
from gig.v1 import pb
from load_tests.cities.city import Leg
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.playback.runner import Latencies, LoadPlan, TraceCity, build_shifts, prepare_run
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import Scenario
from load_tests.traces.reading import Trace, read_trace
from load_tests.traces.schema import STOPS, build_table_from_rows
from tests.support.days import replayed
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

JOBS = 12
NOON_US = 1_777_896_000 * SECOND  # on 2026-05-04
# Market seconds for each second of the trace.
PACE = 0.5
SERVED = """
[couriers]
acceptance = { model = "logit", intercept = 0.0, pay_per_hour = 0.01 }
answer = { median_s = 4.0, sigma = 0.3 }
traits = { poor_share = 0.5, group_b_share = 0.5 }
ratings = { share = 1.0, stars = [0.2, 0.2, 0.2, 0.2, 0.2] }
[clients]
boarding = { median_s = 45.0, sigma = 0.5 }
ratings = { share = 1.0, stars_per_minute = 1.0, harsh_share = 0.5, biased_share = 0.5, tags.traffic = 0.5 }
tips.share = 0.6
"""
UNSERVED = """
[clients]
demand.elasticity = -1.0
patience = { scale_s = 100.0, shape = 2.0 }
"""


class StillClock(MarketClock):
    """A clock that notes each wait of up to 10 min, and ends it at once. Longer waits never end."""

    def __init__(self, view) -> None:
        super().__init__(view)
        self.speed = 1e6  # The pause between two positions is then a long wait.
        self.waits_s: list[float] = []

    def seconds(self) -> float:
        return 0.0

    async def sleep_until(self, seconds: float) -> None:
        if seconds > 600:
            await asyncio.Event().wait()
        self.waits_s.append(seconds)


class InstantCity(TraceCity):
    def leg(self, *_trip: object) -> Leg:
        return Leg(0.0, 0.0)


def build_islands(folder: Path, is_served: bool) -> Trace:
    """Return requests that lie far apart: each with a courier of its own, or else with time windows."""
    windows = "," if is_served else "2026-05-04T12:02:00Z,2026-05-04T14:00:00Z"
    requests = [
        "request_id,client_id,request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude,"
        "kind,persons,goods,pickup_after,dropoff_before"
    ]
    shifts = ["courier_id,online_time,offline_time,latitude,longitude"]
    stops = []
    for row in range(JOBS):
        latitude = 50 + row / 4
        content = ("ride,3,", "delivery,0,express", "delivery,0,")[row % 3]
        requests.append(f"j{row},p{row},2026-05-04T12:00:00Z,{latitude},8,{latitude},8.02,{content},{windows}")
        shifts.append(f"c{row},2026-05-04T12:00:00Z,2026-05-04T12:30:00Z,{latitude},{8 if is_served else 9}")
        if row % 2:
            stops.append((f"j{row}", latitude, 8.01, None if is_served else NOON_US + 300 * SECOND, None, 20.0, 0, 2))

    (folder / "day.csv").write_text("\n".join(requests), "utf-8")
    (folder / "day.shifts.csv").write_text("\n".join(shifts), "utf-8")
    return replace(read_trace(folder / "day.csv"), stops=build_table_from_rows(STOPS, stops))


def list_choices(events: list[pb.Event], pace: float) -> Iterator[tuple]:
    """Yield what people did, without the market's ids. Times are in the trace's microseconds since the order."""
    clients = {}
    for event in events:
        kind = event.WhichOneof("body")
        body = getattr(event, kind)
        if kind == "job_placed":
            job = body.job
            clients[job.job_id] = job.client_id
            yield kind, job.client_id, job.kind, job.goods
            for stop in job.stops:
                window = [timestamp_us(moment) for moment in (stop.after, stop.before)]
                offsets = [at_us and (at_us - timestamp_us(job.place_time)) / pace for at_us in window]
                yield "stop", job.client_id, str((stop.place, stop.loaded, stop.unloaded, stop.service_time)), *offsets
        elif kind == "offer_answered":
            yield kind, body.courier_id.partition(".")[0], body.outcome
        elif kind in ("job_cancelled", "job_completed"):
            yield kind, clients[body.job_id]
        elif kind == "job_rated":
            yield kind, clients[body.rating.job_id], body.rating.rater, body.rating.stars, *body.rating.tags
        elif kind == "tip_added":
            yield kind, body.job.client_id, body.job.money.tip_minor_units


def list_waits_s(events: list[pb.Event]) -> Iterator[float]:
    """Yield how long people of a replay took to answer, to board, and to give up."""
    made_us = {}
    for event in events:
        now_us = timestamp_us(event.time)
        if event.HasField("offer_made"):
            made_us[event.offer_made.offer.offer_id] = now_us
        elif event.HasField("offer_answered"):
            yield (now_us - made_us[event.offer_answered.offer_id]) / SECOND
        elif event.HasField("tip_added"):
            pickup = event.tip_added.job.stops[0]
            yield (timestamp_us(pickup.end_time) - timestamp_us(pickup.arrive_time)) / SECOND
        elif event.HasField("job_cancelled"):
            yield (now_us - NOON_US) / SECOND


async def play(market: HandMarket, scenario: Scenario) -> list[float]:
    """Play a day over gRPC until nobody has anything left to do. Return the market seconds that people waited."""
    day = scenario.day
    load = LoadScenario(f"127.0.0.1:{market.port}", WALLET, JOBS)
    load.clock = clock = StillClock(await load.connect())
    plan = LoadPlan(
        target="",
        wallet=WALLET,
        day=day,
        behaviour=scenario.behaviour,
        seed=scenario.seed,
        speed=clock.speed / PACE,
        position_every_s=1,
    )

    completed = []
    run = prepare_run(plan, load, Latencies())
    run.city = InstantCity(day.travel)
    run.on_completed = lambda job, _courier_id: completed.append(job)

    async def count(kind: str) -> int:
        return sum(event.HasField(kind) for event in await market.log())

    load.begin(
        run, [replace(shift, closes_s=None) for shift in build_shifts(day, run)], map(day.build_request, range(JOBS))
    )
    try:
        await load.until_placed(None)
        while await count("courier_online") < JOBS or load.list_waiting():
            pass

        await market.round()
        await market.pass_(0)
        while await count("offer_made") > len(completed) + sum(
            line.get("accepted") is False for line in run.acks.lines()
        ):
            pass
        await load.stop_placing()
    finally:
        await load.close()

    return clock.waits_s


@pytest.mark.parametrize("people", [SERVED, UNSERVED], ids=["served", "unserved"])
async def test_apps_make_the_orders_and_choices_of_a_replay(pool, postgres, tmp_path: Path, people: str) -> None:
    policy = policies.load("plain")
    policy.ClearField("surge")
    policy.jobs.max_wait.seconds = 600
    trace = build_islands(tmp_path, people == SERVED)
    events, _, replay = replayed(trace, policy, settings.parse(f'name = "x"\nretry_unmatched_s = 600{people}', "test"))

    expected = set(list_choices(events, 1.0))
    kinds = Counter(choice[0] for choice in expected)
    if people == SERVED:
        assert 0 < kinds["tip_added"] < kinds["job_completed"] == kinds["job_rated"] / 2 < JOBS
    else:
        assert 0 < kinds["job_cancelled"] == kinds["job_placed"] < JOBS

    async with hand_market(pool, postgres, tmp_path, replay.policy) as market:
        waits_s = await play(market, replay.scenario)
        assert set(list_choices(await market.log(), PACE)) == expected

    for wait_s in list_waits_s(events):
        assert pytest.approx(wait_s * PACE, abs=1e-5) in waits_s

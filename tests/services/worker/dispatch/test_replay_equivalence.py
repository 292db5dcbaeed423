"""An offline scheduler with the inputs of a live market makes the same events."""

import asyncio
from collections import Counter
from dataclasses import replace

import grpc
import numpy as np

from dispatcher import policy
from dispatcher.market import queries
from gig.v1 import pb
from services.worker.dispatch import ticks
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import spec
from tests.support.recorder import events_offline, record
from tests.support.signing import caller
from tests.support.stream import CourierClient
from tests.support.zones import collection, square

WEST = -74.0
SOUTH = 40.70
WIDE = 0.06
ZONES = collection(
    square(WEST, SOUTH, WIDE, name="city", rule="service_area"),
    square(WEST, SOUTH, WIDE / 3, name="station", rule="queue"),
    square(WEST + WIDE / 2, SOUTH + WIDE / 2, WIDE / 6, name="park", rule="no_pickup"),
)
COURIERS = 24
JOBS_A_CYCLE = 8
# Couriers whose phones die after a third of the day, and couriers in the queue zone.
SILENT = 4
QUEUEING = 6


def eventful_policy() -> pb.Policy:
    """Return the city policy with short times, so that much happens within minutes."""
    chosen = policy.load("city")
    chosen.ClearField("notice_period")
    chosen.couriers.silence_limit.FromSeconds(60)
    chosen.surge.tick.FromSeconds(20)
    chosen.jobs.max_wait.FromSeconds(120)
    chosen.offers.time_to_answer.FromSeconds(15)
    return chosen


class Day:
    """Play a few busy minutes. Calls go over gRPC, one person after the other."""

    def __init__(self, market: HandMarket, seed: int) -> None:
        self._market = market
        self._rng = np.random.default_rng(seed)
        self._couriers = [CourierClient(market.couriers, f"courier-{number}") for number in range(COURIERS)]
        self._placed = 0
        self.codes: Counter[str] = Counter()

    async def run(self, cycles: int, cycle_s: float) -> None:
        operator = caller("operator", "olu")
        zones = pb.SetZonesRequest(request_id="zones", operator_id="olu", geojson=ZONES)
        await self._market.oversight.SetZones(zones, metadata=operator)
        for courier in self._couriers:
            await courier.online(self._spot(self._number(courier) < QUEUEING))
        for cycle in range(cycles):
            if cycle == cycles // 3:
                for courier in self._couriers[-SILENT:]:
                    courier.cut()
                del self._couriers[-SILENT:]
            await self._place_and_cancel()
            await self._market.round()
            await self._answer()
            for courier in self._couriers:
                await self._work(courier)
            await asyncio.gather(*map(self._move, self._couriers))
            await self._market.pass_(cycle_s)
        for courier in self._couriers:
            courier.cut()

    def _number(self, courier: CourierClient) -> int:
        return int(courier.courier_id.rpartition("-")[2])

    def _spot(self, queueing: bool) -> tuple[float, float]:
        width = WIDE / 3 if queueing else WIDE
        south = SOUTH + self._rng.random() * width
        west = WEST + self._rng.random() * width
        return float(south), float(west)

    async def _place_and_cancel(self) -> None:
        for _ in range(JOBS_A_CYCLE):
            self._placed += 1
            client = f"client-{self._placed % 30}"
            wanted = spec(self._spot(bool(self._rng.random() < 0.3)), self._spot(queueing=False))
            request = pb.PlaceJobRequest(request_id=f"place-{self._placed}", client_id=client, spec=wanted)
            try:
                placed = await self._market.jobs.PlaceJob(request, metadata=caller("client", client))
            except grpc.aio.AioRpcError as refusal:
                self.codes[refusal.code().name] += 1
                continue
            if self._rng.random() < 0.1:
                cancel = pb.CancelJobRequest(
                    request_id=f"cancel-{self._placed}", client_id=client, job_id=placed.job.job_id
                )
                await self._market.jobs.CancelJob(cancel, metadata=caller("client", client))
                self.codes["cancelled"] += 1

    async def _answer(self) -> None:
        """Accept most offers, decline some, and leave some unanswered."""
        known = {courier.courier_id: courier for courier in self._couriers}
        for offer in list(queries.offers(self._market.host.market).values()):
            courier = known.get(offer.courier_id)
            chance = self._rng.random()
            if courier is None or chance > 0.9:
                continue
            answer = pb.ANSWER_ACCEPT if chance < 0.75 else pb.ANSWER_DECLINE
            await courier.done(answer=pb.OfferAnswer(offer_id=offer.offer_id, answer=answer))

    async def _work(self, courier: CourierClient) -> None:
        """Report the next step of the first job."""
        market = self._market.host.market
        jobs = [queries.job(market, job_id) for job_id in queries.courier(market, courier.courier_id).job_ids]
        steps = {
            pb.JOB_STATE_ASSIGNED: "ARRIVED",
            pb.JOB_STATE_AT_PICKUP: "PICKED_UP",
            pb.JOB_STATE_PICKED_UP: "COMPLETED",
        }
        if jobs and jobs[0].state in steps:
            await courier.report(jobs[0].job_id, steps[jobs[0].state])

    async def _move(self, courier: CourierClient) -> None:
        latitude, longitude = self._spot(self._number(courier) < QUEUEING)
        await courier.done(locations=pb.LocationBatch(latitudes=[latitude], longitudes=[longitude]))


async def test_a_live_run_and_its_replay_make_the_same_events_byte_for_byte(
    pool, postgres, tmp_path_factory, size, monkeypatch
) -> None:
    # A tick that runs out of CPU time leaves some couriers to the next one, which is not among the recorded inputs.
    monkeypatch.setattr(ticks, "TICK_LIMIT_S", float("inf"))
    folder = tmp_path_factory.mktemp("keys")
    async with hand_market(pool, postgres, folder, eventful_policy()) as market:
        opening = await market.log()
        kept = record(market.host, opening, market.clock.now())
        day = Day(market, seed=7)
        await day.run(cycles=size(12, 40), cycle_s=size(20.0, 8.0))
        live = (await market.log())[len(opening) :]
        kept = replace(kept, positions=kept.positions.copy())  # stopping reads the phones too

    offline = await asyncio.to_thread(events_offline, kept)
    assert [one.WhichOneof("body") for one in offline] == [one.WhichOneof("body") for one in live]
    assert [one.SerializeToString(deterministic=True) for one in offline] == [
        one.SerializeToString(deterministic=True) for one in live
    ]
    assert not kept.positions

    made = Counter(one.WhichOneof("body") for one in live)
    needed = {
        "job_placed",
        "job_cancelled",
        "offer_made",
        "offer_answered",
        "job_completed",
        "round_settled",
        "surge_updated",
        "courier_offline",
        "queue_joined",
        "queue_left",
        "zones_set",
        "job_expired",
    }
    assert needed <= made.keys(), made
    assert made["job_placed"] > size(60, 200)

"""Send valid and invalid messages for every method to a server that is busy and is restarted."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import dataclass
from typing import Any

import grpc
import numpy as np
from google.protobuf.descriptor import ServiceDescriptor

from dispatcher.log.ack_log import Ack
from dispatcher.log.verification import verify_log
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as rpc
from load_tests.clients.background import city
from load_tests.clients.background.stops import add_stops
from load_tests.clients.background.traffic import BackgroundTraffic
from load_tests.clients.live.channel import RECONNECT
from load_tests.clients.live.requests import place_request
from load_tests.clients.server.process import ServerFailed, ServerProcess
from load_tests.clients.server.running import UNLIMITED, free_port, running_server
from load_tests.fuzz.callers import LIMIT_S, Caller
from load_tests.fuzz.context import FuzzContext
from load_tests.fuzz.findings import Findings
from load_tests.fuzz.known_state import PEOPLE, KnownState
from load_tests.fuzz.restarts import ServerRestarts
from load_tests.fuzz.restoring_operator import RestoringOperator
from load_tests.fuzz.valid_requests import SKILL, ValidRequests, fuzzed_policy
from services.calls.caller import CLIENT
from services.calls.contract import SERVICES, path_of
from services.cli.stored_log import stored_log
from services.runtime.settings import resolve

CALLERS = 24
# At least this share of each service's messages must be accepted.
LEAST_ACCEPTED = 0.2
# Jobs of a client whom no message names; none of them may be lost.
KEPT = 50
# Background couriers, and background jobs per second.
COURIERS, JOBS_PER_SECOND = 12, 2.0
# Jobs per second of the fuzzer's clients, and the number of later jobs before one of them is looked up.
JOBS_FOR_FUZZED, LOOKED_AT_AFTER = 8.0, 16
# For each of these jobs, up to this many jobs whose state was out of date are looked up again.
LOOKED_AT_AGAIN = 4
# Share of these jobs that have stops between pickup and drop-off.
STOPS_SHARE = 0.5
# Share of the jobs for the fuzzer's couriers that are scheduled, and the seconds until their pickup: they are offered
# ahead of time at once.
SCHEDULED_SHARE, SCHEDULED_IN_S = 0.3, 1200
# Background jobs that must be served after a restart, and the time limit in seconds.
SERVED_AFTER, SERVED_LIMIT_S = 3, 30.0
# Market seconds per wall-clock second.
CLOCK_SPEED = 20.0
# Latest acknowledged jobs that are looked up after a restart.
LOOKED_UP = 50
SETTLE_S = 0.1
# Few jobs are ever in a state that allows these calls. All others are made more often, by this factor and one.
RARELY_POSSIBLE = frozenset(
    {
        "JobService/ChangeJob",
        "CourierService/AnswerChange",
        "CourierService/ConfirmReservation",
        "CourierService/GiveBackReservation",
    }
)
MORE_OFTEN = 4
# Limit of lines about unexpected errors from the server's output.
INCIDENTS = 20


@dataclass(frozen=True, slots=True)
class Plan:
    """The size of a fuzz run. ``messages``: for each service. ``restarts``: of the server, during the whole run."""

    messages: int
    seed: int = 1
    restarts: int = 24
    services: tuple[str, ...] = tuple(descriptor.name for descriptor in SERVICES.values())


async def fuzz_services(plan: Plan, progress: Callable[[str], None]) -> dict[str, Any]:
    """Run the plan against a new server.

    ``unclear``: the first faults of the server, such as forbidden answers, exits, failed restarts, jobs that were not
    served and acknowledged jobs that were lost. ``log_faults``: errors in the log after the run.
    """
    flags = (*UNLIMITED, "--streams-per-caller", "10000", "--clock-speed", f"{CLOCK_SPEED:g}")
    # The port stays the same, so that callers can reconnect.
    port = ("--grpc-address", f"127.0.0.1:{free_port()}")
    async with running_server(*flags, *port) as server:
        return await _Run(server, plan, progress).run()


def problems_of(result: dict[str, Any]) -> list[str]:
    """Return a sentence for each problem; an empty list for a good run."""
    problems = []
    if result["faults"]:
        problems.append(f"{result['faults']} faults of the server; see unclear for the first ones")
    if result["log_faults"]:
        problems.append(f"{len(result['log_faults'])} errors in the log")
    for service, share in result["accepted_share"].items():
        if share < LEAST_ACCEPTED:
            problems.append(
                f"{service}: only {share:.0%} of the messages were accepted, so the run does not test enough"
            )
    return problems


class _Run:
    def __init__(self, server: ServerProcess, plan: Plan, progress: Callable[[str], None]) -> None:
        self._server, self._plan, self._progress = server, plan, progress
        self._findings = Findings()
        self._restarts = ServerRestarts(server, self._findings.fault)
        self._channel = grpc.aio.insecure_channel(server.target, RECONNECT)
        self._context = FuzzContext(self._channel, server.wallet, KnownState(), self._restarts, self._findings)
        self._traffic = BackgroundTraffic(server, COURIERS, plan.seed)
        self._base = fuzzed_policy()
        # Market time of the last job that was placed for the fuzzer's clients, in seconds.
        self._placed_s = 0
        self._operator = RestoringOperator(
            self._channel, server.wallet, self._base, np.random.default_rng([plan.seed, 1])
        )
        self._began_ns, self._began_s = time.time_ns(), time.monotonic()

    async def run(self) -> dict[str, Any]:
        self._restarts.begin()
        kept = await self._place_kept()
        await self._operator.restore()
        await self._traffic.open(JOBS_PER_SECOND)
        placing = asyncio.create_task(self._place_for_fuzzed())
        helpers = [asyncio.create_task(self._operator.run()), asyncio.create_task(self._restart_on_time())]
        began = time.perf_counter()
        for service in SERVICES.values():
            if service.name in self._plan.services:
                await self._fuzz(service)
        seconds = time.perf_counter() - began
        placing.cancel()
        await asyncio.gather(placing, return_exceptions=True)
        await self._finish_helpers(helpers)
        await self._look_up(kept)
        await self._traffic.close()
        await self._channel.close()
        self._restarts.end()
        try:
            await self._server.stop()
        except ServerFailed as failure:
            self._findings.fault(f"the last stop: {failure}")
        return await self._result(seconds, [*kept, *self._traffic.tally.acknowledged])

    async def _fuzz(self, service: ServiceDescriptor) -> None:
        whole, rest = divmod(self._plan.messages, CALLERS)
        callers = [self._caller(number) for number in range(CALLERS)]
        possible = [method for method in service.methods if path_of(method) not in RARELY_POSSIBLE]
        methods = [*service.methods, *possible * MORE_OFTEN]
        await asyncio.gather(*(caller.run(methods, whole + (number < rest)) for number, caller in enumerate(callers)))

    def _caller(self, number: int) -> Caller:
        rng = np.random.default_rng([self._plan.seed, number, self._findings.messages()])
        return Caller(self._context, rng, ValidRequests(rng, self._context.known, self._now_ns, self._base))

    def _now_ns(self) -> int:
        """Return the approximate market time; it may differ by seconds after a restart."""
        return self._began_ns + round((time.monotonic() - self._began_s) * CLOCK_SPEED * 1e9)

    async def _restart_on_time(self) -> None:
        """Restart the server at regular intervals, and check each time that it serves and has lost nothing."""
        total, restarts = self._plan.messages * len(self._plan.services), self._plan.restarts
        for number in range(1, restarts + 1):
            while self._findings.messages() < total * number / (restarts + 1):
                await asyncio.sleep(SETTLE_S)
                self._report(total)
            await self._restarts.restart()
            if self._restarts.over.is_set():
                return
            await self._check_service(f"after restart {number}")

    def _report(self, total: int) -> None:
        done, served = self._findings.messages(), len(self._traffic.tally.served)
        self._progress(
            f"{done:,} of {total:,} messages, {self._restarts.restarts} restarts, {served:,} jobs served,"
            f" {self._findings.faults} faults"
        )

    async def _check_service(self, when: str) -> None:
        """Restore the policy, and check that background jobs are served and acknowledged jobs exist."""
        try:
            await self._operator.restore()
            left = await self._traffic.unserved(SERVED_AFTER, SERVED_LIMIT_S)
            if left:
                # A fuzzed policy may have taken effect in between, so try once more.
                await self._operator.restore()
                left = await self._traffic.unserved(SERVED_AFTER, SERVED_LIMIT_S)
            if left:
                self._findings.fault(f"{when}: {len(left)} background jobs were not served within {SERVED_LIMIT_S:g} s")
            placed = [line for line in self._traffic.tally.acknowledged if line["kind"] == "placed"]
            await self._look_up(placed[-LOOKED_UP:])
        except grpc.aio.AioRpcError as error:
            self._findings.fault(f"{when}: a valid call failed with {error.code().name}: {error.details()}")

    async def _place_kept(self) -> list[Ack]:
        place, lines = rpc.JobServiceStub(self._channel).PlaceJob, list[Ack]()
        for number in range(KEPT):
            request = place_request("kept", f"place-{number}")
            job = (await place(request, metadata=self._server.wallet.client("kept"))).job
            lines.append(
                {"kind": "placed", "client_id": "kept", "request_id": request.request_id, "job_id": job.job_id}
            )
        return lines

    async def _place_for_fuzzed(self) -> None:
        """Place jobs continuously, so that the fuzzer's couriers get offers and there are jobs to rate."""
        rng, placed = np.random.default_rng([self._plan.seed, 3]), deque[tuple[str, str]]()
        while True:
            await self._restarts.serving.wait()
            with contextlib.suppress(grpc.aio.AioRpcError):
                placed.append(await self._place_one(rng))
                if len(placed) > LOOKED_AT_AFTER:
                    await self._see(*placed.popleft())
            for job in list(self._context.known.doubted.values())[:LOOKED_AT_AGAIN]:
                del self._context.known.doubted[job.job_id]
                with contextlib.suppress(grpc.aio.AioRpcError):
                    await self._see(job.job_id, job.client_id)
            await asyncio.sleep(1.0 / JOBS_FOR_FUZZED)

    async def _place_one(self, rng: np.random.Generator) -> tuple[str, str]:
        """Place a job for the fuzzer's or for background couriers; return its id and its client."""
        client_id = PEOPLE[CLIENT][int(rng.integers(len(PEOPLE[CLIENT])))]
        spec = city.job(rng, SKILL if rng.random() < 0.5 else city.SKILL)
        if self._placed_s and SKILL in spec.skills and rng.random() < SCHEDULED_SHARE:
            spec.pickup_after.seconds = self._placed_s + SCHEDULED_IN_S
        if rng.random() < STOPS_SHARE:
            add_stops(rng, spec)
        request = job_pb.PlaceJobRequest(request_id=f"for-{int(rng.integers(1 << 60))}", client_id=client_id, spec=spec)
        place = rpc.JobServiceStub(self._channel).PlaceJob
        placed = await place(request, metadata=self._server.wallet.client(client_id), timeout=LIMIT_S)
        self._context.known.learn("JobService/PlaceJob", client_id, placed)
        self._placed_s = placed.job.place_time.seconds
        return placed.job.job_id, client_id

    async def _see(self, job_id: str, client_id: str) -> None:
        """Look up a job, so that all callers know its present state."""
        get = rpc.JobServiceStub(self._channel).GetJob
        metadata = self._server.wallet.client(client_id)
        job = await get(job_pb.GetJobRequest(job_id=job_id), metadata=metadata, timeout=LIMIT_S)
        self._context.known.learn("JobService/GetJob", client_id, job)

    async def _look_up(self, placed: Iterable[Ack]) -> None:
        """Record a fault for each acknowledged job that the server does not know."""
        get = rpc.JobServiceStub(self._channel).GetJob
        for line in placed:
            metadata = self._server.wallet.client(line["client_id"])
            try:
                await get(job_pb.GetJobRequest(job_id=line["job_id"]), metadata=metadata, timeout=LIMIT_S)
            except grpc.aio.AioRpcError as error:
                self._findings.fault(f"acknowledged job {line['job_id']}: {error.code().name}: {error.details()}")

    async def _finish_helpers(self, helpers: list[asyncio.Task[None]]) -> None:
        operator, restarting = helpers
        restarting_done, _ = await asyncio.wait([restarting], timeout=3 * SERVED_LIMIT_S)
        for task in helpers:
            task.cancel()
        for result in await asyncio.gather(operator, restarting, return_exceptions=True):
            if isinstance(result, Exception):
                self._findings.fault(f"a valid call of an operator failed: {result}")
        if not restarting_done:
            self._findings.fault("the last restart did not finish")

    async def _result(self, seconds: float, acks: list[Ack]) -> dict[str, Any]:
        rounds = 0

        async def counted(events: AsyncIterator[events_pb.Event]) -> AsyncIterator[events_pb.Event]:
            nonlocal rounds
            async for event in events:
                rounds += event.HasField("round_settled")
                yield event

        async with stored_log(resolve({"data_dir": self._server.data_dir})) as store:
            proof = await verify_log(counted(store.read()), acks)
        return {
            "messages": self._plan.messages,
            **self._findings.summary(),
            "incidents": self._server.output_lines("incident ")[:INCIDENTS],
            "restarts": self._restarts.restarts,
            "longest_start_s": round(self._restarts.longest_start_s, 2),
            "rounds": rounds,
            "jobs_served": len(self._traffic.tally.served),
            "messages_per_s": round(self._findings.messages() / seconds, 1),
            "seconds": round(seconds, 1),
            "events": proof.events,
            "log_faults": proof.first_faults,
        }

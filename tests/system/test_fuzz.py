"""Every method gets valid, extreme and damaged requests, while the server serves rounds and is restarted.

For a longer search, set FUZZ_BATCHES and FUZZ_SEED, and pass ``--timeout 0``.
"""

import asyncio
import os
import random
import time
import uuid
from collections import Counter, deque
from contextlib import aclosing
from functools import partial
from typing import Any

import grpc
import numpy as np
import protovalidate
from google.protobuf import text_format
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message_factory import GetMessageClass
from google.rpc import status_pb2
from grpc_status import rpc_status

from dispatcher.core.roles import Role
from dispatcher.log.verification import verify_log
from gig.v1 import pb
from load_tests.load_generator.people.people import RECONNECT_OPTIONS
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, running_server
from services.calls.contract import METHODS, get_method_path
from services.cli.stored_log import open_stored_log
from services.local.ports import free_port
from services.runtime.settings import resolve
from tests.support.fuzz.background import BackgroundTraffic, random_job, random_position
from tests.support.fuzz.contract import WITH_CONTROL_CHARACTERS, nested
from tests.support.fuzz.requests import (
    SKILL,
    ZONE,
    Draft,
    KnownIds,
    bind,
    drafts,
    fill_in_own_id,
    fuzzed_policy,
    person,
    zones,
)
from tests.support.processes import incidents_of
from tests.system.faults.harness import is_away

# Any other code is a failure of the server.
CLEAR = frozenset(
    {
        "OK",
        "INVALID_ARGUMENT",
        "NOT_FOUND",
        "FAILED_PRECONDITION",
        "ALREADY_EXISTS",
        "PERMISSION_DENIED",
        "UNAUTHENTICATED",
        "RESOURCE_EXHAUSTED",
    }
)
_CODES = {code.value[0]: code.name for code in grpc.StatusCode}
SEED = int(os.environ.get("FUZZ_SEED", "7"))
# The server is restarted once during each batch of requests.
BATCHES = int(os.environ.get("FUZZ_BATCHES", "1"))
BATCH_SIZE = 400
CALLERS = 4
# Market seconds per wall-clock second.
CLOCK_SPEED = 20
# The time limit for a call with all its retries, and for serving background jobs.
LIMIT_S = 60.0
RETRY_S = 0.1
# Valid zones and a valid policy are restored after this many requests.
RESTORE_EVERY = 30
# The share of requests that are preceded by a valid call that brings their courier closer to a job.
PREPARED_SHARE = 0.25
# If a smaller share of requests is accepted, the run does not test enough.
MIN_ACCEPTED = 0.15


async def test_a_server_gives_clear_errors_keeps_matching_and_loses_nothing_under_bad_requests() -> None:
    # The port stays the same, so that callers can reconnect.
    flags = (*UNLIMITED, "--clock-speed", str(CLOCK_SPEED), "--grpc-address", f"127.0.0.1:{free_port()}")
    async with running_server(*flags) as server, grpc.aio.insecure_channel(server.target, RECONNECT_OPTIONS) as channel:
        fuzzer = Fuzzer(server, channel)
        traffic = BackgroundTraffic(server, SEED)
        seeds = random.Random(SEED)

        async with aclosing(traffic):
            await fuzzer.restore()
            await traffic.open()
            for _ in range(BATCHES):
                await fuzzer.batch(deque(await asyncio.to_thread(drafts, BATCH_SIZE, seeds.getrandbits(64))))
                assert not fuzzer.failures, "\n\n".join(fuzzer.failures)
                await fuzzer.restore()
                assert await traffic.serves(3, LIMIT_S), f"the market stopped matching:\n{server.tail()}"

        await server.stop()
        async with open_stored_log(resolve({"data_dir": server.data_dir})) as store:
            proof = await verify_log(store.read(), traffic.acks.lines())
        assert not proof.first_violations
        assert not incidents_of(server)

    assert fuzzer.restarts == BATCHES
    assert fuzzer.codes["OK"] >= MIN_ACCEPTED * fuzzer.sent
    assert fuzzer.codes["INVALID_ARGUMENT"]


class Fuzzer:
    """Sends requests. ``codes``: the number of responses by status code. ``failures``: the wrong responses."""

    def __init__(self, server: ServerProcess, channel: grpc.aio.Channel) -> None:
        self._server = server
        self._channel = channel
        self.codes: Counter[str] = Counter()
        self.failures: list[str] = []
        self.sent = self.restarts = 0
        self._known = KnownIds()
        self._latest: deque[str] = deque(maxlen=2 * CALLERS)
        self._serving = asyncio.Event()
        self._serving.set()
        # A courier's new stream would end the earlier one.
        self._streaming = asyncio.Lock()
        # The market's time at the last restore.
        self._now_s = 0

    async def batch(self, waiting: deque[Draft]) -> None:
        """Send the requests. Halfway, one caller restarts the server while the others have calls in progress."""
        half = len(waiting) // 2
        restoring = asyncio.Lock()

        async def call() -> None:
            while waiting:
                draft = waiting.popleft()
                if len(waiting) == half:
                    await self._restart()
                elif len(waiting) % RESTORE_EVERY == 0:
                    async with restoring:
                        await self.restore()
                await self._serving.wait()
                await self._send(draft)

        async with asyncio.TaskGroup() as group:
            for _ in range(CALLERS):
                group.create_task(call())

    async def _restart(self) -> None:
        """Restart the server, after SIGKILL and after a normal stop in turn."""
        self._check_running()
        self._serving.clear()
        self.restarts += 1
        if self.restarts % 2:
            self._server.kill()
            await self._server.wait()
        else:
            await self._server.stop()
        await self._server.start()
        self._serving.set()

    def _check_running(self) -> None:
        if self._serving.is_set() and not self._server.running:
            raise AssertionError(
                "\n".join(["the server exited:", self._server.tail(), "The last requests:", *self._latest])
            )

    async def restore(self) -> None:
        """Replace the fuzzed policy and zones by valid ones, end pauses, and read the market's time."""
        code = "FAILED_PRECONDITION"
        while code == "FAILED_PRECONDITION":  # another caller changed the policy between the two calls
            *_, rules = await self._call_valid("OversightService/GetPolicy")
            latest = rules and (rules.announced.policy if rules.HasField("announced") else rules.policy)
            change = {"operator_id": Role.OPERATOR, "policy": fuzzed_policy(), "based_on": latest}
            code, text, _ = await self._call_valid("OversightService/SetPolicy", request_id=uuid.uuid4().hex, **change)
        assert code == "OK", f"SetPolicy refused a valid request: {code}: {text}"

        calls: tuple[tuple[str, dict[str, Any]], ...] = (
            ("OversightService/SetZones", {"geojson": zones()}),
            *(("OperationsService/ResumeIntake", {"zone": zone, "reason": "restored"}) for zone in ("", ZONE)),
        )
        for path, fields in calls:
            code, text, _ = await self._call_valid(
                path, request_id=uuid.uuid4().hex, operator_id=Role.OPERATOR, **fields
            )
            assert code == "OK" or "zone" in fields, f"{path} refused a valid request: {code}: {text}"
        *_, found = await self._call_valid("OversightService/GetMarket")
        self._now_s = found.market.time.seconds if found else self._now_s

    async def _send(self, draft: Draft) -> None:
        """Send a request about a courier and a job of the market, and judge the response."""
        rng = random.Random(f"{draft.seed} {self.sent}")
        path = get_method_path(draft.method)
        courier, job = await self._subjects(rng)
        role, caller = bind(draft, rng, self._known, courier, job, self._now_s)
        data = draft.message.SerializeToString()
        request = f"{path} by {role} {caller}: {text_format.MessageToString(draft.message, as_one_line=True):.2000}"
        request += "".join(f"\n  with {field.name} = {value!r:.100}" for field, value in draft.changes)
        for splice in draft.splices:
            data = splice.apply(data)
            request += f"\n  damaged to {data.hex():.2000}"
        self.sent += 1
        self._latest.append(request)
        code, text, response = await self._call(draft.method, data, role, caller)
        self.codes[code] += 1
        if response is not None:
            self._known.learn(response, role, caller)
        fill_in_own_id(draft, role, caller)
        if problem := _problem(draft, code, text, response):
            self.failures.append(f"{problem}: {code} {text:.300}\n  {request}")

    async def _subjects(self, rng: random.Random) -> tuple[pb.Courier, pb.Job]:
        """Look up one of the fuzzer's couriers, and one of its jobs or a recent job."""
        courier_id = person(rng, Role.COURIER)
        if rng.random() < PREPARED_SHARE:
            await self._give_work(rng, await self._courier(courier_id))
        courier = await self._courier(courier_id)
        job_id = rng.choice(courier.job_ids or [self._known.pick(rng, "job_id")[0]])
        *_, found = await self._call_valid("JobService/GetJob", job_id=job_id)
        return courier, found.job if found else pb.Job()

    async def _courier(self, courier_id: str) -> pb.Courier:
        *_, found = await self._call_valid("CourierService/GetCourier", courier_id=courier_id)
        return found.courier if found else pb.Courier(courier_id=courier_id)

    async def _give_work(self, rng: random.Random, courier: pb.Courier) -> None:
        """Make the valid call that brings a courier closer to a job; random requests alone rarely get there."""
        call = partial(self._call_valid, request_id=uuid.uuid4().hex)
        by_courier = partial(call, role=Role.COURIER, caller=courier.courier_id, courier_id=courier.courier_id)
        places = np.random.default_rng(rng.getrandbits(64))
        if courier.offer_id:
            answer = {"offer_id": courier.offer_id, "answer": pb.ANSWER_ACCEPT}
            await by_courier("CourierService/AnswerOffer", answer=answer)
        elif courier.state in (pb.COURIER_STATE_UNSPECIFIED, pb.COURIER_STATE_OFFLINE):
            profile = {"vehicle_type": "VEHICLE_TYPE_CAR", "skills": [SKILL]}
            await by_courier(
                "CourierService/GoOnline", online={"profile": profile, "position": random_position(places)}
            )
        elif not courier.job_ids:
            client_id = person(rng, Role.CLIENT)
            spec = random_job(places, SKILL)
            *_, placed = await call("JobService/PlaceJob", Role.CLIENT, client_id, client_id=client_id, spec=spec)
            if placed:
                self._known.learn(placed, Role.CLIENT, client_id)

    async def _call_valid(
        self, path: str, role: str = Role.OPERATOR, caller: str = Role.OPERATOR, **fields: Any
    ) -> tuple[str, str, Any]:
        """Make a valid call."""
        data = GetMessageClass(METHODS[path].input_type)(**fields).SerializeToString()
        return await self._call(METHODS[path], data, role, caller)

    async def _call(self, method: MethodDescriptor, data: bytes, role: str, caller: str) -> tuple[str, str, Any]:
        """Return the status code, the text of an error, and the response. Retry while the market is unavailable."""
        until = time.monotonic() + LIMIT_S
        while True:
            await self._serving.wait()
            self._check_running()
            restarts = self.restarts
            try:
                return await self._call_once(method, data, role, caller)
            except grpc.aio.AioRpcError as error:
                code = error.code().name
                text = f"{error.details()} {_text_of(rpc_status.from_call(error))}"
                away = is_away(error) and code not in CLEAR and "NOT_APPLIED" not in text
                if restarts == self.restarts and (not away or time.monotonic() > until):
                    return code, text, None
            await asyncio.sleep(RETRY_S)

    async def _call_once(self, method: MethodDescriptor, data: bytes, role: str, caller: str) -> tuple[str, str, Any]:
        name = f"/{method.containing_service.full_name}/{method.name}"
        parse = GetMessageClass(method.output_type).FromString
        sign = self._server.wallet.fresh if method.name == "EraseMyData" else self._server.wallet.get_metadata
        options: dict[str, Any] = {"timeout": LIMIT_S, "metadata": sign(role, caller)}
        channel: Any = self._channel  # Its type stubs need a serialiser, but the requests are bytes already.

        if not method.server_streaming:
            return "OK", "", await channel.unary_unary(name, None, parse)(data, **options)

        if not method.client_streaming:
            call = channel.unary_stream(name, None, parse)(data, **options)
            first = await call.read()
            call.cancel()
            return "OK", "", first or None

        hello = pb.ConnectRequest(hello=pb.Hello(courier_id=caller)).SerializeToString()
        async with self._streaming:
            call = channel.stream_stream(name, None, parse)(iter((hello, data)), **options)
            responses = [response async for response in call]

        for response in responses:
            if response.HasField("refusal"):
                return _CODES[response.refusal.status.code], _text_of(response.refusal.status), None
            if response.ack.number:
                return "OK", "", None
        return "NO_RESPONSE", "neither acknowledged nor refused", None


def _problem(draft: Draft, code: str, text: str, response: Any) -> str:
    """Return what is wrong with the response to a request, or an empty string."""
    if code not in CLEAR:
        return "unclear error"
    if draft.splices:
        return ""
    violations = [violation.proto for violation in protovalidate.collect_violations(draft.message)]
    if isinstance(response, pb.ReportLocationsResponse):
        violations = [found for found in violations if not _is_refused_position(found, response)]
    if violations and code == "OK":
        return f"accepted although {violations[0].message}"
    if code == "OK" and _has_control_character(draft.message):
        return "accepted although a text has a control character"
    fields = [found.field.elements[-1].field_name for found in violations if found.field and found.field.elements]
    changed = [path.last.name for path, _ in draft.changes]
    if isinstance(draft.message, pb.ConnectRequest) and draft.message.HasField("hello"):
        # It follows the stream's own hello, so it is invalid whatever it contains.
        name = "number" if "number" in fields else "hello"
        is_named = code == "INVALID_ARGUMENT" and f'field: "{name}"' in text
        return "" if is_named else f"the error does not name {name}"
    if code == "INVALID_ARGUMENT" and fields and fields == changed and not any(name in text for name in fields):
        return f"the error does not name {' or '.join(fields)}"
    return ""


def _is_refused_position(violation: Any, response: pb.ReportLocationsResponse) -> bool:
    """Return whether a violation is in a position that the response lists as refused, while the call succeeds."""
    last = violation.field.elements[-1]
    return last.has_field("index") and any(last.subscript.value in group.indices for group in response.refused)


def _has_control_character(request: Any) -> bool:
    """Return whether the request contains one of the texts with control characters, which every field must refuse."""
    fields = (found for message in nested(request) for found in message.ListFields())
    texts = (value if field.is_repeated else [value] for field, value in fields if field.type == field.TYPE_STRING)
    return any(text in WITH_CONTROL_CHARACTERS for values in texts for text in values)


def _text_of(status: status_pb2.Status | None) -> str:
    """Return the message and the details of an error, which hold its reason and the invalid fields."""
    return "" if status is None else text_format.MessageToString(status, as_one_line=True)

"""No method shows a courier the doors, contacts or proofs of a job that they no longer hold."""

import io
import struct
import zipfile
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from gig.v1 import pb
from services.calls.contract import METHODS
from services.calls.methods import METHOD_TABLE
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, PNG
from tests.support.raw_calls import path
from tests.support.signing import caller, signed_channel
from tests.support.stream import go_online

LATITUDES = (40.751234, 40.752345, 40.753456, 40.756789)
PICKUP, BETWEEN, DROPOFF, MOVED = (
    {"label": "SECRET", "position": {"latitude": latitude, "longitude": HERE[1]}} for latitude in LATITUDES
)
SECRETS = {b"SECRET", *(form for one in LATITUDES for form in (struct.pack("<d", one), str(one).encode()))}
DETAILS = {"contact_name": "SECRET", "instructions": "SECRET"}
ORDER = {
    "kind": "JOB_KIND_DELIVERY",
    "pickup": PICKUP,
    "stops": [{"place": BETWEEN, "details": DETAILS}],
    "dropoff": DROPOFF,
    "content": {"pickup": DETAILS, "dropoff": DETAILS, "items": [{"title": "SECRET"}]},
    "reference": "SECRET",
    "collect_minor_units": 100,
}
PEOPLE = {"courier": "bo", "client": "ann", "operator": "olu"}


class Day:
    """A market with one job. It remembers the courier's calls, and fills in the ids of each request."""

    def __init__(self, market: HandMarket, channel: grpc.aio.Channel) -> None:
        self.market = market
        self._channel = channel
        self.calls: list[tuple[str, dict[str, Any]]] = []
        self.job_id = self.resume_token = ""

    def call(self, name: str, role: str = "courier", **fields: Any) -> Any:
        method = METHODS[name]
        known = dict.fromkeys((f"{role}_id", "person_id", "worker_id"), PEOPLE[role])
        known |= {"request_id": f"r{len(self.calls)}", "job_id": self.job_id}
        known["month"] = timestamp(self.market.clock.now()).ToJsonString()[:7]
        fields = {key: value for key, value in known.items() if key in method.input_type.fields_by_name} | fields
        if role == "courier" and not method.server_streaming:
            self.calls.append((name, fields))
        kind = self._channel.unary_stream if method.server_streaming else self._channel.unary_unary
        send = kind(path(method), response_deserializer=GetMessageClass(method.output_type).FromString)
        request = GetMessageClass(method.input_type)(**fields)
        return send(request.SerializeToString(), metadata=caller(role, PEOPLE[role]))

    async def do(self, step: str) -> None:
        """Take a step: an answer, a change, a proof, an intervention or a report."""
        if step in ("ACCEPT", "DECLINE"):
            work = await self.call("CourierService/GetCourier")
            offer = (*work.reservation_offers, work.offer)[0]
            assert offer.jobs[0].pickup.label == "SECRET"
            answer = {"offer_id": offer.offer_id, "answer": f"ANSWER_{step}"}
            await self.call("CourierService/AnswerOffer", answer=answer)

        elif step == "CHANGE":
            await self.call("JobService/QuoteChange", "client", dropoff={"place": MOVED})
            change_id = queries.job(self.market.host.market, self.job_id).change.change_id
            await self.call("JobService/ChangeJob", "client", change_id=change_id)

        elif step == "PROOF":
            await self.call("CourierService/AddProof", kind="PROOF_KIND_SIGNATURE", content=PNG + b"SECRET")

        elif step == "GIVE_BACK":
            await self.call("CourierService/GiveBackReservation")

        elif step.endswith("_JOB"):
            await self.market.couriers.GoOnline(
                pb.GoOnlineRequest(request_id="r", courier_id="cy", online=go_online(HERE))
            )
            agreed = {"courier_id": "cy", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "a call"}
            more = {"assignment": agreed} if step in ("HAND_OVER_JOB", "REASSIGN_JOB") else {}
            request = {"kind": f"INTERVENTION_KIND_{step}", "job_ids": [self.job_id], "reason": "a test", **more}
            assert not (await self.call("OperationsService/Intervene", "operator", **request)).results[0].error
        else:
            progress = {"job_id": self.job_id, "step": f"PROGRESS_STEP_{step}"}
            await self.call("CourierService/ReportProgress", progress=progress)

    async def stream(self) -> list[Any]:
        """Resume the courier's stream from its beginning, and read it up to a new notice."""
        stream = self.call("CourierService/WatchOffers", resume_token=self.resume_token)
        messages = [await stream.read()]
        mark = f"mark-{len(self.calls)}"
        self.resume_token = messages[0].welcome.resume_token
        notice = {"kind": "INTERVENTION_KIND_SEND_NOTICE", "courier_ids": ["bo"], "notice": mark, "reason": "a test"}
        await self.call("OperationsService/Intervene", "operator", request_id=mark, **notice)
        while mark not in messages[-1].notice.text:
            messages.append(await stream.read())
        stream.cancel()
        return messages

    async def responses(self) -> AsyncIterator[tuple[str, bytes]]:
        """Yield all that the courier gets from repeated calls, from every read, and from their stream and export."""
        calls = self.calls + [
            (name, {})
            for name, method in METHODS.items()
            if "courier" in METHOD_TABLE[name].access.roles
            if not method.server_streaming and "request_id" not in method.input_type.fields_by_name
        ]
        decisions = (await self.call("TransparencyService/ListDecisions")).decisions
        calls += [("TransparencyService/ExplainDecision", {"decision_id": one.decision_id}) for one in decisions]
        for name, fields in calls:
            try:
                yield name, (await self.call(name, **fields)).SerializeToString()
            except grpc.aio.AioRpcError as error:
                yield name, str(error.details()).encode()
        for message in await self.stream():
            yield message.WhichOneof("message"), message.SerializeToString()
        chunks = [part.chunk async for part in self.call("TransparencyService/ExportMyData")]
        with zipfile.ZipFile(io.BytesIO(b"".join(chunks))) as archive:
            for name in archive.namelist():
                yield name, archive.read(name)

    async def revealing(self, steps: str) -> set[str]:
        """Place the job, take some steps, and return the names of the responses that then contain a secret."""
        await self.call("CourierService/GoOnline", online=go_online(HERE))
        await self.stream()
        later = {"pickup_after": timestamp(self.market.clock.now() + 36_000 * SECOND)} if "LATER" in steps else {}
        self.job_id = (await self.call("JobService/PlaceJob", "client", spec=ORDER | later)).job.job_id
        await self.market.pass_(1)
        await self.market.round()
        for step in steps.removeprefix("LATER").split():
            await self.do(step)
        return {name async for name, data in self.responses() if any(secret in data for secret in SECRETS)}


@pytest.fixture
async def day(pool, postgres, tmp_path) -> AsyncIterator[Day]:
    rules = policy.load("plain")
    rules.matching.scheduling.offer_ahead.seconds = 86_400
    async with (
        hand_market(pool, postgres, tmp_path, rules) as market,
        signed_channel(f"127.0.0.1:{market.port}") as channel,
    ):
        yield Day(market, channel)


# Goods that are not delivered return, which is one more step.
ENDS_WITH_GOODS = ("COMPLETED", "FAILED COMPLETED", "CANCEL_JOB COMPLETED", "HAND_OVER_JOB")


@pytest.mark.sampled
@pytest.mark.parametrize(
    "steps",
    [
        *(f"ACCEPT PICKED_UP CHANGE PROOF {end}" for end in ENDS_WITH_GOODS),
        *(f"ACCEPT ARRIVED CHANGE {end}" for end in ("FAILED", "CANCEL_JOB", "UNASSIGN_JOB", "REASSIGN_JOB")),
        "CANCEL_JOB",
        "DECLINE",
        "LATER DECLINE",
        "LATER ACCEPT GIVE_BACK",
        "LATER ACCEPT CANCEL_JOB",
    ],
)
async def test_no_response_reveals_a_job_that_the_courier_no_longer_holds(day: Day, steps: str) -> None:
    assert await day.revealing(steps) == set()


async def test_a_courier_sees_a_job_in_progress_with_its_cash_once(day: Day) -> None:
    expected = {"CourierService/ReportProgress", "JobService/GetProof", "welcome", "job", "change"}
    assert await day.revealing("ACCEPT PICKED_UP CHANGE PROOF") >= expected
    assert len((await day.stream())[0].welcome.jobs[0].cash) == 1


async def test_a_courier_sees_the_doors_of_a_reserved_job(day: Day) -> None:
    assert "CourierService/GetCourier" in await day.revealing("LATER ACCEPT")

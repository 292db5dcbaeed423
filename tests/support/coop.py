"""A served market that keeps accounts, for the tests of months."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from gig.client import AsyncOperatorClient
from gig.v1 import pb
from tests.support.accounts import payment_of
from tests.support.hand_market import HandMarket
from tests.support.kit import HERE, spec
from tests.support.stream import go_online

# In Berlin, the clocks go back on the last day of October 2027, and forward on 26 March 2028.
ZONE = ZoneInfo("Europe/Berlin")
MONTHS = ("2027-10", "2027-11", "2027-12", "2028-01", "2028-02", "2028-03", "2028-04")
OLU = {"operator_id": "olu", "reason": "agreed"}


@dataclass
class Coop:
    """A market with the courier Bo and the operator Olu."""

    market: HandMarket
    olu: AsyncOperatorClient
    jobs: list[tuple[str, str]] = field(default_factory=list)

    async def do(self, command: Command) -> None:
        await self.market.host.runtime.submit(command, lambda _market: None)

    async def serve(self, client_id: str = "shop", end: str = "COMPLETED", **more: Any) -> str:
        """Let Bo do one job in a shift of its own. ``end``: a step, or CANCELLED, or EXPENSE before the completion."""
        job_id = f"job-{len(self.jobs) + 1}"
        self.jobs.append((job_id, client_id))
        await self.do(Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(HERE))))
        await self.do(Command(pb.PlaceJobRequest(client_id=client_id, spec=spec(**more)), item_id=job_id))
        await self.market.round()
        offer_id = queries.job(self.market.host.runtime.market, job_id).offer_id
        answer = pb.OfferAnswer(offer_id=offer_id, answer=pb.ANSWER_ACCEPT)
        await self.do(Command(pb.AnswerOfferRequest(courier_id="bo", answer=answer)))
        await self.report(job_id, "ARRIVED" if end == "CANCELLED" else "PICKED_UP")
        self.market.clock.wait(400)
        if end == "EXPENSE":
            toll = pb.EXPENSE_KIND_TOLL
            await self.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id=job_id, kind=toll, minor_units=250)))
        if end == "CANCELLED":
            await self.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=client_id)))
        else:
            await self.report(job_id, "COMPLETED" if end == "EXPENSE" else end)
        await self.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        return job_id

    async def report(self, job_id: str, step: str) -> None:
        progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}")
        await self.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress)))

    async def tip(self, job_id: str, client_id: str = "shop") -> None:
        await self.do(Command(pb.AddTipRequest(client_id=client_id, job_id=job_id, minor_units=300)))

    async def go_to(self, month: str, seconds: float = 0) -> None:
        """Let time pass until some seconds after the start of a month, unless it is later already."""
        start = datetime.fromisoformat(f"{month}-01").replace(tzinfo=ZONE).timestamp()
        await self.market.pass_(max(start + seconds - self.market.clock.now() / SECOND, 0))

    async def settle(self, month: str, person_id: str = "", **more: Any) -> None:
        if periods := (await self.olu.month(month, person_id)).periods:
            await self.olu.settle_month(month, periods, "end of the month", **more)

    async def pay(self, person_id: str, part: int = 0) -> None:
        """Record a payment without a month for each open account of a person."""
        for account in queries.balance(self.market.host.runtime.market, person_id).accounts:
            await self.olu.call(payment_of(account, part))

    async def open_amounts(self, month: str) -> list[tuple[str, int]]:
        return [(one.person_id, one.amounts.open) for one in (await self.olu.month(month)).periods]

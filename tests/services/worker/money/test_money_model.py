"""After everybody has paid what the months say, each person holds what the jobs entitle them to.

The model follows banknotes and bank transfers by itself. It reads no posting: only the fare that a client is quoted,
the pay that a courier is offered, and the months.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from hypothesis import HealthCheck, example, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp
from dispatcher.ledger.accounts import CLIENT_CASH, COURIER_CASH, PERSON_PAYS
from dispatcher.ledger.journal import CLIENT, COURIER
from dispatcher.market import queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.accounts import open_balances, payment_of
from tests.support.coop import MONTHS, OLU, Coop
from tests.support.kit import HERE, intervention, spec
from tests.support.logs import table_faults, violations
from tests.support.stream import go_online

COURIERS = ("bo", "cy")
CLIENTS = ("shop", "ann")


@dataclass
class Purses:
    """Where the money is, in minor units by person.

    ``pouch``: banknotes that a courier carries for others. ``own``: a person's own money, in a wallet or a bank.
    ``entitled``: what ``own`` must be in the end. ``phones``: by courier, a report that waits for a connection, and
    whether the desk has cancelled its job. ``mistakes``: person and sequence of entries for which no money has moved.
    """

    coop: Coop
    pouch: Counter[str] = field(default_factory=Counter)
    own: Counter[str] = field(default_factory=Counter)
    entitled: Counter[str] = field(default_factory=Counter)
    phones: dict[str, tuple[pb.Progress, bool]] = field(default_factory=dict)
    mistakes: list[tuple[str, int]] = field(default_factory=list)
    jobs: int = 0
    month: int = 0

    # --- Jobs

    async def job(self, courier: str, client: str, pays_cash: bool, goods: int, difference: int, end: str) -> None:
        """Deliver goods. The courier gets ``difference`` more at the door than is due."""
        await self.reconnect(courier)
        job_id, fare, pay = await self._pick_up(courier, client, pays_cash=pays_cash, collect_minor_units=goods)

        due = goods + pays_cash * fare
        taken = max(due + difference, 0)
        self.pouch[courier] += taken
        self.own[client] -= pays_cash * fare  # the recipient pays the rest, and the client bears a difference
        tip = pays_cash * max(difference, 0)  # the job is a ride
        self.entitled.update({courier: pay + tip, client: goods + taken - due - fare - tip})

        now = timestamp(self.coop.market.clock.now())
        report = pb.Progress(job_id=job_id, step="PROGRESS_STEP_COMPLETED", occurred_time=now)
        typed = taken + {"typed too much": 700, "typed too little": -min(taken, 120)}.get(end, 0)
        if typed != due:
            report.cash_minor_units = typed
            report.cash_reason = "no change"

        self.phones[courier] = report, end == "cancelled while offline"
        if end == "cancelled while offline":
            await self._intervene("CANCEL_JOB", job_id)
        elif end != "offline":
            await self.reconnect(courier)

        if end == "tip":
            await self.coop.tip(job_id, client)
            self.entitled.update({courier: 300, client: -300})
        elif end == "refund":
            await self._intervene("REFUND", job_id, refund_minor_units=150)
            self.entitled[client] += 150
        elif end == "charge":
            await self._intervene("ADD_CHARGE", job_id, correction={"charge_minor_units": 800, "pay_minor_units": 500})
            self.entitled.update({courier: 500, client: -800})
        elif typed != taken:
            await self._intervene("CORRECT_CASH", job_id, correction={"cash_minor_units": taken + 40})
            await self._intervene("CORRECT_CASH", job_id, correction={"cash_minor_units": taken})

    async def _pick_up(self, courier: str, client: str, **terms: Any) -> tuple[str, int, int]:
        """Take a new job to its drop-off. Return its id, its quoted fare and its offered pay."""
        self.jobs += 1
        coop = self.coop
        job_id = f"job-{self.jobs}"
        await coop.do(Command(pb.GoOnlineRequest(courier_id=courier, online=go_online(HERE))))
        await coop.do(Command(pb.PlaceJobRequest(client_id=client, spec=spec(**terms)), item_id=job_id))
        agreed = {"courier_id": courier, "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "by phone"}
        await self._intervene("ASSIGN_JOB", job_id, assignment=agreed)
        job = await coop.olu.job(job_id)
        await self._report(courier, pb.Progress(job_id=job_id, step="PROGRESS_STEP_PICKED_UP"))
        coop.market.clock.wait(400)
        return job_id, job.fare.total.minor_units, job.pay.total.minor_units

    async def reconnect(self, courier: str) -> None:
        if courier in self.phones:
            report, is_cancelled = self.phones.pop(courier)
            await self._report(courier, report)
            if is_cancelled:
                await self._intervene("ACCEPT_REPORT", report.job_id)
            await self.coop.do(Command(pb.GoOfflineRequest(courier_id=courier)))

    async def _report(self, courier: str, progress: pb.Progress) -> None:
        await self.coop.do(Command(pb.ReportProgressRequest(courier_id=courier, progress=progress)))

    async def _intervene(self, kind: str, job_id: str, **more: Any) -> None:
        await self.coop.do(intervention(kind.lower(), job_id, **OLU, **more))

    # --- The desk

    async def empty_pouch(self, courier: str, most: int, is_stolen: bool) -> None:
        """Hand in the banknotes that the courier counts, or write them off because they are stolen."""
        await self.reconnect(courier)
        await self.reverse()
        if (amount := min(self.pouch[courier], most)) > 0:
            self.pouch[courier] -= amount
            entry = {"account": COURIER_CASH, "direction": PERSON_PAYS, "minor_units": amount, "release": is_stolen}
            await self.coop.olu.call(
                pb.SettleAccountRequest(person_id=courier, reference="box", reason="counted", **entry)
            )

    async def mistake(self, person: str, which: int, release: bool) -> None:
        """Record an entry although no money has moved."""
        if accounts := queries.balance(self.coop.market.host.market, person).accounts:
            await self.coop.olu.call(payment_of(accounts[which], release=release))
            found = await self.coop.olu.call(pb.GetAccountRequest(person_id=person))
            self.mistakes.append((person, found.transfers[-1].sequence))

    async def reverse(self) -> None:
        while self.mistakes:
            person, sequence = self.mistakes.pop(0)
            await self.coop.olu.call(pb.ReverseEntryRequest(person_id=person, sequence=sequence, reason="a mistake"))

    async def net(self, person: str) -> None:
        """Let a courier keep banknotes as pay, or deduct a client's fares from their cash."""
        periods = [one for one in (await self.coop.olu.month("", person)).periods if one.amounts.open > 0]
        if len(periods) == 2:
            smaller = min(periods, key=lambda one: one.amounts.open)
            await self.coop.olu.settle_month(MONTHS[self.month], [smaller], "agreed", net=True)
            if person in COURIERS:
                self.pouch[person] -= smaller.amounts.open
                self.own[person] += smaller.amounts.open

    async def forgive(self, client: str) -> None:
        for period in (await self.coop.olu.month("", client)).periods:
            if period.account == CLIENT and period.amounts.open > 0:
                await self.coop.olu.settle_month(MONTHS[self.month], [period], "goodwill", release=True)
                self.entitled[client] += period.amounts.open

    async def pay(self, person: str, months_ago: int) -> None:
        """Move the money that a month shows, and mark it as settled. ``person``: empty for everybody."""
        month = MONTHS[max(self.month - months_ago, 0)]
        for period in (await self.coop.olu.month(month, person)).periods:
            purse = self.pouch if period.account == COURIER_CASH else self.own
            purse[period.person_id] += period.amounts.open * (1 if period.account in (COURIER, CLIENT_CASH) else -1)
        await self.coop.settle(month, person)

    async def next_month(self) -> None:
        for courier in COURIERS:
            await self.reconnect(courier)
        self.month = min(self.month + 1, len(MONTHS) - 1)
        await self.coop.go_to(MONTHS[self.month])

    def check_pouches(self) -> None:
        """Assert that the books have the banknotes of each courier about whom the desk knows the truth."""
        balances = open_balances(self.coop.market.host.market)
        for courier in set(COURIERS) - self.phones.keys() - dict(self.mistakes).keys():
            assert -balances.get((courier, COURIER_CASH), 0) == self.pouch[courier]


def step(action: Any, *choices: tuple[Any, ...]) -> st.SearchStrategy[tuple[Any, ...]]:
    return st.tuples(st.just(action), *map(st.sampled_from, choices))


EITHER = (False, True)
PEOPLE = COURIERS + CLIENTS
ENDS = "online", "tip", "refund", "charge", "typed too much", "typed too little", "offline", "cancelled while offline"
JOBS = step(Purses.job, COURIERS, CLIENTS, EITHER, (3500, 200, 0), (0, -150, 90, -9000), ENDS)
AT_DESK = st.one_of(
    step(Purses.empty_pouch, COURIERS, (100_000, 100), EITHER),
    step(Purses.mistake, PEOPLE, (0, -1), EITHER),
    step(Purses.reverse),
    step(Purses.net, PEOPLE),
    step(Purses.forgive, CLIENTS),
    step(Purses.pay, ("", *PEOPLE), (0, 1)),
    step(Purses.next_month),
)


@costly(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(days=st.lists(st.tuples(JOBS, AT_DESK, AT_DESK), min_size=4, max_size=8))
@example(
    days=[
        (
            (Purses.job, "bo", "shop", False, 3500, -150, "tip"),
            (Purses.net, "bo"),
            (Purses.empty_pouch, "bo", 100, True),
        ),
        ((Purses.job, "cy", "shop", True, 3500, 0, ENDS[-1]), (Purses.net, "shop"), (Purses.mistake, "bo", -1, False)),
        ((Purses.job, "bo", "ann", True, 0, 90, "offline"), (Purses.pay, "", 0), (Purses.next_month,)),
        (
            (Purses.job, "cy", "ann", False, 200, 0, "refund"),
            (Purses.forgive, "ann"),
            (Purses.empty_pouch, "cy", 9000, False),
        ),
    ]
)
async def test_after_everybody_has_paid_what_the_months_say_each_holds_their_due(coop, days) -> None:
    async with coop() as here:
        purses = Purses(here)
        for action, *arguments in (one for day in days for one in day):
            await action(purses, *arguments)
            purses.check_pouches()
        await purses.next_month()
        await purses.reverse()
        for months_ago in range(purses.month + 1):
            await purses.pay("", months_ago)
        assert (purses.own, purses.pouch) == (purses.entitled, Counter())
        assert open_balances(here.market.host.market) == {}
        assert violations(await here.market.log()) == []
        assert await table_faults(here.market.host.database.store) == []

"""Generate four hours of a real market, in which everything happens that makes measuring hard.

The market is on Tehran's time, whose offset has a half hour, and whose clocks changed at the end of a week: forward in
March 2021 (even seeds), and back in September 2020 (odd seeds). The week ends in the middle of the day.
"""

from collections.abc import Iterator
from datetime import datetime
from functools import cache
from itertools import count, cycle
from random import Random

from dispatcher import policy as policies
from dispatcher.core.commands import Command, EndLostJobs
from dispatcher.core.times import HOUR_US, MINUTE_US, SECOND, timestamp
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import Chore, Scheduler, SimulatedPositions
from gig.v1 import pb
from tests.sizes import full_only
from tests.support.kit import SECRET, LatLng, MarketHarness, intervention, north
from tests.support.measures.diary import AT_PICKUP, ON_JOB, WAITING, Diary
from tests.support.policies import steady_policy

WEEK_ENDS = ("2021-03-22T01:00+04:30", "2020-09-21T00:00+03:30")
SEEDS = [0, *full_only(1)]
COURIERS = 14
WAGES = {"courier-0": 1800, "courier-1": 2150, "courier-2": 1675}
# No round number, so that times do not lie on the edges of buckets.
TICK_S = 47
OPERATOR = {"operator_id": "olu", "reason": "the client called"}
FATES = ("cancelled early", "cancelled late", "released", "no show", *["reported late"] * 4, *["plain"] * 8)

POLICY = """
extends = "plain"
time_zone = "Asia/Tehran"
floors = [
    { counts = "COUNTED_WORK_ONLINE", settled = "SETTLED_BY_SHIFT", rates = [{ per_hour = 1500 }] },
    { counts = "COUNTED_WORK_ENGAGED", settled = "SETTLED_BY_PAY_PERIOD", rates = [{ per_hour = 3000 }] },
]
pay_period = { length = "604800s" }
fares = [
    { kind = "JOB_KIND_RIDE", base = 900, per_km = 160, per_minute = 45 },
    { kind = "JOB_KIND_DELIVERY", base = 700, per_km = 110 },
]
offers = { time_to_answer = "120s" }
matching = { solve_limit = "60s", sharing = { jobs_per_offer = 2, jobs_per_courier = 2 } }
jobs = { lost_contact = { task_after = "120s", end_after = "300s" } }
surge = { tick = "180s", resolution = 6, balance = 0.2, sensitivity = 2.0 }
ratings = { prior_weight = 3.0, window = "1200s" }
"""

# What somebody does. It yields the number of ticks until it goes on.
Script = Iterator[int]


def find_week_end(seed: int) -> int:
    """Return the local midnight between the Sunday and the Monday of a day, in Unix microseconds."""
    return int(datetime.fromisoformat(WEEK_ENDS[seed % 2]).timestamp()) * SECOND


@cache
def generate_day(seed: int) -> Diary:
    """Return the diary of a day, with its log. Do not change it."""
    return _Scenario(seed).run()


class _Scenario(MarketHarness):
    def __init__(self, seed: int) -> None:
        self.chance = Random(seed)
        self.diary = Diary()
        self.market = Market.new()
        self._positions = SimulatedPositions(lambda: self.market)
        self.now = find_week_end(seed) - 153 * TICK_S * SECOND  # two hours
        self.end_us = self.now + 4 * HOUR_US
        self.job_ids = (f"job-{number}" for number in count())
        self.fates = cycle(self.chance.sample(FATES, len(FATES)))
        self.phones_to_lose = 0

        self.policy = policies.parse(POLICY, "test", steady_policy())
        self.take(self.market.decide_opening("test", self.policy, self.now, "", secret=SECRET))
        scripts = [self.order(), *(self.work(number) for number in range(COURIERS)), self.operate()]
        self.pauses = dict.fromkeys(scripts, 0)

    def take(self, events: list[pb.Event]) -> list[pb.Event]:
        self.market.apply(events)
        self.diary.note_events(events)
        return events

    def run(self) -> Diary:
        while self.now < self.end_us:
            self.wait(TICK_S)
            for decide in Scheduler(self.market, self.now).iter_decisions(Chore.SURGE, self._positions, self.now):
                self.take(decide())
            for script, ticks in list(self.pauses.items()):
                self.pauses[script] = ticks - 1 if ticks > 1 else next(script, 1000)
            self.round()

        self.place("last")
        self.diary.close()
        return self.diary

    def draw_place(self) -> LatLng:
        return north(self.chance.uniform(-900, 900), self.chance.uniform(-900, 900))

    # --- Clients and the operator

    def place_job(self, **more: object) -> None:
        job_id = next(self.job_ids)
        self.place(job_id, f"client-of-{job_id}", **{"pickup": self.draw_place(), "dropoff": self.draw_place()} | more)

    def order(self) -> Script:
        for number in count():
            if number % 30 == 18:  # a rush
                for _ in range(10):
                    self.place_job()
            elif number % 30 == 4:  # out of everybody's reach
                self.place_job(pickup=north(20_000))
            elif number % 9 == 2:
                self.place_job(pickup_after=timestamp(self.now + self.chance.randint(20, 50) * MINUTE_US))
            elif number % 9 == 5:  # a tour
                places = {"pickup": self.draw_place(), "dropoff": self.draw_place()}
                self.place_job(kind="JOB_KIND_DELIVERY", **places)
                self.place_job(kind="JOB_KIND_DELIVERY", **places)
            else:
                self.place_job()
            yield self.chance.randint(1, 6)

    def operate(self) -> Script:
        for courier_id, wage in WAGES.items():
            self.do(Command(pb.SetProfileRequest(person_id=courier_id, hourly_wage=wage), caller_id="olu"))

        for number in count():
            yield self.chance.randint(40, 55)
            job_id = [job_id for job_id, job in self.diary.jobs.items() if job.state == "completed"][-1]
            self.do(intervention("refund", job_id, refund_minor_units=300, **OPERATOR))
            courier_id = f"courier-{number + 3}"
            (bonus,) = self.do(intervention("adjust_pay", courier_id, adjustment={"minor_units": 700}, **OPERATOR))

            yield 10
            correction = {"minor_units": -400, "corrected_decision_id": bonus.operator_acted.decision_id}
            self.do(intervention("adjust_pay", courier_id, adjustment=correction, **OPERATOR))
            self.phones_to_lose += number % 2
            if number == 1:
                self.policy.pays[0].base += 90
                self.do(Command(pb.SetPolicyRequest(policy=self.policy, operator_id="olu")))

    def thank(self, courier_id: str, job_id: str) -> Script:
        yield self.chance.randint(1, 12)
        client_id = f"client-of-{job_id}"
        for rater, rater_id, share in (("ACTOR_CLIENT", client_id, 0.9), ("ACTOR_COURIER", courier_id, 0.3)):
            if self.chance.random() < share:
                stars = self.chance.choice([1, 3, 4, 4, 5, 5, 5, 5])
                tags = ["traffic"] if stars == 3 else []
                self.do(
                    Command(pb.RateJobRequest(job_id=job_id, rater=rater, rater_id=rater_id, stars=stars, tags=tags))
                )

        if self.chance.random() < 0.3:
            self.do(Command(pb.AddTipRequest(job_id=job_id, client_id=client_id, minor_units=200)))

    # --- Couriers

    def work(self, number: int) -> Script:
        """Work shifts. The first courier never ends theirs, and the last one comes only for the last half hour."""
        courier_id = f"courier-{number}"
        courier = self.diary.couriers[courier_id]
        yield 270 if number == COURIERS - 1 else self.chance.randint(1, 15)

        while True:
            self.online(courier_id, self.draw_place())
            until_us = self.now + (self.chance.randint(70, 210) if number else 1000) * MINUTE_US
            while courier.is_working and self.now < until_us:
                yield from self.wait_for_job(courier_id)

            if courier.is_working:
                self.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))
            yield self.chance.randint(5, 20)

    def wait_for_job(self, courier_id: str) -> Script:
        yield 1
        offer_id = queries.courier(self.market, courier_id).offer_id
        draw = self.chance.random()
        if offer_id and draw < 0.75:
            self.answer(offer_id, courier_id)
            yield from self.serve_jobs(courier_id)
        elif offer_id and courier_id not in WAGES and draw < 0.85:
            self.answer(offer_id, courier_id, accept=False)
        elif not offer_id and courier_id in WAGES and draw < 0.03:
            self.do(Command(pb.SetBreakRequest(courier_id=courier_id, on_break=True)))
            yield self.chance.randint(5, 20)
            self.do(Command(pb.SetBreakRequest(courier_id=courier_id, on_break=False)))

    def serve_jobs(self, courier_id: str) -> Script:
        attempts = self.diary.couriers[courier_id].attempts
        fates = {job_id: next(self.fates) for job_id in attempts}
        for job_id, fate in fates.items():
            yield from self.pick_up(courier_id, job_id, fate)

        if attempts and self.phones_to_lose:
            self.phones_to_lose -= 1
            self.do(Command(pb.ContactLost(courier_id=courier_id, last_heard_time=timestamp(self.now))))
            while attempts:
                yield 3
                self.do(Command(EndLostJobs(courier_id=courier_id)))
            self.do(Command(pb.ContactRegained(courier_id=courier_id)))

        for job_id in list(attempts):
            yield self.chance.randint(4, 11)
            if self.chance.random() < 0.1:
                toll = pb.AddExpenseRequest(
                    courier_id=courier_id, job_id=job_id, kind="EXPENSE_KIND_TOLL", minor_units=90
                )
                self.do(Command(toll))
            yield from self.take_step(courier_id, job_id, WAITING, fates[job_id])
            self.pauses[self.thank(courier_id, job_id)] = 0

    def pick_up(self, courier_id: str, job_id: str, fate: str) -> Script:
        yield 2 if fate == "cancelled early" else self.chance.randint(3, 6)
        if fate.startswith("cancelled"):
            self.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=f"client-of-{job_id}")))
            return

        yield from self.take_step(courier_id, job_id, AT_PICKUP, fate)
        while self.now < self.diary.jobs[job_id].due_us:
            yield 1

        yield 8 if fate == "no show" else self.chance.randint(1, 5)
        if fate in ("released", "no show"):
            self.progress("FAILED" if fate == "released" else "NO_SHOW", job_id, courier_id, reason="no luck")
        else:
            yield from self.take_step(courier_id, job_id, ON_JOB, fate)

    def take_step(self, courier_id: str, job_id: str, phase: str, fate: str) -> Script:
        """Take a step now, and report it now or later, but before the day ends."""
        self.diary.note_step(courier_id, job_id, phase, self.now)
        more = {}
        if fate == "reported late" and self.now < self.end_us - 5 * MINUTE_US:
            more["occurred_time"] = timestamp(self.now)
            yield self.chance.randint(2, 5)

        step = {AT_PICKUP: "ARRIVED", ON_JOB: "PICKED_UP", WAITING: "COMPLETED"}[phase]
        self.progress(step, job_id, courier_id, **more)

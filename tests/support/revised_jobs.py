"""Histories in which jobs change after they have ended."""

from contextlib import suppress
from functools import cache
from random import Random

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from dispatcher.market.job_model.stops import DROPOFF_ID
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import OVERTURNED, UPHELD, decide
from tests.support.kit import HERE, intervention, north
from tests.support.market.operations import BY
from tests.support.phones import PhoneBench

END = north(4000)
# Every job costs 11.00 including 1.00 of tax, and pays 7.00.
RULES = """
tax_basis_points = 1000
fares = [{ kind = "JOB_KIND_RIDE", base = 1100 }, { kind = "JOB_KIND_DELIVERY", base = 1100 }]
pays = [{ kind = "JOB_KIND_RIDE", base = 700 }, { kind = "JOB_KIND_DELIVERY", base = 700 }]
payments.taximeter = true
"""
COURIERS = ("bo", "cy")


class History(PhoneBench):
    """A market in which Bo and Cy are online.

    Attributes:
        trips_us: When couriers really had a rider or goods, by job ID.
    """

    def __init__(self, start_us: int = 0) -> None:
        super().__init__(policy.apply_changes(policy.load("plain"), RULES))
        self.now = max(self.now, start_us)
        self.job_ids: list[str] = []
        self.trips_us: dict[str, tuple[int, int]] = {}
        for courier_id in COURIERS:
            self.online(courier_id)

    def desk(self, kind: str, job_id: str = "job", **fields: object) -> None:
        self.do(intervention(kind, job_id, past=self.read_past(job_id), **BY, **fields))

    def order(self, job_id: str = "job", **order: object) -> None:
        self.job_ids.append(job_id)
        self.place(job_id, dropoff=END, **order)

    def give(self, job_id: str = "job", courier_id: str = "bo") -> None:
        self.move(HERE)
        terms = {"courier_id": courier_id, "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "by phone"}
        self.desk("assign_job", job_id, assignment=terms)

    def start(self, job_id: str = "job", **order: object) -> None:
        """Place a job, and let Bo pick it up at once."""
        self.order(job_id, **order)
        self.give(job_id)
        self.progress("PICKED_UP", job_id)

    def finish(self, job_id: str = "job", seconds: int = 900) -> None:
        self.drive(END, seconds)
        self.progress("COMPLETED", job_id)

    def report(self, step: str, at_us: int, job_id: str = "job", **fields: object) -> None:
        self.progress(step, job_id, occurred_time=timestamp(at_us), **fields)

    def lose_ride(self) -> None:
        """Let the desk end a ride of 15 min after 75 min, and accept the report of its true end after 2 h."""
        self.start()
        start_us = self.now
        self.now += 4500 * SECOND
        self.desk("cancel_job")
        self.offline()
        self.now = start_us + 7200 * SECOND
        self.report("COMPLETED", start_us + 900 * SECOND)
        self.desk("accept_report")

    def lose_contact(self, stop_us: int) -> None:
        """Log that Bo's idle time stopped counting at an earlier time."""
        stopped = pb.IdleTimeStopped(courier_id="bo", last_heard_time=timestamp(stop_us), stop_time=timestamp(stop_us))
        self.take([pb.Event(sequence=self.market.sequence + 1, time=timestamp(self.now), idle_time_stopped=stopped)])

    def expire(self, job_id: str = "job") -> None:
        while self.state(job_id) != "EXPIRED":
            self.wait(300)

    def offline(self, courier_id: str = "bo") -> None:
        self.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))

    def final_jobs(self) -> list[pb.Job]:
        return [queries.jobs(self.market).get(job_id) or self.read_past(job_id).job for job_id in self.job_ids]

    def delivered_jobs(self) -> list[pb.Job]:
        return [job for job in self.final_jobs() if job.outcome == pb.JOB_OUTCOME_DELIVERED]


# --- Generated histories. In each story, Bo really does the job.


def _complete(history: History, job_id: str, seconds: int) -> None:
    history.progress("PICKED_UP", job_id)
    history.finish(job_id, seconds)


def _overcharge(history: History, job_id: str, seconds: int) -> None:
    history.progress("PICKED_UP", job_id)
    with suppress(WrongState, InvalidField):  # deliveries have no taximeter
        history.do(Command(pb.RepriceRideRequest(courier_id="bo", job_id=job_id, meter_minor_units=9900)))
    history.finish(job_id, seconds)


def _report_late(history: History, job_id: str, start_us: int, seconds: int, *, has_pickup: bool = True) -> None:
    history.now = max(history.now, start_us + seconds * SECOND) + 60 * SECOND
    if not has_pickup:
        history.report("PICKED_UP", start_us, job_id)
    cash = {"cash_minor_units": 1200, "shown_cash_minor_units": 1100} if history.job(job_id).pays_cash else {}
    history.report("COMPLETED", start_us + seconds * SECOND, job_id, stop=DROPOFF_ID, **cash)
    history.desk("accept_report", job_id)


def _end_at_desk(history: History, job_id: str, seconds: int) -> None:
    start_us = history.now
    history.progress("PICKED_UP", job_id)
    history.now += 700 * SECOND
    history.desk("complete_job", job_id)
    _report_late(history, job_id, start_us, seconds)


def _cancel_on_the_way(history: History, job_id: str, seconds: int) -> None:
    start_us = history.now
    history.progress("PICKED_UP", job_id)
    history.now += 700 * SECOND
    history.desk("cancel_job", job_id)
    _report_late(history, job_id, start_us, seconds)


def _cancel_before_pickup(history: History, job_id: str, seconds: int) -> None:
    start_us = history.now
    history.now += 100 * SECOND
    history.desk("cancel_job", job_id, fault=pb.FAULT_PLATFORM)
    _report_late(history, job_id, start_us, seconds, has_pickup=False)


def _give_to_cy(history: History, job_id: str, seconds: int) -> None:
    start_us = history.now
    history.now += 100 * SECOND
    history.desk("unassign_job", job_id)
    history.give(job_id, "cy")
    _report_late(history, job_id, start_us, seconds, has_pickup=False)


def _complete_for_cy(history: History, job_id: str, seconds: int) -> None:
    start_us = history.now
    history.now += 100 * SECOND
    history.desk("unassign_job", job_id)
    history.give(job_id, "cy")
    history.desk("complete_job", job_id)
    _report_late(history, job_id, start_us, seconds, has_pickup=False)


STORIES = (
    _complete,
    _overcharge,
    _end_at_desk,
    _cancel_on_the_way,
    _cancel_before_pickup,
    _give_to_cy,
    _complete_for_cy,
)


def _revise(history: History, chance: Random) -> None:
    """Change an ended job at random, unless the market rejects the change."""
    job_id = chance.choice(history.job_ids)
    kind, fields = chance.choice(
        [
            ("correct_fare", {"correction": {"fare_minor_units": chance.choice([550, 1210, 3300])}}),
            ("correct_cash", {"correction": {"cash_minor_units": chance.choice([500, 1500])}}),
            ("add_charge", {"correction": {"charge_minor_units": 330, "pay_minor_units": chance.choice([0, 100])}}),
            ("refund", {"refund_minor_units": 220}),
            ("take_back_delivery", {}),
        ]
    )
    with suppress(WrongState, InvalidField):
        history.desk(kind, job_id, **fields)
        if replacement_id := history.log[-1].job_placed.job.job_id:
            history.job_ids.append(replacement_id)
            history.desk("cancel_job", replacement_id)

    for review in history.reviews():
        if chance.random() < 0.5:
            outcome = chance.choice([OVERTURNED, UPHELD])
            decide(history, review.review_id, outcome=outcome, past=history.read_past(review.job_id))


@cache
def generate_history(seed: int) -> History:
    """Return a history with every story, in which jobs are requeued and corrected at random. Do not change it."""
    chance = Random(seed)
    history = History()
    for index, story in enumerate(chance.sample(STORIES, len(STORIES))):
        job_id = f"job-{index}"
        kind = chance.choice([pb.JOB_KIND_RIDE, pb.JOB_KIND_DELIVERY])
        # Once the desk has completed a job, the market takes only a report with new amounts.
        history.order(job_id, kind=kind, pays_cash=story in (_end_at_desk, _complete_for_cy) or chance.random() < 0.3)
        if kind == pb.JOB_KIND_RIDE and chance.random() < 0.4:
            history.expire(job_id)
            history.desk("requeue_job", job_id)

        history.give(job_id)
        seconds = chance.choice([420, 900, 1800])
        history.trips_us[job_id] = history.now, history.now + seconds * SECOND
        story(history, job_id, seconds)
        for _ in range(3):
            history.wait(chance.choice([60, 1500]))
            _revise(history, chance)

    for courier_id in COURIERS:
        history.offline(courier_id)
    return history

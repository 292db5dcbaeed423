"""Logs of markets in which couriers do everything that their measures count."""

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from gig.v1 import pb
from load_tests.simulation.busy_market import START_US, BusyMarket
from tests.sizes import Size
from tests.support.floors import add_floors
from tests.support.kit import THERE, MarketHarness, intervention, stop
from tests.support.logs import log_of

DAY_S = 86_400
FAR = (40.80, -73.95)


def busy_sunday_night(size: Size) -> list[pb.Event]:
    """Return 80 minutes around the end of a week, with couriers who move and a change of policy."""
    start_us = START_US + (2 * DAY_S + 5 * 3600 + 1200) * SECOND
    return log_of(BusyMarket(couriers=6, jobs_an_hour=45, hours=4 / 3, now=start_us), size)


def offer(harness: MarketHarness, job_id: str, **more: object) -> str:
    harness.place(job_id, f"client-of-{job_id}", **more)
    harness.round()
    return harness.job(job_id).offer_id


def varied_weeks() -> list[pb.Event]:
    """Return three shifts of one courier in two weeks. The last one still runs, with a job and across a weekend."""
    chosen = policy.load("fairwork")
    add_floors(chosen, "prop22")
    chosen.pay_period.length.FromSeconds(DAY_S)
    chosen.floors[-1].rates[0].per_hour = 9000
    chosen.matching.CopyFrom(policy.load("shared").matching)
    harness = MarketHarness(chosen)
    _unfinished_jobs(harness)
    harness.wait(2 * DAY_S)
    _bundle_and_stops(harness)
    harness.wait(DAY_S)
    harness.online(at=FAR)
    offer(harness, "withdrawn", pickup=FAR)
    harness.wait(20)
    harness.do(Command(pb.CancelJobRequest(job_id="withdrawn", client_id="client-of-withdrawn")))
    harness.wait(4 * DAY_S + 0.123)
    harness.answer(offer(harness, "running", pickup=FAR))
    harness.wait(50)
    return harness.log


def _unfinished_jobs(harness: MarketHarness) -> None:
    harness.online(at=THERE)
    for job_id in ("declined", "ignored", "cancelled", "released"):
        offer_id = offer(harness, job_id)
        harness.wait(70 if job_id == "ignored" else 7.7)
        if job_id != "ignored":
            harness.answer(offer_id, accept=job_id != "declined")
        harness.wait(200)
        if job_id == "cancelled":
            harness.progress("ARRIVED", job_id)
            harness.wait(100)
        if job_id == "released":
            harness.progress("FAILED", job_id)
        harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=f"client-of-{job_id}")))

    harness.answer(offer(harness, "late"))
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.wait(400.001)
        harness.progress(step, "late", occurred_time=timestamp(harness.now - 45 * SECOND))

    harness.do(Command(pb.AddTipRequest(client_id="client-of-late", job_id="late", minor_units=333)))
    rating = pb.RateJobRequest(
        job_id="late", rater_id="client-of-late", rater="ACTOR_CLIENT", stars=4, comment="secret"
    )
    harness.rate_openly(rating)

    harness.wait(3 * 3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))


def _bundle_and_stops(harness: MarketHarness) -> None:
    harness.hold(["first", "second"])
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        for job_id in ("first", "second"):
            harness.wait(133.3)
            harness.progress(step, job_id)
    harness.answer(offer(harness, "stops", stops=[stop(FAR)], kind=pb.JOB_KIND_RIDE))
    for step, number in (("ARRIVED", 0), ("PICKED_UP", 0), ("ARRIVED", 1), ("COMPLETED", 1), ("COMPLETED", 0)):
        harness.wait(300)
        harness.progress(step, "stops", stop=number)
    harness.do(intervention("adjust_pay", "bo", operator_id="olga", reason="a detour", adjustment={"minor_units": 150}))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))

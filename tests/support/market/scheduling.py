"""Markets with reservations and series of jobs."""

from datetime import datetime
from zoneinfo import ZoneInfo

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from gig.v1 import pb
from tests.support.kit import MarketHarness, spec
from tests.support.policies import steady_policy

MINUTE = 60
HOUR = 3600


def scheduling(more: str = "") -> pb.Policy:
    """Return the default policy with reservations a day ahead, to confirm an hour before the pickup."""
    text = f'extends = "plain"\n[matching.scheduling]\noffer_ahead = "86400s"\n{more}'
    return policy.parse(text, "test", steady_policy())


def scheduled(harness: MarketHarness, job_id: str = "job", in_s: float = 12 * HOUR, **more: object) -> pb.Job:
    return harness.place(job_id, pickup_after=timestamp(harness.now + round(in_s * SECOND)), **more)


def reserved(harness: MarketHarness, courier_id: str = "bo", **more: object) -> pb.Job:
    """Place a scheduled job that a courier reserves at once."""
    job = scheduled(harness, **more)
    harness.wait(0)
    harness.answer(job.reservation.offer_id, courier_id)
    return job


def confirm(harness: MarketHarness, courier_id: str = "bo", job_id: str = "job") -> list[pb.Event]:
    return harness.do(Command(pb.ConfirmReservationRequest(courier_id=courier_id, job_id=job_id)))


def until_pickup(harness: MarketHarness, left_s: float, job_id: str = "job") -> list[pb.Event]:
    """Let time pass until so many seconds before the pickup, with everything that falls due on the way.

    If the job is confirmed then, run a round, which begins it if its courier must leave.
    """
    end = timestamp_us(harness.job(job_id).stops[0].after) - round(left_s * SECOND)
    events = []
    while (due := harness.market.next_due()) is not None and due <= end:
        events += harness.wait(max(due - harness.now, 0) / SECOND)
    events += harness.wait((end - harness.now) / SECOND)
    return events + harness.round() if reservation_state(harness, job_id) == "CONFIRMED" else events


def reservation_state(harness: MarketHarness, job_id: str = "job") -> str:
    state = harness.job(job_id).reservation.state
    return pb.ReservationState.Name(state).removeprefix("RESERVATION_STATE_")


NEW_YORK = ZoneInfo("America/New_York")


def at(text: str) -> int:
    """Return a local time in New York as a market time. The test market opens on Tuesday, 2023-11-14, at 17:13."""
    return int(datetime.fromisoformat(text).replace(tzinfo=NEW_YORK).timestamp()) * SECOND


def local(time_us: int) -> str:
    return datetime.fromtimestamp(time_us / SECOND, NEW_YORK).strftime("%a %m-%d %H:%M")


def repeated(rule: str, first: str = "2023-11-15T07:45", **more: object) -> dict[str, object]:
    """Return the fields of a command for a ride that repeats. ``first``: its first pickup, in New York."""
    recurrence = pb.Recurrence(rule=rule, time_zone="America/New_York", skipped_dates=more.pop("skipped", ()))
    return {"client_id": "ann", "spec": spec(pickup_after=timestamp(at(first)), **more), "recurrence": recurrence}


def created(
    rule: str, first: str = "2023-11-15T07:45", harness: MarketHarness | None = None, **more: object
) -> MarketHarness:
    """Return a market with the series "run" of Ann."""
    harness = harness or MarketHarness()
    harness.do(Command(pb.CreateSeriesRequest(**repeated(rule, first, **more)), item_id="run"))
    return harness


def jobs(harness: MarketHarness) -> list[pb.Job]:
    """Return the jobs of the series as the market placed them."""
    return [event.job_placed.job for event in harness.log if event.job_placed.job.series_id == "run"]


def pickups(harness: MarketHarness) -> list[str]:
    return [local(timestamp_us(job.stops[0].after)) for job in jobs(harness)]

"""Quote, accept and answer changes of a job."""

from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.market.job_model.stops import get_order_fields, get_route
from gig.v1 import pb
from tests.support.kit import MarketHarness, Phone, place_at

FIRST = (40.753, -73.985)
ELSEWHERE = (40.77, -73.96)
FAR = (40.85, -73.90)
# About 30 m from THERE.
NEXT_DOOR = (40.7602, -73.9702)
ACCEPT = pb.ANSWER_ACCEPT
DECLINE = pb.ANSWER_DECLINE


def dropoff(at: tuple[float, float], **more: object) -> pb.Dropoff:
    return pb.Dropoff(place=place_at(at), **more)


def quote(
    harness: MarketHarness,
    stops: list[pb.Stop] | None = None,
    to: pb.Dropoff | None = None,
    job_id: str = "job",
    client_id: str = "ann",
    **more: object,
) -> pb.JobChange:
    wanted = None if stops is None else {"stops": stops}
    live = Phone(more.pop("seen", None))
    harness.do(
        Command(pb.QuoteChangeRequest(client_id=client_id, job_id=job_id, dropoff=to, stops=wanted, **more), live=live)
    )
    change = pb.JobChange()
    change.CopyFrom(harness.job(job_id).change)
    return change


def accept(
    harness: MarketHarness, change: pb.JobChange, client_id: str = "ann", seen: PositionUpdate | None = None
) -> pb.Job:
    harness.do(
        Command(
            pb.ChangeJobRequest(client_id=client_id, job_id=change.job_id, change_id=change.change_id), live=Phone(seen)
        )
    )
    return harness.job(change.job_id)


def answer(
    harness: MarketHarness,
    change: pb.JobChange,
    value: int = ACCEPT,
    reason: str = "",
    seen: PositionUpdate | None = None,
) -> pb.Job:
    sent = pb.ChangeAnswer(job_id=change.job_id, change_id=change.change_id, answer=value, reason=reason)
    harness.do(Command(pb.AnswerChangeRequest(courier_id="bo", answer=sent), live=Phone(seen)))
    return harness.job(change.job_id)


def operator_edits(
    harness: MarketHarness,
    job_id: str = "job",
    *,
    accept_late: bool = False,
    live: Phone | None = None,
    reason: str = "wrong house number",
    **fields: object,
) -> list[pb.Event]:
    """Quote and make a change as an operator, and return the events of the second call."""
    about = {"client_id": harness.job(job_id).client_id, "job_id": job_id}
    caller = {"role": "operator", "caller_id": "olu", "live": live or Phone()}
    harness.do(Command(pb.QuoteChangeRequest(**about, **fields), **caller))
    change_id = harness.job(job_id).change.change_id
    return harness.do(
        Command(pb.ChangeJobRequest(**about, change_id=change_id, accept_late=accept_late, reason=reason), **caller)
    )


def move_stop(
    harness: MarketHarness, stop_id: int, place: pb.Place, job_id: str = "job", **more: object
) -> list[pb.Event]:
    """Move a stop as an operator who waives a higher fare."""
    return operator_edits(
        harness, job_id, moved_stop={"stop_id": stop_id, "place": place}, waive_higher_fare=True, **more
    )


def riding(**spec: object) -> MarketHarness:
    """Return a market in which Bo drives with Ann."""
    harness = MarketHarness()
    harness.online()
    harness.place(**spec)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    return harness


def orders_of(job: pb.Job | pb.JobChange) -> list[pb.Stop]:
    """Return what is ordered at each stop of the route, without ids and records."""
    return [pb.Stop(**get_order_fields(stop)) for stop in get_route(job)]


def state_of(job: pb.Job) -> str:
    return pb.JobChangeState.Name(job.change.state).removeprefix("JOB_CHANGE_STATE_")

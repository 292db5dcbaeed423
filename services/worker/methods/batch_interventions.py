"""BatchIntervene: the same intervention in many jobs or shifts, with a result for each, or a preview."""

from __future__ import annotations

import asyncio

from dispatcher import commands
from dispatcher.decisions.effects import effects
from dispatcher.errors import DispatchError, InvalidField, MarketUnavailable, WrongState
from dispatcher.market import Market, queries
from gig.v1 import operations_service_pb2 as pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from services.calls.call import Call
from services.worker.host.commands import ServedMarket
from services.worker.idempotency import identity_of
from services.worker.methods.intervention_commands import MAKERS, command_of
from services.worker.methods.job_selection import selected_jobs
from services.worker.past_jobs import intervene, with_past_job

# Largest number of items of a call, and how many of them wait for the log together.
MAX_ITEMS, TOGETHER = 500, 20
ADJUST_PAY, REFUND = transparency_pb.INTERVENTION_KIND_ADJUST_PAY, transparency_pb.INTERVENTION_KIND_REFUND
_ABOUT_COURIERS = frozenset(
    {transparency_pb.INTERVENTION_KIND_SEND_NOTICE, transparency_pb.INTERVENTION_KIND_END_SHIFT, ADJUST_PAY}
)


async def intervene_in_each(served: ServedMarket, call: Call[pb.BatchInterveneRequest]) -> pb.BatchInterveneResponse:
    """Carry out the intervention for each item. A refused item does not stop the others.

    Raises MarketUnavailable if the market stops meanwhile. The same call then continues where this one ended.
    """
    request = call.request
    if request.kind not in MAKERS:
        raise InvalidField("kind", "cannot be done to many items: call the method for one item")
    items, refused = await served.read(lambda market: (items_of(market, request), _without_courier(market, request)))
    one = _preview if request.preview else _act
    results: list[pb.InterventionResult] = []
    chosen = items[:MAX_ITEMS]
    for start in range(0, len(chosen), TOGETHER):
        results += await asyncio.gather(*(one(served, call, item_id) for item_id in chosen[start : start + TOGETHER]))
    return pb.BatchInterveneResponse(results=results + refused, left_out=max(len(items) - MAX_ITEMS, 0))


def items_of(market: Market, request: pb.BatchInterveneRequest) -> list[str]:
    """Return the ids of the jobs or couriers. Raise InvalidField unless the request names some in one way."""
    about_couriers = request.kind in _ABOUT_COURIERS
    ways = {
        "job_ids": bool(request.job_ids),
        "selection": request.HasField("selection"),
        "courier_ids": bool(request.courier_ids),
    }
    if sum(ways.values()) != 1:
        raise InvalidField("job_ids", "set exactly one of job_ids, selection and courier_ids")
    if ways["courier_ids"]:
        if not about_couriers:
            raise InvalidField("courier_ids", "is not for this kind: set job_ids or selection")
        return list(request.courier_ids)
    if ways["selection"] and request.kind == REFUND:
        raise InvalidField("selection", "has only jobs that have not ended, which cannot be refunded: set job_ids")
    job_ids = list(request.job_ids) or selected_jobs(market, request.selection)
    if not about_couriers:
        return job_ids
    jobs = (queries.find_job(market, job_id) for job_id in job_ids)
    courier_ids = list(dict.fromkeys(job.courier_id for job in jobs if job is not None and job.courier_id))
    # These couriers still match afterwards, so a second call would pay or notify the first ones again.
    if len(courier_ids) > MAX_ITEMS:
        text = f"has {len(courier_ids)} couriers, and a call takes {MAX_ITEMS}: narrow it, or set courier_ids"
        raise InvalidField("selection", text)
    return courier_ids


def _without_courier(market: Market, request: pb.BatchInterveneRequest) -> list[pb.InterventionResult]:
    """Return a refusal for each named job that has no courier, if the couriers of the jobs are meant."""
    if request.kind not in _ABOUT_COURIERS:
        return []
    jobs = {job_id: queries.find_job(market, job_id) for job_id in request.job_ids}
    text = "this job is unknown, has ended long ago, or has no courier: name the courier in courier_ids"
    error = WrongState("NO_COURIER", text)
    return [_refused(job_id, error) for job_id, job in jobs.items() if job is None or not job.courier_id]


async def _act(served: ServedMarket, call: Call[pb.BatchInterveneRequest], item_id: str) -> pb.InterventionResult:
    whole = identity_of(call)
    # Each item has an identity of its own, so that a repeated call does only what is left.
    identity = whole._replace(name=(item_id, *whole.name))
    try:
        command = command_of(served, call, call.request.kind, item_id, identity)
        subject_id = await intervene(served, command, lambda market: market.subject(identity))
    except DispatchError as error:
        return _refused(item_id, error)
    return pb.InterventionResult(id=item_id, decision_id=subject_id if call.request.kind == ADJUST_PAY else None)


async def _preview(served: ServedMarket, call: Call[pb.BatchInterveneRequest], item_id: str) -> pb.InterventionResult:
    """Return what the intervention would do now. Changes nothing."""

    def decided(command: commands.Intervention) -> pb.InterventionResult:
        events = served.preview(command)
        for event in events:
            about = event.operator_acted.intervention
            call.report(*(person_id for person_id in (about.client_id, about.courier_id) if person_id))
        return pb.InterventionResult(id=item_id, effects=effects(events))

    try:
        command = await with_past_job(served, command_of(served, call, call.request.kind, item_id, None))
        return await served.read(lambda _market: decided(command))
    except DispatchError as error:
        return _refused(item_id, error)


def _refused(item_id: str, error: DispatchError) -> pb.InterventionResult:
    if isinstance(error, MarketUnavailable):
        raise error
    constraints = error.metadata.get("constraints", "").split(", ") if error.reason == "PLAN_VIOLATIONS" else ()
    return pb.InterventionResult(
        id=item_id, error=error.message, error_reason=error.reason, broken_constraints=constraints
    )

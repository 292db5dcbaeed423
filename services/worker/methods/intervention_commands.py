"""Turn requests of operators into commands: for one job or courier, and for each item of a batch."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from dispatcher import commands
from dispatcher.complete import known, numbers_of
from dispatcher.errors import InvalidField
from dispatcher.market import queries
from gig.v1 import operations_service_pb2 as pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from services.calls.call import Call
from services.worker.host.commands import ServedMarket

Who = dict[str, Any]
# Makes the command for the job or courier with an id. Requests of different methods have the same field names.
Maker = Callable[[ServedMarket, Who, str, Any], commands.Intervention]


def command_of(
    served: ServedMarket,
    call: Call[Any],
    kind: transparency_pb.InterventionKind,
    item_id: str,
    identity: commands.Request | None,
) -> commands.Intervention:
    """Return the command for a job or courier. Raise InvalidField if the request lacks a part that the kind needs."""
    request = call.request
    who = {"request": identity, "operator_id": request.operator_id, "reason": request.reason}
    return MAKERS[kind](served, who, item_id, request)


def _cancel(_served: ServedMarket, who: Who, job_id: str, request: Any) -> commands.Intervention:
    return commands.CancelJobByOperator(**who, job_id=job_id, fault=request.fault)


def _assign(served: ServedMarket, who: Who, job_id: str, request: Any) -> commands.Intervention:
    return commands.AssignJob(**who, job_id=job_id, assignment=_assignment(served, request))


def _unassign(_served: ServedMarket, who: Who, job_id: str, _request: Any) -> commands.Intervention:
    return commands.UnassignJob(**who, job_id=job_id)


def _reassign(served: ServedMarket, who: Who, job_id: str, request: Any) -> commands.Intervention:
    return commands.ReassignJob(**who, job_id=job_id, assignment=_assignment(served, request))


def _retry(_served: ServedMarket, who: Who, job_id: str, _request: Any) -> commands.Intervention:
    return commands.RetryMatching(**who, job_id=job_id)


def _change_stop(served: ServedMarket, who: Who, job_id: str, request: Any) -> commands.Intervention:
    change: pb.StopChange = _required(request, "change")
    job = queries.find_job(served.market, job_id)
    return commands.ChangeStop(
        **who,
        job_id=job_id,
        stop=change.stop,
        place=change.place,
        number=change.number,
        accept_late=change.accept_late,
        seen=served.positions.seen(job.courier_id) if job is not None else None,
    )


def _end_shift(_served: ServedMarket, who: Who, courier_id: str, _request: Any) -> commands.Intervention:
    return commands.EndShift(**who, courier_id=courier_id)


def _notify(_served: ServedMarket, who: Who, courier_id: str, request: Any) -> commands.Intervention:
    return commands.SendNotice(**who, courier_id=courier_id, notice=request.notice)


def _adjust_pay(_served: ServedMarket, who: Who, courier_id: str, request: Any) -> commands.Intervention:
    adjustment: pb.PayAdjustment = _required(request, "adjustment")
    return commands.AdjustPay(
        **who,
        courier_id=courier_id,
        minor_units=adjustment.minor_units,
        job_id=adjustment.job_id,
        corrected_decision_id=adjustment.corrected_decision_id,
    )


def _refund(_served: ServedMarket, who: Who, job_id: str, request: Any) -> commands.Intervention:
    return commands.Refund(**who, job_id=job_id, minor_units=request.refund_minor_units)


def _assignment(served: ServedMarket, request: Any) -> commands.Assignment:
    chosen: pb.Assignment = _required(request, "assignment")
    return commands.Assignment(
        courier_id=chosen.courier_id,
        mode=chosen.mode,
        evidence=chosen.evidence,
        accepted=frozenset(chosen.accepted_violations),
        seen=served.positions.seen(chosen.courier_id),
    )


def _required(request: Any, field: str) -> Any:
    if not request.HasField(field):
        raise InvalidField(field, "is required for this kind of intervention")
    return getattr(request, field)


# Kinds that a batch can do.
MAKERS: Mapping[int, Maker] = known(
    {
        transparency_pb.INTERVENTION_KIND_CANCEL_JOB: _cancel,
        transparency_pb.INTERVENTION_KIND_SEND_NOTICE: _notify,
        transparency_pb.INTERVENTION_KIND_ASSIGN_JOB: _assign,
        transparency_pb.INTERVENTION_KIND_UNASSIGN_JOB: _unassign,
        transparency_pb.INTERVENTION_KIND_REASSIGN_JOB: _reassign,
        transparency_pb.INTERVENTION_KIND_RETRY_MATCHING: _retry,
        transparency_pb.INTERVENTION_KIND_CHANGE_STOP: _change_stop,
        transparency_pb.INTERVENTION_KIND_END_SHIFT: _end_shift,
        transparency_pb.INTERVENTION_KIND_ADJUST_PAY: _adjust_pay,
        transparency_pb.INTERVENTION_KIND_REFUND: _refund,
    },
    numbers_of(transparency_pb.InterventionKind),
    "kinds of interventions that a batch can do",
)

"""OperationsService: operators find jobs and couriers, and intervene."""

from __future__ import annotations

from typing import Any

from dispatcher import commands
from dispatcher.market import queries
from dispatcher.messages import copied
from dispatcher.times import micros
from gig.v1 import job_pb2 as job_pb
from gig.v1 import operations_lists_pb2 as lists_pb
from gig.v1 import operations_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.transparency_service_pb2 import (
    INTERVENTION_KIND_ADJUST_PAY,
    INTERVENTION_KIND_ASSIGN_JOB,
    INTERVENTION_KIND_CHANGE_STOP,
    INTERVENTION_KIND_END_SHIFT,
    INTERVENTION_KIND_REASSIGN_JOB,
    INTERVENTION_KIND_REFUND,
    INTERVENTION_KIND_RETRY_MATCHING,
    INTERVENTION_KIND_UNASSIGN_JOB,
    InterventionKind,
)
from services.calls.call import Call
from services.worker.couriers.sessions import Sessions
from services.worker.host.commands import ServedMarket
from services.worker.idempotency import identity_of
from services.worker.listing.couriers import list_couriers
from services.worker.listing.jobs import list_jobs
from services.worker.listing.live_jobs import LiveJobs
from services.worker.methods.batch_interventions import intervene_in_each
from services.worker.methods.intervention_commands import command_of
from services.worker.methods.timeline import timeline
from services.worker.past_jobs import current_job, intervene


class OperationsService:
    def __init__(self, served: ServedMarket, live_jobs: LiveJobs, sessions: Sessions) -> None:
        self._served = served
        self._live_jobs, self._sessions = live_jobs, sessions

    async def cancel_job(
        self, call: Call[pb.OperationsServiceCancelJobRequest]
    ) -> pb.OperationsServiceCancelJobResponse:
        request = call.request
        command = commands.CancelJobByOperator(
            request=identity_of(call),
            operator_id=request.operator_id,
            reason=request.reason,
            job_id=request.job_id,
            fault=request.fault,
        )
        return await self._served.submit(
            command,
            lambda market: pb.OperationsServiceCancelJobResponse(job=queries.job(market, request.job_id)),
        )

    async def send_notice(self, call: Call[pb.SendNoticeRequest]) -> pb.SendNoticeResponse:
        request = call.request
        command = commands.SendNotice(
            request=identity_of(call),
            operator_id=request.operator_id,
            reason=request.reason,
            courier_id=request.courier_id,
            notice=request.notice,
        )
        return await self._served.submit(command, lambda _market: pb.SendNoticeResponse())

    async def assign_job(self, call: Call[pb.AssignJobRequest]) -> pb.AssignJobResponse:
        return pb.AssignJobResponse(job=await self._change_job(call, INTERVENTION_KIND_ASSIGN_JOB))

    async def unassign_job(self, call: Call[pb.UnassignJobRequest]) -> pb.UnassignJobResponse:
        return pb.UnassignJobResponse(job=await self._change_job(call, INTERVENTION_KIND_UNASSIGN_JOB))

    async def reassign_job(self, call: Call[pb.ReassignJobRequest]) -> pb.ReassignJobResponse:
        return pb.ReassignJobResponse(job=await self._change_job(call, INTERVENTION_KIND_REASSIGN_JOB))

    async def retry_matching(self, call: Call[pb.RetryMatchingRequest]) -> pb.RetryMatchingResponse:
        return pb.RetryMatchingResponse(job=await self._change_job(call, INTERVENTION_KIND_RETRY_MATCHING))

    async def change_stop(self, call: Call[pb.ChangeStopRequest]) -> pb.ChangeStopResponse:
        return pb.ChangeStopResponse(job=await self._change_job(call, INTERVENTION_KIND_CHANGE_STOP))

    async def end_shift(self, call: Call[pb.EndShiftRequest]) -> pb.EndShiftResponse:
        courier_id = call.request.courier_id
        command = command_of(self._served, call, INTERVENTION_KIND_END_SHIFT, courier_id, identity_of(call))
        return await self._served.submit(
            command, lambda market: pb.EndShiftResponse(courier=market.courier_view(courier_id))
        )

    async def adjust_pay(self, call: Call[pb.AdjustPayRequest]) -> pb.AdjustPayResponse:
        identity = identity_of(call)
        command = command_of(self._served, call, INTERVENTION_KIND_ADJUST_PAY, call.request.courier_id, identity)
        return await intervene(
            self._served, command, lambda market: pb.AdjustPayResponse(decision_id=market.subject(identity))
        )

    async def refund(self, call: Call[pb.RefundRequest]) -> pb.RefundResponse:
        job_id = call.request.job_id
        command = command_of(self._served, call, INTERVENTION_KIND_REFUND, job_id, identity_of(call))
        await intervene(self._served, command, lambda _market: None)
        return pb.RefundResponse(job=await current_job(self._served, job_id))

    async def admit_courier(self, call: Call[pb.AdmitCourierRequest]) -> pb.AdmitCourierResponse:
        request = call.request
        command = commands.AdmitCourier(
            request=identity_of(call),
            operator_id=request.operator_id,
            reason=request.reason,
            courier_id=request.courier_id,
            documents=tuple(request.documents),
        )
        return await self._served.submit(
            command,
            lambda market: pb.AdmitCourierResponse(admission=queries.find_admission(market, request.courier_id)),
        )

    async def suspend_admission(self, call: Call[pb.SuspendAdmissionRequest]) -> pb.SuspendAdmissionResponse:
        request, identity = call.request, identity_of(call)
        command = commands.SuspendAdmission(
            request=identity, operator_id=request.operator_id, reason=request.reason, courier_id=request.courier_id
        )
        return await self._served.submit(
            command, lambda market: pb.SuspendAdmissionResponse(review_id=market.subject(identity))
        )

    async def pause_intake(self, call: Call[pb.PauseIntakeRequest]) -> pb.PauseIntakeResponse:
        request = call.request
        command = commands.PauseIntake(
            request=identity_of(call),
            operator_id=request.operator_id,
            reason=request.reason,
            zone=request.zone,
            until_us=micros(request.until_time),
        )
        pause = types_pb.IntakePause(zone=request.zone, reason=request.reason, until_time=request.until_time)
        return await self._served.submit(command, lambda _market: pb.PauseIntakeResponse(pause=pause))

    async def resume_intake(self, call: Call[pb.ResumeIntakeRequest]) -> pb.ResumeIntakeResponse:
        request = call.request
        command = commands.ResumeIntake(
            request=identity_of(call), operator_id=request.operator_id, reason=request.reason, zone=request.zone
        )
        return await self._served.submit(command, lambda _market: pb.ResumeIntakeResponse())

    async def batch_intervene(self, call: Call[pb.BatchInterveneRequest]) -> pb.BatchInterveneResponse:
        return await intervene_in_each(self._served, call)

    async def _change_job(self, call: Call[Any], kind: InterventionKind) -> job_pb.Job:
        """Carry out an intervention in the job of a request, and return the job after it."""
        job_id = call.request.job_id
        command = command_of(self._served, call, kind, job_id, identity_of(call))
        return await self._served.submit(command, lambda market: copied(queries.job(market, job_id)))

    async def list_jobs(
        self, call: Call[lists_pb.OperationsServiceListJobsRequest]
    ) -> lists_pb.OperationsServiceListJobsResponse:
        return await list_jobs(self._served, self._live_jobs, call.request)

    async def list_couriers(self, call: Call[lists_pb.ListCouriersRequest]) -> lists_pb.ListCouriersResponse:
        return await list_couriers(self._served, self._sessions, call.request)

    async def get_timeline(self, call: Call[lists_pb.GetTimelineRequest]) -> lists_pb.GetTimelineResponse:
        return await timeline(self._served, call.request)

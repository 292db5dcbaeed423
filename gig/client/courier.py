"""The client of couriers: one stream for a whole shift, also across lost connections."""

from __future__ import annotations

import copy
import time
from collections.abc import AsyncGenerator, Callable, Collection
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Literal, TypeAlias

from gig.client.courier_session import DEFAULT_BATCHING, Batching, CourierSession, Event, Refused
from gig.client.messages import (
    AnyJob,
    AnyPosition,
    get_job_id,
    new_request_id,
    set_device_time,
    to_place,
    to_position,
    to_timestamp,
)
from gig.client.person import AsyncPerson
from gig.client.server import Server, Token
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1.types_pb2 import Place, VehicleType

Vehicle: TypeAlias = Literal["car", "van", "motorcycle", "bicycle", "cargo_bike", "foot"]
ExpenseKind: TypeAlias = Literal["toll", "parking", "congestion_charge", "airport_fee"]


class AsyncCourierClient(AsyncPerson):
    """Works a courier's shifts.

    Messages such as ``accept`` and ``complete`` return at once. The client sends them in order, and resends them until
    the server has handled them. Without a connection they wait, and the server gets the time when each step happened.
    A report that the server refuses only for now waits too, with the later reports about its job.

    If the server refuses such a message for good, ``events`` yields a ``Refused``. The method itself raises
    LimitReached if the outbox is full, and OSError if its file cannot be written.

    Args:
        server: The server's address as host:port, or a ``Server`` with more settings.
        courier_id: Your id, or the subject of the token. Empty for the person whom the token names.
        token: A token, or a function that returns one. The function runs before the first call, and after the server
            has refused a token.
        outbox: A file that keeps waiting messages across restarts of the app. Without it, they are lost with the
            process.
        batching: How positions are sent.
        clock: Returns the time of the device's clock, in Unix seconds.

    Raises:
        OSError: The outbox's file cannot be used, for example because another app has it open.
        ValueError: The outbox's file belongs to another courier.

    Example::

        async with AsyncCourierClient("localhost:50051", "bo", token) as courier:
            await courier.go_online((40.7527, -73.9772), "car")
            async for event in courier.events():
                if isinstance(event, Offer):
                    await courier.accept(event)
    """

    _role = "courier"
    _side = job_pb.ACTOR_COURIER

    def __init__(
        self,
        server: str | Server,
        courier_id: str,
        token: Token,
        *,
        outbox: Path | None = None,
        batching: Batching = DEFAULT_BATCHING,
        clock: Callable[[], float] = time.time,
    ) -> None:
        super().__init__(server, courier_id, token)
        self._session = CourierSession(self._connection, self._person_id, outbox, batching, clock)
        self._clock = clock

    @property
    def clock_offset(self) -> timedelta | None:
        """How far the device's clock is behind the server's, as the server estimates it. None if it does not know."""
        return self._session.clock_offset

    # --- the shift

    async def go_online(
        self,
        at: AnyPosition,
        vehicle: Vehicle = "car",
        *,
        skills: Collection[str] = (),
        speed_mps: float | None = None,
        shift_end: datetime | None = None,
        destination: AnyPosition | None = None,
        may_reorder: bool = False,
    ) -> None:
        """Start a shift.

        ``events`` yields a ``Refused`` if, for example, you are already online or lack a required admission.

        Args:
            at: Where you are, as latitude and longitude in degrees.
            vehicle: The type of your vehicle.
            skills: Up to 16 skills that jobs can require, written in lower-case letters, digits and underscores.
            speed_mps: Your typical speed, from 0.1 to 60 m/s. None for the policy's speed for the vehicle.
            shift_end: No pickup is planned after this time, at most 7 days from now. None for an open end.
            destination: Limits offers to jobs that end nearer to this position.
            may_reorder: Whether new jobs may change the order of accepted stops, if the policy allows it.

        Raises:
            InvalidRequest: ``shift_end`` has no time zone.
        """
        profile = courier_pb.CourierProfile(
            vehicle_type=VehicleType.Value(f"VEHICLE_TYPE_{vehicle.upper()}"), skills=skills, speed_mps=speed_mps
        )
        online = courier_pb.GoOnline(
            profile=profile,
            position=to_position(at),
            shift_end=to_timestamp(shift_end, "shift_end"),
            destination=None if destination is None else to_position(destination),
            may_reorder=may_reorder,
        )
        self._send(go_online=online)

    async def go_offline(self, reason: str = "") -> None:
        """End the shift as of now, even if the message leaves later.

        Jobs not yet picked up go to other couriers; a job aboard must be finished first.
        """
        offline = courier_pb.GoOffline(reason=reason)
        set_device_time(offline.occurred_time, self._clock())
        self._send(go_offline=offline)

    async def set_destination(self, to: AnyPosition | None) -> None:
        """Limit offers to jobs that end nearer to a place, for example the courier's home. None removes the limit."""
        destination = None if to is None else to_position(to)
        self._send(set_destination=courier_pb.SetDestination(destination=destination))

    async def report_position(self, at: AnyPosition, measured: datetime | None = None) -> None:
        """Report where the courier is: every few seconds, and at least every 30 s at rest.

        Args:
            at: The position, as latitude and longitude in degrees.
            measured: When the courier was there, by the device's clock. None for now.

        Raises:
            InvalidRequest: ``measured`` has no time zone.
        """
        point = to_position(at)
        stamp = to_timestamp(measured, "measured")
        measured_s = self._clock() if stamp is None else stamp.ToMicroseconds() / 1e6
        self._session.add_position(point.latitude, point.longitude, measured_s)

    # --- offers and jobs

    async def accept(self, offer: str | offer_pb.Offer) -> None:
        """Accept an offer, with all its jobs. Accepting the offer of a ``ReservationOffer`` reserves its job.

        ``events`` yields a ``Refused`` if the offer has closed, for example because it has timed out.

        Args:
            offer: The offer, or its id.
        """
        self._answer_offer(offer, courier_pb.ANSWER_ACCEPT, "")

    async def decline(self, offer: str | offer_pb.Offer, reason: str = "") -> None:
        """Decline an offer. This has no consequence for the courier.

        Args:
            offer: The offer, or its id.
            reason: An optional explanation of at most 200 characters.
        """
        self._answer_offer(offer, courier_pb.ANSWER_DECLINE, reason)

    async def advice(self, *, request_id: str = "") -> courier_pb.RequestAdviceResponse:
        """Ask where the wait for a job is likely to be shortest.

        Args:
            request_id: An idempotency key. Empty for a new one.

        Returns:
            The advice, which you are free to ignore. Every call returns the same advice until it expires.

        Raises:
            WrongState: You are offline, or have a job.
        """
        await self._session.flush(postponed=False)

        request = courier_pb.RequestAdviceRequest(request_id=request_id or new_request_id(), courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.RequestAdvice, request)

    async def confirm(self, job: AnyJob, *, request_id: str = "") -> job_pb.Job:
        """Confirm a job that you have reserved, after a ``ConfirmationRequest``.

        Args:
            job: The job, or its id.
            request_id: An idempotency key. Empty for a new one.

        Returns:
            The job with its confirmed reservation.

        Raises:
            NotFound: The job does not exist.
            WrongState: You are offline, or your shift ends before the pickup; it is too early or too late to confirm;
                or the reservation is already confirmed, or is not yours.
        """
        await self._session.flush(postponed=False)

        request = courier_pb.ConfirmReservationRequest(
            request_id=request_id or new_request_id(), courier_id=self._person_id, job_id=get_job_id(job)
        )

        response = await self._connection.call(self._connection.couriers.ConfirmReservation, request)
        return response.job

    async def give_back(self, job: AnyJob, reason: str = "", *, request_id: str = "") -> job_pb.Job:
        """Give back a job that you have reserved, before it begins. This has no consequence for you.

        Args:
            job: The job, or its id.
            reason: An optional explanation of at most 200 characters.
            request_id: An idempotency key. Empty for a new one.

        Returns:
            The job, which is no longer reserved for you.

        Raises:
            NotFound: The job does not exist.
            WrongState: You have not reserved the job, or it has begun.
        """
        await self._session.flush(postponed=False)

        request = courier_pb.GiveBackReservationRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            reason=reason,
        )

        response = await self._connection.call(self._connection.couriers.GiveBackReservation, request)
        return response.job

    async def accept_change(self, change: job_pb.JobChange) -> None:
        """Accept the change of a job that its client asks for. Its pay, distance and times hold from then on."""
        self._answer_change(change, courier_pb.ANSWER_ACCEPT, "")

    async def decline_change(self, change: job_pb.JobChange, reason: str = "") -> None:
        """Decline a change. The job stays as it is, and this has no consequence for the courier.

        Args:
            change: The change, as ``events`` has yielded it.
            reason: An optional explanation of at most 200 characters.
        """
        self._answer_change(change, courier_pb.ANSWER_DECLINE, reason)

    async def arrive(self, job: AnyJob, *, stop: int = 0) -> None:
        """Report that you are at the pickup, or at a stop after it.

        Args:
            job: The job, or its id.
            stop: The ``stop_id`` of a stop in ``Job.stops``. 0 for the pickup.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_ARRIVED, stop=stop)

    async def arrive_at_dropoff(self, job: AnyJob) -> None:
        """Report that you are at the drop-off. Waiting there is paid from this report."""
        self._report_step(job, courier_pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF)

    async def pick_up(self, job: AnyJob, code: str = "") -> None:
        """Report that the rider or the goods are aboard.

        If the code is missing or wrong, ``events`` yields a ``Refused``. Pass it to ``resend`` with the right code.

        Args:
            job: The job, or its id.
            code: The six digits that you get at the pickup, if the job needs a code.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_PICKED_UP, code=code)

    async def complete(
        self, job: AnyJob, code: str = "", *, stop: int = 0, cash: int | None = None, cash_reason: str = ""
    ) -> None:
        """Report that the job is done, or one of its stops.

        ``events`` yields a ``Refused`` if, for example, the code is wrong or a required proof is missing.

        Args:
            job: The job, or its id.
            code: The six digits from the recipient, if the job or the stop needs a code as a proof of delivery.
            stop: The ``stop_id`` of a stop in ``Job.stops``. 0 for the whole job.
            cash: The cash that you took, in minor units such as cents. None for the amount due.
            cash_reason: Why ``cash`` differs from the amount due. Required if it does.
        """
        self._report_step(
            job,
            courier_pb.PROGRESS_STEP_COMPLETED,
            code=code,
            stop=stop,
            cash_minor_units=cash,
            cash_reason=cash_reason,
        )

    async def leave_out(self, job: AnyJob, stop: int, reason: str = "") -> None:
        """Report that you cannot serve a stop. The job goes on with the next one.

        Args:
            job: The job, or its id.
            stop: The ``stop_id`` of a stop in ``Job.stops``.
            reason: An optional explanation of at most 200 characters.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_FAILED, reason, stop=stop)

    async def nobody_there(self, job: AnyJob, reason: str = "", *, stop: int = 0) -> None:
        """Report that nobody takes the goods at the drop-off, or at a stop.

        By the policy, the job goes on with a second attempt or the return. ``events`` brings its new stops.

        Args:
            job: The job, or its id.
            reason: An optional explanation of at most 200 characters.
            stop: The ``stop_id`` of a stop in ``Job.stops``. 0 for the last stop.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_FAILED, reason, stop=stop, nobody_there=True)

    async def try_again(self, job: AnyJob, place: AnyPosition | Place | None = None, *, stop: int = 0) -> None:
        """Make a second attempt at a failed stop next, in place of the return. Then report it with ``complete``.

        Args:
            job: The job, or its id.
            place: The right place, if the address was wrong. It needs a position.
            stop: The ``stop_id`` of the failed stop. 0 for the drop-off.
        """
        new_place = to_place(place) if place else None
        self._report_step(job, courier_pb.PROGRESS_STEP_TRY_AGAIN, stop=stop, place=new_place)

    async def return_goods(self, job: AnyJob, place: AnyPosition | Place | None = None) -> None:
        """Take the goods back after nobody was there, without a second attempt.

        Args:
            job: The job, or its id.
            place: Where you take the goods, if not to the pickup. It needs a position.
        """
        return_place = to_place(place) if place else None
        self._report_step(job, courier_pb.PROGRESS_STEP_RETURN, place=return_place)

    async def add_proof(
        self, job: AnyJob, kind: Literal["photo", "signature"], image: bytes, *, stop: int = 0, request_id: str = ""
    ) -> job_pb.Job | None:
        """Add a proof of delivery to a job that is picked up.

        Args:
            job: The job, or its id.
            kind: What the image shows.
            image: A JPEG, PNG or WebP image of at most 2 MiB.
            stop: The ``stop_id`` of a stop in ``Job.stops``. 0 for the last stop.
            request_id: An idempotency key. Empty for a new one.

        Returns:
            The job, or None if the proof waits in the outbox, for example without a connection. A refusal then comes
            from ``events``.

        Raises:
            InvalidRequest: The image is too large, or has another format.
            NotFound: The job does not exist.
            WrongState: You have not picked up the job, or the stop already has five files.
        """
        request = courier_pb.AddProofRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            kind=job_pb.ProofKind.Value(f"PROOF_KIND_{kind.upper()}"),
            content=image,
            stop=stop,
        )
        return await self._session.call(request)

    async def add_expense(
        self, job: AnyJob, kind: ExpenseKind, minor_units: int, *, request_id: str = ""
    ) -> job_pb.Job | None:
        """Ask for the refund of what you have paid for a job, from its pickup until 30 min after its end.

        Args:
            job: The job, or its id.
            kind: What you have paid for.
            minor_units: The amount, in minor units such as cents.
            request_id: An idempotency key. Empty for a new one.

        Returns:
            The job, or None if the expense waits in the outbox, for example without a connection. A refusal then comes
            from ``events``.

        Raises:
            InvalidRequest: The amount is not positive, or the job would exceed the policy's limit for this kind.
            NotFound: The job does not exist.
            WrongState: You have not picked up the job, it ended too long ago, it already has ten expenses, or its
                policy does not refund this kind.
        """
        request = pay_pb.AddExpenseRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            kind=job_pb.ExpenseKind.Value(f"EXPENSE_KIND_{kind.upper()}"),
            minor_units=minor_units,
        )
        return await self._session.call(request)

    async def give_up(self, job: AnyJob, reason: str = "", *, goods_left: bool = False) -> None:
        """Report that you cannot do the job. Before the pickup, it goes to another courier. Goods aboard return.

        Args:
            job: The job, or its id.
            reason: An optional explanation of at most 200 characters.
            goods_left: You no longer have the goods, and ``reason`` says where they are. The job then ends.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_FAILED, reason, goods_left=goods_left)

    async def report_no_show(self, job: AnyJob, reason: str = "") -> None:
        """Report that the client did not come. This is possible after the policy's wait at the pickup.

        Args:
            job: The job, or its id.
            reason: An optional explanation of at most 200 characters.
        """
        self._report_step(job, courier_pb.PROGRESS_STEP_NO_SHOW, reason)

    async def resend(self, refused: Refused, code: str = "") -> None:
        """Send a refused report again, with the time when it happened.

        Args:
            refused: The refusal, as ``events`` has yielded it.
            code: Replaces the code of a step. Empty to keep it.
        """
        message = copy.deepcopy(refused.message)
        if code and isinstance(message, courier_pb.ConnectRequest) and message.HasField("progress"):
            message.progress.code = code
        self._session.send(message)

    # --- the connection

    def events(self) -> AsyncGenerator[Event, None]:
        """Yield offers, changes of jobs and plans, and notices, as they come. Continue after a lost connection.

        After an error, messages stay queued, and calling ``events`` again reconnects.

        Yields:
            A ``Welcome`` with your state and jobs after each connection, then the server's messages. Also a ``Refused``
            for each message that is refused for good, and a ``Disconnected`` for each lost connection.

        Raises:
            Unavailable: The server cannot be reached at first.
            WrongState: Another phone has taken over.
            CallError: The server has ended the connection for good for another reason.
        """
        return self._session.events()

    async def flush(self) -> None:
        """Wait until the server has handled all messages.

        If a limit of the server has postponed a message, wait up to 2 min for its end.

        Raises:
            Unavailable: The server has not handled the messages within ``Retries.limit_s``.
            LimitReached: The server's limit lasts longer than 2 min.
            CallError: The server has ended the connection for good.
        """
        await self._session.flush()

    async def close(self) -> None:
        """Send the queued messages, and disconnect. Without a connection, messages stay in the outbox's file.

        Raises:
            CallError: Messages are lost because the outbox has no file.
        """
        try:
            await self._session.close()
        finally:
            await super().close()

    # --- pay and rights

    async def state(self) -> courier_pb.GetCourierResponse:
        """Return your state, plan, offer and jobs, and the hours and pay of the shift.

        Raises:
            NotFound: The market does not know you as a courier yet.
        """
        request = courier_pb.GetCourierRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.GetCourier, request)

    async def route(self) -> courier_pb.GetPlanRouteResponse:
        """Return your plan and its line for a map: one leg to each stop, from your newest position.

        Raises:
            NotFound: The market does not know you as a courier yet.
        """
        request = courier_pb.GetPlanRouteRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.GetPlanRoute, request)

    async def statement(
        self, since: datetime | None = None, until: datetime | None = None, *, job: AnyJob = ""
    ) -> pay_pb.GetStatementResponse:
        """Return your earnings in a period, with each line and the hours.

        Args:
            since: The start of the period. None to begin with the first line.
            until: The end of the period, exclusive. None for now.
            job: Only the earnings from this job. Empty for all jobs.

        Raises:
            InvalidRequest: A time has no time zone, or ``until`` is not after ``since``.
        """
        request = pay_pb.GetStatementRequest(
            worker_id=self._person_id,
            start_time=to_timestamp(since, "since"),
            end_time=to_timestamp(until, "until"),
            job_id=get_job_id(job),
        )
        return await self._connection.call(self._connection.pay.GetStatement, request)

    async def measures(self) -> transparency_pb.GetMyMeasuresResponse:
        """Return your hours, pay per hour and other measures, beside those of the market.

        Raises:
            NotFound: The market does not know you as a courier yet.
        """
        request = transparency_pb.GetMyMeasuresRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.transparency.GetMyMeasures, request)

    async def explain_no_offer(self, job: AnyJob) -> transparency_pb.ExplainNoOfferResponse:
        """Return why you were not offered a job.

        Args:
            job: The job, or its id.

        Raises:
            NotFound: The job does not exist.
        """
        request = transparency_pb.ExplainNoOfferRequest(courier_id=self._person_id, job_id=get_job_id(job))
        return await self._connection.call(self._connection.transparency.ExplainNoOffer, request)

    # --- messages on the stream

    def _send(self, **message: Any) -> None:
        self._session.send(courier_pb.ConnectRequest(**message))

    def _answer_offer(self, offer: str | offer_pb.Offer, answer: courier_pb.Answer.ValueType, reason: str) -> None:
        offer_id = offer if isinstance(offer, str) else offer.offer_id
        self._send(answer=courier_pb.OfferAnswer(offer_id=offer_id, answer=answer, reason=reason))

    def _answer_change(self, change: job_pb.JobChange, answer: courier_pb.Answer.ValueType, reason: str) -> None:
        change_answer = courier_pb.ChangeAnswer(
            job_id=change.job_id, change_id=change.change_id, answer=answer, reason=reason
        )
        self._send(change_answer=change_answer)

    def _report_step(
        self, job: AnyJob, step: courier_pb.ProgressStep.ValueType, reason: str = "", **fields: Any
    ) -> None:
        progress = courier_pb.Progress(job_id=get_job_id(job), step=step, reason=reason, **fields)
        set_device_time(progress.occurred_time, self._clock())
        self._send(progress=progress)

"""The courier client, which keeps a stream open for the whole shift and reconnects automatically."""

import copy
import time
from collections.abc import AsyncGenerator, Callable, Collection
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Literal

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
from gig.v1 import pb

type Vehicle = Literal["car", "van", "motorcycle", "bicycle", "cargo_bike", "foot"]
type ExpenseKind = Literal["toll", "parking", "congestion_charge", "airport_fee"]


class AsyncCourierClient(AsyncPerson):
    """Asynchronous client for courier apps.

    Methods such as ``accept`` and ``complete`` add a message to an outbox and return immediately. The client sends
    messages in order and retries until the server has processed them. While the connection is down, messages stay
    queued and are later sent with the time at which each step actually happened. If the server temporarily rejects a
    report, it also stays queued, along with any later reports for the same job.

    If the server permanently rejects a message, ``events`` yields a ``Refused`` event. The methods themselves raise
    LimitReached if the outbox is full, or OSError if the outbox file cannot be written.

    Args:
        server: The server address as host:port, or a ``Server`` for more connection options.
        courier_id: Your ID or the token's subject. If empty, the ID is taken from the token.
        token: A bearer token, or a function that returns one. The function is called before the first request, and
            again if the server rejects the token.
        outbox: A file in which to persist queued messages across app restarts. Without one, they are lost when the
            process exits.
        batching: How location updates are batched.
        clock: A function that returns the device time in Unix seconds.

    Raises:
        OSError: The outbox file cannot be opened, for example because another app is using it.
        ValueError: The outbox file belongs to another courier.

    Example::

        async with AsyncCourierClient("localhost:50051", "bo", token) as courier:
            await courier.go_online((40.7527, -73.9772), "car")
            async for event in courier.events():
                if isinstance(event, Offer):
                    await courier.accept(event)
    """

    _role = "courier"
    _side = pb.ACTOR_COURIER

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
        """The server's estimate of how far the device clock is behind its own, or None if unknown."""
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

        ``events`` yields ``Refused`` if, for example, you are already online, or the market requires approval and has
        not admitted you yet.

        Args:
            at: Where you are, as latitude and longitude in degrees.
            vehicle: Your vehicle type.
            skills: Up to 16 skills that jobs can require, written in lower-case letters, digits and underscores.
            speed_mps: Your typical speed, from 0.1 to 60 m/s. Defaults to the policy's speed for your vehicle type.
            shift_end: When your shift ends, up to 7 days from now. No pickups are planned after this time. By default,
                the shift is open-ended.
            destination: If set, you are only offered jobs that take you closer to this position.
            may_reorder: Whether new jobs may change the order of accepted stops, if the policy allows it.

        Raises:
            InvalidRequest: ``shift_end`` has no time zone.
        """
        profile = pb.CourierProfile(
            vehicle_type=pb.VehicleType.Value(f"VEHICLE_TYPE_{vehicle.upper()}"), skills=skills, speed_mps=speed_mps
        )
        online = pb.GoOnline(
            profile=profile,
            position=to_position(at),
            shift_end=to_timestamp(shift_end, "shift_end"),
            destination=None if destination is None else to_position(destination),
            may_reorder=may_reorder,
        )
        self._send(go_online=online)

    async def go_offline(self, reason: str = "") -> None:
        """End the shift as of now, even if the message is sent later.

        Jobs that you have not picked up are reassigned. You must first finish any job that you have picked up.
        """
        offline = pb.GoOffline(reason=reason)
        set_device_time(offline.occurred_time, self._clock())
        self._send(go_offline=offline)

    async def set_destination(self, to: AnyPosition | None) -> None:
        """Limit offers to jobs that take you closer to a destination, such as home. Pass None to clear it."""
        destination = None if to is None else to_position(to)
        self._send(set_destination=pb.SetDestination(destination=destination))

    async def report_position(
        self, at: AnyPosition, measured: datetime | None = None, *, accuracy_metres: float = 0
    ) -> None:
        """Send a location update. Call this every few seconds, and at least every 30 s when stationary.

        Args:
            at: The position, as latitude and longitude in degrees.
            measured: The time of the GPS fix according to the device clock. Defaults to now.
            accuracy_metres: The horizontal accuracy reported by the device: 0 if unknown, negative if the fix is
                invalid. The server ignores inaccurate and invalid fixes for dispatch.

        Raises:
            InvalidRequest: ``measured`` has no time zone.
        """
        point = to_position(at)
        stamp = to_timestamp(measured, "measured")
        measured_s = self._clock() if stamp is None else stamp.ToMicroseconds() / 1e6
        self._session.add_position(point.latitude, point.longitude, measured_s, accuracy_metres)

    # --- offers and jobs

    async def accept(self, offer: str | pb.Offer) -> None:
        """Accept an offer and all the jobs in it. If it comes from a ``ReservationOffer``, this reserves the job.

        ``events`` yields ``Refused`` if the offer is no longer open, for example because it has timed out.

        Args:
            offer: The offer or its ID.
        """
        self._answer_offer(offer, pb.ANSWER_ACCEPT, "")

    async def decline(self, offer: str | pb.Offer, reason: str = "") -> None:
        """Decline an offer. There is no penalty for declining.

        Args:
            offer: The offer or its ID.
            reason: An optional explanation of at most 200 characters.
        """
        self._answer_offer(offer, pb.ANSWER_DECLINE, reason)

    async def advice(self, *, request_id: str = "") -> pb.RequestAdviceResponse:
        """Ask where the wait for a job is likely to be shortest.

        Args:
            request_id: An idempotency key. Generated automatically if omitted.

        Returns:
            The advice, which you are free to ignore. Repeated calls return the same advice until it expires.

        Raises:
            WrongState: You are offline or already have a job.
        """
        await self._session.flush(postponed=False)

        request = pb.RequestAdviceRequest(request_id=request_id or new_request_id(), courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.RequestAdvice, request)

    async def confirm(self, job: AnyJob, *, request_id: str = "") -> pb.Job:
        """Confirm a reserved job in response to a ``ConfirmationRequest``.

        Args:
            job: The job or its ID.
            request_id: An idempotency key. Generated automatically if omitted.

        Returns:
            The job with its confirmed reservation.

        Raises:
            NotFound: The job does not exist.
            WrongState: You are offline, or your shift ends before the pickup; it is too early or too late to confirm;
                or the reservation is already confirmed, or is not yours.
        """
        await self._session.flush(postponed=False)

        request = pb.ConfirmReservationRequest(
            request_id=request_id or new_request_id(), courier_id=self._person_id, job_id=get_job_id(job)
        )

        response = await self._connection.call(self._connection.couriers.ConfirmReservation, request)
        return response.job

    async def give_back(self, job: AnyJob, reason: str = "", *, request_id: str = "") -> pb.Job:
        """Release a reserved job before it starts. There is no penalty for doing so.

        Args:
            job: The job or its ID.
            reason: An optional explanation of at most 200 characters.
            request_id: An idempotency key. Generated automatically if omitted.

        Returns:
            The job, which is no longer reserved for you.

        Raises:
            NotFound: The job does not exist.
            WrongState: You have not reserved the job, or it has already started.
        """
        await self._session.flush(postponed=False)

        request = pb.GiveBackReservationRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            reason=reason,
        )

        response = await self._connection.call(self._connection.couriers.GiveBackReservation, request)
        return response.job

    async def accept_change(self, change: pb.JobChange) -> None:
        """Accept a client's proposed change to a job, including the new pay, distance and times."""
        self._answer_change(change, pb.ANSWER_ACCEPT, "")

    async def decline_change(self, change: pb.JobChange, reason: str = "") -> None:
        """Decline a proposed change, leaving the job as it is. There is no penalty for declining.

        Args:
            change: The change received from ``events``.
            reason: An optional explanation of at most 200 characters.
        """
        self._answer_change(change, pb.ANSWER_DECLINE, reason)

    async def arrive(self, job: AnyJob, *, stop: int = 0) -> None:
        """Report that you have arrived at the pickup or a later stop.

        Args:
            job: The job or its ID.
            stop: A ``stop_id`` from ``Job.stops``. Defaults to the pickup.
        """
        self._report_step(job, pb.PROGRESS_STEP_ARRIVED, stop=stop)

    async def arrive_at_dropoff(self, job: AnyJob) -> None:
        """Report that you have arrived at the drop-off. Paid wait time there is counted from this report."""
        self._report_step(job, pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF)

    async def pick_up(self, job: AnyJob, code: str = "") -> None:
        """Report that you have picked up the rider or goods.

        If the code is missing or wrong, ``events`` yields ``Refused``. Pass that event to ``resend`` with the correct
        code.

        Args:
            job: The job or its ID.
            code: The six-digit code given to you at the pickup, if the job requires one.
        """
        self._report_step(job, pb.PROGRESS_STEP_PICKED_UP, code=code)

    async def complete(
        self, job: AnyJob, code: str = "", *, stop: int = 0, cash: int | None = None, cash_reason: str = ""
    ) -> None:
        """Report that you have completed a job or one of its stops.

        ``events`` yields ``Refused`` if, for example, the code is wrong or a required proof of delivery is missing.

        Args:
            job: The job or its ID.
            code: The recipient's six-digit code, if one is required as proof of delivery.
            stop: A ``stop_id`` from ``Job.stops``. Defaults to the whole job.
            cash: The cash you collected, in minor units such as cents. Defaults to the amount due.
            cash_reason: An explanation, required if ``cash`` differs from the amount due.
        """
        self._report_step(
            job,
            pb.PROGRESS_STEP_COMPLETED,
            code=code,
            stop=stop,
            cash_minor_units=cash,
            cash_reason=cash_reason,
        )

    async def leave_out(self, job: AnyJob, stop: int, reason: str = "") -> None:
        """Skip a stop that you cannot complete. The job continues with the next stop.

        Args:
            job: The job or its ID.
            stop: A ``stop_id`` from ``Job.stops``.
            reason: An optional explanation of at most 200 characters.
        """
        self._report_step(job, pb.PROGRESS_STEP_FAILED, reason, stop=stop)

    async def nobody_there(self, job: AnyJob, reason: str = "", *, stop: int = 0) -> None:
        """Report that nobody is available to receive the goods at the drop-off or another stop.

        Depending on the policy, the job continues with a second attempt or a return trip. The new stops arrive through
        ``events``.

        Args:
            job: The job or its ID.
            reason: An optional explanation of at most 200 characters.
            stop: A ``stop_id`` from ``Job.stops``. Defaults to the last stop.
        """
        self._report_step(job, pb.PROGRESS_STEP_FAILED, reason, stop=stop, nobody_there=True)

    async def try_again(self, job: AnyJob, place: AnyPosition | pb.Place | None = None, *, stop: int = 0) -> None:
        """Retry a failed stop next, instead of returning the goods. Call ``complete`` once it is done.

        Args:
            job: The job or its ID.
            place: The correct location, if the address was wrong. It must include coordinates.
            stop: The ``stop_id`` of the failed stop. Defaults to the drop-off.
        """
        new_place = to_place(place) if place else None
        self._report_step(job, pb.PROGRESS_STEP_TRY_AGAIN, stop=stop, place=new_place)

    async def return_goods(self, job: AnyJob, place: AnyPosition | pb.Place | None = None) -> None:
        """Take the goods back without a second attempt when nobody was there to receive them.

        Args:
            job: The job or its ID.
            place: Where to take the goods, including coordinates. Defaults to the pickup.
        """
        return_place = to_place(place) if place else None
        self._report_step(job, pb.PROGRESS_STEP_RETURN, place=return_place)

    async def add_proof(
        self, job: AnyJob, kind: Literal["photo", "signature"], image: bytes, *, stop: int = 0, request_id: str = ""
    ) -> pb.Job | None:
        """Attach proof of delivery to a job that you have picked up.

        Args:
            job: The job or its ID.
            kind: What the image shows.
            image: A JPEG, PNG or WebP image of at most 2 MiB.
            stop: A ``stop_id`` from ``Job.stops``. Defaults to the last stop.
            request_id: An idempotency key. Generated automatically if omitted.

        Returns:
            The job, or None if the proof is still queued, for example because the connection is down. In that case, any
            rejection is reported through ``events``.

        Raises:
            InvalidRequest: The image is too large or in an unsupported format.
            NotFound: The job does not exist.
            WrongState: You have not picked up the job, or the stop already has five files.
        """
        request = pb.AddProofRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            kind=pb.ProofKind.Value(f"PROOF_KIND_{kind.upper()}"),
            content=image,
            stop=stop,
        )
        return await self._session.call(request)

    async def add_expense(
        self, job: AnyJob, kind: ExpenseKind, minor_units: int, *, request_id: str = ""
    ) -> pb.Job | None:
        """Claim an expense for a job, at any time from pickup until 30 minutes after the job ends.

        Args:
            job: The job or its ID.
            kind: The type of expense.
            minor_units: The amount, in minor units such as cents.
            request_id: An idempotency key. Generated automatically if omitted.

        Returns:
            The job, or None if the expense is still queued, for example because the connection is down. In that case,
            any rejection is reported through ``events``.

        Raises:
            InvalidRequest: The amount is not positive, or would exceed the per-job limit for this type of expense.
            NotFound: The job does not exist.
            WrongState: You have not picked up the job, it ended too long ago, it already has ten expenses, or its
                policy does not reimburse this type of expense.
        """
        request = pb.AddExpenseRequest(
            request_id=request_id or new_request_id(),
            courier_id=self._person_id,
            job_id=get_job_id(job),
            kind=pb.ExpenseKind.Value(f"EXPENSE_KIND_{kind.upper()}"),
            minor_units=minor_units,
        )
        return await self._session.call(request)

    async def give_up(self, job: AnyJob, reason: str = "", *, goods_left: bool = False) -> None:
        """Report that you cannot finish a job. Before pickup it is reassigned; after pickup any goods are returned.

        Args:
            job: The job or its ID.
            reason: An optional explanation of at most 200 characters.
            goods_left: Set this if you no longer have the goods, and give their location in ``reason``. This ends the
                job.
        """
        self._report_step(job, pb.PROGRESS_STEP_FAILED, reason, goods_left=goods_left)

    async def report_no_show(self, job: AnyJob, reason: str = "") -> None:
        """Report that the client did not turn up. You must first wait at the pickup as long as the policy requires.

        Args:
            job: The job or its ID.
            reason: An optional explanation of at most 200 characters.
        """
        self._report_step(job, pb.PROGRESS_STEP_NO_SHOW, reason)

    async def resend(self, refused: Refused, code: str = "") -> None:
        """Resend a rejected report with its original timestamp.

        Args:
            refused: The ``Refused`` event received from ``events``.
            code: A corrected pickup or delivery code. Defaults to the original code.
        """
        message = copy.deepcopy(refused.message)
        if code and isinstance(message, pb.ConnectRequest) and message.HasField("progress"):
            message.progress.code = code
        self._session.send(message)

    # --- the connection

    def events(self) -> AsyncGenerator[Event]:
        """Yield offers, job and plan updates, and notices as they arrive, reconnecting automatically.

        If this raises an error, outgoing messages stay queued. Call ``events`` again to reconnect.

        Yields:
            A ``Welcome`` with your state and jobs each time the client connects, followed by the server's messages.
            ``Refused`` signals a permanently rejected message, and ``Disconnected`` signals a lost connection.

        Raises:
            Unavailable: The initial connection failed.
            WrongState: Another device has taken over the session.
            CallError: The server closed the connection with some other permanent error.
        """
        return self._session.events()

    async def flush(self) -> None:
        """Wait until the server has processed all queued messages.

        This waits for as long as a backlog keeps shrinking. If a message is delayed by a rate limit, it waits up to 2
        minutes for the limit to reset.

        Raises:
            Unavailable: The queue did not get any shorter for ``Retries.limit_s``.
            LimitReached: The rate limit will not reset within 2 minutes.
            CallError: The server closed the connection with a permanent error.
        """
        await self._session.flush()

    async def close(self) -> None:
        """Send any queued messages and disconnect. If the connection is down, they remain in the outbox file.

        Raises:
            CallError: Unsent messages were lost because no outbox file is configured.
        """
        try:
            await self._session.close()
        finally:
            await super().close()

    # --- pay and rights

    async def state(self) -> pb.GetCourierResponse:
        """Return your current state, plan, offer and jobs, along with your hours and pay for this shift.

        Raises:
            NotFound: You are not yet a courier in this market.
        """
        request = pb.GetCourierRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.GetCourier, request)

    async def route(self) -> pb.GetPlanRouteResponse:
        """Return your plan and its route geometry, with one leg per stop, starting from your latest position.

        Raises:
            NotFound: You are not yet a courier in this market.
        """
        request = pb.GetPlanRouteRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.couriers.GetPlanRoute, request)

    async def statement(
        self, since: datetime | None = None, until: datetime | None = None, *, job: AnyJob = ""
    ) -> pb.GetStatementResponse:
        """Return your itemised earnings and hours for a period.

        Args:
            since: The start of the period. Defaults to your earliest earnings.
            until: The end of the period (exclusive). Defaults to now.
            job: Limit the statement to this job. Defaults to all jobs.

        Raises:
            InvalidRequest: A datetime has no time zone, or ``until`` is not after ``since``.
        """
        request = pb.GetStatementRequest(
            worker_id=self._person_id,
            start_time=to_timestamp(since, "since"),
            end_time=to_timestamp(until, "until"),
            job_id=get_job_id(job),
        )
        return await self._connection.call(self._connection.pay.GetStatement, request)

    async def measures(self) -> pb.GetMyMeasuresResponse:
        """Return your hours, hourly pay and other measures, alongside the market-wide figures.

        Raises:
            NotFound: You are not yet a courier in this market.
        """
        request = pb.GetMyMeasuresRequest(courier_id=self._person_id)
        return await self._connection.call(self._connection.transparency.GetMyMeasures, request)

    async def explain_no_offer(self, job: AnyJob) -> pb.ExplainNoOfferResponse:
        """Explain why you were not offered a job.

        Args:
            job: The job or its ID.

        Raises:
            NotFound: The job does not exist.
        """
        request = pb.ExplainNoOfferRequest(courier_id=self._person_id, job_id=get_job_id(job))
        return await self._connection.call(self._connection.transparency.ExplainNoOffer, request)

    # --- messages on the stream

    def _send(self, **message: Any) -> None:
        self._session.send(pb.ConnectRequest(**message))

    def _answer_offer(self, offer: str | pb.Offer, answer: pb.Answer.ValueType, reason: str) -> None:
        offer_id = offer if isinstance(offer, str) else offer.offer_id
        self._send(answer=pb.OfferAnswer(offer_id=offer_id, answer=answer, reason=reason))

    def _answer_change(self, change: pb.JobChange, answer: pb.Answer.ValueType, reason: str) -> None:
        change_answer = pb.ChangeAnswer(job_id=change.job_id, change_id=change.change_id, answer=answer, reason=reason)
        self._send(change_answer=change_answer)

    def _report_step(self, job: AnyJob, step: pb.ProgressStep.ValueType, reason: str = "", **fields: Any) -> None:
        progress = pb.Progress(job_id=get_job_id(job), step=step, reason=reason, **fields)
        set_device_time(progress.occurred_time, self._clock())
        self._send(progress=progress)

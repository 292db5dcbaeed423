"""A simulated courier app that responds to offers, drives to its planned stops and sends location updates."""

import asyncio
import time
from dataclasses import dataclass, field
from math import inf
from random import gauss
from typing import Any

import numpy as np

from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market.job_model.lifecycle import HELD
from dispatcher.market.job_model.stops import LAST, PICKUP, get_order_fields, to_point, to_stop_key
from gig.client import CallError, Server
from gig.client.connection import Connection
from gig.client.courier_session import PositionBatch
from gig.client.courier_stream import CourierStream
from gig.client.errors import parse_error_status
from gig.client.messages import new_request_id
from gig.client.outbox import Outbox
from gig.v1 import pb
from load_tests.cities.city import CityPoint
from load_tests.load_generator.people.audit import strip_ids
from load_tests.load_generator.people.clients import Clients
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.driving import Drive, RoadDriver
from load_tests.load_generator.people.run_context import RunContext
from load_tests.random_streams import hash_name
from load_tests.simulation.behaviour import choices
from load_tests.simulation.behaviour.orders import Request
from services.runtime.tasks import end_tasks, start_task, wait_for

# Market seconds after which a courier with a restricted account tries to go online again.
RETRY_S = 600.0
# Human-readable labels for message types.
MESSAGE_LABELS = {
    "locations": "location update",
    "answer": "offer answer",
    "change_answer": "answer to a change",
    "progress": "job step",
    "go_online": "online request",
    "go_offline": "offline request",
}
SEND_EVERY_S = 1.0
# In a rush hour: the GPS error, and the length of an idle courier's drives, as standard deviations in degrees.
NOISE_DEGREES = 3e-5
CRUISE_DEGREES = 0.02
# Rejection reasons that indicate a lost race, for example against a client's cancellation.
RACE_REASONS = ("OFFER_WITHDRAWN", "OFFER_TAKEN", "JOB_ENDED")


@dataclass(frozen=True, slots=True, kw_only=True)
class Shift:
    """A courier's shift. Times are in market seconds since the scenario started.

    Attributes:
        number: The key for the courier's random draws.
        leaves_s: When the courier goes offline, or None to stay online until the end.
        closes_s: When the app closes, even in the middle of a job, or None to keep it open.
        closes_page: Whether the courier leaves by closing the page after their last job, instead of going offline.
        gap: The period in which the courier's phone is locked, if any.
    """

    courier_id: str
    home: CityPoint
    number: int
    profile: pb.CourierProfile = field(default_factory=lambda: pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR))
    begins_s: float = 0.0
    leaves_s: float | None = None
    closes_s: float | None = None
    closes_page: bool = False
    gap: choices.Gap | None = None


class CourierApp:
    """One courier's simulated app. Implements StreamHandler.

    Args:
        run: The run's shared state.
        server: The server to connect to.
        shift: The courier, their vehicle and their starting point.
        clients: The run's simulated clients.
        pace: A multiplier on the city's travel times.
    """

    def __init__(self, run: RunContext, server: Server, shift: Shift, clients: Clients, pace: float = 1.0) -> None:
        self._run = run
        self._shift = shift
        self._clients = clients
        self._pace = pace

        self._connection = Connection(server, run.wallet.token(Role.COURIER, shift.courier_id))
        self._stream = CourierStream(self._connection, shift.courier_id, self, Outbox(), run.clock.unix_s)
        self._record = StreamRecord(run, shift.courier_id)
        self._drive = Drive(shift.home, shift.home, 0.0, 0.0)
        self._on_roads: RoadDriver | None = None
        if run.routers is not None:
            rng = np.random.default_rng([run.population.seed, hash_name(shift.courier_id)])
            self._on_roads = RoadDriver(run.routers, shift.profile.vehicle_type, pace, rng)
        self._positions = PositionBatch()
        self._uploaded_s = 0.0
        # The market second at which the courier last became free.
        self._free_s = shift.begins_s
        # The job that was just picked up, until the courier drives off.
        self._picked_up_id = ""

        # The number of messages awaiting a response, excluding location updates.
        self.open_reports = 0
        self._online = False
        # Whether a GoOnline request is in flight.
        self._going_online = False
        self._leaving = False
        # The market time in microseconds at which the courier unlocked their phone, or 0.
        self._unlocked_us = 0
        # Set by every response from the server, since any of them can leave the courier idle.
        self._received = asyncio.Event()

        # The jobs and remaining stops most recently reported by the server.
        self._jobs: dict[str, pb.Job] = {}
        self._plan: list[pb.PlanStop] = []
        self._plan_changed = asyncio.Event()
        # The next stop, as it was when the courier set off.
        self._target_stop = pb.JobStop()
        self._driving: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    async def work(self) -> None:
        """Run until cancelled or the courier closes the page. Raise CallError if reconnecting would not help."""
        shift = self._shift
        run = self._run
        leaves_s = inf if shift.leaves_s is None else shift.leaves_s

        try:
            if shift.gap is not None:
                await self._stream_until_idle(run.to_market_s(shift.gap.start_us))
                unlock_s = run.clock.seconds() + shift.gap.length_us / SECOND * run.population.pace
                if shift.closes_page and unlock_s >= leaves_s:
                    return

                await run.clock.sleep_until(min(unlock_s, leaves_s))
                self._unlocked_us = run.clock.to_unix_us(run.clock.seconds())

            if shift.closes_page:
                await self._stream_until_idle(leaves_s)
            else:
                await self._stream.run()
        finally:
            self._cancel_tasks()

    async def leave_at(self, at_s: float) -> None:
        """End the shift at ``at_s`` (in market seconds). The courier finishes their current job."""
        await self._run.clock.sleep_until(at_s)
        self._leaving = True
        if not self._shift.closes_page:
            self._send(go_offline=pb.GoOffline(reason="end of the shift"))

    async def _stream_until_idle(self, from_s: float) -> None:
        """Stay connected until the courier is first idle at or after ``from_s``, then drop the stream unannounced."""
        tasks = [asyncio.create_task(self._stream.run()), asyncio.create_task(self._wait_until_idle(from_s))]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            self.fall_silent()
        finally:
            await end_tasks(tasks)

    async def _wait_until_idle(self, from_s: float) -> None:
        await self._run.clock.sleep_until(from_s)
        while self._jobs or self._plan or self.open_reports or not self._stream.is_connected:
            self._received.clear()
            await self._received.wait()

    def fall_silent(self) -> None:
        """Stop driving, answering and sending positions until the next welcome message."""
        self._online = False
        self._cancel_tasks()
        self._record.forget_pending()

        now_s = self._run.clock.seconds()
        here = self._run.city.nearest(*self._drive.position_at(now_s))
        self._drive = Drive(here, here, now_s, now_s)

    def _cancel_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._driving is not None:
            self._driving.cancel()

    def send_position(self, now_s: float) -> None:
        """Send the current position, unless the courier is offline or an earlier message is still queued."""
        if not self._online or self._stream.outbox.unsent or self._ends_shift(now_s):
            return

        latitude, longitude = self._drive.position_at(now_s)
        if self._on_roads:
            latitude, longitude = self._on_roads.take_fix((latitude, longitude))
            if not self._on_roads.parks:
                self._cruise(now_s)
        elif self._run.is_rush_hour:
            self._cruise(now_s)
            latitude = gauss(latitude, NOISE_DEGREES)
            longitude = gauss(longitude, NOISE_DEGREES)

        self._positions.add(latitude, longitude, self._run.clock.to_unix_us(now_s) / SECOND, 0.0)
        self._run.tally.positions += 1
        if time.monotonic() >= self._uploaded_s + self._stream.upload_interval_s:
            self._upload_positions()

    def _cruise(self, now_s: float) -> None:
        """Set off for a random place nearby if the courier is idle and has stopped."""
        if self._plan or now_s < self._drive.until_s:
            return

        run = self._run
        start = self._drive.end
        if not self._on_roads:
            end = run.city.nearest(gauss(start.latitude, CRUISE_DEGREES), gauss(start.longitude, CRUISE_DEGREES))
            seconds = run.city.leg(start, end, run.to_day_us(now_s) / SECOND).seconds
            self._drive = Drive(start, end, now_s, now_s + seconds * run.population.pace)
            return

        # Stay around the start of the shift, because a random walk would drift to the edge of the map.
        home = self._shift.home
        end = run.city.nearest(*(gauss(degrees, CRUISE_DEGREES / 2) for degrees in (home.latitude, home.longitude)))
        if line := self._on_roads.find_line(self._drive, end, now_s):
            self._drive = Drive(start, end, now_s, now_s + line.duration_s * run.population.pace, line)

    def _upload_positions(self) -> None:
        batch = self._positions.to_message()
        self._positions = PositionBatch()
        self._uploaded_s = time.monotonic()
        self._send(locations=batch)

    def _ends_shift(self, now_s: float) -> bool:
        """Return whether the courier has asked to go offline and has nowhere left to drive."""
        at_last_stop = len(self._plan) == 1 and now_s >= self._drive.until_s
        return self._leaving and (not self._plan or at_last_stop)

    # --- server messages

    def on_welcome(self, welcome: pb.Welcome) -> None:
        """Go online unless the market already considers the courier online, and resume the plan."""
        self._received.set()
        self._online = welcome.HasField("courier") and welcome.courier.state != pb.COURIER_STATE_OFFLINE
        self._go_online()

        for job in welcome.jobs:
            self._update_job(job)
        self._update_plan(welcome.courier)

    def on_ack(self, message: pb.ConnectRequest) -> None:
        """Record an acknowledgement, and mark the courier as online if it is for a GoOnline request."""
        self._received.set()
        self._record.add_ack(message)
        if not message.HasField("locations"):
            self.open_reports -= 1
        if message.HasField("go_online"):
            self._online = True
            self._going_online = False

    def on_refusal(self, message: pb.ConnectRequest, refusal: pb.Refusal) -> None:
        """Record a rejection. If a progress report was rejected (say, for a missing code), report the job as failed."""
        self._received.set()
        self._record.add_refusal(message, refusal)
        if not message.HasField("locations"):
            self.open_reports -= 1
        if message.HasField("go_online"):
            self._going_online = False

        progress = message.progress
        if progress.job_id in self._jobs and progress.step != pb.PROGRESS_STEP_FAILED:
            self._send(progress=pb.Progress(job_id=progress.job_id, step=pb.PROGRESS_STEP_FAILED))

    def on_message(self, response: pb.ConnectResponse) -> None:
        """Handle an offer, a confirmation or change request, a job or plan update, or a notice."""
        self._received.set()
        match response.WhichOneof("message"):
            case "offer":
                self._receive_offer(response.offer)
            case "reservation_offer":
                start_task(self._answer(response.reservation_offer.offer), self._tasks)
            case "confirmation_request":
                start_task(self._confirm(response.confirmation_request.job_id), self._tasks)
            case "change" if response.change.state == pb.JOB_CHANGE_STATE_ASKED:
                self._accept_change(response.change)
            case "job":
                self._update_job(response.job)
            case "courier":
                self._update_plan(response.courier)
            case "notice":
                self._receive_notice(response.notice)

    def on_disconnect(self, error: CallError) -> None:  # noqa: ARG002
        """Suspend location updates until the next welcome message."""
        self._online = False

    def _send(self, due_s: float | None = None, **content: Any) -> None:
        """Send a message. ``due_s`` is when it should have been sent, in market seconds."""
        if self._positions:  # The server needs the waiting positions to verify reports.
            self._upload_positions()

        message = pb.ConnectRequest(**content)
        self._stream.send(message)
        if not message.HasField("locations"):
            self.open_reports += 1
        self._record.add_message(message, due_s)

    def _go_online(self) -> None:
        """Ask to go online, unless the courier is online, has already asked, or is leaving."""
        if self._online or self._leaving or self._going_online:
            return

        latitude, longitude = self._drive.position_at(self._run.clock.seconds())
        position = pb.Position(latitude=latitude, longitude=longitude)
        profile = pb.CourierProfile(skills=self._run.skills)
        profile.MergeFrom(self._shift.profile)
        self._going_online = True
        self._send(go_online=pb.GoOnline(profile=profile, position=position))

    # --- offers and notices

    def _receive_offer(self, offer: pb.Offer) -> None:
        tally = self._run.tally
        tally.offers += 1
        if offer.offer_id in tally.offers_seen:
            tally.offers_doubled += 1
        tally.offers_seen.add(offer.offer_id)

        start_task(self._answer(offer), self._tasks)

    async def _answer(self, offer: pb.Offer) -> None:
        if 0 < timestamp_us(offer.expire_time) <= self._unlocked_us:
            return  # The server resends what the app missed, but this offer expired while the phone was locked.

        population = self._run.population
        received_s = self._run.clock.seconds()
        request = await self._clients.find_request(offer.jobs[0].job_id)
        row = request.number if request else hash_name(offer.jobs[0].job_id)

        delay_us = population.draw_answer_delay_us(offer, self._shift.number, row)
        if delay_us is None:
            return

        due_s = received_s + delay_us / SECOND
        await self._run.clock.sleep_until(due_s)
        if self._leaving and self._shift.closes_page:
            return  # The market does not know that the shift is over.

        accepted = population.will_accept(offer, self._shift.number, row, due_s - self._free_s)
        answer = pb.ANSWER_ACCEPT if accepted else pb.ANSWER_DECLINE
        reason = "" if accepted or offer.pay.minor_units else "declined"  # a courier on a wage must say why
        self._send(due_s, answer=pb.OfferAnswer(offer_id=offer.offer_id, answer=answer, reason=reason))

    def _accept_change(self, change: pb.JobChange) -> None:
        answer = pb.ChangeAnswer(job_id=change.job_id, change_id=change.change_id, answer=pb.ANSWER_ACCEPT)
        self._send(change_answer=answer)

    async def _confirm(self, job_id: str) -> None:
        request = pb.ConfirmReservationRequest(
            request_id=new_request_id(), courier_id=self._shift.courier_id, job_id=job_id
        )
        try:
            await self._connection.call(self._connection.couriers.ConfirmReservation, request)
        except CallError as error:
            self._run.tally.refusals["confirmation", strip_ids(error.message)] += 1

    def _receive_notice(self, notice: pb.Notice) -> None:
        if notice.HasField("nudge"):
            population = self._run.population
            now_us = self._run.to_day_us(self._run.clock.seconds())
            if choices.follows_advice(
                population.behaviour.couriers.advice, population.seed, self._shift.number, now_us
            ):
                centre = notice.nudge.centre
                start_task(self._reposition(self._run.city.nearest(centre.latitude, centre.longitude)), self._tasks)
        elif notice.HasField("contest_by_time"):  # Only account decisions can be contested here.
            self._run.on_standing_decision(notice.decision_id, self._shift.courier_id)
            start_task(self._try_again(), self._tasks)

    async def _return_home(self, free_s: float) -> None:
        """Drive back to the shift's starting point if the courier stays idle for long enough."""
        population = self._run.population
        await self._run.clock.sleep_until(free_s + population.behaviour.couriers.idle.after_s * population.pace)
        if self._free_s == free_s:
            await self._reposition(self._shift.home)

    async def _reposition(self, point: CityPoint) -> None:
        """Drive to a point, unless the courier has a plan or is already driving."""
        if not self._plan and (self._driving is None or self._driving.done()):
            self._driving = asyncio.current_task()
            await self._drive_to(point)
            if self._plan:
                await self._follow_plan()

    async def _try_again(self) -> None:
        """Try to go online again after a delay, as a courier with a restricted account would."""
        await self._run.clock.sleep_until(self._run.clock.seconds() + RETRY_S)
        if self._stream.is_connected:
            self._go_online()

    # --- jobs

    def _update_job(self, job: pb.Job) -> None:
        if job.state in HELD:
            self._jobs[job.job_id] = job
            return

        was_held = self._jobs.pop(job.job_id, None) is not None
        if was_held and job.state == pb.JOB_STATE_COMPLETED:
            self._run.on_completed(job, self._shift.courier_id)
            self._clients.rate_and_tip(job, self._shift.number)
            if not self._jobs:
                self._free_s = self._run.clock.seconds()
                if self._run.population.behaviour.couriers.idle.model == "return":
                    start_task(self._return_home(self._free_s), self._tasks)

    def _update_plan(self, courier: pb.Courier) -> None:
        if courier.state == pb.COURIER_STATE_OFFLINE:
            self._online = False

        self._plan = list(courier.plan)
        self._plan_changed.set()
        if self._plan and (self._driving is None or self._driving.done()):
            self._driving = asyncio.create_task(self._follow_plan())

    async def _follow_plan(self) -> None:
        """Drive to each stop in turn, report progress there, and wait for the updated plan."""
        while self._plan:
            stop = self._plan[0]
            target_stop = self._find_stop(stop)
            if target_stop is None:
                await self._wait_for_plan()
                continue

            job = self._jobs[stop.job_id]
            self._target_stop = target_stop
            point = self._run.city.nearest(*to_point(self._target_stop.place.position))
            request = await self._clients.find_request(job.job_id)
            if stop.purpose != PICKUP:
                await self._drive_to(point, stop, request)
                await self._report(stop, pb.PROGRESS_STEP_COMPLETED, self._compute_done_s(self._drive.until_s))
            elif job.state == pb.JOB_STATE_ASSIGNED:
                await self._drive_to(point, stop, request)
                await self._report(stop, pb.PROGRESS_STEP_ARRIVED, self._drive.until_s)
            else:
                await self._report(stop, pb.PROGRESS_STEP_PICKED_UP, self._draw_pickup_s(request))
                self._picked_up_id = job.job_id

    def _find_stop(self, stop: pb.PlanStop) -> pb.JobStop | None:
        """Return the job's record of a planned stop, or None if the app does not have it.

        Missed messages follow the welcome, so a job can briefly be older than the plan, and be missing a new stop.
        """
        job = self._jobs.get(stop.job_id, pb.Job())
        return next((known for known in job.stops if known.stop_id == stop.stop_id), None)

    def _compute_done_s(self, arrive_s: float) -> float:
        """Return when the next stop will be finished, in market seconds, given its time window and service time."""
        stop = self._target_stop
        opens_s = self._run.clock.to_seconds(timestamp_us(stop.after))
        return max(arrive_s, opens_s) + duration_us(stop.service_time) / SECOND * self._run.population.pace

    def _draw_pickup_s(self, request: Request | None) -> float:
        """Draw the pickup time, in market seconds, for a courier who has just arrived."""
        run = self._run
        now_s = run.clock.seconds()
        if request is None:
            return self._compute_done_s(now_s)
        return run.to_market_s(run.population.draw_pickup_us(request, run.to_day_us(now_s)))

    def _is_next(self, stop: pb.PlanStop | None) -> bool:
        """Return whether the stop is still next and unchanged. For None, return whether the plan is still empty."""
        if stop is None:
            return not self._plan
        if not self._plan:
            return False

        first = self._plan[0]
        known = self._find_stop(stop)
        if known is not None and get_order_fields(known) != get_order_fields(self._target_stop):
            return False
        return to_stop_key(first) == to_stop_key(stop)

    async def _report(self, stop: pb.PlanStop, step: pb.ProgressStep.ValueType, due_s: float) -> None:
        """Report a step when it is due, unless the plan has changed, and wait for the next plan."""
        if self._is_next(stop):
            await self._run.clock.sleep_until(due_s)
        if not self._is_next(stop) or self._find_stop(stop) is None:
            return

        if self._on_roads:  # like the courier page, which takes a fix for each step
            self.send_position(self._run.clock.seconds())

        self._plan_changed.clear()
        # Omit the stop ID for the first and last stops, because the log check expects job-level steps there.
        is_first_or_last = stop.purpose == PICKUP or stop.stop_id == self._jobs[stop.job_id].stops[LAST].stop_id
        progress = pb.Progress(job_id=stop.job_id, step=step, stop=0 if is_first_or_last else stop.stop_id)
        self._send(due_s, progress=progress)
        await self._wait_for_plan()

    async def _wait_for_plan(self) -> None:
        """Wait for the next plan from the server. After a reconnection, it arrives in the welcome message."""
        await self._plan_changed.wait()
        self._plan_changed.clear()

    async def _drive_to(self, end: CityPoint, stop: pb.PlanStop | None = None, request: Request | None = None) -> None:
        """Drive to a point, returning early if ``stop`` is no longer next (or, without one, if a job is assigned).

        Without roads, the next drive starts from the nearest city point, because only those have legs.
        """
        clock = self._run.clock
        city = self._run.city
        now = clock.seconds()
        start = self._drive.end if now >= self._drive.until_s else city.nearest(*self._drive.position_at(now))

        population = self._run.population
        line = self._on_roads.find_line(self._drive, end, now) if self._on_roads else None
        day_s = self._run.to_day_us(now) / SECOND
        seconds = line.duration_s if line else city.leg(start, end, day_s).seconds * self._pace
        if stop is not None and request is not None:
            legs = population.behaviour.couriers.legs
            seconds *= choices.draw_leg_factor(legs, population.seed, request.number, stop.purpose, stop.stop_id)
            if request.trip_us and self._picked_up_id == stop.job_id and not self._shift.profile.speed_mps:
                seconds = request.trip_us / SECOND

        self._picked_up_id = ""
        self._drive = Drive(start, end, now, now + seconds * population.pace, line)

        while True:
            left_s = self._drive.until_s - clock.seconds()
            if left_s <= 0 or not self._is_next(stop):
                return
            self._plan_changed.clear()
            await wait_for(self._plan_changed, max(left_s / clock.speed, clock.step_s))


class StreamRecord:
    """Records one courier's stream messages in the run's metrics."""

    def __init__(self, run: RunContext, courier_id: str) -> None:
        self._run = run
        self._courier_id = courier_id
        # (method, due time, send time) for each message, keyed by ``id(message)``. Times are in monotonic seconds.
        self._sent_at: dict[int, tuple[str, float, float]] = {}

    def add_message(self, message: pb.ConnectRequest, due_s: float | None = None) -> None:
        """Record a message that was just sent. ``due_s`` is when it should have been sent, in market seconds."""
        if self._run.timing is None:
            return

        now = time.monotonic()
        clock = self._run.clock
        late_s = 0.0 if due_s is None else max(clock.seconds() - due_s, 0.0) / clock.speed
        self._sent_at[id(message)] = (f"Connect/{message.WhichOneof('message')}", now - late_s, now)

    def forget_pending(self) -> None:
        """Stop timing the messages in flight, so that a silence does not count as the server's latency."""
        self._sent_at.clear()

    def add_ack(self, message: pb.ConnectRequest) -> None:
        """Record an acknowledgement."""
        self._run.acks.add_courier_message(self._courier_id, message)
        if self._run.timing is None:
            return

        sent = self._sent_at.pop(id(message), None)
        if sent is not None and not message.skip_ack:
            self._run.timing.record_response(*sent)

    def add_refusal(self, message: pb.ConnectRequest, refusal: pb.Refusal) -> None:
        """Record a rejection."""
        error = parse_error_status(refusal.status)
        sent = self._sent_at.pop(id(message), None)
        if self._run.timing is not None and sent is not None:
            self._run.timing.record_failure(sent[0], error.code.name)

        needs_shift = message.WhichOneof("message") in ("locations", "go_offline")
        if (needs_shift and error.reason == "COURIER_OFFLINE") or error.reason in RACE_REASONS:
            return  # A normal race: the offer, job or shift ended while the message was in flight.
        if error.reason == "ACCOUNT_RESTRICTED":
            return  # Expected: simulated reviewers restrict accounts, and those couriers deliberately retry.

        kind = MESSAGE_LABELS.get(str(message.WhichOneof("message")), "message")
        self._run.tally.refusals[kind, strip_ids(refusal.status.message)] += 1


async def send_positions(apps: list[CourierApp], clock: MarketClock, every_s: float = SEND_EVERY_S) -> None:
    """Send each courier's position every ``every_s`` wall-clock seconds (at full clock speed) until cancelled."""
    # Spread the load by splitting the couriers into slices, and sending 20 slices per second.
    slices = round(20 * every_s / SEND_EVERY_S)
    while True:
        for slice_index in range(slices):
            now = clock.seconds()
            for app in apps[slice_index::slices]:
                app.send_position(now)
            await asyncio.sleep(0)  # Yield to other tasks even if this slice has overrun.
            await clock.sleep_until(now + every_s / slices * clock.speed)

"""Derive the secret in a job's tracking link, and show the job to anyone who presents that secret."""

import hmac

from google.protobuf.field_mask_pb2 import FieldMask

from dispatcher.core.commands import Command, ReportFromLink
from dispatcher.core.errors import NotFound, WrongState
from dispatcher.core.ids import PSEUDONYM, build_link_secret, parse_link_job_id, parse_link_version
from dispatcher.core.messages import copy_message
from dispatcher.core.money import get_currency_digits
from dispatcher.core.times import DAY_US, known_end_us, set_time, timestamp, timestamp_us
from dispatcher.explain.privacy import round_to_minute
from dispatcher.languages import ENGLISH, Language
from dispatcher.languages.reasons import write_sentences
from dispatcher.market import Market, queries
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import compute_due_at, compute_fare_paid
from dispatcher.market.job_model.stops import (
    DROPOFF_ID,
    FIRST,
    LAST,
    PARCEL,
    RETURN,
    SECOND_ATTEMPT,
    due_pickup_us,
    get_dropoff,
    get_meeting_position,
    is_returning,
    open_stops,
    ready_us,
)
from gig.v1 import pb
from services.calls.call import Call
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.availability import AvailabilityByArea, Forecast
from services.worker.methods.language import load_language
from services.worker.streams.watches import CourierViews

# How long a link remains valid after its job ends, in market time.
LINK_LIFETIME_US = DAY_US
KEY_BYTES = 12
# The money fields that a rider may see, which exclude the courier's pay.
_RIDER_MONEY_MASK = FieldMask(
    paths=[
        "fare_minor_units",
        "expenses_minor_units",
        "tip_minor_units",
        "refunded_minor_units",
        "pending_fare_minor_units",
    ]
)


def derive_link_secret(market: Market, job_id: str, version: int = 0) -> str:
    """Derive the secret for a job's tracking link from the market's secret, so that nothing needs to be stored.

    ``version`` is the job's ``link_version``. To hand out a link, use ``fetch_link_secret``.
    """
    parts = (job_id, str(version)) if version else (job_id,)
    return build_link_secret(job_id, market.derive_key("tracking link", *parts)[:KEY_BYTES], version)


async def fetch_link_secret(runtime: MarketRuntime, job: pb.Job) -> str:
    """Return the secret of the link that now works for a job. A reversed delivery's may be that of its replacement."""
    linked_job = job
    while job.HasField("replaced_by"):
        job = await runtime.fetch_job(job.replaced_by.job_id)
        if job.link_version:
            linked_job = job
    return derive_link_secret(runtime.market, linked_job.job_id, linked_job.link_version)


class Tracker:
    def __init__(self, runtime: MarketRuntime, courier_views: CourierViews, availability: AvailabilityByArea) -> None:
        self._runtime = runtime
        self._courier_views = courier_views
        self._availability = availability

    async def track(self, request: pb.TrackingRequest, language: Language = ENGLISH) -> pb.Tracking:
        """Return the tracking view of a link's job, first submitting the request's rating or report, if any.

        Raises:
            NotFound: The link is invalid, has expired or has been replaced.
            WrongState: The market rejects the rating.
        """
        runtime = self._runtime
        job_id = parse_link_job_id(request.secret)
        version = parse_link_version(request.secret)
        secret = await runtime.read(lambda market: derive_link_secret(market, job_id, version))
        if not hmac.compare_digest(request.secret.encode(), secret.encode()):
            raise _not_found_error()

        # If a delivery was reversed, its link shows the replacement job until that job's recipient changes.
        while True:
            past = await runtime.fetch_past_job(job_id)
            job = queries.jobs(runtime.market).get(job_id) if past is None else past.job
            if job is None or job.link_version != version:
                raise _not_found_error()
            if not job.HasField("replaced_by"):
                break
            job_id = job.replaced_by.job_id
            version = 0

        if not _is_trackable(job, runtime.clock.now()):
            raise _not_found_error()

        # A link must not use up the client's rating of an unfinished job.
        is_completed = job.state == lifecycle.COMPLETED
        if request.stars and not (is_completed or request.is_safety_report):
            raise WrongState("JOB_STATE", "only a completed job can be rated from its tracking link")

        rating = pb.RateJobRequest(
            job_id=job_id,
            rater=pb.ACTOR_CLIENT,
            rater_id=job.client_id,
            stars=request.stars or 5,  # a placeholder, used only to check whether a rating would be accepted
            comment=request.comment,
        )
        command = Command(rating, past=past)

        def view(market: Market) -> pb.Tracking:
            latest_job = queries.jobs(market).get(job_id) or job
            if latest_job.link_version != version:  # the job was edited while this request was waiting
                raise _not_found_error()

            tracking = self._build_tracking(market, latest_job)
            tracking.can_rate = is_completed and bool(market.dry_run(command, runtime.clock.now()))
            tracking.can_report = queries.can_report_from_link(market, latest_job, runtime.clock.now())
            write_sentences(tracking, language)
            return tracking

        if request.is_safety_report:
            report = ReportFromLink(job_id=job_id, stars=request.stars, comment=request.comment)
            return await runtime.submit(Command(report), view)
        if request.stars:
            return await runtime.submit(command, view)
        return await runtime.read(view)

    async def respond(self, call: Call[pb.TrackingRequest]) -> pb.Tracking:
        """Handle a tracking request in the caller's language."""
        return await self.track(call.request, await load_language(call))

    def _build_tracking(self, market: Market, job: pb.Job) -> pb.Tracking:
        now_us = self._runtime.clock.now()
        tracking = pb.Tracking(
            state=lifecycle.get_state_without_offer(job),
            kind=job.kind,
            number=job.number,
            client_name=queries.profile(market, job.client_id).display_name,
            market_name=queries.policy(market).market_name,
            time=timestamp(now_us),
            time_zone=queries.policy(market).time_zone,
            simulated=queries.is_simulated(market),
        )

        stop = get_dropoff(job)
        is_ride = job.kind == pb.JOB_KIND_RIDE
        is_last = stop.stop_id == job.stops[LAST].stop_id
        if job.state in lifecycle.TERMINAL:
            tracking.end_time.CopyFrom(job.end_time)
            if is_ride and _does_rider_pay(job, tracking.client_name):
                _add_bill(tracking, market, job)
        if not is_ride and stop.state != pb.STOP_STATE_SERVED:
            _add_problem(tracking, job, stop)
        if stop.purpose == RETURN or (stop.state == pb.STOP_STATE_FAILED and not is_last):
            tracking.state = lifecycle.FAILED
            return tracking

        tracking.dropoff.CopyFrom(stop.place)
        if stop.state == pb.STOP_STATE_SERVED:  # the job may still have other stops
            tracking.state = lifecycle.COMPLETED
            tracking.end_time.CopyFrom(stop.end_time)
        if tracking.HasField("end_time"):
            return tracking

        tracking.dropoff_code = queries.stop_code(market, job, stop)
        cash_due = compute_due_at(job, stop)
        if cash_due and not queries.is_metered(market, job):
            code = job.fare.total.currency_code
            tracking.cash_due.CopyFrom(
                pb.Money(minor_units=cash_due, currency_code=code, digits=get_currency_digits(code))
            )

        if job.kept.keeper:
            tracking.is_kept = True
            return tracking

        if job.kind == pb.JOB_KIND_DELIVERY and job.state != lifecycle.PICKED_UP and ready_us(job) > now_us:
            tracking.expected_ready_time.CopyFrom(round_to_minute(timestamp(ready_us(job))))
        if job.goods == PARCEL and timestamp_us(job.promise_time) > now_us:
            tracking.promise_time.CopyFrom(job.promise_time)

        forecast = self._availability.forecast(market, job)
        tracking.shortage = forecast.shortage

        eta_us = 0
        view = self._courier_views.get_views([job.job_id]).get(job.job_id)
        if view is not None:
            tracking.courier.CopyFrom(queries.courier_for_recipient(market, job, view.courier))
            eta_us = _find_eta_us(job, stop, view.courier)
            if view.courier.is_away_from_pickup:
                tracking.state = lifecycle.ASSIGNED
        if is_ride and job.stops[FIRST].state == pb.STOP_STATE_OPEN:
            _add_pickup(tracking, job, None if view is None else view.courier, forecast, now_us)
        if not is_ride and stop.HasField("arrive_time"):
            tracking.is_at_door = not queries.is_away_from(market, stop, self._runtime.positions.seen(job.courier_id))
        if not tracking.is_at_door:
            _add_times(tracking, job, forecast, eta_us, now_us)
        return tracking


def _not_found_error() -> NotFound:
    """Return the same error for invalid and expired links, so that it reveals nothing about the job."""
    return NotFound("link", "", "this link has expired or is not complete")


def _is_trackable(job: pb.Job, now_us: int) -> bool:
    has_expired = job.state in lifecycle.TERMINAL and now_us > known_end_us(job) + LINK_LIFETIME_US
    return job.HasField("place_time") and not has_expired and not PSEUDONYM.fullmatch(job.client_id)


def _does_rider_pay(job: pb.Job, client_name: str) -> bool:
    """Return whether the rider pays for the ride. Riders must not see the price that a clinic or hotel pays."""
    has_paid_fare = 0 < compute_fare_paid(job) == job.fare.total.minor_units
    return has_paid_fare or job.stops[FIRST].details.contact_name in ("", client_name)


def _add_bill(tracking: pb.Tracking, market: Market, job: pb.Job) -> None:
    job = copy_message(job)
    queries.finish_bill(market, job)

    tracking.fare.CopyFrom(job.fare)
    tracking.fare.total.digits = get_currency_digits(job.fare.total.currency_code)
    tracking.expenses.extend(job.expenses)
    _RIDER_MONEY_MASK.MergeMessage(job.money, tracking.money)


def _add_problem(tracking: pb.Tracking, job: pb.Job, stop: pb.JobStop) -> None:
    """Add why a delivery has failed so far, and what happens next. ``stop`` is the latest attempt at the drop-off."""
    attempts = [other for other in job.stops if DROPOFF_ID in (other.stop_id, other.first_attempt_id)]
    failed = [attempt for attempt in attempts if attempt.state == pb.STOP_STATE_FAILED]
    if not (failed or is_returning(job) or job.state == lifecycle.FAILED):
        return

    if failed and failed[LAST].nobody_there:
        tracking.problem = pb.DELIVERY_PROBLEM_NOBODY_THERE
    elif job.follow_up.called_off_by == lifecycle.OPERATOR:
        tracking.problem = pb.DELIVERY_PROBLEM_CALLED_OFF
    else:
        tracking.problem = pb.DELIVERY_PROBLEM_OTHER

    if job.outcome == pb.JOB_OUTCOME_RETURNED:
        tracking.follow_up = pb.DELIVERY_FOLLOW_UP_RETURNED
    elif job.state in lifecycle.TERMINAL:
        return
    elif stop.purpose == SECOND_ATTEMPT and stop.state == pb.STOP_STATE_OPEN:
        tracking.follow_up = pb.DELIVERY_FOLLOW_UP_SECOND_ATTEMPT
    elif is_returning(job):
        tracking.follow_up = pb.DELIVERY_FOLLOW_UP_RETURNING


def _add_pickup(
    tracking: pb.Tracking, job: pb.Job, courier: pb.JobCourier | None, forecast: Forecast, now_us: int
) -> None:
    """Add a ride's pickup place and time, using the courier's ETA, the forecast or a future due time, in that order."""
    tracking.pickup.CopyFrom(job.stops[FIRST].place)
    tracking.pickup.position.CopyFrom(get_meeting_position(job.stops[FIRST]))
    if tracking.state == lifecycle.AT_PICKUP:
        return

    if courier is not None and courier.HasField("expected_pickup_time"):
        expected_us = max(timestamp_us(courier.expected_pickup_time), now_us)
    elif forecast.pickup_us is not None:
        expected_us = forecast.pickup_us
    elif due_pickup_us(job) > now_us:
        expected_us = due_pickup_us(job)
    else:
        return
    tracking.expected_pickup_time.CopyFrom(round_to_minute(timestamp(expected_us)))


def _find_eta_us(job: pb.Job, stop: pb.JobStop, courier: pb.JobCourier) -> int:
    """Return the courier's ETA at an open stop after the pickup, or 0 if it is unknown."""
    times = reversed([*courier.expected_stop_times, courier.expected_dropoff_time])
    for open_stop, time in zip(reversed(open_stops(job)), times, strict=False):
        if open_stop == stop:
            return timestamp_us(time)
    return 0


def _add_times(tracking: pb.Tracking, job: pb.Job, forecast: Forecast, eta_us: int, now_us: int) -> None:
    """Add the arrival time and its range, using the courier's ETA or, failing that, an estimate that has not passed."""
    arrival = forecast.arrival or pb.ArrivalEstimate()
    median_us = timestamp_us(arrival.median_time)
    share = 1.0
    if eta_us:
        expected_us = max(eta_us, now_us)
        # The estimate's range shrinks in proportion to the remaining time.
        start_us = max(timestamp_us(job.place_time), timestamp_us(job.queue_time))
        total_us = max(median_us - start_us, 1)
        share = min((expected_us - now_us) / total_us, 1)
    elif median_us > now_us and (job.goods != PARCEL or job.state in lifecycle.HELD):  # a parcel waits for a tour
        expected_us = median_us
    else:
        return

    tracking.expected_time.CopyFrom(round_to_minute(timestamp(expected_us)))
    if job.HasField("arrival"):
        for field, bound in ((tracking.early_time, arrival.early_time), (tracking.late_time, arrival.late_time)):
            offset_us = round((timestamp_us(bound) - median_us) * share)
            set_time(field, max(expected_us + offset_us, now_us))
            field.CopyFrom(round_to_minute(field))

"""Commands of clients: quote, place and cancel jobs."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.times import SECOND, micros, set_time, span
from dispatcher.market.couriers.shifts import end_closing_shift
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.lifecycle import Step, next_state
from dispatcher.market.jobs.limits import check_at_most, check_zones
from dispatcher.market.jobs.pauses import check_intake
from dispatcher.market.jobs.promises import promised_us
from dispatcher.market.jobs.rules import JobRules
from dispatcher.market.jobs.stops import check_loads
from dispatcher.market.jobs.trips import check_price, fill_trip
from dispatcher.market.rounds.offers import open_offers, withdrawal
from dispatcher.market.rounds.surge import surge_at
from dispatcher.market.scheduling.decide import end_with_terms
from dispatcher.market.scheduling.reservations import OPEN, next_look_us
from dispatcher.money import cancellation, ledger
from dispatcher.money.prices import price_job
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

# --- Check the times that a client sets for the stops of a job

# A requested pickup time that is at most this old means now.
PAST_PICKUP_US = 60 * SECOND


def check_windows(rules: JobRules, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise InvalidField for a time in the past, beyond the policy's horizon, or in contradiction to another.

    The latest time of a stop must be after the earliest times of this stop and of all stops before it.
    """
    wanted_us = now_us
    if spec.HasField("pickup_after"):
        wanted_us = micros(spec.pickup_after)
        if wanted_us < now_us - PAST_PICKUP_US:
            raise InvalidField("spec.pickup_after", "must not be in the past", "PAST_SCHEDULE")
        horizon_us = now_us + rules.schedule_horizon_us
        check_at_most("spec.pickup_after", wanted_us, horizon_us, "BEYOND_HORIZON")
    if not (
        spec.stops
        or spec.HasField("pickup_before")
        or spec.HasField("dropoff_after")
        or spec.HasField("dropoff_before")
    ):
        return
    horizon_us = max(wanted_us, now_us) + rules.dropoff_horizon_us
    earliest_us, earliest = (wanted_us, "pickup_after") if spec.HasField("pickup_after") else (now_us, "")
    for field, at_us, is_latest in _times(spec):
        check_at_most(f"spec.{field}", at_us, horizon_us, "BEYOND_HORIZON")
        if is_latest:
            if at_us <= now_us:
                raise InvalidField(f"spec.{field}", "must not be in the past", "PAST_PROMISE")
            if at_us <= earliest_us:
                raise InvalidField(f"spec.{field}", f"must be after {earliest}", "PAST_PROMISE")
        elif at_us > earliest_us:
            earliest_us, earliest = at_us, field


def _times(spec: job_pb.JobSpec) -> Iterator[tuple[str, int, bool]]:
    """Yield the times after ``pickup_after``, in the order of the stops, with their fields.

    The last value says whether it is the latest time of a stop, not the earliest.
    """
    bounds: list[tuple[job_pb.JobSpec | job_pb.Stop, str, str, bool]] = [(spec, "pickup_before", "", True)]
    for index, stop in enumerate(spec.stops):
        bounds += [(stop, "after", f"stops[{index}].", False), (stop, "before", f"stops[{index}].", True)]
    bounds += [(spec, "dropoff_after", "", False), (spec, "dropoff_before", "", True)]
    for record, name, prefix, is_latest in bounds:
        if record.HasField(name):
            yield prefix + name, micros(getattr(record, name)), is_latest


# --- Commands of clients

# Bytes of the contacts, instructions and items of a job. Several events hold them, and lists have up to 500 jobs.
MAX_CONTENT_BYTES = 10_000
_WHO = {job_pb.ACTOR_CLIENT: "the client", job_pb.ACTOR_OPERATOR: "an operator"}


def quote(state: MarketState, command: commands.QuoteJob, now_us: int, drafts: Drafts) -> str:
    """Price a job without placing it."""
    event = drafts.add()
    job = event.job_quoted.job
    _price(state, job, command, now_us)
    _name_decisions(job, event, drafts)
    job.state = lifecycle.QUOTED
    expires_us = now_us + span(state.policy.jobs.quote_validity)
    if job.spec.HasField("dropoff_before"):
        # The quote expires at the latest arrival, after which no courier could keep the promise.
        expires_us = min(expires_us, micros(job.spec.dropoff_before))
    set_time(job.quote_expire_time, expires_us)
    return job.job_id


def place(state: MarketState, command: commands.PlaceJob, now_us: int, drafts: Drafts) -> str:
    """Price a job and place it at once."""
    # Filled in place: copying a whole job would be the slowest part of this call.
    event = drafts.add()
    job = event.job_placed.job
    _price(state, job, command, now_us)
    _name_decisions(job, event, drafts)
    _place(state, job, now_us)
    return job.job_id


def _name_decisions(job: job_pb.Job, event: events_pb.Event, drafts: Drafts) -> None:
    job.price_decision_id = drafts.new_id("price", event)
    if job.HasField("surge"):
        job.surge_decision_id = drafts.new_id("surge", event)


def accept_quote(state: MarketState, command: commands.AcceptQuote, now_us: int, drafts: Drafts) -> str:
    """Place a job at the price that was quoted."""
    state.account(command.client_id).check_unrestricted()
    if command.quote_id not in state.jobs:
        raise NotFound("job", command.quote_id, f"there is no quote {command.quote_id!r}")
    quoted = job_of_client(state, command.quote_id, command.client_id)
    next_state(quoted, Step.PLACE)
    if now_us >= micros(quoted.quote_expire_time):
        raise WrongState("QUOTE_EXPIRED", "this quote has expired: request a new one", quote_id=quoted.job_id)
    check_intake(state, quoted.spec, now_us)
    job = drafts.add().job_placed.job
    job.CopyFrom(quoted)
    _place(state, job, now_us)
    return job.job_id


def _place(state: MarketState, job: job_pb.Job, now_us: int) -> None:
    spec, rules = job.spec, state.job_rules
    set_time(job.place_time, now_us)
    promised = promised_us(job, rules)
    if promised is not None:
        set_time(job.promise_time, promised)
    later = spec.HasField("pickup_after") and micros(spec.pickup_after) - rules.lead_time_us > now_us
    job.state = lifecycle.SCHEDULED if later else lifecycle.QUEUED
    look_us = next_look_us(state.policy, job, now_us) if later else None
    if look_us is not None:
        job.reservation.state = OPEN
        set_time(job.reservation.next_time, look_us)


def cancel(state: MarketState, command: commands.CancelJob, now_us: int, drafts: Drafts) -> str:
    """Cancel a job for its client, with the fault and the fee that follow from the policy."""
    job = job_of_client(state, command.job_id, command.client_id)
    next_state(job, Step.CANCEL)
    policy = state.policy_of(job)
    finding = cancellation.client_cancels(job, _expected_at_pickup(state, job), policy.jobs, now_us)
    draft_cancellation(state, job, job_pb.ACTOR_CLIENT, command.reason, finding, now_us, drafts)
    return job.job_id


def draft_cancellation(
    state: MarketState,
    job: job_pb.Job,
    by: job_pb.Actor,
    reason: str,
    finding: cancellation.Finding,
    now_us: int,
    drafts: Drafts,
) -> None:
    """Draft the end of a job before its pickup, with the fee and the compensation of the policy's table."""
    if job.state == lifecycle.OFFERED:
        for offer in open_offers(state, job.offer_id):
            drafts.add(offer_answered=withdrawal(offer, f"{_WHO[by]} cancelled"))
    end_with_terms(state, job, events_pb.RESERVATION_END_CANCELLED, f"{_WHO[by]} cancelled", drafts)
    policy, held = state.policy_of(job), job.state in lifecycle.HELD
    row = cancellation.consequence(policy.cancellations, job, by, finding.fault)
    cancelled = drafts.add(
        job_cancelled=events_pb.JobCancelled(
            job_id=job.job_id,
            by=by,
            reason=reason,
            postings=ledger.cancellation(job, row) if held else None,
            fault=finding.fault,
            fault_reason=finding.reason,
            courier_id=job.courier_id if held else "",
            policy_version=policy.version,
        )
    )
    cancelled.job_cancelled.decision_id = drafts.new_id("cancellation", cancelled)
    if held:
        end_closing_shift(state, job.courier_id, cancelled.job_cancelled.postings, now_us, drafts)


def _expected_at_pickup(state: MarketState, job: job_pb.Job) -> int | None:
    """Return when the job's courier is expected at the pickup, in microseconds; None if nobody holds the job."""
    courier = state.couriers.get(job.courier_id)
    stops = courier.plan if courier is not None else ()
    at_pickup = (stop for stop in stops if stop.job_id == job.job_id and stop.kind == job_pb.STOP_KIND_PICKUP)
    stop = next(at_pickup, None)
    return None if stop is None else micros(stop.expected_time)


def job_of_client(state: MarketState, job_id: str, client_id: str) -> job_pb.Job:
    """Return a job of the client. Raise NotFound or NotYours."""
    job = state.job(job_id)
    if job.client_id != client_id:
        raise NotYours("NOT_YOUR_JOB", f"job {job_id!r} belongs to another client", job_id=job_id)
    return job


def _price(state: MarketState, job: job_pb.Job, command: commands.QuoteJob | commands.PlaceJob, now_us: int) -> None:
    """Fill in trip, fare and pay of a new job. Raise InvalidField if zones, tariffs or the schedule forbid it."""
    spec = command.spec
    if state.zones.zones:
        _check_zones(state, spec)
    check_intake(state, spec, now_us)
    check_windows(state.job_rules, spec, now_us)
    check_content(spec)
    check_loads(spec)
    state.account(command.client_id).check_unrestricted()
    policy, rates = state.policy, state.job_rules.rates.get(spec.kind)
    if rates is None:
        raise InvalidField("spec.kind", "this market does not serve this kind of job", "KIND_NOT_SERVED")
    leaves_us = max(now_us, micros(spec.pickup_after)) if spec.HasField("pickup_after") else now_us
    job.job_id, job.client_id = command.job_id, command.client_id
    spec = job.spec  # while this name holds the copy, protobuf creates no new object for each use of it
    spec.CopyFrom(command.spec)
    fill_trip(state, job, leaves_us)
    start = spec.pickup.position
    surge = surge_at(state, start.latitude, start.longitude, now_us)
    check_price(price_job(job, *rates, policy, surge), policy.currency_code)
    job.policy_version = policy.version


def check_content(spec: job_pb.JobSpec) -> None:
    """Raise InvalidField if the texts of a job are too long together."""
    size = spec.content.ByteSize() if spec.HasField("content") else 0
    if spec.stops:
        size += sum(stop.details.ByteSize() for stop in spec.stops)
    if size > MAX_CONTENT_BYTES:
        text = f"has {size:,} bytes, and at most {MAX_CONTENT_BYTES:,} are possible: shorten the texts or the list"
        raise InvalidField("spec.content", text, "CONTENT_TOO_LONG")


def _check_zones(state: MarketState, spec: job_pb.JobSpec) -> None:
    for end in ("pickup", "dropoff"):
        check_zones(state.zones, getattr(spec, end).position, end, f"spec.{end}.position")
    for place, stop in enumerate(spec.stops):
        check_zones(state.zones, stop.place.position, "dropoff", f"spec.stops[{place}].place.position")

"""Compute a job after a change: its stops and their codes, trip, prices, promise and the courier's plan."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from math import ceil, isfinite

from dispatcher.core import commands
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, micros, timestamp
from dispatcher.market.changes.plans import ChangedPlan, changed_plan
from dispatcher.market.changes.specs import (
    MOST_STOPS,
    between_reached,
    check_not_arrived,
    correction_metres,
    is_minor_correction,
    is_moved,
    is_retimed,
)
from dispatcher.market.couriers.positions import rounded_position
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.promises import promised_us, trip_of
from dispatcher.market.jobs.stops import FIRST, LAST, key_of, point_of, wanted_us
from dispatcher.market.jobs.trips import check_price, driven_since_last_stop, fill_trip
from dispatcher.market.rounds.surge import surge_at
from dispatcher.money.prices import WAITING, Surge, add_detour, price_job
from dispatcher.money.surge import NO_SURGE_PERCENT
from dispatcher.money.tariffs import tariff_for
from dispatcher.policy.defaults import client_view_rule
from geo.units import to_e7
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# --- The changed job


def changed_job(
    state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, seen: commands.SeenAt | None, now_us: int
) -> job_pb.Job:
    """Return the job with a new ``spec``, priced again. ``seen``: the newest position of its courier.

    Raises InvalidField for a trip that cannot be served or priced.
    """
    changed = copied(job)
    changed.spec.CopyFrom(spec)
    if not is_minor_correction(state, job, spec):
        del changed.stops[between_reached(job) :]
        held = job.state in lifecycle.HELD
        here = _shown_position(state, job, seen) if held else job.spec.pickup.position
        priced = price_again(state, job, changed, here, now_us, by_client=True)
        changed.fare.CopyFrom(priced.fare)
        changed.pay.CopyFrom(priced.pay)
        _set_surge(changed, priced)
    _set_promise(state, job, changed, now_us)
    return changed


def job_after(state: MarketState, job: job_pb.Job, change: job_pb.JobChange, now_us: int) -> job_pb.Job:
    """Return the job as it is after the change, at the quoted prices.

    Raises WrongState if the change moves or leaves out a stop that the courier has reached since the quote.
    """
    check_not_arrived(job, change.spec)
    done = between_reached(job)
    if list(change.spec.stops[:done]) != list(job.spec.stops[:done]):
        text = "the courier has already reached a stop that this change moves or leaves out: ask for a new price"
        raise WrongState("STOP_REACHED", text, job_id=job.job_id)
    changed = copied(job)
    if is_minor_correction(state, job, change.spec):
        changed.corrected_metres += ceil(correction_metres(state, job.spec, change.spec))
    changed.spec.CopyFrom(change.spec)
    del changed.stops[done:]
    changed.stops.extend(change.stops[done:])
    _keep_codes(job, changed, is_correction=is_minor_correction(state, job, change.spec))
    terms = change.after
    changed.fare.CopyFrom(terms.fare)
    changed.pay.CopyFrom(terms.pay)
    _keep_waiting(job.fare, changed.fare)
    _keep_waiting(job.pay, changed.pay)
    _set_surge(changed, terms)
    changed.trip_distance_metres = terms.trip_distance_metres
    changed.trip_duration.CopyFrom(terms.trip_duration)
    changed.ClearField("stop_duration")
    if terms.HasField("stop_duration"):
        changed.stop_duration.CopyFrom(terms.stop_duration)
    _set_promise(state, job, changed, now_us)
    return changed


def plan_after(
    state: MarketState, changed: job_pb.Job, seen: commands.SeenAt | None, now_us: int
) -> ChangedPlan | None:
    """Return the new plan of the job's courier, or None without a courier. Extend the promise to the new arrival."""
    if changed.state not in lifecycle.HELD:
        return None
    asked = copied(changed)
    if not asked.spec.HasField("dropoff_before"):
        asked.ClearField("promise_time")  # the old promise does not limit the new trip
    job = state.jobs[changed.job_id]
    plan = changed_plan(state, job, asked, state.position_delta(changed.courier_id, seen), now_us)
    if not is_minor_correction(state, job, changed.spec):
        extend_promise(state, changed, dropoff_us(changed, plan.stops))
        _announce_pickup(state, changed, plan, seen)
    return plan


def _announce_pickup(state: MarketState, changed: job_pb.Job, plan: ChangedPlan, seen: commands.SeenAt | None) -> None:
    """Update pickup distance and ETA, so that a moved pickup does not count as lateness."""
    job = state.jobs[changed.job_id]
    if not is_moved(job.spec, changed.spec) and not is_retimed(job.spec, changed.spec):
        return
    metres, _ = _detour(state, job, changed.spec, state.last_position(job.courier_id, seen))
    changed.pickup_distance_metres = max(job.pickup_distance_metres + metres, 0)
    pickup = next(stop for stop in plan.stops if key_of(stop) == (job.job_id, FIRST))
    announced_us = max(micros(job.announced_pickup_time), micros(pickup.expected_time))
    changed.announced_pickup_time.CopyFrom(timestamp(announced_us))


def _set_surge(job: job_pb.Job, priced: job_pb.Job | job_pb.JobTerms) -> None:
    """Copy the new surge. If it differs, clear the old surge decision."""
    if priced.surge.multiplier_percent != job.surge.multiplier_percent:
        job.ClearField("surge_decision_id")
    if priced.HasField("surge"):
        job.surge.CopyFrom(priced.surge)
    else:
        job.ClearField("surge")


def _shown_position(state: MarketState, job: job_pb.Job, seen: commands.SeenAt | None) -> types_pb.Position:
    """Return where the job's courier is, rounded as the client sees it, because the price could reveal it."""
    if (stop := stop_reached_since(job, seen)) is not None:
        return stop
    here = state.last_position(job.courier_id, seen)
    if state.policy.travel.HasField("planar"):
        return here
    plan, rule = state.couriers[job.courier_id].plan, client_view_rule(state.policy)
    is_next = bool(plan) and plan[0].job_id == job.job_id
    decimals = rule.decimals if is_next else rule.coarse_decimals
    return rounded_position(to_e7(here.latitude), to_e7(here.longitude), decimals)


def stop_reached_since(job: job_pb.Job, seen: commands.SeenAt | None) -> types_pb.Position | None:
    """Return the last stop that the job's courier has reported since their newest position update, or None.

    A price from the older position would include a return leg that the courier has not driven.
    """
    if seen is None:
        return None
    visits = [(job.pickup_time, job.spec.pickup)]
    for stop, record in zip(job.spec.stops, job.stops, strict=True):
        visits.append((record.arrive_time, stop.place))
        if not record.failed:
            visits.append((record.end_time, stop.place))
    return next((place.position for time, place in reversed(visits) if micros(time) > seen.time_us), None)


def dropoff_us(job: job_pb.Job, plan: list[job_pb.PlanStop]) -> int:
    """Return when the drop-off of a job is expected by a plan, in microseconds, or 0."""
    times = (micros(stop.expected_time) for stop in plan if key_of(stop) == (job.job_id, LAST))
    return next(times, 0)


def _set_promise(state: MarketState, job: job_pb.Job, changed: job_pb.Job, now_us: int) -> None:
    """Promise the arrival that the client asks for, or that follows from the new trip."""
    promised = promised_us(changed, state.rules_of(changed))
    had_limit, by_client = job.spec.HasField("dropoff_before"), changed.spec.HasField("dropoff_before")
    if had_limit or by_client or is_retimed(job.spec, changed.spec):
        changed.ClearField("promise_time")
        if promised is not None:
            changed.promise_time.CopyFrom(timestamp(promised))
    extend_promise(state, changed)
    if changed.state in lifecycle.UNASSIGNED and not by_client and least_delay_us(state, changed, now_us):
        promise_from_now(state, changed, now_us)


# --- Prices and promise


def price_again(
    state: MarketState, before: job_pb.Job, job: job_pb.Job, here: types_pb.Position, now_us: int, *, by_client: bool
) -> job_pb.Job:
    """Fill in the trip of a changed job, and return a record with its fare, pay and surge by the tariffs of the job.

    ``before``: the job without the change. ``here``: where its courier is. Price lines for waiting at the pickup are
    kept. If ``by_client`` and the pickup moves, use the surge at the new place and add the courier's detour. Raises
    InvalidField for a trip that cannot be served or priced.
    """
    leaves_us = max(now_us, wanted_us(job))
    picked_up = job.state == lifecycle.PICKED_UP
    fill_trip(
        state, job, leaves_us, driven_since_last_stop(state, before, point_of(here), leaves_us) if picked_up else None
    )
    policy = state.policy_of(job)
    fare, pay = tariff_for(job.spec.kind, policy.fares), tariff_for(job.spec.kind, policy.pays)
    if fare is None or pay is None:  # a policy without ``keeps_terms`` has replaced the job's
        return before
    priced = job_pb.Job(spec=job.spec, trip_distance_metres=job.trip_distance_metres, trip_duration=job.trip_duration)
    moves_pickup, at = by_client and is_moved(before.spec, job.spec), job.spec.pickup.position
    surge = surge_at(state, at.latitude, at.longitude, now_us) if moves_pickup else _surge_of(before)
    price_job(priced, *state.rules_of(job).rates[job.spec.kind], policy, surge)
    detour = _detour(state, before, job.spec, here) if moves_pickup else (0, 0)
    detour_fare = add_detour(before.fare, priced.fare, fare, *detour)
    detour_pay = add_detour(before.pay, priced.pay, pay, *detour)
    if priced.HasField("surge"):
        priced.surge.base_fare_minor_units += detour_fare
        priced.surge.base_pay_minor_units += detour_pay
    for earlier, price in ((before.fare, priced.fare), (before.pay, priced.pay)):
        _keep_waiting(earlier, price)
    check_price(max(priced.fare.total.minor_units, priced.pay.total.minor_units), policy.currency_code)
    return priced


def _detour(state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, here: types_pb.Position) -> tuple[int, int]:
    """Return the metres and seconds that a moved pickup adds to the route of the courier, who is ``here``.

    The distance already driven counts, so both are negative only if the whole route becomes shorter. If other stops
    come before the pickup, measure from the old pickup to the new one: a price must not reveal these stops.
    """
    if job.state != lifecycle.ASSIGNED or not is_moved(job.spec, spec):
        return 0, 0
    assert state.travel is not None, "a market is opened with its policy"
    first = state.couriers[job.courier_id].plan[0]
    start = here if key_of(first) == (job.job_id, FIRST) else job.spec.pickup.position
    (old_m, old_s), (new_m, new_s) = (
        state.travel.leg(start.latitude, start.longitude, end.latitude, end.longitude, state.time_us / SECOND)
        for end in (job.spec.pickup.position, spec.pickup.position)
    )
    if not isfinite(new_m - old_m) or not isfinite(new_s - old_s):
        return 0, 0  # the check of the plan refuses a pickup without a route
    return round(new_m - old_m), ceil(round(new_s - old_s, 6))


def _keep_waiting(earlier: types_pb.Price, price: types_pb.Price) -> None:
    """Copy the lines for waiting at the pickup to a new price, unless it already has them."""
    if not any(line.kind == WAITING for line in price.lines):
        for line in earlier.lines:
            if line.kind == WAITING:
                price.lines.append(line)
                price.total.minor_units += line.minor_units


def _surge_of(job: job_pb.Job) -> Surge:
    """Return the surge by which the job was priced. It holds unless the client moves the pickup."""
    if not job.HasField("surge"):
        return Surge(NO_SURGE_PERCENT)
    applied = job.surge
    return Surge(
        applied.multiplier_percent, applied.cell, applied.rule, applied.sequence, applied.demand, applied.supply
    )


def extend_promise(state: MarketState, job: job_pb.Job, expected_us: int = 0) -> None:
    """Promise a later arrival if the trip is longer now. Never change a time that the client set.

    ``expected_us``: when the job's courier is expected at the drop-off, in microseconds.
    """
    promised = promised_us(job, state.rules_of(job))
    if job.HasField("promise_time") and promised is not None and not job.spec.HasField("dropoff_before"):
        job.promise_time.CopyFrom(timestamp(max(promised, micros(job.promise_time), expected_us)))


def least_delay_us(state: MarketState, job: job_pb.Job, now_us: int) -> int:
    """Return by how much a courier who is at the pickup now would miss the promise of a waiting job, or 0."""
    if not job.HasField("promise_time"):
        return 0
    arrival_us = max(now_us, wanted_us(job)) + trip_of(job, state.rules_of(job)).ride_us
    return max(arrival_us - micros(job.promise_time), 0)


def promise_from_now(state: MarketState, job: job_pb.Job, now_us: int) -> None:
    """Promise the arrival that the market would promise if the job were placed now, or at its requested pickup time."""
    fresh = copied(job)
    fresh.spec.ClearField("dropoff_before")
    promised = promised_us(fresh, state.rules_of(job), max(now_us, wanted_us(job)))
    job.ClearField("promise_time")
    if promised is not None:
        job.promise_time.CopyFrom(timestamp(promised))


# --- Codes of stops


def _position(stop: job_pb.Stop) -> tuple[float, float]:
    return stop.place.position.latitude, stop.place.position.longitude


# Stops have no ids, so match them by these properties, the most reliable first. Empty values never match.
_IDENTITIES: tuple[Callable[[job_pb.Stop], Hashable], ...] = (
    lambda stop: stop.SerializeToString(deterministic=True),
    lambda stop: (_position(stop), stop.details.contact_reference, stop.details.instructions),
    lambda stop: (_position(stop), stop.details.contact_reference),
    lambda stop: stop.place.SerializeToString(deterministic=True),
    lambda stop: stop.details.contact_reference,
    _position,
)


def _keep_codes(job: job_pb.Job, changed: job_pb.Job, *, is_correction: bool) -> None:
    """Set ``code_seed`` of the stops of ``changed`` that the courier has not reached."""
    earlier = _earlier_indexes(job, changed.spec, is_correction=is_correction)
    for index in range(between_reached(job), len(changed.stops)):
        if index in earlier:
            seed = job.stops[earlier[index]].code_seed or earlier[index] + 1
        else:
            # The sequence grows with each change, so no stop of this job has had this seed.
            seed = job.sequence * MOST_STOPS + index + 1
        has_code = changed.spec.stops[index].proof == job_pb.PROOF_KIND_CODE
        changed.stops[index].code_seed = seed if has_code and seed != index + 1 else 0


def _earlier_indexes(job: job_pb.Job, spec: job_pb.JobSpec, *, is_correction: bool) -> dict[int, int]:
    """Map the new index (in ``spec``) to the current index, for each open stop that has a code and is kept."""
    done, found = between_reached(job), dict[int, int]()
    left = {index: stop for index, stop in enumerate(job.spec.stops) if index >= done}
    for identity in _IDENTITIES:
        for index, stop in enumerate(spec.stops):
            if index >= done and index not in found and (wanted := identity(stop)):
                same = next((old for old, other in left.items() if identity(other) == wanted), None)
                if same is not None:
                    found[index] = same
                    del left[same]
    if is_correction:
        found |= {index: index for index in left if index not in found}
    return {new: old for new, old in found.items() if job.spec.stops[old].proof == job_pb.PROOF_KIND_CODE}

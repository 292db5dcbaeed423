"""Learn preparation, pickup and drop-off durations by place and hour, and attach the estimates to new jobs.

Only jobs that were actually picked up are used for training, and durations are never learned per courier.
"""

from dispatcher.core.medians import Group, Observation
from dispatcher.core.times import SECOND, duration_us, set_time, timestamp_us
from dispatcher.market.job_model.promises import build_trip
from dispatcher.market.job_model.schedule import Visit, build_visits, ordered_until_us
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, PARCEL, is_ready_time_estimated, ready_us
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.terms import estimates_meals
from geo.positions.cells import square_at
from geo.travel.models import local_hour
from geo.units import Point
from gig.v1 import pb

DELIVERY = pb.JOB_KIND_DELIVERY
RIDE = pb.JOB_KIND_RIDE
PREPARATION = pb.LEARNED_TIME_PREPARATION
GOODS_PICKUP = pb.LEARNED_TIME_GOODS_PICKUP
_KIND_BY_STOP = {
    (DELIVERY, FIRST): GOODS_PICKUP,
    (DELIVERY, LAST): pb.LEARNED_TIME_GOODS_DROPOFF,
    (RIDE, FIRST): pb.LEARNED_TIME_RIDE_PICKUP,
    (RIDE, LAST): pb.LEARNED_TIME_RIDE_DROPOFF,
}

# Decimal places of latitude and longitude that identify a shop (about 10 m).
SHOP_DECIMALS = 4
# Decimal places that identify the block for any other address (about 100 m).
BLOCK_DECIMALS = 3
# Longer preparation times are ignored, on the assumption that the goods were ordered in advance.
MAX_PREPARATION_S = 3600
# Preparation times are capped at twice the estimate plus this margin, to limit the effect of an early outlier.
OUTLIER_S = 300
# Observed stop durations are capped at this many seconds, to limit the effect of a client who doesn't turn up.
MAX_STOP_S = 900
# A pickup that takes more than twice the usual time plus this margin means that the courier waited for the goods.
WAIT_THRESHOLD_S = 15
# An estimated ready time leaves this margin before the latest pickup that the job's time windows allow.
MARGIN_US = 300 * SECOND
# Stop durations stored on a job are rounded to a multiple of this many seconds.
DURATION_STEP_S = 10
# The prior for the time from arrival to pickup, in seconds. ETAs use it if the travel model has no service times.
PRIOR_PICKUP_S = 45.0
# The prior for drop-off duration in seconds, by goods type. Without it, the first tours would be badly underestimated.
PRIOR_DOOR_S = {PARCEL: 120.0}


def _get_group(state: MarketState, kind: pb.LearnedTime.ValueType, point: Point, at_us: int) -> Group:
    """Return the key that groups observations: location and local hour for a shop, or the block for other stops."""
    if kind in (PREPARATION, GOODS_PICKUP):
        return square_at(point, SHOP_DECIMALS), local_hour(at_us // SECOND, state.time_zone)
    return (square_at(point, BLOCK_DECIMALS),)


def _estimate_s(state: MarketState, kind: pb.LearnedTime.ValueType, point: Point, at_us: int, prior_s: float) -> float:
    return state.learned.times[kind].estimate_s(_get_group(state, kind, point, at_us), prior_s)


def _add_observation(
    state: MarketState, kind: pb.LearnedTime.ValueType, point: Point, at_us: int, observation: Observation
) -> None:
    state.learned.times[kind].add(_get_group(state, kind, point, at_us), observation, state.time_us)


# --- Estimates


def fill_estimates(state: MarketState, job: pb.Job, now_us: int) -> None:
    """Set a priced job's estimated ready time and stop durations, where the policy enables them."""
    rule = state.policy.jobs.estimates
    if not (rule.HasField("preparation") or rule.stop_durations):
        return

    first, *_, last = build_visits(job, state.job_rules.default_service_us)
    is_meal = job.goods in (pb.GOODS_UNSPECIFIED, pb.GOODS_MEAL)
    if is_meal and estimates_meals(state.policy, job.kind) and not job.stops[FIRST].HasField("after"):
        _fill_ready_time(state, job, first.point, now_us)

    if not rule.stop_durations or state.policy.travel.HasField("planar"):  # planar models have fixed service times
        return

    # A tour's parcels are collected in a single visit, so individual parcels have no pickup duration.
    visits = [last] if job.goods == PARCEL else [first, last]
    at_us = max(ready_us(job), first.after_us, now_us)
    prior_s = PRIOR_DOOR_S.get(job.goods, 0)
    for visit in visits:
        stop = job.stops[visit.rank]
        stop.ClearField("usual_duration")
        seconds = _estimate_s(state, _KIND_BY_STOP[job.kind, visit.rank], visit.point, at_us, prior_s)
        if visit.service_us is None and seconds >= DURATION_STEP_S:
            stop.usual_duration.seconds = round(seconds / DURATION_STEP_S) * DURATION_STEP_S


def _fill_ready_time(state: MarketState, job: pb.Job, shop: Point, now_us: int) -> None:
    """Set a meal's estimated ready time, and its spread based on the shop's preparation times across all hours."""
    prior_s = duration_us(state.policy.jobs.estimates.preparation) / SECOND
    seconds = _estimate_s(state, PREPARATION, shop, now_us, prior_s)
    shop_group = _get_group(state, PREPARATION, shop, now_us)[:1]  # without the hour
    spread_s = state.learned.times[PREPARATION].spread_s(shop_group, seconds)

    trip = build_trip(job, state.job_rules, now_us)
    ready_in_us = round(seconds) * SECOND
    has_limit = trip.visits[FIRST].before_us != NEVER or any(visit.is_hard for visit in trip.visits)
    # Cap the estimate only if a late ready time could make the job impossible to match.
    if has_limit or state.policy.matching.promise.keep:
        ready_in_us = max(min(ready_in_us, trip.latest_start_us - MARGIN_US - now_us), 0)

    if now_us + ready_in_us < job.due_pickup_time.seconds * SECOND:
        return  # the meal was ordered in advance, so it will be ready when the pickup is due

    set_time(job.estimated_ready_time, now_us + ready_in_us)
    job.ready_spread.seconds = min(round(spread_s), ready_in_us // SECOND)


def estimate_visit(state: MarketState, visit: Visit, now_us: int, *, ends_plan: bool) -> Visit:
    """Return a visit with learned durations applied, for use in ETAs. Its earliest start is clamped to ``now_us``."""
    after_us = visit.after_us
    setup_us = visit.setup_us
    stay_us = visit.stay_us - visit.learned_us
    job = state.jobs[visit.key.job_id]
    kind = _KIND_BY_STOP.get((job.kind, FIRST if visit.rank == FIRST else LAST), GOODS_PICKUP)

    if visit.rank == FIRST:
        prior_s = setup_us / SECOND if setup_us else PRIOR_PICKUP_S
        setup_us = round(_estimate_s(state, kind, visit.point, now_us, prior_s) * SECOND)
        after_us += setup_us
    elif visit.service_us is None and not (stay_us or ends_plan):  # time at the final stop affects no ETA
        prior_s = PRIOR_DOOR_S.get(job.goods, 0)
        stay_us = round(_estimate_s(state, kind, visit.point, now_us, prior_s) * SECOND)

    return Visit(
        point=visit.point,
        after_us=max(after_us, now_us),
        before_us=visit.before_us,
        service_us=visit.service_us,
        setup_us=setup_us,
        stay_us=stay_us,
    )


# --- Learning


def learn_pickup(state: MarketState, job: pb.Job) -> None:
    """Record the preparation time and pickup duration of a job that has just been picked up."""
    visits = state.visits[job.job_id]
    arrived_us, ended_us = _at_pickup_us(job)
    point = visits[FIRST].point
    kind = _KIND_BY_STOP.get((job.kind, FIRST))
    if kind is None:
        return

    jobs_at_pickup = []
    since_us = arrived_us
    for job_id in state.couriers[job.courier_id].job_ids[:]:
        other = state.jobs[job_id]
        pickup = state.visits[job_id][FIRST]
        if pickup.point != point:
            continue
        if 0 < timestamp_us(other.stops[FIRST].end_time) < arrived_us:
            continue  # picked up on an earlier visit

        jobs_at_pickup.append(other)
        # A courier collecting several jobs waits until the last is ready. Only reported ready times count here.
        if since_us < pickup.after_us <= ended_us and not is_ready_time_estimated(other):
            since_us = pickup.after_us

    stayed_s = (ended_us - since_us) // SECOND
    has_ordered_time = ordered_until_us(visits[1:]) > since_us or visits[FIRST].service_us is not None
    is_measurable = bool(arrived_us) and not has_ordered_time

    # Only deliveries have a preparation time that can keep a courier waiting.
    has_waited = False
    if job.kind == DELIVERY:
        typical_s = _estimate_s(state, kind, point, ended_us, PRIOR_PICKUP_S)
        has_waited = is_measurable and stayed_s > 2 * typical_s + WAIT_THRESHOLD_S
        waited_until_us = None
        if has_waited and not any(_is_awaited_longer(other, job) for other in jobs_at_pickup):
            waited_until_us = ended_us - round(typical_s) * SECOND
        _learn_preparation(state, job, waited_until_us)

    is_early = ended_us < visits[FIRST].after_us and not is_ready_time_estimated(job)
    includes_preparation = has_waited and any(map(is_ready_time_estimated, jobs_at_pickup))
    if is_measurable and not is_early and not includes_preparation:
        _add_observation(state, kind, point, ended_us, Observation(min(max(stayed_s, 0), MAX_STOP_S)))


def _at_pickup_us(job: pb.Job) -> tuple[int, int]:
    """Return when the courier arrived at and completed a job's pickup, in market time. Unreported times are 0."""
    first = job.stops[FIRST]
    return timestamp_us(first.arrive_time), timestamp_us(first.end_time)


def _is_awaited_longer(other: pb.Job, job: pb.Job) -> bool:
    """Return whether the courier also waited for ``other``, which was ordered later and so probably ended the wait."""
    arrived_us, ended_us = _at_pickup_us(other)
    is_awaited = bool(arrived_us) and not 0 < ended_us <= timestamp_us(job.stops[FIRST].arrive_time)
    return (
        is_awaited and is_ready_time_estimated(other) and timestamp_us(other.place_time) > timestamp_us(job.place_time)
    )


def _learn_preparation(state: MarketState, job: pb.Job, waited_until_us: int | None) -> None:
    """Record a preparation time using the client's ready time, the end of the courier's wait, or the pickup time."""
    placed_us = timestamp_us(job.place_time)
    picked_us = timestamp_us(job.stops[FIRST].end_time)
    if job.stops[FIRST].HasField("after") or job.HasField("ready_time"):
        at_us = min(ready_us(job), picked_us)
        is_upper_bound = picked_us < ready_us(job)
    elif is_ready_time_estimated(job):
        at_us = waited_until_us or picked_us
        is_upper_bound = waited_until_us is None
    else:
        return

    seconds = (at_us - placed_us) // SECOND
    point = state.visits[job.job_id][FIRST].point
    if not 0 <= seconds <= MAX_PREPARATION_S:
        return

    prior_s = duration_us(state.policy.jobs.estimates.preparation) / SECOND or seconds
    max_s = round(2 * _estimate_s(state, PREPARATION, point, placed_us, prior_s)) + OUTLIER_S
    group = _get_group(state, PREPARATION, point, placed_us)
    observation = Observation(min(seconds, max_s), is_upper_bound)
    state.learned.times[PREPARATION].add(group, observation, state.time_us, prior_s)


def learn_dropoff(state: MarketState, job: pb.Job, ended_us: int) -> None:
    """Record a drop-off's duration from the reported arrival, unless a time window or service time accounts for it."""
    visit = state.visits[job.job_id][LAST]
    arrived_us = timestamp_us(job.stops[LAST].arrive_time)
    kind = _KIND_BY_STOP.get((job.kind, LAST))
    if kind is not None and ordered_until_us([visit]) <= arrived_us:
        seconds = min(max((ended_us - arrived_us) // SECOND, 0), MAX_STOP_S)
        _add_observation(state, kind, visit.point, ended_us, Observation(seconds))

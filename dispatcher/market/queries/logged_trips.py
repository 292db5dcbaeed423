"""Extract direct pickup-to-drop-off trips from an event log, for fitting and testing travel-time models."""

from collections.abc import Iterable, Iterator

import numpy as np

from dispatcher.core.errors import DamagedLog
from dispatcher.core.times import SECOND, event_occurred_us, timestamp_us
from dispatcher.market.engine.market import Market
from dispatcher.market.job_model.schedule import ordered_until_us
from dispatcher.market.job_model.stops import FIRST, LAST, get_route_points, is_ready_time_estimated, ready_us
from dispatcher.market.jobs.apply import is_timed
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.speeds import get_nominal_pace, get_road_profile
from geo.travel.fitting import Trips
from gig.v1 import pb

_TRIP_END_STEPS = (pb.PROGRESS_STEP_PICKED_UP, pb.PROGRESS_STEP_COMPLETED)


def extract_trips(events: Iterable[pb.Event]) -> tuple[Trips, Market]:
    """Return the driving-only trips in order of completion, and the market as of the last event.

    Raises:
        DamagedLog: An event cannot be applied.
    """
    market = Market.new()
    direct_ids: set[str] = set()
    rows: dict[str, tuple[float, ...]] = {}
    for event in events:
        # Drop completed trips too, because a completion can be flagged by a later event.
        for job_id in _find_disturbed_jobs(market.state, event):
            direct_ids.discard(job_id)
            rows.pop(job_id, None)

        job_id = event.job_completed.job_id
        if job_id in direct_ids:
            rows[job_id] = _build_row(market.state, job_id, event_occurred_us(event, "job_completed"))

        try:
            market.apply([event])
        except Exception as error:  # a damaged event can raise any exception
            kind = event.WhichOneof("body") or ""
            raise DamagedLog(market.market_id, event.sequence, kind, type(error).__name__) from error

        if event.HasField("job_picked_up") and _drives_directly(market.state, event.job_picked_up):
            direct_ids.add(event.job_picked_up.job_id)

    columns = np.array(list(rows.values()), np.float64).reshape(-1, 7).T
    from_lat, from_lng, to_lat, to_lng, pickups_us, trips_us, profiles = columns
    trips = Trips(
        from_lat=from_lat,
        from_lng=from_lng,
        to_lat=to_lat,
        to_lng=to_lng,
        departure_s=pickups_us / SECOND,
        duration_s=trips_us / SECOND,
        zone=market.state.time_zone,
        profile=profiles.astype(np.int64),
    )
    return trips.select(trips_us > 0), market


def _drives_directly(state: MarketState, pickup: pb.JobPickedUp) -> bool:
    """Return whether a timed pickup leads straight to the drop-off, with no other stops, service time or windows."""
    job = state.job(pickup.job_id)
    if not is_timed(pickup) or len(state.couriers[job.courier_id].plan) > 1:
        return False

    left_us = timestamp_us(job.stops[FIRST].end_time)
    # If the ready time is only the market's estimate, a courier who left before it did not have to wait for it.
    since_us = max(left_us, ready_us(job)) if is_ready_time_estimated(job) else left_us
    return ordered_until_us(state.visits[job.job_id]) <= since_us


def _find_disturbed_jobs(state: MarketState, event: pb.Event) -> Iterator[str]:
    """Yield the IDs of the jobs whose trips this event interrupts or whose timings it makes unreliable."""
    match event.WhichOneof("body"):
        case "offer_answered" if event.offer_answered.outcome == pb.OFFER_OUTCOME_ACCEPTED:
            courier = state.couriers.get(event.offer_answered.courier_id)
            if courier is not None:
                yield from courier.job_ids
        case "stop_changed" | "job_handed_over" as kind:
            yield getattr(event, kind).job.job_id
        case "stop_reported" if event.stop_reported.occurred.by_operator:
            yield event.stop_reported.job_id
        case "progress_flagged" if event.progress_flagged.flag.step in _TRIP_END_STEPS:
            yield event.progress_flagged.flag.job_id


def _build_row(state: MarketState, job_id: str, end_us: int) -> tuple[float, ...]:
    """Return a trip's four coordinates, departure time, duration and road profile, excluding any drop-off wait.

    The duration is divided by the courier's pace, so that walkers do not make cars seem slow.
    """
    job = state.job(job_id)
    start, end = get_route_points(job)
    left_us = timestamp_us(job.stops[FIRST].end_time)
    arrived_us = timestamp_us(job.stops[LAST].arrive_time) or end_us
    trip_us = (arrived_us - left_us) / get_nominal_pace(state, job.courier_id, left_us)
    return *start, *end, left_us, round(trip_us), get_road_profile(state, job.courier_id)

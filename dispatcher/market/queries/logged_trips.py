"""Extract the direct trips of a log, from pickup to drop-off, to train and test travel models."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from dispatcher.core.errors import DamagedLog
from dispatcher.core.times import SECOND, event_occurred_us
from dispatcher.market.engine.market import Market
from dispatcher.market.shared.plausibility import COMPLETED
from dispatcher.market.travel.speeds import profile_of
from dispatcher.market.travel.travel_learning import driven_trip
from geo.travel.evaluation import Trips
from gig.v1 import events_pb2 as events_pb


def trips_of_log(events: Iterable[events_pb.Event]) -> tuple[Trips, Market]:
    """Return the trips in the order of their ends, and the market after the log.

    Trips with an implausible report of their pickup or completion are left out. Raises DamagedLog if an event cannot
    be applied.
    """
    market, rows = Market.new(), {}
    for event in events:
        if event.HasField("job_completed") and event.job_completed.job_id in market.state.direct:
            job = market.state.job(event.job_completed.job_id)
            trip = driven_trip(market.state, job, event_occurred_us(event, "job_completed"))
            if trip.taken_us > 0 and not market.state.direct[job.job_id]:
                profile = profile_of(market.state, job.courier_id)
                rows[job.job_id] = (*trip.start, *trip.end, trip.left_us, trip.taken_us, profile)
        elif event.HasField("progress_flagged") and event.progress_flagged.flag.step == COMPLETED:
            # The flag follows the completion on the log.
            rows.pop(event.progress_flagged.flag.job_id, None)
        try:
            market.apply([event])
        except Exception as error:  # a damaged event can raise any exception
            kind = event.WhichOneof("body")
            raise DamagedLog(market.market_id, event.sequence, kind, type(error).__name__) from error
    columns = np.array(list(rows.values()), np.float64).reshape(-1, 7).T
    from_lat, from_lng, to_lat, to_lng, pickups_us, trips_us, profiles = columns
    times_s, zone = (pickups_us / SECOND, trips_us / SECOND), market.state.time_zone
    return Trips(from_lat, from_lng, to_lat, to_lng, *times_s, zone, profiles.astype(np.int64)), market

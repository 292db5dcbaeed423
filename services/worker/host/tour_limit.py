"""Rate-limit the calls whose cost grows with a courier's tour. Only the worker knows how long a tour is."""

from typing import Any

from dispatcher.core.errors import Exhausted
from dispatcher.core.roles import Role
from dispatcher.market import Market, queries
from services.calls.call import Call
from services.calls.methods import METHOD_TABLE
from services.runtime.token_buckets import make_buckets, take_tokens

# A call costs one token per job that the courier has. A 100-parcel tour allows a burst of 30 calls, then 2 per second.
JOBS_PER_SECOND = 200
BURST_S = 15
# For couriers with up to this many jobs, the edge's rate limit is sufficient.
MAX_FREE_JOBS = 4


class TourLimit:
    """The rate limiter for methods with the ``scales_with_tour`` option. Progress reports are never limited."""

    def __init__(self) -> None:
        self._buckets = make_buckets(JOBS_PER_SECOND, BURST_S)

    def charge(self, market: Market, call: Call[Any]) -> None:
        """Charge tokens for a call. Raise Exhausted if the courier has exceeded the rate for their tour's length."""
        if call.caller.role != Role.COURIER or not METHOD_TABLE[call.method].serving.scales_with_tour:
            return

        courier_id = call.caller.person_id
        jobs = len(queries.reserved_jobs(market, courier_id))
        if courier := queries.couriers(market).get(courier_id):
            jobs += len(courier.job_ids)
        if jobs <= MAX_FREE_JOBS:
            return

        cost = min(jobs, JOBS_PER_SECOND * BURST_S // 4)  # always allow a burst of a few calls
        # Connect carries progress reports, so it has its own bucket. Keys are hashed so that no ID survives an erasure.
        key = str(hash((courier_id, call.method == "CourierService/Connect")))
        if retry_s := take_tokens(self._buckets, key, cost):
            text = f"too many calls for a courier with {jobs} jobs: wait before retrying"
            raise Exhausted("TOO_MANY_CALLS", text, retry_s)

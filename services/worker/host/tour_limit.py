"""Rate-limit the calls whose cost grows with a courier's tour. Only the worker knows how long a tour is."""

from __future__ import annotations

from typing import Any

from dispatcher.core.errors import Exhausted
from dispatcher.core.roles import Role
from dispatcher.market import Market, queries
from services.calls.call import Call
from services.calls.methods import METHOD_TABLE
from services.runtime.token_buckets import make_buckets, take_tokens

# Each call costs one token per job of its courier. A tour of 100 parcels allows 30 calls at once, then two a second.
JOBS_PER_SECOND = 200
BURST_S = 15
# Up to this many jobs, the edge's limit on calls is enough.
MAX_FREE_JOBS = 4


class TourLimit:
    """The limit on methods with the option ``scales_with_tour``. It never affects reports of work."""

    def __init__(self) -> None:
        self._buckets = make_buckets(JOBS_PER_SECOND, BURST_S)

    def charge(self, market: Market, call: Call[Any]) -> None:
        """Charge a call. Raises Exhausted if its courier calls too often for the length of their tour."""
        if call.caller.role != Role.COURIER or not METHOD_TABLE[call.method].serving.scales_with_tour:
            return

        courier_id = call.caller.person_id
        jobs = len(queries.reserved_jobs(market, courier_id))
        if courier := queries.couriers(market).get(courier_id):
            jobs += len(courier.job_ids)
        if jobs <= MAX_FREE_JOBS:
            return

        cost = min(jobs, JOBS_PER_SECOND * BURST_S // 4)  # a few calls always fit
        # Connect carries reports, so reads must not use up its tokens. The hash keeps IDs from outliving an erasure.
        key = str(hash((courier_id, call.method == "CourierService/Connect")))
        if retry_s := take_tokens(self._buckets, key, cost):
            text = f"too many calls for a courier with {jobs} jobs: wait before the next one"
            raise Exhausted("TOO_MANY_CALLS", text, retry_s)

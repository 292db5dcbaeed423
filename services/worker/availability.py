"""Answer how many couriers are near a pickup, by area, and not more often than needed."""

from __future__ import annotations

from math import ceil

from dispatcher.market import Market, queries
from dispatcher.market.availability import RESOLUTION, Availability
from dispatcher.market.set_aside import SetAside
from dispatcher.times import SECOND, timestamp
from geo.cells import cell_at
from gig.v1 import job_service_pb2 as pb
from services.worker.host.commands import ServedMarket

# Market time for which an estimate is used again. Less would show how single couriers move.
REUSE_US = 30 * SECOND
# The smallest number of couriers of each response.
SUPPLY = (
    (20, pb.COURIER_SUPPLY_MANY),
    (5, pb.COURIER_SUPPLY_SOME),
    (1, pb.COURIER_SUPPLY_FEW),
    (0, pb.COURIER_SUPPLY_NONE),
)


class AvailabilityByArea:
    """Gives all pickups of an area the same response."""

    def __init__(self, served: ServedMarket) -> None:
        self._served = served
        self._since_us = 0
        # By area and kind of job, since ``_since_us``.
        self._estimates: dict[tuple[int, int], Availability] = {}

    async def estimate(self, request: pb.GetAvailabilityRequest) -> pb.GetAvailabilityResponse:
        """Return the response for a pickup. Raises InvalidField if the market does not serve it."""
        return await self._served.read(lambda market: self._response(market, request))

    def _response(self, market: Market, request: pb.GetAvailabilityRequest) -> pb.GetAvailabilityResponse:
        now_us = self._served.clock.now()
        surge_percent = market.surge_percent(request.pickup, request.kind, now_us)
        if now_us >= self._since_us + REUSE_US:
            self._since_us = now_us
            self._estimates.clear()
        area = cell_at(request.pickup.latitude, request.pickup.longitude, RESOLUTION)
        found = self._estimates.get((area, request.kind))
        if found is None:
            found = self._estimates[area, request.kind] = self._estimate(market, request)
        response = pb.GetAvailabilityResponse(
            couriers=next(supply for least, supply in SUPPLY if found.couriers >= least),
            surge_multiplier_percent=surge_percent,
            as_of_time=timestamp(self._since_us),
        )
        pause = queries.find_pause(market, request.pickup, now_us)
        if pause is not None:
            response.pause.CopyFrom(pause)
        elif found.wait_s is not None:
            response.expected_wait.seconds = ceil(found.wait_s / 60) * 60
        return response

    def _estimate(self, market: Market, request: pb.GetAvailabilityRequest) -> Availability:
        positions, now_us = self._served.positions, self._since_us
        set_aside = SetAside(stale=positions.stale_online(now_us))
        moved = positions.moved(queries.online_couriers(market))
        return market.availability(request.pickup, request.kind, moved, now_us, set_aside)

"""Estimate the wait for a courier from the travel-time table, so that couriers beyond a barrier count as far away.

Couriers count by their coarse square and their side of any barrier in it, never by their exact position.
"""

from math import inf
from typing import NamedTuple

import numpy as np

from dispatcher.core.times import SECOND, duration_us
from dispatcher.market.rounds.availability import AreaSupply, Availability, Supply
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import NO_QUARANTINE, QuarantinedItems
from dispatcher.market.travel.disclosure import COARSE_DECIMALS, without_offers
from dispatcher.market.travel.grids import get_counting_profile, get_grid
from geo.positions.road_grid import SPOTS, RoadGrid
from geo.travel.roads.model import by_profile
from geo.units import Floats, Ints, Point
from gig.v1 import pb

# Couriers within this driving distance are in the pickup's area. It is about the radius of the H3 areas.
AREA_ROAD_M = 4400.0
# Other clients' stops count at the centre of their H3 cell, as they do for surge by default.
STOP_RESOLUTION = 8
# The couriers of this many sides are spread over their streets. Those further away count at their side's middle.
SPREAD_SIDES = 12
# A courier is expected once this many have arrived on average, after subtracting the jobs ahead.
SPARE_COURIERS = 0.625
# A courier is not spare if a waiting job within this many further seconds would need them.
CONTESTED_S = 300
# Arrivals are counted in steps of this many seconds, up to the maximum.
STEP_S = 5
MAX_ROAD_WAIT_S = 7200
LASTING_SPARE = bytes([True] * (CONTESTED_S // STEP_S))


def survey_supply(
    state: MarketState,
    kind: pb.JobKind.ValueType,
    positions: PositionDelta,
    now_us: int,
    quarantined: QuarantinedItems = NO_QUARANTINE,
) -> Supply:
    """Take stock of the couriers and waiting jobs for one kind of job. The result does not change with the state."""
    grid = get_grid(state)
    if isinstance(grid, RoadGrid):
        return RoadSupply(without_offers(state), kind, positions, now_us, quarantined, grid)
    return AreaSupply(without_offers(state), kind, positions, now_us, quarantined)


class RoadSupply(Supply):
    """Estimates from the travel-time table: the time until more couriers than waiting jobs are within reach."""

    def __init__(
        self,
        state: MarketState,
        kind: pb.JobKind.ValueType,
        positions: PositionDelta,
        now_us: int,
        quarantined: QuarantinedItems,
        grid: RoadGrid,
    ) -> None:
        super().__init__(state, kind, now_us, quarantined)
        self._grid = grid
        self._travel = by_profile(state.travel, get_counting_profile(state.policy))
        self._max_reach_s = duration_us(state.policy.matching.max_reach) / SECOND
        self._steps = (min(self._max_wait_us // SECOND, MAX_ROAD_WAIT_S) + CONTESTED_S) // STEP_S

        latitudes, longitudes = state.columns.positions_with(positions)
        free = self._free_numbers
        self._spots, sides = grid.coarsen(latitudes[free], longitudes[free], COARSE_DECIMALS)
        self._couriers = np.bincount(sides, minlength=len(self._spots))

        # The sides' middles, followed by the centres of the cells with a waiting job or the end of a plan.
        stops = np.concatenate([self._pickups, self._ends], axis=1)
        stop_cells = grid.cells_at(stops[0], stops[1], STOP_RESOLUTION)
        cells, rows = np.unique(stop_cells, return_inverse=True)
        self._places = np.concatenate([self._spots[:, 0], grid.get_centres(cells)]).T.copy()
        self._job_rows, self._end_rows = np.split(rows + len(self._spots), [self._job_numbers.size])
        self._by_cell: dict[int, _Surroundings] = {}
        self._by_pickup: dict[Point, _Surroundings] = {}

    def _survey_cell(self, cell: int) -> _Surroundings:
        north, east = np.array(self._grid.get_centre(cell))
        metres, seconds = self._travel.legs(self._places[0], self._places[1], north, east, self._now_s)
        seconds = seconds * self._pace
        side_s = seconds[: self._couriers.size]
        nearest = side_s.argsort(kind="stable")[:SPREAD_SIDES]
        side_s[nearest] = inf  # these couriers are counted at their spots

        return _Surroundings(
            couriers=int(self._couriers[metres[: side_s.size] <= AREA_ROAD_M].sum()),
            spots=self._spots[nearest].reshape(-1, 2).T.copy(),
            spot_couriers=(self._couriers[nearest] / SPOTS).repeat(SPOTS),
            arrivals=self._count(side_s, self._couriers) + self._count(seconds[self._end_rows] + self._free_in_s),
            job_s=seconds[self._job_rows],
        )

    def _survey_pickup(self, pickup: Point) -> _Surroundings:
        """Return the surroundings of a pickup's cell, with the nearest couriers added to its arrivals."""
        cell = self._grid.cell_at(*pickup, STOP_RESOLUTION)
        around = self._by_cell[cell] = self._by_cell.get(cell) or self._survey_cell(cell)
        north, east = np.array(pickup[0]), np.array(pickup[1])
        _, spot_s = self._travel.legs(around.spots[0], around.spots[1], north, east, self._now_s)
        return around._replace(arrivals=around.arrivals + self._count(spot_s * self._pace, around.spot_couriers))

    def estimate(self, latitude: float, longitude: float) -> Availability:
        pickup = latitude, longitude
        around = self._by_pickup[pickup] = self._by_pickup.get(pickup) or self._survey_pickup(pickup)

        def wait_behind_s(number: float) -> float | None:
            jobs = self._count(around.job_s[self._job_numbers < number])
            has_spare = (around.arrivals - jobs).cumsum()[:-1] >= SPARE_COURIERS
            first_step = has_spare.tobytes().find(LASTING_SPARE)
            if first_step < 0:
                return None

            # Matching widens its reach by one second for each second that a job has waited.
            drive_s = (first_step + 0.5) * STEP_S
            return self._add_matching(drive_s + max(drive_s - self._max_reach_s, 0))

        return Availability(around.couriers, wait_behind_s(inf), wait_behind_s)

    def _count(self, seconds: Floats, weights: Floats | Ints | None = None) -> Floats | Ints:
        """Return the total weight in each step of time. The last element holds everything later, or without a route."""
        steps = np.minimum(seconds / STEP_S, self._steps).astype(np.int64)
        return np.bincount(steps, weights, self._steps + 1)


class _Surroundings(NamedTuple):
    """What all pickups in one H3 cell share.

    Attributes:
        couriers: The number of free couriers in the area.
        spots (2, n), spot_couriers (n,): Where the nearest couriers may be, and how many are expected at each spot.
        arrivals: How many other couriers can reach the cell's centre in each step of time.
        job_s: The driving time from each waiting job.
    """

    couriers: int
    spots: Floats
    spot_couriers: Floats
    arrivals: Floats | Ints
    job_s: Floats

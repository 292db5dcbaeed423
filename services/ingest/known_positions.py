"""Hold couriers' latest positions and trails, whether they come from phones or from the serving worker."""

from collections.abc import Callable

import numpy as np

from dispatcher.core.commands import PositionUpdate
from dispatcher.market import Market, queries
from geo.positions.live_index import LiveIndex
from geo.positions.presence import Sightings
from geo.units import from_e7
from services.ingest.trail import PositionTrail


class KnownPositions:
    """The positions of a market's couriers. ``market`` returns the current in-memory market."""

    def __init__(self, market: Callable[[], Market]) -> None:
        self._market = market
        self.index = LiveIndex()
        self.trail = PositionTrail()

    def _find_number(self, courier_id: str) -> int | None:
        """Return the number under which a courier's positions can be read, or None if they were never online."""
        return queries.numbers_by_id(self._market()).get(courier_id)

    def seen(self, courier_id: str) -> PositionUpdate | None:
        """Return a courier's latest position and its timestamp, or None if there is none."""
        number = self._find_number(courier_id)
        if number is None or (last_ms := self.index.last_ms(number)) < 0:
            return None

        latitude, longitude = self.index.positions_e7(np.array([number]))
        return PositionUpdate(from_e7(int(latitude[0])), from_e7(int(longitude[0])), last_ms * 1000)

    def sightings(self, courier_id: str) -> Sightings:
        """Return a courier's GPS trail for the last two hours."""
        number = self._find_number(courier_id)
        return Sightings.none() if number is None else self._read_trail(number)

    def _read_trail(self, number: int) -> Sightings:
        return self.trail.get_sightings(number)

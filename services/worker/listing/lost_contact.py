"""Find couriers whom the market cannot reach or locate."""

from __future__ import annotations

import numpy as np

from dispatcher.market import queries
from geo.units import Ints
from services.worker.host.commands import ServedMarket


def couriers_without_contact(served: ServedMarket) -> Ints:
    """Return the numbers of couriers whose phone is silent after a pickup or whose position is too old for matching."""
    market = served.market
    stale = served.positions.stale(queries.online_couriers(market), served.clock.now())
    return np.union1d(stale, queries.courier_numbers(market, queries.silent_couriers(market)))

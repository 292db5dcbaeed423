"""Couriers on the road network: its carriageways, and the ways to their next stops."""

from itertools import pairwise

import numpy as np

from dispatcher.core.commands import PositionUpdate
from dispatcher.market.engine.market import Market
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.travel.roads import build_courier_query
from dispatcher.market.travel.speeds import get_road_profiles
from geo.travel.models import Profile
from geo.travel.roads.carriageways import Carriageways
from geo.travel.roads.model import RouteQuery, uses_roads
from geo.units import Bools, Floats, Ints, from_e7_array


def carriageways(market: Market) -> Carriageways | None:
    """Return the motorways, bridges and tunnels, or None if the market's map does not have them."""
    table = market.state.roads.table
    return None if table is None else table.carriageways


def drive_cars(market: Market, numbers: Ints) -> Bools:
    """Return whether each of these couriers takes a car's routes."""
    return np.asarray(get_road_profiles(market.state, numbers) == Profile.CAR)


def seconds_to_next_stop(market: Market, numbers: Ints, places: Floats) -> Floats:
    """Return a car's times (n, k) from ``places`` (n, k, 2) to each courier's next stop, or NaN if they have none."""
    state = market.state
    assert state.roads.table is not None, "only a market with a map compares places"
    plans = [state.couriers[state.columns.ids[number]].plan for number in numbers.tolist()]
    stops = np.array([state.visit(plan[0]).point if plan else (0.0, 0.0) for plan in plans])
    _, seconds = state.roads.table.legs(places[..., 0], places[..., 1], stops[:, :1], stops[:, 1:], 0.0)
    return np.where([[bool(plan)] for plan in plans], seconds, np.nan)


def plan_legs(market: Market, courier_id: str, position: PositionUpdate | None) -> list[RouteQuery]:
    """Return the router query for each leg of a courier's plan, starting from their position if it is known."""
    state = market.state
    stops = [state.visit(stop).point for stop in state.couriers[courier_id].plan]
    if not stops:
        return []

    start = stops[0] if position is None else (position.latitude, position.longitude)
    first = build_courier_query(state, courier_id, start, stops[0])
    return [first, *(RouteQuery(here, there, first.profile) for here, there in pairwise(stops))]


def online_positions(market: Market) -> Floats:
    """Return the last logged position of each online courier, shape (n, 2)."""
    columns = market.state.columns
    return from_e7_array(np.array(columns.positions_with(PositionDelta.none()))[:, columns.online_numbers()]).T


def needs_other_map(market: Market) -> bool:
    """Return whether the market used another travel-time table at this point of its log than it has now."""
    state = market.state
    return state.roads_digest != state.roads.digest and uses_roads(state.travel)

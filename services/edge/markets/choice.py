"""Work out which market a request is for.

The market can be specified explicitly, or inferred from an ID in the request or from the pickup location. Only markets
that the caller's token covers are considered.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any

import numpy as np
import shapely
from google.protobuf.message import Message

from dispatcher.core.errors import InvalidField, NotAllowed, NotFound, NotServed
from dispatcher.core.formatting import shorten_for_error
from dispatcher.core.ids import parse_market_id
from geo.travel.models import great_circle_m
from gig.v1 import pb
from services.calls.bus import MarketEntry
from services.calls.call import Call
from services.calls.caller import ALL_MARKETS, MARKET, Caller

# Fields that contain record IDs. Every record ID starts with its market's ID.
RECORD_IDS = ("job_id", "series_id", "quote_id", "offer_id", "decision_id", "review_id", "nudge_id")
# The position field that determines the market, for requests without a job.
POSITIONS = {
    pb.GetAvailabilityRequest: "pickup",
    pb.SearchAddressesRequest: "near",
    pb.ReverseGeocodeRequest: "position",
}
# The maximum number of markets listed in an error message.
MAX_LISTED_MARKETS = 5


def find_markets_at(entries: Sequence[MarketEntry], latitude: float, longitude: float) -> list[str]:
    """Return the markets whose service area contains a position, falling back to those without a service area.

    A market without a service area accepts jobs everywhere.
    """
    point = shapely.Point(longitude, latitude)
    market_ids = [
        entry.market_id for entry in entries if entry.service_area and _parse_area(entry.service_area).intersects(point)
    ]
    return market_ids or [entry.market_id for entry in entries if not entry.service_area]


def _sort_by_distance(entries: Sequence[MarketEntry], latitude: float, longitude: float) -> list[tuple[str, float]]:
    """Return (market ID, metres to its service area) pairs, nearest first. Every entry must have a service area."""
    areas = np.array([_parse_area(entry.service_area) for entry in entries], object)
    lines = shapely.shortest_line(areas, shapely.Point(longitude, latitude))
    nearest = shapely.get_coordinates(lines)[::2]  # each line starts in the service area

    latitudes = np.full(len(entries), latitude)
    longitudes = np.full(len(entries), longitude)
    metres = great_circle_m(latitudes, longitudes, nearest[:, 1], nearest[:, 0])

    order = np.argsort(metres, kind="stable").tolist()
    return [(entries[index].market_id, float(metres[index])) for index in order]


@lru_cache(maxsize=4096)
def _parse_area(service_area: str | None) -> Any:
    """Parse a GeoJSON service area, and prepare it for repeated lookups."""
    polygons = shapely.from_geojson(service_area)
    shapely.prepare(polygons)
    return polygons


def get_allowed_markets(
    caller: Caller, markets: Mapping[str, MarketEntry], requested_id: str = ""
) -> Mapping[str, MarketEntry]:
    """Return the markets that the caller's token covers. A token with no markets is valid on a single-market server.

    Raises NotAllowed if the token does not cover any of this server's markets, or does not cover ``requested_id``.
    """
    if ALL_MARKETS in caller.markets:
        return markets

    if not caller.markets:
        if len(markets) > 1:
            text = "this server has several markets: get a token that lists yours in the 'markets' claim"
            raise NotAllowed("NOT_YOUR_MARKET", f"{text} (gig token --market)")
        return markets

    own_markets = {market_id: markets[market_id] for market_id in caller.markets if market_id in markets}
    if not own_markets or (requested_id and requested_id not in caller.markets):
        where = "any market on this server"
        if requested_id:
            where = f"the market {shorten_for_error(requested_id)!r}"
        raise NotAllowed(
            "NOT_YOUR_MARKET", f"your token is not valid in {where}; it covers {_format_markets(caller.markets)}"
        )
    return own_markets


def choose_market(call: Call[Any], all_markets: Mapping[str, MarketEntry]) -> str:
    """Return the ID of the market that a request is for. It can be omitted if the token covers only one market.

    Raises:
        NotAllowed: The token is not valid in the market.
        NotFound: The market is unknown.
        InvalidField: The market cannot be determined from the request.
        NotServed: No markets are known yet.
    """
    if not all_markets:
        raise NotServed(call.market)

    markets = get_allowed_markets(call.caller, all_markets, call.market)
    if call.market:
        return require_market(call.market, markets)
    if len(markets) == 1:
        return next(iter(markets))

    record_ids = list(_find_record_ids(call.request))
    for record_id in record_ids:
        market_id = parse_market_id(record_id)
        if market_id in markets:
            return market_id

    field, position = _find_position(call.request)
    if position is not None:
        return _choose_by_position(field, position.latitude, position.longitude, markets)

    if record_ids:
        reason = f"no market contains the ID {shorten_for_error(record_ids[0])!r}"
    elif field:
        reason = "your token is valid in several markets, and the market cannot be inferred from an address"
    else:
        reason = "your token is valid in several markets"
    raise _ambiguity_error(MARKET, f"{reason}: specify one in the metadata", markets)


def require_market(market_id: str, markets: Mapping[str, MarketEntry]) -> str:
    """Return ``market_id`` if the market exists. Raises NotFound otherwise."""
    if market_id not in markets:
        text = f"there is no market {shorten_for_error(market_id)!r}; there are {_format_markets(markets)}"
        raise NotFound("market", market_id, text)
    return market_id


def _choose_by_position(field: str, latitude: float, longitude: float, markets: Mapping[str, MarketEntry]) -> str:
    """Return the market that accepts jobs at a position. ``field`` is the position's field path, for errors."""
    entries = [entry for entry in markets.values() if entry.service_area is not None]
    market_ids = find_markets_at(entries, latitude, longitude)
    if len(market_ids) == 1:
        return market_ids[0]

    if market_ids:
        raise _ambiguity_error(
            MARKET, "several markets accept jobs at this position: specify one in the metadata", market_ids
        )
    if not entries:
        raise _ambiguity_error(MARKET, "the service areas are not known yet: specify a market in the metadata", markets)

    nearest = _sort_by_distance(entries, latitude, longitude)[:MAX_LISTED_MARKETS]
    distances = ", ".join(f"{market_id} ({metres / 1000:.1f} km away)" for market_id, metres in nearest)
    text = f"is outside every market's service area; the nearest are {distances}"
    raise InvalidField(field, text, "OUTSIDE_ALL_MARKETS")


def _ambiguity_error(field: str, text: str, markets: Collection[str]) -> InvalidField:
    return InvalidField(field, f"{text} ({_format_markets(markets)})", "MARKET_REQUIRED")


def _format_markets(markets: Collection[str]) -> str:
    names = sorted(markets)
    more = f" and {len(names) - MAX_LISTED_MARKETS} more" if len(names) > MAX_LISTED_MARKETS else ""
    return ", ".join(names[:MAX_LISTED_MARKETS]) + more


def _find_record_ids(request: Message) -> Iterator[str]:
    """Yield the record IDs in a request and its nested messages."""
    for field, value in request.ListFields():
        if field.name in RECORD_IDS and isinstance(value, str):
            yield value
        elif isinstance(value, Message):
            yield from _find_record_ids(value)


def _find_position(request: Any) -> tuple[str, Any | None]:
    """Return the field path and value of the position that determines the market, such as the pickup.

    The value is None if the request gives an address instead. The path is empty if the request has no such field.
    """
    field = POSITIONS.get(type(request))
    if field is not None:
        position = getattr(request, field) if request.HasField(field) else None
        return field, position

    spec = getattr(request, "spec", None)
    if spec is None or not spec.HasField("pickup"):
        return "", None

    position = spec.pickup.position if spec.pickup.HasField("position") else None
    return "spec.pickup.position", position

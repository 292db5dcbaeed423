"""Parse and preview zone changes for SetZones, and fetch earlier versions for GetZones."""

import asyncio
import contextlib
from collections.abc import Sequence
from concurrent.futures import BrokenExecutor

from dispatcher.core.errors import MarketUnavailable, NotFound, ZonesInvalid
from dispatcher.market import Market, queries
from dispatcher.market.operations.policy_and_zones import check_new_zones
from geo.travel.roads.model import RoadTimes
from geo.travel.roads.table import RoadTable
from geo.zones.documents import ZoneError
from geo.zones.geojson import cache_zones, zones_from_geojson
from geo.zones.zone_set import Rule, ZoneSet, describe_zone_changes
from gig.v1 import pb
from services.local.closures import find_unclosed
from services.runtime.warm_process import WarmProcess
from services.worker.host.market_runtime import MarketRuntime

MAX_CHANGES = 50


async def fetch_zones(runtime: MarketRuntime, version: int) -> pb.GetZonesResponse:
    """Return a version of the zones, or the current one if ``version`` is 0. Raise NotFound for an unknown version."""

    def view(market: Market) -> pb.GetZonesResponse:
        return pb.GetZonesResponse(
            geojson=queries.zones_geojson(market),
            pauses=queries.pauses(market, runtime.clock.now()),
            version=queries.zones_version(market),
        )

    if not version:
        return await runtime.read(view)

    try:
        event = await runtime.database.store.event(version)
    except NotFound:
        event = pb.Event()
    if not event.HasField("zones_set"):
        raise NotFound("version of the zones", str(version))

    body = event.zones_set
    return pb.GetZonesResponse(
        geojson=body.geojson, version=version, previous_version=body.previous_sequence, set_time=event.time
    )


async def preview_zones(runtime: MarketRuntime, zones: ZoneSet, repairs: Sequence[str]) -> pb.SetZonesResponse:
    """Build the response to a validate-only request, describing what the new zones would change."""
    current_zones, version = await runtime.read(lambda market: (queries.zones(market), queries.zones_version(market)))

    # Use a thread, because comparing thousands of zones is slow.
    sentences = await asyncio.to_thread(describe_zone_changes, current_zones, zones)
    if len(sentences) > MAX_CHANGES:
        sentences = [*sentences[:MAX_CHANGES], f"and {len(sentences) - MAX_CHANGES} more changes"]

    return pb.SetZonesResponse(zones=len(zones.zones), repairs=repairs, changes=sentences, version=version)


def review_new_zones(zones: ZoneSet, earlier: ZoneSet, table: RoadTimes | None) -> list[str]:
    """Return a warning if routes still cross a new ``no_entry`` zone. Raise ZonesInvalid if a new zone has times."""
    check_new_zones(zones, earlier)
    if not isinstance(table, RoadTable):
        return []

    known = {(zone.vehicles, zone.polygon.wkb) for zone in earlier.zones if zone.rule is Rule.NO_ENTRY}
    added = [
        zone for zone in zones.zones if zone.rule is Rule.NO_ENTRY and (zone.vehicles, zone.polygon.wkb) not in known
    ]
    crossed = find_unclosed(added, table)
    if not crossed:
        return []

    more = f" and {len(crossed) - 1} more" if crossed[1:] else ""
    return [
        f"No stops are allowed in {crossed[0].name!r}{more}, but routes and prices still use the roads there. To close"
        " them, prepare a map with `gig travel roads EXTRACT --closed ZONES --out MAP`, and restart with --roads MAP."
    ]


# The longest document to parse in this process, in characters. Parsing one of this size takes a few milliseconds.
MAX_INLINE_LENGTH = 20_000
# The timeout for parsing a document in the child process, in wall seconds. Meanwhile, other SetZones requests wait for
# up to 10 s.
READ_LIMIT_S = 8.0


class ZoneReader:
    """Parses zone documents, using a child process for large ones so that they do not block the event loop."""

    def __init__(self, limit_s: float = READ_LIMIT_S) -> None:
        self._limit_s = limit_s
        self._process = WarmProcess(call_limit_s=limit_s)

    def close(self) -> None:
        self._process.close()

    async def read(self, text: str) -> ZoneSet:
        """Parse a GeoJSON document, and cache the result for the command that sets the zones.

        Long documents are parsed in a child process, as are invalid ones, because repairing them is slow.

        Raises:
            ZonesInvalid: The document fails validation, or takes too long to parse.
            MarketUnavailable: The child process died.
        """
        try:
            if len(text) <= MAX_INLINE_LENGTH:
                with contextlib.suppress(ZoneError):
                    return zones_from_geojson(text, repair=False)
            zones = await self._process.run(zones_from_geojson, text)
        except ZoneError as error:
            raise ZonesInvalid(error.sentences) from error
        except TimeoutError as error:
            advice = f"the document took longer than {self._limit_s:g} s to read: draw the zones with fewer points"
            raise ZonesInvalid([advice]) from error
        except BrokenExecutor as error:
            raise MarketUnavailable("ZONES_UNREAD", "the zones could not be read: try again") from error

        cache_zones(text, zones)
        return zones

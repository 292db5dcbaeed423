"""Return earlier versions of the zones, and describe how new zones differ from those in force."""

from __future__ import annotations

import asyncio

from dispatcher.errors import NotFound
from dispatcher.market import Market, queries
from geo.faults import MAX_NAMED
from geo.zone_changes import changes
from geo.zones import ZoneSet
from gig.v1 import events_pb2 as events_pb
from gig.v1 import oversight_service_pb2 as pb
from services.worker.host.commands import ServedMarket

MAX_CHANGES = 50


async def zones_of_version(served: ServedMarket, version: int) -> pb.GetZonesResponse:
    """Return a version of the zones; 0 stands for the one in force. Raises NotFound."""

    def in_force(market: Market) -> pb.GetZonesResponse:
        return pb.GetZonesResponse(
            geojson=queries.zones_geojson(market),
            pauses=queries.pauses(market, served.clock.now()),
            version=queries.zones_version(market),
        )

    if not version:
        return await served.read(in_force)
    try:
        event = await served.database.store.event(version)
    except NotFound:
        event = events_pb.Event()
    if not event.HasField("zones_set"):
        raise NotFound("version of the zones", str(version))
    body = event.zones_set
    return pb.GetZonesResponse(
        geojson=body.geojson, version=version, previous_version=body.previous_sequence, set_time=event.time
    )


async def zones_preview(served: ServedMarket, zones: ZoneSet) -> pb.SetZonesResponse:
    """Return the answer to a request that only checks zones."""
    present, version = await served.read(lambda market: (queries.zones(market), queries.zones_version(market)))
    # In a thread, because thousands of zones take some time.
    found = await asyncio.to_thread(changes, present, zones)
    if len(found) > MAX_CHANGES:
        found = [*found[:MAX_CHANGES], f"and {len(found) - MAX_CHANGES} more changes"]
    return pb.SetZonesResponse(
        zones=len(zones.zones), repairs=zones.repairs[:MAX_NAMED], changes=found, version=version
    )

"""Answer the methods of JobService about series of jobs."""

from __future__ import annotations

import secrets

from dispatcher import commands
from dispatcher.errors import NotFound
from dispatcher.ids import TOKEN_BYTES, id_of_token
from dispatcher.market import Market, queries
from dispatcher.messages import copied
from gig.v1 import series_pb2 as pb
from services.calls.call import Call
from services.worker.host.commands import ServedMarket
from services.worker.idempotency import identity_of


async def create_series(served: ServedMarket, call: Call[pb.CreateSeriesRequest]) -> pb.JobSeries:
    """Create a series, and return its record."""
    request = call.request
    return await _series_after(
        served,
        commands.CreateSeries(
            request=identity_of(call),
            series_id=id_of_token(served.market_id, secrets.token_bytes(TOKEN_BYTES)),
            client_id=request.client_id,
            spec=request.spec,
            recurrence=request.recurrence,
        ),
    )


async def change_series(served: ServedMarket, call: Call[pb.ChangeSeriesRequest]) -> pb.JobSeries:
    """Change a series, and return its record."""
    request = call.request
    return await _series_after(
        served,
        commands.ChangeSeries(
            request=identity_of(call),
            series_id=request.series_id,
            client_id=request.client_id,
            spec=request.spec,
            recurrence=request.recurrence,
        ),
    )


async def skip_series_date(served: ServedMarket, call: Call[pb.SkipSeriesDateRequest]) -> pb.JobSeries:
    """Skip a date of a series, and return its record."""
    request = call.request
    return await _series_after(
        served,
        commands.SkipSeriesDate(
            request=identity_of(call), series_id=request.series_id, client_id=request.client_id, date=request.date
        ),
    )


async def end_series(served: ServedMarket, call: Call[pb.EndSeriesRequest]) -> pb.JobSeries:
    """End a series, and return its record."""
    request = call.request
    return await _series_after(
        served,
        commands.EndSeries(request=identity_of(call), series_id=request.series_id, client_id=request.client_id),
    )


async def list_series(served: ServedMarket, client_id: str) -> pb.ListSeriesResponse:
    """Return the series of a client."""
    return await served.read(lambda market: pb.ListSeriesResponse(series=queries.series_of(market, client_id)))


async def _series_after(served: ServedMarket, command: commands.Command) -> pb.JobSeries:
    """Submit a command, and return the series right after it. Raise NotFound if the market no longer has the series."""

    def view(market: Market) -> pb.JobSeries:
        series_id = market.subject(command.request) or ""
        series = queries.find_series(market, series_id)
        if series is None:
            raise NotFound("series", series_id)
        return copied(series)

    return await served.submit(command, view)

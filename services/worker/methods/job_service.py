"""JobService: estimate availability; quote, place, change, cancel, read and watch jobs; and repeat them in series."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable
from math import ceil
from typing import Any, TypeVar

from dispatcher.core import commands
from dispatcher.core.errors import MarketUnavailable, NotFound
from dispatcher.core.ids import TOKEN_BYTES, id_of_token
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, micros, timestamp
from dispatcher.log import lookups, proof_files
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import Market, queries
from dispatcher.market.job_model.lifecycle import TERMINAL
from dispatcher.market.job_model.stops import places_of, point_of
from dispatcher.market.rounds.availability import RESOLUTION, Availability
from dispatcher.market.state.set_aside import SetAside
from dispatcher.market.travel.roads import priced_profile
from dispatcher.money.prices import waiting_terms
from geo.positions.cells import cell_at
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as job_service_pb
from gig.v1 import series_pb2 as series_pb
from gig.v1 import types_pb2 as types_pb
from services.calls.call import Call
from services.calls.caller import CLIENT, COURIER, VENDOR
from services.spreadsheets.reader import OrderReader
from services.worker.host.idempotency import identity_of
from services.worker.host.served_market import ServedMarket
from services.worker.methods.addresses import Addresses
from services.worker.methods.imports import Import
from services.worker.methods.tracking import secret_of
from services.worker.streams.watches import CourierViews, JobWatches
from services.worker.views.page_tokens import DEFAULT_PAGE, decode_page_token, page_token

T = TypeVar("T")


# --- Availability

# How long an estimate is reused, in market time. A shorter time would reveal how individual couriers move.
REUSE_US = 30 * SECOND
# The minimum number of couriers for each level of supply.
SUPPLY = (
    (20, job_service_pb.COURIER_SUPPLY_MANY),
    (5, job_service_pb.COURIER_SUPPLY_SOME),
    (1, job_service_pb.COURIER_SUPPLY_FEW),
    (0, job_service_pb.COURIER_SUPPLY_NONE),
)


class AvailabilityByArea:
    """Estimates how many couriers are near a pickup. All pickups of an area get the same response."""

    def __init__(self, served: ServedMarket) -> None:
        self._served = served
        self._since_us = 0
        # By area and kind of job, since ``_since_us``.
        self._estimates: dict[tuple[int, int], Availability] = {}

    async def estimate(self, request: job_service_pb.GetAvailabilityRequest) -> job_service_pb.GetAvailabilityResponse:
        """Return the response for a pickup. Raises InvalidField if the market does not serve it."""
        return await self._served.read(lambda market: self._response(market, request))

    def _response(
        self, market: Market, request: job_service_pb.GetAvailabilityRequest
    ) -> job_service_pb.GetAvailabilityResponse:
        now_us = self._served.clock.now()
        surge_percent = market.surge_percent(request.pickup, request.kind, now_us)
        if now_us >= self._since_us + REUSE_US:
            self._since_us = now_us
            self._estimates.clear()
        area = cell_at(request.pickup.latitude, request.pickup.longitude, RESOLUTION)
        found = self._estimates.get((area, request.kind))
        if found is None:
            found = self._estimates[area, request.kind] = self._estimate(market, request)
        response = job_service_pb.GetAvailabilityResponse(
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

    def _estimate(self, market: Market, request: job_service_pb.GetAvailabilityRequest) -> Availability:
        positions, now_us = self._served.positions, self._since_us
        set_aside = SetAside(stale=positions.stale_online(now_us))
        moved = positions.moved(queries.online_couriers(market))
        return market.availability(request.pickup, request.kind, moved, now_us, set_aside)


# --- The service


class JobService:
    def __init__(
        self,
        served: ServedMarket,
        watches: JobWatches,
        courier_views: CourierViews,
        addresses: Addresses,
        order_reader: OrderReader,
    ) -> None:
        self._served, self._addresses = served, addresses
        self._watches, self._courier_views = watches, courier_views
        self._order_reader, self._importing = order_reader, asyncio.Lock()
        self._availability = AvailabilityByArea(served)

    async def get_availability(
        self, call: Call[job_service_pb.GetAvailabilityRequest]
    ) -> job_service_pb.GetAvailabilityResponse:
        return await self._availability.estimate(call.request)

    async def quote_job(self, call: Call[job_service_pb.QuoteJobRequest]) -> job_service_pb.QuoteJobResponse:
        request = call.request
        command = commands.QuoteJob(
            request=identity_of(call),
            job_id=new_job_id(self._served.market_id),
            client_id=request.client_id,
            spec=request.spec,
        )
        return await self._job_after(command, self._quote)

    def _quote(self, job: job_pb.Job) -> job_service_pb.QuoteJobResponse:
        quote = job_service_pb.Quote(
            quote_id=job.job_id,
            fare=job.fare,
            trip_distance_metres=job.trip_distance_metres,
            trip_duration=job.trip_duration,
            trip_source=job.trip_source,
            stop_duration=job.stop_duration if job.HasField("stop_duration") else None,
            arrival=job.arrival if job.HasField("arrival") else None,
            expire_time=job.quote_expire_time,
            policy_version=job.policy_version,
            surge=job.surge if job.HasField("surge") else None,
            waiting=waiting_terms(queries.fare_tariff(self._served.market, job)),
            expenses=queries.policy(self._served.market).expenses,
        )
        rule = queries.policy(self._served.market).jobs.nobody_there
        if rule.follow_up and job.spec.kind == types_pb.JOB_KIND_DELIVERY:
            quote.nobody_there.CopyFrom(rule)
        return job_service_pb.QuoteJobResponse(quote=quote)

    async def place_job(self, call: Call[job_service_pb.PlaceJobRequest]) -> job_service_pb.PlaceJobResponse:
        request, identity = call.request, identity_of(call)
        client_id, entered_by = request.client_id, entered_by_of(call, request.client_id)
        command: commands.Command
        if request.HasField("spec"):
            job_id = new_job_id(self._served.market_id)
            command = commands.PlaceJob(
                request=identity, job_id=job_id, client_id=client_id, spec=request.spec, entered_by=entered_by
            )
        else:
            command = commands.AcceptQuote(
                request=identity, quote_id=request.quote_id, client_id=client_id, entered_by=entered_by
            )
        return await self._job_after(command, _placed)

    async def import_jobs(self, call: Call[job_service_pb.ImportJobsRequest]) -> job_service_pb.ImportJobsResponse:
        entered_by = entered_by_of(call, call.request.client_id)
        page = Import(self._served, self._addresses, self._order_reader, self._importing, call, entered_by)
        return await page.response()

    async def cancel_job(self, call: Call[job_service_pb.CancelJobRequest]) -> job_service_pb.CancelJobResponse:
        request = call.request
        command = commands.CancelJob(
            request=identity_of(call), job_id=request.job_id, client_id=request.client_id, reason=request.reason
        )
        return await self._job_after(command, lambda job: job_service_pb.CancelJobResponse(job=job))

    async def report_ready(self, call: Call[job_service_pb.ReportReadyRequest]) -> job_service_pb.ReportReadyResponse:
        request = call.request
        command = commands.ReportReady(
            request=identity_of(call),
            job_id=request.job_id,
            reporter_id=request.reporter_id,
            role=call.caller.role,
            ready_us=micros(request.ready_time) if request.HasField("ready_time") else None,
        )
        return await self._job_after(command, lambda job: job_service_pb.ReportReadyResponse(job=job))

    async def create_series(self, call: Call[series_pb.CreateSeriesRequest]) -> series_pb.CreateSeriesResponse:
        request = call.request
        command = commands.CreateSeries(
            request=identity_of(call),
            series_id=id_of_token(self._served.market_id, secrets.token_bytes(TOKEN_BYTES)),
            client_id=request.client_id,
            spec=request.spec,
            recurrence=request.recurrence,
        )
        return series_pb.CreateSeriesResponse(series=await self._series_after(command))

    async def list_series(self, call: Call[series_pb.ListSeriesRequest]) -> series_pb.ListSeriesResponse:
        client_id = call.request.client_id
        return await self._served.read(
            lambda market: series_pb.ListSeriesResponse(series=queries.series_of(market, client_id))
        )

    async def skip_series_date(self, call: Call[series_pb.SkipSeriesDateRequest]) -> series_pb.SkipSeriesDateResponse:
        request = call.request
        command = commands.SkipSeriesDate(
            request=identity_of(call), series_id=request.series_id, client_id=request.client_id, date=request.date
        )
        return series_pb.SkipSeriesDateResponse(series=await self._series_after(command))

    async def change_series(self, call: Call[series_pb.ChangeSeriesRequest]) -> series_pb.ChangeSeriesResponse:
        request = call.request
        command = commands.ChangeSeries(
            request=identity_of(call),
            series_id=request.series_id,
            client_id=request.client_id,
            spec=request.spec,
            recurrence=request.recurrence,
        )
        return series_pb.ChangeSeriesResponse(series=await self._series_after(command))

    async def end_series(self, call: Call[series_pb.EndSeriesRequest]) -> series_pb.EndSeriesResponse:
        request = call.request
        command = commands.EndSeries(
            request=identity_of(call), series_id=request.series_id, client_id=request.client_id
        )
        return series_pb.EndSeriesResponse(series=await self._series_after(command))

    async def _series_after(self, command: commands.Command) -> series_pb.JobSeries:
        """Submit a command, and return the series right after it. Raise NotFound if the market no longer has it."""

        def view(market: Market) -> series_pb.JobSeries:
            series_id = market.subject(command.request) or ""
            series = queries.find_series(market, series_id)
            if series is None:
                raise NotFound("series", series_id)
            return copied(series)

        return await self._served.submit(command, view)

    async def quote_change(self, call: Call[job_service_pb.QuoteChangeRequest]) -> job_service_pb.QuoteChangeResponse:
        request = call.request
        command = commands.QuoteChange(
            request=identity_of(call),
            client_id=request.client_id,
            job_id=request.job_id,
            stops=tuple(request.stops.stops) if request.HasField("stops") else None,
            dropoff=request.dropoff if request.HasField("dropoff") else None,
            pickup=request.pickup if request.HasField("pickup") else None,
            replace=request.replace,
            seen=self._seen_courier(request.job_id),
        )
        return await self._job_after(command, lambda job: job_service_pb.QuoteChangeResponse(change=job.change))

    async def change_job(self, call: Call[job_service_pb.ChangeJobRequest]) -> job_service_pb.ChangeJobResponse:
        request = call.request
        command = commands.ChangeJob(
            request=identity_of(call),
            client_id=request.client_id,
            job_id=request.job_id,
            change_id=request.change_id,
            seen=self._seen_courier(request.job_id),
        )
        return await self._job_after(command, lambda job: job_service_pb.ChangeJobResponse(job=job))

    def _seen_courier(self, job_id: str) -> commands.SeenAt | None:
        """Return the newest position of a job's courier, from the live index, or None."""
        job = queries.find_job(self._served.market, job_id)
        return None if job is None else self._served.positions.seen(job.courier_id)

    async def get_job(self, call: Call[job_service_pb.GetJobRequest]) -> job_service_pb.GetJobResponse:
        def response_of(job: job_pb.Job) -> job_service_pb.GetJobResponse:
            call.authorize_party(_parties(job))
            return job_service_pb.GetJobResponse(job=self._with_courier(job))

        return await self._read(call.request.job_id, response_of)

    async def get_job_route(self, call: Call[job_service_pb.GetJobRouteRequest]) -> job_service_pb.GetJobRouteResponse:
        job, routes = await self._read(call.request.job_id, copied), self._served.routes
        call.authorize(job.client_id)
        points = [point_of(place.position) for place in places_of(job.spec)]
        legs = await routes.legs_through(points, priced_profile(routes.roads, job.spec))
        return job_service_pb.GetJobRouteResponse(legs=legs)

    async def get_tracking_link(
        self, call: Call[job_service_pb.GetTrackingLinkRequest]
    ) -> job_service_pb.GetTrackingLinkResponse:
        """Return the secret of the link. The edge puts the address of the page before it."""
        job = await self._read(call.request.job_id, copied)
        call.authorize(job.client_id)
        return job_service_pb.GetTrackingLinkResponse(link=secret_of(self._served.market, job.job_id))

    async def list_jobs(self, call: Call[job_service_pb.ListJobsRequest]) -> job_service_pb.ListJobsResponse:
        request = call.request
        before, size = decode_page_token(request.page_token), request.page_size or DEFAULT_PAGE
        rows = await lookups.list_jobs(
            await self._served.current_tables(),
            self._served.market_id,
            request.client_id or request.vendor_id,
            FROM_THE_END if before is None else before,
            request.states,
            size + 1,
            of_vendor=bool(request.vendor_id),
        )
        page = rows[:size]
        next_page = page_token(page[-1][0]) if len(rows) > size else ""
        response = job_service_pb.ListJobsResponse(jobs=[job for _, job in page], next_page_token=next_page)
        self._courier_views.add_to(response.jobs, with_position=False)
        return response

    async def watch_job(
        self, call: Call[job_service_pb.WatchJobRequest]
    ) -> AsyncIterator[job_service_pb.WatchJobResponse]:
        job_id = call.request.job_id
        with self._watches.watch(job_id) as updates:
            job = await self._read(job_id, self._with_courier)
            call.authorize_party(_parties(job))
            yield job_service_pb.WatchJobResponse(job=job)
            while job.state not in TERMINAL:
                update = await updates.get()
                if update is None:
                    raise MarketUnavailable("DRAINING", "the server is stopping: watch the job again")
                if update.job is None and call.caller.role == VENDOR:
                    continue  # vendors do not see where the courier is
                updated = update.applied_to(job)
                if updated is not None:
                    job = updated
                    yield job_service_pb.WatchJobResponse(job=job)

    def _with_courier(self, job: job_pb.Job) -> job_pb.Job:
        """Return a copy of a job, with the client's view of its courier."""
        copy = copied(job)
        self._courier_views.add_to([copy])
        return copy

    async def get_proof(self, call: Call[job_service_pb.GetProofRequest]) -> job_service_pb.GetProofResponse:
        request, served = call.request, self._served
        job = await self._read(request.job_id, copied)
        call.authorize_party(_parties(job))
        call.report(job.courier_id)
        found = [proof for proof in job.proofs if request.sha256 in ("", proof.sha256)]
        content = (
            await proof_files.load(served.database.pool, served.market_id, job.job_id, found[-1].sha256)
            if found
            else None
        )
        if content is None:
            text = f"job {job.job_id!r} has no such photo or signature, or it was deleted"
            raise NotFound("proof", request.sha256, text)
        return job_service_pb.GetProofResponse(proof=found[-1], content=content)

    async def search_addresses(
        self, call: Call[job_service_pb.SearchAddressesRequest]
    ) -> job_service_pb.SearchAddressesResponse:
        return await self._addresses.search(call.request)

    async def reverse_geocode(
        self, call: Call[job_service_pb.ReverseGeocodeRequest]
    ) -> job_service_pb.ReverseGeocodeResponse:
        return await self._addresses.at(call.request.position)

    async def _job_after(self, command: commands.Command, response_of: Callable[[job_pb.Job], T]) -> T:
        """Submit a command, and return ``response_of(job)`` for the state of its job right after the command."""

        def view(market: Market) -> tuple[str, T | None]:
            job_id = market.subject(command.request) or ""
            job = queries.find_job(market, job_id)
            return job_id, None if job is None else response_of(job)

        job_id, response = await self._served.submit(command, view)
        # After a repeated request, the job may no longer be in memory.
        return response_of(await self._stored_job(job_id)) if response is None else response

    async def _read(self, job_id: str, response_of: Callable[[job_pb.Job], T]) -> T:
        """Return ``response_of(job)`` for a job from memory or from the tables. Raises NotFound."""

        def view(market: Market) -> T | None:
            job = queries.find_job(market, job_id)
            return None if job is None else response_of(job)

        response = await self._served.read(view)
        return response_of(await self._stored_job(job_id)) if response is None else response

    async def _stored_job(self, job_id: str) -> job_pb.Job:
        job = await lookups.get_job(await self._served.current_tables(), self._served.market_id, job_id)
        if job is None:
            raise NotFound("job", job_id)
        return job


def entered_by_of(call: Call[Any], client_id: str) -> str:
    """Return the operator who places a job for a client, or "" if the caller is the client."""
    return "" if call.caller.person_id == client_id else call.caller.person_id


def _placed(job: job_pb.Job) -> job_service_pb.PlaceJobResponse:
    response = job_service_pb.PlaceJobResponse()
    response.job.CopyFrom(job)  # faster than passing it to the constructor
    return response


def _parties(job: job_pb.Job) -> dict[str, str]:
    """Return the people of a job by role."""
    return {CLIENT: job.client_id, COURIER: job.courier_id, VENDOR: job.spec.vendor_id}


def new_job_id(market_id: str) -> str:
    """Return a random id for a new job."""
    return id_of_token(market_id, secrets.token_bytes(TOKEN_BYTES))

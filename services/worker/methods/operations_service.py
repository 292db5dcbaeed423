"""OperationsService: let operators search for jobs and couriers, intervene manually and settle accounts."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from google.protobuf.message import Message

from dispatcher.core.errors import NotFound
from dispatcher.core.ids import pack
from dispatcher.core.times import timestamp_us
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.languages import Language
from dispatcher.languages.reasons import write_sentences
from dispatcher.log import lookups
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import Market, queries
from dispatcher.pricing.tariffs import Shipment, build_surcharge_lines, fill_price, to_rates
from gig.v1 import months_pb2 as months_pb
from gig.v1 import operations_lists_pb2 as lists_pb
from gig.v1 import operations_service_pb2 as operations_pb
from gig.v1 import types_pb2 as types_pb
from office.billing import handlers
from office.desk.board import Board, list_candidates
from office.desk.courier_list import list_couriers
from office.desk.job_list import list_jobs
from services.calls.call import Call
from services.worker.host.live_jobs import LiveJobs
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.interventions import intervene_in_each
from services.worker.methods.language import load_language
from services.worker.methods.page_tokens import DEFAULT_PAGE_SIZE, TimeKey, decode_number, encode_token, page_by_time
from services.worker.methods.writes import write
from services.worker.streams.sessions import Sessions
from services.worker.streams.watches import CourierViews

# The number of events to describe before yielding to the event loop. Each takes about 50 µs.
TIMELINE_BATCH_SIZE = 20


async def build_timeline(
    runtime: MarketRuntime, request: lists_pb.GetTimelineRequest, language: Language
) -> lists_pb.GetTimelineResponse:
    """Return a page of a job's or courier's timeline, newest first. Raise NotFound if the ID is unknown."""
    before = decode_number(request.page_token, default=FROM_THE_END)
    size = request.page_size or DEFAULT_PAGE_SIZE
    subject = request.job_id or request.courier_id
    of_job = bool(request.job_id)

    pool = await runtime.wait_for_projections()
    events = await lookups.fetch_history(pool, runtime.market_id, subject, before, size + 1, of_job=of_job)
    if not events and not request.page_token:
        raise NotFound("job", subject) if of_job else NotFound("courier", subject)

    next_token = encode_token(events[size - 1].sequence) if len(events) > size else ""
    response = lists_pb.GetTimelineResponse(next_page_token=next_token)
    narrator = Narrator(runtime.market, language, await runtime.fetch_job(subject) if of_job else None)
    for number, event in enumerate(events[:size], start=1):
        response.entries.append(build_timeline_entry(event, narrator))
        if number % TIMELINE_BATCH_SIZE == 0:
            await asyncio.sleep(0)
    return response


class OperationsService:
    def __init__(self, runtime: MarketRuntime, live_jobs: LiveJobs, sessions: Sessions, couriers: CourierViews) -> None:
        self._runtime = runtime
        self._live_jobs = live_jobs
        self._sessions = sessions
        self._couriers = couriers

    async def list_open_accounts(
        self, call: Call[operations_pb.ListOpenAccountsRequest]
    ) -> operations_pb.ListOpenAccountsResponse:
        def sort_key(account: types_pb.AccountBalance) -> TimeKey:
            return timestamp_us(account.open_time), pack((account.person_id, str(account.account))).hex()

        def view(market: Market) -> operations_pb.ListOpenAccountsResponse:
            accounts = (account for by_kind in queries.open_accounts(market).values() for account in by_kind.values())
            page, token = page_by_time(accounts, sort_key, call.request.page_size, call.request.page_token)

            response = operations_pb.ListOpenAccountsResponse(accounts=page, next_page_token=token)
            for account in response.accounts:
                if account.person_id in queries.postponed_erasures(market):
                    account.postponed_erasure.CopyFrom(queries.balance(market, account.person_id).postponed_erasure)
            return response

        return await self._runtime.read(view)

    async def settle_account(self, call: Call[operations_pb.SettleAccountRequest]) -> Message:
        async with self._runtime.settlements:
            return await write(operations_pb.SettleAccountResponse, self._runtime, call)

    async def settle_month(self, call: Call[months_pb.SettleMonthRequest]) -> months_pb.SettleMonthResponse:
        return await handlers.settle(self._runtime, call)

    async def correct_shift(self, call: Call[months_pb.CorrectShiftRequest]) -> Message:
        return await handlers.correct_shift(self._runtime, call)

    async def reverse_entry(self, call: Call[operations_pb.ReverseEntryRequest]) -> Message:
        return await handlers.reverse(self._runtime, call)

    async def preview_tariff(
        self, call: Call[operations_pb.PreviewTariffRequest]
    ) -> operations_pb.PreviewTariffResponse:
        tariff = call.request.tariff
        response = operations_pb.PreviewTariffResponse()
        rates = to_rates(tariff, queries.policy(self._runtime.market).currency_code)

        for job in call.request.examples:
            shipment = Shipment({job.from_zone}, {job.to_zone}, job.load.parcels, job.load.weight_grams)
            extras = build_surcharge_lines(tariff, rates.currency, shipment, urgent=job.urgent)
            fill_price(response.prices.add(), rates, job.metres, job.duration.seconds, surcharge_lines=extras)

        write_sentences(response, await load_language(call))
        return response

    async def get_client_tariff(
        self, call: Call[operations_pb.GetClientTariffRequest]
    ) -> operations_pb.GetClientTariffResponse:
        client_id = call.request.client_id
        return await self._runtime.read(
            lambda market: operations_pb.GetClientTariffResponse(tariff=queries.client_tariff(market, client_id))
        )

    async def get_client_limits(
        self, call: Call[operations_pb.GetClientLimitsRequest]
    ) -> operations_pb.GetClientLimitsResponse:
        client_id = call.request.client_id
        return await self._runtime.read(
            lambda market: operations_pb.GetClientLimitsResponse(status=queries.client_limit_status(market, client_id))
        )

    async def intervene(self, call: Call[operations_pb.InterveneRequest]) -> operations_pb.InterveneResponse:
        return await intervene_in_each(self._runtime, call)

    async def list_jobs(
        self, call: Call[lists_pb.OperationsServiceListJobsRequest]
    ) -> lists_pb.OperationsServiceListJobsResponse:
        return await list_jobs(self._runtime, self._live_jobs, call.request)

    async def list_couriers(self, call: Call[lists_pb.ListCouriersRequest]) -> lists_pb.ListCouriersResponse:
        return await list_couriers(self._runtime, self._sessions, call.request)

    def watch_board(self, call: Call[lists_pb.WatchBoardRequest]) -> AsyncIterator[lists_pb.WatchBoardResponse]:
        size = call.request.page_size or DEFAULT_PAGE_SIZE
        return Board(self._runtime, self._live_jobs, self._sessions, self._couriers, size).watch()

    async def list_candidates(self, call: Call[lists_pb.ListCandidatesRequest]) -> lists_pb.ListCandidatesResponse:
        return await list_candidates(self._runtime, call)

    async def get_timeline(self, call: Call[lists_pb.GetTimelineRequest]) -> lists_pb.GetTimelineResponse:
        return await build_timeline(self._runtime, call.request, await load_language(call))

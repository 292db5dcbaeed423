"""Carry out the calls that the edge passes on. Implements services.calls.worker.MarketCalls."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from typing import Any

from google.protobuf.message import Message

from dispatcher.complete import complete
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls.call import Call
from services.calls.contract import METHODS, SERVICES, path_of, python_name
from services.calls.worker import Outbox
from services.worker.access_log import record_accesses
from services.worker.couriers.connection import Connection
from services.worker.market_host import MarketHost
from services.worker.methods.courier_service import CourierService
from services.worker.methods.job_service import JobService
from services.worker.methods.operations_service import OperationsService
from services.worker.methods.oversight_service import OversightService
from services.worker.methods.pay_service import PayService
from services.worker.methods.rating_service import RatingService
from services.worker.methods.transparency_service import TransparencyService
from services.worker.no_offer import NoOffers
from services.worker.personal_data.erasures import Erasures
from services.worker.responses import Recipient, finish
from services.worker.zone_reader import ZoneReader

# The class and the function that carry out each method. Connection serves the method Connect, a courier's stream.
_FUNCTIONS: Mapping[str, tuple[type[Any], str]] = complete(
    {
        path_of(method): (service, python_name(method))
        for service in (
            JobService,
            CourierService,
            RatingService,
            PayService,
            TransparencyService,
            OversightService,
            OperationsService,
        )
        for method in SERVICES[service.__name__].methods
        if hasattr(service, python_name(method))
    },
    METHODS,
    "functions that carry out the methods of the contract",
    without={"CourierService/Connect"},
)


class MarketWorker:
    def __init__(self, host: MarketHost, no_offers: NoOffers, erasures: Erasures, zone_reader: ZoneReader) -> None:
        self._host, self._served = host, host.served
        served = host.served
        services = (
            JobService(served, host.watches, host.courier_views),
            CourierService(served, self.connect),
            RatingService(served),
            PayService(served),
            TransparencyService(served, host.readings, no_offers, erasures),
            OversightService(host.overview, zone_reader),
            OperationsService(served, host.live_jobs, host.sessions),
        )
        by_class = {type(service): service for service in services}
        self._methods: Mapping[str, Callable[[Call[Any]], Any]] = {
            path: getattr(by_class[service], function) for path, (service, function) in _FUNCTIONS.items()
        }

    async def respond(self, call: Call[Any]) -> bytes:
        """Carry out a call with one response."""
        return await self._finished(call, await self._methods[call.method](call))

    async def stream(self, call: Call[Any]) -> AsyncGenerator[bytes, None]:
        """Carry out a call with a stream of responses."""
        async with aclosing(self._methods[call.method](call)) as responses:
            async for response in responses:
                yield await self._finished(call, response)

    def connect(self, call: Call[courier_pb.Hello], outbox: Outbox) -> Connection:
        """Open a courier's stream. It takes over from an earlier connection of the same courier."""
        return Connection(self._served, self._host.sessions, call, outbox)

    async def _finished(self, call: Call[Any], response: Message) -> bytes:
        """Return the response as bytes, once the log records the access to personal data."""
        await record_accesses(self._served, call, response)
        finish(response, Recipient(call.caller.role, call.caller.person_id, self._served.market))
        return response.SerializeToString()

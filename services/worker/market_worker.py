"""Route a market's RPCs to their handlers, with the checks and logging that every call needs."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from functools import partial
from typing import Any

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.roles import Role
from dispatcher.market import queries
from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.contract import METHODS
from services.calls.methods import METHOD_TABLE
from services.calls.worker import SESSION, TRACK, Outbox
from services.runtime.overload import cycle_overload_errors
from services.worker.host import devices
from services.worker.host.order_outcomes import ORDER_METHODS
from services.worker.host.responses import Recipient, finish, record_accesses
from services.worker.host.tour_limit import TourLimit
from services.worker.market_host import MarketHost
from services.worker.methods.access_service import AccessService
from services.worker.methods.availability import AvailabilityByArea
from services.worker.methods.courier_service import CourierService
from services.worker.methods.handlers import HANDLERS
from services.worker.methods.job_service import JobService
from services.worker.methods.log_service import LogService
from services.worker.methods.operations_service import OperationsService
from services.worker.methods.oversight_service import OversightService
from services.worker.methods.page_tokens import decrypt_token, encrypt_token
from services.worker.methods.pay_service import PayService
from services.worker.methods.people_service import PeopleService
from services.worker.methods.policy_previews import PolicyPreviews
from services.worker.methods.rating_service import RatingService
from services.worker.methods.tracking import Tracker
from services.worker.methods.transparency_service import TransparencyService
from services.worker.methods.writes import has_generic_handler, write
from services.worker.methods.zones import ZoneReader
from services.worker.office_methods import OFFICE_METHODS, MarketHandlers
from services.worker.streams.connection import Connection
from services.worker.streams.watch_calls import serialise_stream

# The methods served by the generic ``write`` handler. It must never stand in for one of the office's handlers.
_GENERIC_METHODS = {
    path for path in METHODS.keys() - HANDLERS.keys() - OFFICE_METHODS if has_generic_handler(METHODS[path])
}
# The paginated list methods that clients can call.
_PAGED_METHODS = {
    path
    for path, method in METHOD_TABLE.items()
    if Role.CLIENT in method.access.roles and method.serving.bulkhead == "reads"
    if "page_token" in method.descriptor.input_type.fields_by_name
}
# Connect, the courier's stream, is handled by Connection instead.
require_exhaustive(
    {*HANDLERS, *_GENERIC_METHODS, *OFFICE_METHODS},
    METHODS,
    "rules and functions of methods",
    without={"CourierService/Connect"},
)


class MarketWorker:
    """Handles the RPCs that the edge forwards."""

    def __init__(
        self,
        host: MarketHost,
        transparency: TransparencyService,
        log_service: LogService,
        previews: PolicyPreviews,
        zone_reader: ZoneReader,
        office: MarketHandlers,
        matchers: tuple[str, ...] = (),
    ) -> None:
        self._host = host
        self._runtime = host.runtime
        runtime = host.runtime
        self._locate = office.locate
        self._tour_limit = TourLimit()
        self._overload_errors = cycle_overload_errors()
        availability = AvailabilityByArea(runtime)
        services = (
            JobService(runtime, host.watches, host.courier_views, availability),
            CourierService(runtime, host.sessions, self.connect, host.courier_views),
            RatingService(runtime),
            AccessService(runtime),
            PeopleService(runtime),
            PayService(runtime),
            transparency,
            log_service,
            host.webhooks,
            OversightService(host.overview, zone_reader, previews, matchers, host.webhooks.list_recipients),
            OperationsService(runtime),
        )

        by_name = {type(service).__name__: service for service in services}
        self._methods = dict(office.methods)
        for path in _GENERIC_METHODS:
            self._methods[path] = partial(write, GetMessageClass(METHODS[path].output_type), runtime)
        for path, handler in HANDLERS.items():
            self._methods[path] = partial(handler, by_name[METHODS[path].containing_service.name])

        tracker = Tracker(runtime, host.courier_views, availability)

        def respond_to_session(call: Call[pb.SessionRequest]) -> Awaitable[Message]:
            return devices.respond(runtime, call.request, call.caller)

        self._edge_methods: Mapping[str, Callable[[Call[Any]], Awaitable[Message]]] = {
            SESSION: respond_to_session,
            TRACK: tracker.respond,
        }

    async def respond(self, call: Call[Any]) -> bytes:
        """Handle a unary RPC and return the serialised response."""
        if call.method in self._edge_methods:
            return (await self._edge_methods[call.method](call)).SerializeToString()

        self._runtime.sign_outs.check(call.caller)
        self._record_contact(call.caller)
        overload = self._runtime.overload
        if not overload.has_edge and METHOD_TABLE[call.method].is_shed(call.caller, overload):
            raise next(self._overload_errors)

        self._tour_limit.charge(self._runtime.market, call)
        if call.method not in ORDER_METHODS:
            return await self._run_handler(call)
        with self._host.order_outcomes.observe(call.request.client_id):
            return await self._run_handler(call)

    async def _run_handler(self, call: Call[Any]) -> bytes:
        await self._locate(call)
        method = self._list_page if call.method in _PAGED_METHODS else self._methods[call.method]
        return await self._finish_response(call, await method(call))

    def _record_contact(self, caller: Caller) -> None:
        """Count any request from a courier's app as contact. For GPS trackers, ReportLocations decides instead."""
        if caller.role == Role.COURIER and not queries.is_tracker(self._runtime.market, caller.device_id):
            self._runtime.positions.record_contact(caller.person_id)

    async def _list_page(self, call: Call[Any]) -> Any:
        """Return one page of a list. Page tokens are encrypted to hide their sequence numbers from clients."""
        key = self._runtime.derive_key("page token", call.method)
        call.request.page_token = decrypt_token(call.request.page_token, key)
        response = await self._methods[call.method](call)
        response.next_page_token = encrypt_token(response.next_page_token, key)
        return response

    def stream(self, call: Call[Any]) -> AsyncGenerator[bytes]:
        """Handle a server-streaming RPC, yielding the serialised responses."""
        self._runtime.check_not_stopping()
        responses = self._methods[call.method](call)
        finish_response = partial(self._finish_response, call)
        return serialise_stream(call, responses, self._runtime.sign_outs, finish_response)

    def connect(self, call: Call[pb.Hello], outbox: Outbox) -> Connection:
        """Open a courier's stream, replacing any earlier connection from the same courier."""
        self._runtime.check_not_stopping()
        self._tour_limit.charge(self._runtime.market, call)
        return Connection(self._runtime, self._host.sessions, call, outbox)

    async def _finish_response(self, call: Call[Any], response: Message) -> bytes:
        """Log any access to personal data, then finalise and serialise the response."""
        await record_accesses(self._runtime, call, response)
        finish(response, Recipient(call.caller.role, call.caller.person_id, self._runtime.market))
        return response.SerializeToString()

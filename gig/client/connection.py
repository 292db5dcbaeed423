"""Make authenticated RPCs, with automatic retries after transient failures."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from dataclasses import replace
from functools import cache, cached_property
from typing import Any, Protocol

import grpc
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from gig.client.errors import CallError, Unavailable, parse_rpc_error
from gig.client.retries import Attempts, Retries
from gig.client.server import Credentials, Metadata, Server, Token
from gig.v1 import access_service_pb2_grpc as access_rpc
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import operations_service_pb2_grpc as operations_rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pay_service_pb2_grpc as pay_rpc
from gig.v1 import pb
from gig.v1 import people_service_pb2_grpc as people_rpc
from gig.v1 import rating_service_pb2_grpc as rating_rpc
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc

# The requests that can take minutes in a large market, and their timeout in seconds.
SLOW_REQUESTS = (pb.EraseMyDataRequest, pb.GetMonthRequest, pb.ExportMonthRequest, pb.SettleMonthRequest)
SLOW_LIMIT_S = 900.0

# The server's rate limiter counts a larger page as several requests.
PAGE_SIZE = 99
SERVICES = (
    "Access",
    "Courier",
    "Job",
    "Log",
    "Operations",
    "Oversight",
    "Page",
    "Pay",
    "People",
    "Rating",
    "Transparency",
    "Webhook",
)


class PageRequest(Protocol):
    """A paginated list request."""

    page_size: int
    page_token: str


class Page(Protocol):
    """A paginated list response."""

    next_page_token: str


@cache
def _methods() -> dict[str, MethodDescriptor]:
    """Return the API's methods, keyed by the full name of their request type."""
    services = (descriptor_pool.Default().FindServiceByName(f"gig.v1.{name}Service") for name in SERVICES)
    return {method.input_type.full_name: method for service in services for method in service.methods}


def get_method(request: Any) -> MethodDescriptor:
    """Return the RPC method for a request, such as PlaceJob for PlaceJobRequest. Raises TypeError if it has none."""
    if not isinstance(request, Message) or request.DESCRIPTOR.full_name not in _methods():
        raise TypeError(f"{type(request).__name__} is not an RPC request message such as GetJobRequest")
    return _methods()[request.DESCRIPTOR.full_name]


class Connection:
    """A connection to the server, authenticated as one person.

    Attributes:
        retries: The retry settings, taken from ``Server``.
    """

    def __init__(self, server: Server, token: Token) -> None:
        self._server = server
        self._credentials = Credentials(token, server.market, server.role)
        self.retries = server.retries

    @cached_property
    def _channel(self) -> grpc.aio.Channel:
        """The gRPC channel, which is opened on first use and bound to the event loop running at that time."""
        return self._server.open()

    @cached_property
    def jobs(self) -> job_rpc.JobServiceAsyncStub:
        return job_rpc.JobServiceStub(self._channel)

    @cached_property
    def couriers(self) -> courier_rpc.CourierServiceAsyncStub:
        return courier_rpc.CourierServiceStub(self._channel)

    @cached_property
    def ratings(self) -> rating_rpc.RatingServiceAsyncStub:
        return rating_rpc.RatingServiceStub(self._channel)

    @cached_property
    def pay(self) -> pay_rpc.PayServiceAsyncStub:
        return pay_rpc.PayServiceStub(self._channel)

    @cached_property
    def transparency(self) -> transparency_rpc.TransparencyServiceAsyncStub:
        return transparency_rpc.TransparencyServiceStub(self._channel)

    @cached_property
    def operations(self) -> operations_rpc.OperationsServiceAsyncStub:
        return operations_rpc.OperationsServiceStub(self._channel)

    @cached_property
    def oversight(self) -> oversight_rpc.OversightServiceAsyncStub:
        return oversight_rpc.OversightServiceStub(self._channel)

    @cached_property
    def access(self) -> access_rpc.AccessServiceAsyncStub:
        return access_rpc.AccessServiceStub(self._channel)

    @cached_property
    def people(self) -> people_rpc.PeopleServiceAsyncStub:
        return people_rpc.PeopleServiceStub(self._channel)

    def build_callable(self, request: Message, *, streams: bool = False) -> Any:
        """Return the gRPC callable for a request, equivalent to the method on a generated stub.

        Args:
            request: Any API request message.
            streams: Whether the caller expects a stream of responses.

        Raises:
            TypeError: The message is not a request, or its method does not stream as expected.
        """
        method = get_method(request)
        if method.client_streaming:
            raise TypeError(f"use CourierClient for {method.name}")
        if method.server_streaming != streams:
            alternative = "call()" if streams else "stream()"
            raise TypeError(f"use {alternative} for {method.name}")

        make_callable = self._channel.unary_stream if streams else self._channel.unary_unary
        path = f"/{method.containing_service.full_name}/{method.name}"
        return make_callable(path, type(request).SerializeToString, GetMessageClass(method.output_type).FromString)

    async def call[Request, Response](
        self,
        method: grpc.aio.UnaryUnaryMultiCallable[Request, Response],
        request: Request,
        retries: Retries | None = None,
    ) -> Response:
        """Make a unary RPC and return its response. Retries reuse the request, so it takes effect only once.

        Args:
            method: The stub method to call.
            request: The request message.
            retries: Overrides the retry settings from ``Server``.

        Raises:
            CallError: The request failed with a permanent error, or there is no time left to retry.
        """
        if retries is None and isinstance(request, SLOW_REQUESTS):
            retries = replace(self.retries, limit_s=max(self.retries.limit_s, SLOW_LIMIT_S))
        return await self._call_with_retries(
            request,
            lambda limit_s, metadata: method(request, timeout=limit_s, metadata=metadata),
            retries or self.retries,
        )

    async def download[Request, Response](
        self, method: grpc.aio.UnaryStreamMultiCallable[Request, Response], request: Request
    ) -> list[Response]:
        """Read an entire stream into a list, starting again if the connection drops. Raises CallError."""

        async def attempt(_limit_s: float | None, metadata: Metadata) -> list[Response]:
            return [part async for part in method(request, metadata=metadata)]

        return await self._call_with_retries(request, attempt, self.retries)

    async def _call_with_retries[Response](
        self, request: object, attempt: Callable[[float | None, Metadata], Awaitable[Response]], retries: Retries
    ) -> Response:
        attempts = Attempts(retries)
        while True:
            metadata = await self.get_metadata(attempts)
            try:
                return await attempt(attempts.timeout_s(), metadata)
            except grpc.aio.AioRpcError as failure:
                error = parse_rpc_error(failure, get_method(request).name)

            await self.wait_after(error, attempts, metadata)

    async def watch[Request, Response, Item](
        self,
        method: grpc.aio.UnaryStreamMultiCallable[Request, Response],
        request: Request,
        get_item: Callable[[Response], Item],
    ) -> AsyncGenerator[Item]:
        """Yield items from a stream that sends the current state followed by updates.

        The first message must arrive within ``Retries.limit_s``. After that, the client keeps reconnecting whenever the
        stream drops, and skips heartbeats and an initial state that has not changed.

        Args:
            method: The stub method to call.
            request: The request message.
            get_item: A function that extracts the item to yield from each message.

        Raises:
            CallError: The stream failed with a permanent error, or there is no time left to retry.
        """
        attempts = Attempts(self.retries)
        last_response = None
        while True:
            metadata = await self.get_metadata(attempts)
            call = method(request, metadata=metadata)
            limit_s = attempts.timeout_s()

            try:
                while (response := await read_message(call, limit_s)) is not None:
                    attempts.record_success()
                    limit_s = None
                    if response.ByteSize() and response != last_response:
                        last_response = response
                        yield get_item(response)
                return
            except grpc.aio.AioRpcError as failure:
                error = parse_rpc_error(failure, get_method(request).name)
            except TimeoutError:
                error = build_timeout_error(get_method(request).name)
            finally:
                call.cancel()

            await self.wait_after(error, attempts, metadata)

    async def paginate[ListRequest: PageRequest, ListPage: Page, Item](
        self,
        method: grpc.aio.UnaryUnaryMultiCallable[ListRequest, ListPage],
        request: ListRequest,
        get_items: Callable[[ListPage], Iterable[Item]],
    ) -> AsyncGenerator[Item]:
        """Yield every item in a paginated list, fetching pages as needed. Raises CallError."""
        request.page_size = PAGE_SIZE
        while True:
            page = await self.call(method, request)
            for item in get_items(page):
                yield item

            if not page.next_page_token:
                return
            request.page_token = page.next_page_token

    async def get_metadata(self, attempts: Attempts) -> Metadata:
        """Return the request metadata, retrying if a network error occurs while fetching a token."""
        while True:
            try:
                return await self._credentials.get_metadata()
            except Unavailable as error:
                await attempts.wait_after(error)

    async def wait_after(self, error: CallError, attempts: Attempts, metadata: Metadata) -> None:
        """Prepare to retry by refreshing the token or backing off. Raises ``error`` if neither would help."""
        if error.code is grpc.StatusCode.UNAUTHENTICATED and attempts.may_renew() and self._credentials.renew(metadata):
            return
        await attempts.wait_after(error)

    async def close(self) -> None:
        """Close the channel unless it is shared."""
        if isinstance(self._server.address, str) and "_channel" in vars(self):
            await self._channel.close()


async def read_message(call: Any, limit_s: float | None) -> Any:
    """Return the next message, or None if the stream has ended. Raises TimeoutError or grpc.aio.AioRpcError."""
    async with asyncio.timeout(limit_s):
        message = await call.read()
    return None if message is grpc.aio.EOF else message


def build_timeout_error(method: str) -> Unavailable:
    """Build the error for an attempt that timed out."""
    return Unavailable(grpc.StatusCode.DEADLINE_EXCEEDED, "the server did not respond in time", method=method)

"""Synchronous clients. Each method runs its asynchronous counterpart and blocks until it completes.

All synchronous clients in a process share one event loop, which runs in a background thread.
"""

import asyncio
import os
import threading
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from datetime import timedelta
from functools import cache, partial, wraps
from pathlib import Path
from types import TracebackType
from typing import Concatenate, Self

from gig.client.courier import AsyncCourierClient
from gig.client.courier_session import DEFAULT_BATCHING, Batching
from gig.client.operators import AsyncOperatorClient
from gig.client.person import AsyncClient, AsyncPerson
from gig.client.rider import AsyncRiderClient
from gig.client.server import Server, Token

# --- Blocking wrappers

# A cached function can still run in several threads at once.
_STARTING = threading.Lock()


@cache
def _start_loop() -> tuple[asyncio.AbstractEventLoop, int]:
    """Start the background thread, and return its event loop and the current process ID."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="gig-client", daemon=True).start()
    return loop, os.getpid()


def _get_event_loop() -> asyncio.AbstractEventLoop:
    """Return the shared event loop. Raises RuntimeError after a fork, as neither threads nor gRPC survive one."""
    with _STARTING:
        loop, process_id = _start_loop()
    if process_id != os.getpid():
        raise RuntimeError("clients do not work after a fork: use multiprocessing's 'spawn' start method")
    return loop


def wait_for[T](work: Callable[[], Awaitable[T]]) -> T:
    """Run ``work`` on the shared event loop and return its result. Interrupts such as Ctrl-C cancel the work."""

    async def run() -> T:
        return await work()

    loop = _get_event_loop()
    future = asyncio.run_coroutine_threadsafe(run(), loop)
    try:
        return future.result()
    finally:
        future.cancel()


class BlockingClient[C: AsyncClient]:
    """Base class for synchronous clients.

    Args:
        make_client: A factory for the underlying asynchronous client. It is called in the event loop thread.
    """

    def __init__(self, make_client: Callable[[], C]) -> None:
        async def create() -> C:
            return make_client()

        self._client = wait_for(create)

    def close(self) -> None:
        """Close the connection."""
        wait_for(self._client.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        wait_for(lambda: self._client.__aexit__(kind, error, traceback))


def blocking[C: AsyncClient, **P, T](
    method: Callable[Concatenate[C, P], Awaitable[T]],
) -> Callable[Concatenate[BlockingClient[C], P], T]:
    """Wrap an asynchronous method as a blocking method."""

    @wraps(method)
    def call(self: BlockingClient[C], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return wait_for(lambda: method(self._client, *args, **kwargs))

    return call


def iterating[C: AsyncClient, **P, T](
    method: Callable[Concatenate[C, P], AsyncGenerator[T]],
) -> Callable[Concatenate[BlockingClient[C], P], Iterator[T]]:
    """Wrap an asynchronous generator method as a blocking iterator."""

    @wraps(method)
    def iterate(self: BlockingClient[C], /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        async def begin() -> AsyncGenerator[T]:
            # Runs in the event loop thread, because a client's first request opens its connection there.
            return method(self._client, *args, **kwargs)

        items = wait_for(begin)

        async def read_next() -> tuple[T] | None:
            """Return the next item wrapped in a tuple, or None if the generator is exhausted."""
            try:
                return (await anext(items),)
            except StopAsyncIteration:
                return None

        try:
            while (result := wait_for(read_next)) is not None:
                yield result[0]
        finally:
            # Do not block: Python may close an iterator from any thread, or during interpreter shutdown.
            _get_event_loop().call_soon_threadsafe(lambda: asyncio.ensure_future(items.aclose()))

    return iterate


# --- Clients


class _Client[C: AsyncClient](BlockingClient[C]):
    call = blocking(AsyncClient.call)
    stream = iterating(AsyncClient.stream)
    policy = blocking(AsyncClient.policy)
    time_zone = blocking(AsyncClient.time_zone)
    zones = blocking(AsyncClient.zones)
    search_addresses = blocking(AsyncClient.search_addresses)
    reverse_geocode = blocking(AsyncClient.reverse_geocode)
    explain = blocking(AsyncClient.explain)


class _Person[C: AsyncPerson](_Client[C]):
    rate = blocking(AsyncPerson.rate)
    score = blocking(AsyncPerson.score)
    ratings = iterating(AsyncPerson.ratings)
    standing = blocking(AsyncPerson.standing)
    decisions = iterating(AsyncPerson.decisions)
    contest = blocking(AsyncPerson.contest)
    account = blocking(AsyncPerson.account)
    export_my_data = blocking(AsyncPerson.export_my_data)
    erase_my_data = blocking(AsyncPerson.erase_my_data)


class RiderClient(_Person[AsyncRiderClient]):
    """Synchronous client for ordering and tracking rides and deliveries.

    Args:
        server: The server address as host:port, or a ``Server`` for more connection options.
        client_id: Your ID or the token's subject. If empty, the ID is taken from the token.
        token: A bearer token, or a function that returns one. The function is called before the first request, and
            again if the server rejects the token.

    Example::

        with RiderClient("localhost:50051", "ann", token) as rider:
            job = rider.place(ride((40.7527, -73.9772), (40.7580, -73.9855)))
            for job in rider.watch(job):
                print(job.state)
    """

    def __init__(self, server: str | Server, client_id: str, token: Token) -> None:
        super().__init__(partial(AsyncRiderClient, server, client_id, token))

    availability = blocking(AsyncRiderClient.availability)
    quote = blocking(AsyncRiderClient.quote)
    place = blocking(AsyncRiderClient.place)
    job = blocking(AsyncRiderClient.job)
    route = blocking(AsyncRiderClient.route)
    jobs = iterating(AsyncRiderClient.jobs)
    tracking_link = blocking(AsyncRiderClient.tracking_link)
    watch = iterating(AsyncRiderClient.watch)
    quote_change = blocking(AsyncRiderClient.quote_change)
    change = blocking(AsyncRiderClient.change)
    report_ready = blocking(AsyncRiderClient.report_ready)
    update_metadata = blocking(AsyncRiderClient.update_metadata)
    cancel = blocking(AsyncRiderClient.cancel)
    create_series = blocking(AsyncRiderClient.create_series)
    series = blocking(AsyncRiderClient.series)
    skip_date = blocking(AsyncRiderClient.skip_date)
    change_series = blocking(AsyncRiderClient.change_series)
    end_series = blocking(AsyncRiderClient.end_series)
    proof = blocking(AsyncRiderClient.proof)
    tip = blocking(AsyncRiderClient.tip)
    explain_wait = blocking(AsyncRiderClient.explain_wait)


class CourierClient(_Person[AsyncCourierClient]):
    """Synchronous client for courier apps. See AsyncCourierClient for how it behaves while disconnected.

    Args:
        server: The server address as host:port, or a ``Server`` for more connection options.
        courier_id: Your ID or the token's subject. If empty, the ID is taken from the token.
        token: A bearer token, or a function that returns one. The function is called before the first request, and
            again if the server rejects the token.
        outbox: A file in which to persist queued messages across app restarts. Without one, they are lost when the
            process exits.
        batching: How location updates are batched.
        clock: A function that returns the device time in Unix seconds.

    Raises:
        OSError: The outbox file cannot be opened, for example because another app is using it.
        ValueError: The outbox file belongs to another courier.

    Example::

        with CourierClient("localhost:50051", "bo", token) as courier:
            courier.go_online((40.7527, -73.9772), "car")
            for event in courier.events():
                if isinstance(event, Offer):
                    courier.accept(event)
    """

    def __init__(
        self,
        server: str | Server,
        courier_id: str,
        token: Token,
        *,
        outbox: Path | None = None,
        batching: Batching = DEFAULT_BATCHING,
        clock: Callable[[], float] = time.time,
    ) -> None:
        super().__init__(
            partial(AsyncCourierClient, server, courier_id, token, outbox=outbox, batching=batching, clock=clock)
        )

    @property
    def clock_offset(self) -> timedelta | None:
        """The server's estimate of how far the device clock is behind its own, or None if unknown."""
        return self._client.clock_offset

    go_online = blocking(AsyncCourierClient.go_online)
    go_offline = blocking(AsyncCourierClient.go_offline)
    set_destination = blocking(AsyncCourierClient.set_destination)
    report_position = blocking(AsyncCourierClient.report_position)
    accept = blocking(AsyncCourierClient.accept)
    decline = blocking(AsyncCourierClient.decline)
    advice = blocking(AsyncCourierClient.advice)
    confirm = blocking(AsyncCourierClient.confirm)
    give_back = blocking(AsyncCourierClient.give_back)
    accept_change = blocking(AsyncCourierClient.accept_change)
    decline_change = blocking(AsyncCourierClient.decline_change)
    arrive = blocking(AsyncCourierClient.arrive)
    arrive_at_dropoff = blocking(AsyncCourierClient.arrive_at_dropoff)
    pick_up = blocking(AsyncCourierClient.pick_up)
    complete = blocking(AsyncCourierClient.complete)
    nobody_there = blocking(AsyncCourierClient.nobody_there)
    try_again = blocking(AsyncCourierClient.try_again)
    return_goods = blocking(AsyncCourierClient.return_goods)
    leave_out = blocking(AsyncCourierClient.leave_out)
    add_proof = blocking(AsyncCourierClient.add_proof)
    add_expense = blocking(AsyncCourierClient.add_expense)
    give_up = blocking(AsyncCourierClient.give_up)
    report_no_show = blocking(AsyncCourierClient.report_no_show)
    resend = blocking(AsyncCourierClient.resend)
    events = iterating(AsyncCourierClient.events)
    flush = blocking(AsyncCourierClient.flush)
    state = blocking(AsyncCourierClient.state)
    route = blocking(AsyncCourierClient.route)
    statement = blocking(AsyncCourierClient.statement)
    measures = blocking(AsyncCourierClient.measures)
    explain_no_offer = blocking(AsyncCourierClient.explain_no_offer)


class OperatorClient(_Client[AsyncOperatorClient]):
    """Synchronous client for monitoring and managing a market. Use ``call`` for RPCs with no dedicated method.

    Args:
        server: The server address as host:port, or a ``Server`` for more connection options.
        operator_id: Your ID or the token's subject. If empty, the ID is taken from the token.
        token: A bearer token, or a function that returns one. The function is called before the first request, and
            again if the server rejects the token.

    Example::

        with OperatorClient("localhost:50051", "olu", token) as operator:
            for item in operator.attention():
                print(item.sentence)
    """

    def __init__(self, server: str | Server, operator_id: str, token: Token) -> None:
        super().__init__(partial(AsyncOperatorClient, server, operator_id, token))

    market = blocking(AsyncOperatorClient.market)
    attention = iterating(AsyncOperatorClient.attention)
    set_policy = blocking(AsyncOperatorClient.set_policy)
    intervene = blocking(AsyncOperatorClient.intervene)
    update_metadata = blocking(AsyncOperatorClient.update_metadata)
    month = blocking(AsyncOperatorClient.month)
    export_month = blocking(AsyncOperatorClient.export_month)
    settle_month = blocking(AsyncOperatorClient.settle_month)
    invite = blocking(AsyncOperatorClient.invite)
    profile = blocking(AsyncOperatorClient.profile)
    find_jobs = iterating(AsyncOperatorClient.find_jobs)
    find_couriers = iterating(AsyncOperatorClient.find_couriers)
    history_of_job = iterating(AsyncOperatorClient.history_of_job)
    history_of_courier = iterating(AsyncOperatorClient.history_of_courier)
    courier = blocking(AsyncOperatorClient.courier)
    job = blocking(AsyncOperatorClient.job)
    tracking_link = blocking(AsyncOperatorClient.tracking_link)

"""The RPCs that the office serves, and how a worker process reaches their handlers."""

from collections.abc import Awaitable, Callable, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any, NoReturn, Protocol

import asyncpg
import grpc

from dispatcher.core.errors import WrongState
from dispatcher.core.messages import find_messages_with_paths
from gig.v1 import pb
from services.calls.call import Call
from services.calls.contract import METHODS
from services.calls.errors import FailedCall, with_reason
from services.worker.host.idempotency import build_request_key
from services.worker.market_host import MarketHost

OFFICE_METHODS = frozenset(
    {
        "JobService/ImportJobs",
        "JobService/ReverseGeocode",
        "JobService/SearchAddresses",
        "OperationsService/CorrectShift",
        "OperationsService/GetTimeline",
        "OperationsService/ListCandidates",
        "OperationsService/ListCouriers",
        "OperationsService/ListJobs",
        "OperationsService/ReverseEntry",
        "OperationsService/SettleMonth",
        "OperationsService/WatchBoard",
        "PayService/ExportMonth",
        "PayService/GetMonth",
        "PayService/GetTimesheet",
        "PayService/ListMonthLines",
        "PeopleService/ListProfiles",
        "TransparencyService/GetReport",
        *(path for path in METHODS if path.startswith("PageService/")),
    }
)
NO_GEOCODER = "this market cannot look up addresses: send a position with latitude and longitude instead"


@dataclass(frozen=True, slots=True)
class MarketHandlers:
    """What the office adds to one market.

    Attributes:
        methods: The handler of each of OFFICE_METHODS.
        locate: Replaces the addresses in any request with positions.
        warm_up: Runs in the background once the market is being served.
    """

    methods: Mapping[str, Callable[[Call[Any]], Any]]
    locate: Callable[[Call[Any]], Awaitable[None]]
    warm_up: Callable[[], Coroutine[Any, Any, None]] | None = None


class Handlers(Protocol):
    """The office's resources in a worker process, which all of its markets share."""

    def attach(self, host: MarketHost) -> MarketHandlers: ...

    def close(self) -> None: ...


# Takes the connection pool, and the database URL for child processes.
OpenHandlers = Callable[[asyncpg.Pool, str], Handlers]


def find_places_to_geocode(call: Call[Any]) -> list[tuple[str, pb.Place]]:
    """Return (field path, place) for each place with only an address. Other places' addresses become their labels."""
    places = []
    for path, place in find_messages_with_paths(call.request, pb.Place):
        if place.address and place.HasField("position"):
            build_request_key(call)  # so that retries are recognised by the request as it was sent
            place.label = place.label or place.address
            place.ClearField("address")
        elif place.address:
            places.append((path, place))
    return places


async def _require_positions(call: Call[Any]) -> None:
    if places := find_places_to_geocode(call):
        raise WrongState("NO_GEOCODER", f"{places[0][0]}.address: {NO_GEOCODER}")


def _reject(call: Call[Any]) -> NoReturn:
    text = f"this server does not implement {call.method}"
    raise FailedCall(with_reason(grpc.StatusCode.UNIMPLEMENTED, "UNKNOWN_METHOD", text))


WITHOUT_OFFICE = MarketHandlers(dict.fromkeys(OFFICE_METHODS, _reject), _require_positions)

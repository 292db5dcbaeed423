"""Check a decoded request, and build the call for the worker: valid, within the limits, and allowed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, TypeVar

from google.protobuf.message import Message

from dispatcher.complete import known
from dispatcher.languages import ENGLISH, preferred_code
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls import access, errors
from services.calls.call import Call
from services.calls.caller import MARKET, Caller
from services.calls.contract import MAX_BATCH, METHODS
from services.edge.limits.limits import Limits

M = TypeVar("M", bound=Message)

# The header or metadata that names the trace of a call.
TRACEPARENT = "traceparent"
# Characters of a traceparent. Longer ones are ignored, because each call carries it through the cluster.
LONGEST_TRACEPARENT = 55
# The header or metadata that names the languages that the caller prefers.
ACCEPT_LANGUAGE = "accept-language"

# Methods that charge each position of a request to the courier, as a courier's stream does.
REPORTS_POSITIONS = known(
    frozenset({"CourierService/ReportLocations"}), METHODS, "methods whose requests hold positions"
)


class InvalidRequest(errors.FailedCall):
    """A request that breaks the rules of the contract. ``status`` names each field."""


@dataclass(frozen=True, slots=True)
class Origin:
    """What the metadata of a call says: the market that it names, its trace (W3C Trace Context), and its language."""

    market: str = ""
    traceparent: str = ""
    language: str = ENGLISH.code

    @classmethod
    def of(cls, metadata: Iterable[tuple[str, Any]] | None) -> Origin:
        found = {key: value for key, value in metadata or () if key in (MARKET, TRACEPARENT, ACCEPT_LANGUAGE)}
        if not found:
            return NO_ORIGIN
        traceparent = found.get(TRACEPARENT, "")
        language = preferred_code(found[ACCEPT_LANGUAGE]) if found.get(ACCEPT_LANGUAGE) else ENGLISH.code
        return cls(found.get(MARKET, ""), traceparent if len(traceparent) <= LONGEST_TRACEPARENT else "", language)


NO_ORIGIN = Origin()


def call_of(
    method: str,
    caller: Caller,
    request: M,
    body: bytes,
    limits: Limits,
    origin: Origin = NO_ORIGIN,
    seconds_left: float | None = None,
) -> Call[M]:
    """Return the call for the worker. ``body``: the request's bytes. ``seconds_left``: until the caller's deadline.

    Raises InvalidRequest, NotAllowed if the request is about another person, and Exhausted if it holds more
    positions than the courier may send, or asks for more long pages than the caller may read.
    """
    check_valid(request)
    access.check_subject(method, caller, request)
    limits.charge_method(caller, method)
    limits.charge_page(caller, getattr(request, "page_size", 0))
    if method in REPORTS_POSITIONS:
        reported: Any = request
        limits.charge_positions(caller.person_id, position_count(reported.locations))
    return Call(
        method, caller, request, body, seconds_left, origin.market, origin.traceparent, language=origin.language
    )


def check_valid(request: Message) -> None:
    """Remove fields that the contract does not have. Raise InvalidRequest if the others break its rules."""
    violations = errors.violations_of(request)
    if violations is not None:
        raise InvalidRequest(violations)


def position_count(batch: courier_pb.LocationBatch) -> int:
    """Return how many positions to charge for a batch: the length of its longest column, from 1 to MAX_BATCH."""
    longest = max(len(batch.latitudes), len(batch.longitudes), len(batch.offsets_ms))
    return min(max(longest, 1), MAX_BATCH)

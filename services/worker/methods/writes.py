"""The generic handler for write RPCs: submit the request as a command and build the response from market state.

An RPC needs a custom handler only if its command requires data from the SQL projections, or if its response contains
anything other than IDs and the message types in LOOKUPS.
"""

import secrets
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, NamedTuple

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from dispatcher.core.commands import Command
from dispatcher.core.errors import NotFound
from dispatcher.core.ids import TOKEN_BYTES, encode_id
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.calls.call import Call
from services.worker.host.idempotency import build_request_key
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.named_people import check_named_people


class Lookup(NamedTuple):
    """How to look up the value of a response field.

    Attributes:
        id_field: The request field that contains the ID to look up. If it is missing or empty, the ID of the record
            that the command created or changed is used instead.
        find: Returns the message with a given ID, or None.
    """

    id_field: str
    find: Callable[[MarketRuntime, str], Message | None]


def _get_series(runtime: MarketRuntime, series_id: str) -> Message:
    series = queries.find_series(runtime.market, series_id)
    if series is None:
        raise NotFound("series", series_id)
    return series


# Lookups by the name of the response field's message type.
LOOKUPS: Mapping[str, Lookup] = {
    "Job": Lookup("job_id", lambda runtime, job_id: queries.jobs(runtime.market).get(job_id)),
    "JobSeries": Lookup("series_id", _get_series),
    "Courier": Lookup("courier_id", lambda runtime, courier_id: runtime.positions.courier_view(courier_id)),
    "Admission": Lookup("courier_id", lambda runtime, courier_id: queries.find_admission(runtime.market, courier_id)),
    "Profile": Lookup("person_id", lambda runtime, person_id: queries.profile(runtime.market, person_id)),
    "PersonBalance": Lookup("person_id", lambda runtime, person_id: queries.balance(runtime.market, person_id)),
    "ClientTariff": Lookup("client_id", lambda runtime, client_id: queries.client_tariff(runtime.market, client_id)),
    "ClientLimitStatus": Lookup(
        "client_id", lambda runtime, client_id: queries.client_limit_status(runtime.market, client_id)
    ),
    "IntakePause": Lookup("zone", lambda runtime, zone: queries.zone_pause(runtime.market, zone)),
}
# Requests that create a job or series, and therefore need a new ID.
_CREATING_REQUESTS = (pb.PlaceJobRequest, pb.QuoteJobRequest, pb.CreateSeriesRequest)


def has_generic_handler(method: MethodDescriptor) -> bool:
    """Return whether ``write`` can serve a method: it has a command handler and all its response fields are known."""
    can_fill = all(map(_can_fill, method.output_type.fields))
    return can_fill and Market.has_rule(GetMessageClass(method.input_type))


def _can_fill(field: FieldDescriptor) -> bool:
    if field.is_repeated:
        return False
    if field.message_type:
        return field.message_type.name in LOOKUPS
    return bool(field.name.endswith("_id"))


def random_id(market_id: str) -> str:
    """Generate a random ID for a new job, series or device."""
    return encode_id(market_id, secrets.token_bytes(TOKEN_BYTES))


def build_command(runtime: MarketRuntime, call: Call[Any]) -> Command:
    """Build the command for a request, including its caller and idempotency key."""
    caller = call.caller
    item_id = random_id(runtime.market_id) if isinstance(call.request, _CREATING_REQUESTS) else ""
    return Command(
        call.request,
        item_id=item_id,
        request_key=build_request_key(call),
        role=caller.role,
        caller_id=caller.person_id,
        live=runtime.positions,
    )


async def write[M: Message](response_class: type[M], runtime: MarketRuntime, call: Call[Any]) -> M:
    """Submit a request as a command, and return the response once the resulting events are durable.

    Args:
        response_class: The response type. Only ID fields and the message types in LOOKUPS are populated.
        runtime: The market to submit the command to.
        call: The request and its caller.

    Raises:
        DispatchError: The market rejected the request or is unavailable.
    """
    await check_named_people(runtime, call.request)
    command = build_command(runtime, call)

    def build_response(market: Market) -> tuple[M, str]:
        """Return the response and the ID of the record that the command created or changed."""
        response = response_class()
        affected_id = market.find_subject(command.request_key) or ""

        for name, lookup in _list_response_fields(response.DESCRIPTOR):
            if lookup is None:  # an ID field
                setattr(response, name, affected_id)
                continue

            record_id = getattr(call.request, lookup.id_field, "") or affected_id
            record = lookup.find(runtime, record_id)
            if record is not None:
                getattr(response, name).CopyFrom(record)

        return response, affected_id

    response, affected_id = await runtime.submit(command, build_response)

    # Jobs that ended long ago have been evicted from memory, so fall back to the projections.
    if hasattr(response, "job") and not response.HasField("job"):
        job_id = getattr(call.request, "job_id", "") or affected_id
        response.job.CopyFrom(await runtime.fetch_job(job_id))
    return response


@cache
def _list_response_fields(response: Descriptor) -> list[tuple[str, Lookup | None]]:
    """Return (name, lookup) for each response field that can be populated. The lookup is None for ID fields."""
    fields = filter(_can_fill, response.fields)
    return [(field.name, LOOKUPS[field.message_type.name] if field.message_type else None) for field in fields]

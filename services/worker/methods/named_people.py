"""Reject a staff request about somebody whom the market has never seen, because their ID is probably misspelt."""

from google.protobuf.message import Message

from dispatcher.core.errors import NotFound
from dispatcher.log.privacy.erasure import is_known
from dispatcher.log.sql import query
from dispatcher.market import queries
from gig.v1 import pb
from services.worker.host.market_runtime import MarketRuntime

_ID_FIELDS: dict[type[Message], tuple[str, ...]] = {
    pb.SignOutRequest: ("person_id",),
    pb.SetBlockRequest: ("client_id", "courier_id"),
    pb.SetClientTariffRequest: ("client_id",),
    pb.SetClientLimitsRequest: ("client_id",),
}
# The search for an ID reads only this many of the latest events.
MAX_SEARCHED_EVENTS = 1_000_000


async def check_named_people(runtime: MarketRuntime, request: Message) -> None:
    """Raise NotFound if a sign-out, block, tariff or limit refers to an unknown person."""
    if isinstance(request, pb.SetBlockRequest) and queries.is_blocked(
        runtime.market, request.client_id, request.courier_id
    ):
        return  # a block survives erasure, so an operator must still be able to lift it

    for name in _ID_FIELDS.get(type(request), ()):
        person_id = getattr(request, name)
        if await is_known(await runtime.wait_for_projections(), runtime.market_id, person_id):
            continue
        if not (isinstance(request, pb.SignOutRequest) and await _has_called(runtime, person_id)):
            text = f"{name}: this market has never seen {person_id!r}: check the spelling, or give them a profile first"
            raise NotFound("person", person_id, text)


async def _has_called(runtime: MarketRuntime, person_id: str) -> bool:
    """Return whether someone who is in no table, such as an operator from an identity provider, has used the API."""
    if runtime.sign_outs.get_recent_callers(person_id):
        return True

    encoded_id = pb.Profile(person_id=person_id).SerializeToString()[1:]  # the length and the text, without a tag
    start = runtime.durable_sequence - MAX_SEARCHED_EVENTS
    return bool(await runtime.database.pool.fetchval(query("is_in_events"), runtime.market_id, encoded_id, start))

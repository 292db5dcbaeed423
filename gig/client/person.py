"""The calls that clients of every role can make."""

from __future__ import annotations

import copy
from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing
from dataclasses import replace
from datetime import datetime
from types import TracebackType
from typing import Any, ClassVar, Self
from zoneinfo import ZoneInfo

from google.protobuf.message import Message

from gig.client.connection import Connection, get_method
from gig.client.errors import CallError
from gig.client.messages import (
    AnyDecision,
    AnyJob,
    AnyPosition,
    get_decision_id,
    get_job_id,
    new_request_id,
    to_position,
    to_timestamp,
)
from gig.client.server import Server, Token
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as job_service_pb
from gig.v1 import options_pb2 as options_pb
from gig.v1 import oversight_service_pb2 as oversight_pb
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

# The server reads this as the id of the caller.
ME = "(me)"
# Seconds that a call waits for an erasure, which searches the market's whole log.
ERASURE_LIMIT_S = 900.0


def _get_method_option(request: Message, extension: Any) -> Any:
    """Return an option of the method that a request belongs to."""
    return get_method(request).GetOptions().Extensions[extension]


class AsyncClient:
    """The calls of one person.

    Args:
        server: The server's address as host:port, or a ``Server`` with more settings.
        person_id: Your id, or the subject of the token. Empty for the person whom the token names.
        token: A token, or a function that returns one. The function runs before the first call, and after the server
            has refused a token.
    """

    # The role by which ``call`` finds the request field for the caller's id, unless the ``Server`` names a role.
    _role: ClassVar[str]

    def __init__(self, server: str | Server, person_id: str, token: Token) -> None:
        self._server = Server(server) if isinstance(server, str) else server
        self._person_id = person_id or ME
        self._connection = Connection(self._server, token)

    async def call(self, request: Message) -> Any:
        """Call the method that a request belongs to, and return its response.

        Args:
            request: A request of the contract. If it lacks them, the call gets a new ``request_id``, and your id where
                you must name yourself.

        Raises:
            CallError: The call failed.
            TypeError: The message is not a request, or its method uses a stream.

        Example::

            status = operator.call(GetClientLimitsRequest(client_id="bakery")).status
        """
        method = self._connection.build_callable(request)
        return await self._connection.call(method, self._fill_defaults(request))

    async def stream(self, request: Message) -> AsyncGenerator[Any, None]:
        """Call a method that responds with a stream, and yield each message.

        Args:
            request: As for ``call``.

        Raises:
            CallError: The call failed.
            TypeError: The message is not a request, or its method has a single response or a stream of requests.
        """
        method = self._connection.build_callable(request, streams=True)
        request = self._fill_defaults(request)

        if _get_method_option(request, options_pb.serving).begins_with_state:
            async with aclosing(self._connection.watch(method, request, lambda response: response)) as responses:
                async for response in responses:
                    yield response
        else:
            for response in await self._connection.download(method, request):
                yield response

    def _fill_defaults(self, request: Message) -> Message:
        """Return a copy of a request, with a request id and the caller's id where it needs and lacks them."""
        access = _get_method_option(request, options_pb.access)
        role = self._server.role or self._role

        defaults = {"request_id": new_request_id()}
        # The roles in ``access.own`` may call the method only about themselves.
        if f"ROLE_{role.upper()}" in map(options_pb.Role.Name, access.own):
            id_field = access.own_field or f"{role}_id"
            defaults[id_field] = self._person_id

        request = copy.deepcopy(request)
        for name, value in defaults.items():
            if getattr(request, name, None) == "":
                setattr(request, name, value)
        return request

    async def policy(self) -> oversight_pb.GetPolicyResponse:
        """Return the policy in force, and the announced one."""
        return await self._connection.call(self._connection.oversight.GetPolicy, oversight_pb.GetPolicyRequest())

    async def time_zone(self) -> ZoneInfo:
        """Return the market's time zone. Show times to people in it."""
        response = await self.policy()
        return ZoneInfo(response.policy.time_zone or "UTC")

    async def zones(self) -> str:
        """Return the market's zones as GeoJSON."""
        request = oversight_pb.GetZonesRequest()
        response = await self._connection.call(self._connection.oversight.GetZones, request)
        return response.geojson

    async def search_addresses(
        self, text: str, near: AnyPosition | None = None, limit: int = 5
    ) -> list[job_service_pb.Address]:
        """Find addresses and places while somebody types.

        Args:
            text: The text so far, in 1 to 200 characters.
            near: Prefer results near this position. None for the centre of the service area.
            limit: The maximum number of results, up to 10.

        Returns:
            The results, the best first. Use the ``place`` of a result in an order.

        Raises:
            WrongState: The server has no address search.
        """
        request = job_service_pb.SearchAddressesRequest(
            text=text, near=None if near is None else to_position(near), limit=limit
        )

        response = await self._connection.call(self._connection.jobs.SearchAddresses, request)
        return list(response.addresses)

    async def reverse_geocode(self, at: AnyPosition) -> job_service_pb.Address | None:
        """Return the house, place or street at a position, or None if none is near.

        Args:
            at: The position, as latitude and longitude in degrees.

        Raises:
            WrongState: The server has no address search.
        """
        request = job_service_pb.ReverseGeocodeRequest(position=to_position(at))
        response = await self._connection.call(self._connection.jobs.ReverseGeocode, request)
        return response.address if response.HasField("address") else None

    async def explain(self, decision: AnyDecision) -> transparency_pb.Decision:
        """Return a decision with its inputs, its alternatives, its rule, and a sentence that explains it.

        Args:
            decision: The decision, or its id.

        Raises:
            NotFound: The decision does not exist.
            NotAllowed: The decision is about somebody else, and your role may not read it.
        """
        request = transparency_pb.ExplainDecisionRequest(decision_id=get_decision_id(decision))
        response = await self._connection.call(self._connection.transparency.ExplainDecision, request)
        return response.decision

    async def close(self) -> None:
        """Disconnect."""
        await self._connection.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            await self.close()
        except CallError:
            if error is None:
                raise


class AsyncPerson(AsyncClient):
    """The calls of people about whom the market decides: those who order jobs, and couriers."""

    # The side that the person takes in ratings.
    _side: ClassVar[job_pb.Actor.ValueType]

    async def rate(
        self, job: AnyJob, stars: int, tags: Collection[str] = (), comment: str = "", *, request_id: str = ""
    ) -> rating_pb.Rating:
        """Rate the other side of a job, and return the rating.

        Args:
            job: The job, or its id.
            stars: From 1 to 5.
            tags: Up to 10 tags, written in lower-case letters, digits and underscores.
            comment: At most 1,000 characters.
            request_id: An idempotency key. Empty for a new one.

        Raises:
            NotFound: The job does not exist.
            WrongState: The job is not yours or is not completed, you have already rated it, or the policy's
                rating window has closed.
        """
        request = rating_pb.RateJobRequest(
            request_id=request_id or new_request_id(),
            job_id=get_job_id(job),
            rater=self._side,
            rater_id=self._person_id,
            stars=stars,
            tags=tags,
            comment=comment,
        )

        response = await self._connection.call(self._connection.ratings.RateJob, request)
        return response.rating

    async def score(self) -> rating_pb.Score:
        """Return your score, with its calculation."""
        request = rating_pb.GetScoreRequest(person_id=self._person_id)
        response = await self._connection.call(self._connection.ratings.GetScore, request)
        return response.score

    def ratings(self) -> AsyncGenerator[rating_pb.Rating, None]:
        """Yield the ratings that you have received."""
        request = rating_pb.ListRatingsRequest(person_id=self._person_id)
        return self._connection.paginate(self._connection.ratings.ListRatings, request, lambda page: page.ratings)

    async def standing(self) -> rating_pb.GetStandingResponse:
        """Return the standing of your account, the data behind it, and how to contest it."""
        request = rating_pb.GetStandingRequest(person_id=self._person_id)
        return await self._connection.call(self._connection.ratings.GetStanding, request)

    def decisions(self) -> AsyncGenerator[transparency_pb.Decision, None]:
        """Yield the decisions about you, newest first."""
        request = transparency_pb.ListDecisionsRequest(person_id=self._person_id)
        return self._connection.paginate(
            self._connection.transparency.ListDecisions, request, lambda page: page.decisions
        )

    async def contest(
        self, decision: AnyDecision, statement: str, *, request_id: str = ""
    ) -> transparency_pb.ContestDecisionResponse:
        """Object to a decision. A human responds in writing, before the time that the response names.

        Args:
            decision: The decision, or its id.
            statement: Why you object, in 1 to 4,000 characters.
            request_id: An idempotency key. Empty for a new one.

        Raises:
            NotFound: The decision does not exist.
            NotAllowed: The decision is about somebody else.
            WrongState: The decision is final or already contested, the time to contest it is over, or 100 of your
                contests wait for a reply.
        """
        request = transparency_pb.ContestDecisionRequest(
            request_id=request_id or new_request_id(),
            person_id=self._person_id,
            decision_id=get_decision_id(decision),
            statement=statement,
        )
        return await self._connection.call(self._connection.transparency.ContestDecision, request)

    async def account(self, since: datetime | None = None, until: datetime | None = None) -> pay_pb.GetAccountResponse:
        """Return what you owe or are owed now, and your transfers in a period.

        Args:
            since: The start of the period. None to begin with the first transfer.
            until: The end of the period, exclusive. None for now.

        Raises:
            InvalidRequest: A time has no time zone, or ``until`` is not after ``since``.
        """
        request = pay_pb.GetAccountRequest(
            person_id=self._person_id, start_time=to_timestamp(since, "since"), end_time=to_timestamp(until, "until")
        )
        return await self._connection.call(self._connection.pay.GetAccount, request)

    async def export_my_data(self) -> bytes:
        """Return all data about you, as a ZIP file of JSON Lines with their schema.

        Raises:
            NotFound: The market has no data about you.
        """
        request = transparency_pb.ExportMyDataRequest(person_id=self._person_id)
        parts = await self._connection.download(self._connection.transparency.ExportMyData, request)
        return b"".join(part.chunk for part in parts)

    async def erase_my_data(self, *, request_id: str = "") -> transparency_pb.EraseMyDataResponse:
        """Remove your identity from the market. This cannot be undone.

        While you owe money or are owed money, the erasure waits, and the response has the field ``postponed``.
        In an old market an erasure takes minutes, so this call waits for up to 15 min.

        Args:
            request_id: An idempotency key. Empty for a new one.

        Raises:
            NotFound: The market has no data about you.
            WrongState: You are online, or have an open job, series, reservation or review.
        """
        request = transparency_pb.EraseMyDataRequest(
            request_id=request_id or new_request_id(), person_id=self._person_id
        )
        retries = self._connection.retries
        patient = replace(retries, limit_s=max(retries.limit_s, ERASURE_LIMIT_S))
        return await self._connection.call(self._connection.transparency.EraseMyData, request, patient)

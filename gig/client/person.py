"""Base classes with the methods shared by the rider, courier and operator clients."""

import copy
from collections.abc import AsyncGenerator, Collection, Mapping
from contextlib import aclosing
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
from gig.v1 import pb

# A placeholder that the server replaces with the caller's ID.
ME = "(me)"


def _get_method_option(request: Message, extension: Any) -> Any:
    """Return a protobuf option from the request's RPC method."""
    return get_method(request).GetOptions().Extensions[extension]


class AsyncClient:
    """Base class for asynchronous clients, each of which acts on behalf of one person.

    Args:
        server: The server address as host:port, or a ``Server`` for more connection options.
        person_id: Your ID or the token's subject. If empty, the ID is taken from the token.
        token: A bearer token, or a function that returns one. The function is called before the first request, and
            again if the server rejects the token.
    """

    # The default role, which ``call`` uses to find the request field for the caller's ID. ``Server.role`` overrides it.
    _role: ClassVar[str]

    def __init__(self, server: str | Server, person_id: str, token: Token) -> None:
        self._server = Server(server) if isinstance(server, str) else server
        self._person_id = person_id or ME
        self._connection = Connection(self._server, token)

    async def call(self, request: Message) -> Any:
        """Call any unary RPC and return its response. The method is inferred from the request type.

        Args:
            request: An API request message. If left empty, ``request_id`` is generated automatically, and your own ID
                is filled in where required.

        Raises:
            CallError: The call failed.
            TypeError: The message is not a request, or it belongs to a streaming RPC.

        Example::

            status = operator.call(GetClientLimitsRequest(client_id="bakery")).status
        """
        method = self._connection.build_callable(request)
        return await self._connection.call(method, self._fill_defaults(request))

    async def stream(self, request: Message) -> AsyncGenerator[Any]:
        """Call a server-streaming RPC and yield each response.

        Args:
            request: An API request message, with the same defaults as in ``call``.

        Raises:
            CallError: The call failed.
            TypeError: The message is not a request, or it belongs to a unary or client-streaming RPC.
        """
        method = self._connection.build_callable(request, streams=True)
        request = self._fill_defaults(request)

        if _get_method_option(request, pb.serving).begins_with_state:
            async with aclosing(self._connection.watch(method, request, lambda response: response)) as responses:
                async for response in responses:
                    yield response
        else:
            for response in await self._connection.download(method, request):
                yield response

    def _fill_defaults(self, request: Message) -> Message:
        """Return a copy of the request, filling in the request ID and caller ID if they are required but missing."""
        access = _get_method_option(request, pb.access)
        role = self._server.role or self._role

        defaults = {"request_id": new_request_id()}
        # Roles listed in ``access.own`` may call the method only for their own data.
        if f"ROLE_{role.upper()}" in map(pb.Role.Name, access.own):
            id_field = access.own_field or f"{role}_id"
            defaults[id_field] = self._person_id

        request = copy.deepcopy(request)
        for name, value in defaults.items():
            if getattr(request, name, None) == "":
                setattr(request, name, value)
        return request

    async def policy(self) -> pb.GetPolicyResponse:
        """Return the current policy and any upcoming policy that has been announced."""
        return await self._connection.call(self._connection.oversight.GetPolicy, pb.GetPolicyRequest())

    async def time_zone(self) -> ZoneInfo:
        """Return the market's time zone, which you should use when displaying times."""
        response = await self.policy()
        return ZoneInfo(response.policy.time_zone or "UTC")

    async def zones(self) -> str:
        """Return the market's zones as GeoJSON."""
        request = pb.GetZonesRequest()
        response = await self._connection.call(self._connection.oversight.GetZones, request)
        return response.geojson

    async def search_addresses(self, text: str, near: AnyPosition | None = None, limit: int = 5) -> list[pb.Address]:
        """Suggest addresses and places as the user types.

        Args:
            text: The text entered so far (1 to 200 characters).
            near: Prefer results near this position. Defaults to the centre of the service area.
            limit: The maximum number of results, up to 10.

        Returns:
            The results, best match first. You can use a result's ``place`` in an order.

        Raises:
            WrongState: Address search is not configured on the server.
        """
        request = pb.SearchAddressesRequest(text=text, near=None if near is None else to_position(near), limit=limit)

        response = await self._connection.call(self._connection.jobs.SearchAddresses, request)
        return list(response.addresses)

    async def reverse_geocode(self, at: AnyPosition) -> pb.Address | None:
        """Return the house, place or street at a position, or None if there is nothing nearby.

        Args:
            at: The position, as latitude and longitude in degrees.

        Raises:
            WrongState: Address search is not configured on the server.
        """
        request = pb.ReverseGeocodeRequest(position=to_position(at))
        response = await self._connection.call(self._connection.jobs.ReverseGeocode, request)
        return response.address if response.HasField("address") else None

    async def explain(self, decision: AnyDecision) -> pb.Decision:
        """Return a decision with its inputs, the alternatives, the rule applied and a one-sentence explanation.

        Args:
            decision: The decision or its ID.

        Raises:
            NotFound: The decision does not exist.
            NotAllowed: The decision concerns someone else, and your role does not have access to it.
        """
        request = pb.ExplainDecisionRequest(decision_id=get_decision_id(decision))
        response = await self._connection.call(self._connection.transparency.ExplainDecision, request)
        return response.decision

    async def close(self) -> None:
        """Close the connection."""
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


class AsyncJobEditor(AsyncClient):
    """The methods that a job's client shares with operators."""

    async def job(self, job: AnyJob) -> pb.Job:
        """Fetch the current state of a job.

        Args:
            job: The job or its ID.

        Raises:
            NotFound: The job does not exist.
            NotAllowed: You are a client, and the job belongs to another one.
        """
        request = pb.GetJobRequest(job_id=get_job_id(job))
        response = await self._connection.call(self._connection.jobs.GetJob, request)
        return response.job

    async def tracking_link(self, job: AnyJob) -> str:
        """Return a link that lets the recipient track a job without signing in.

        Args:
            job: The job or its ID.

        Returns:
            The link. It expires one day after the job ends, or when the recipient's phone number is replaced.

        Raises:
            NotFound: The job does not exist.
            NotAllowed: You are a client, and the job belongs to another one.
        """
        request = pb.GetTrackingLinkRequest(job_id=get_job_id(job))
        response = await self._connection.call(self._connection.jobs.GetTrackingLink, request)
        return response.link

    async def update_metadata(
        self, job: AnyJob, metadata: Mapping[str, str], *, replace: bool = False, request_id: str = ""
    ) -> pb.Job:
        """Update a job's metadata, even after the job has ended, and return the job.

        Args:
            job: The job or its ID.
            metadata: The keys to set. An empty value removes its key.
            replace: Remove the keys that you omit. By default, they keep their values.
            request_id: An idempotency key. Generated automatically if omitted.

        Raises:
            InvalidRequest: The metadata would exceed its limits.
            NotFound: The job does not exist.
            WrongState: The job belongs to another client, or its client has been erased.
        """
        request = pb.UpdateJobMetadataRequest(
            request_id=request_id or new_request_id(),
            person_id=self._person_id,
            job_id=get_job_id(job),
            metadata=metadata,
            replace=replace,
        )

        response = await self._connection.call(self._connection.jobs.UpdateJobMetadata, request)
        return response.job


class AsyncPerson(AsyncClient):
    """Methods shared by the rider and courier clients, covering ratings, decisions, balances and personal data."""

    # Whether the person gives ratings as a client or as a courier.
    _side: ClassVar[pb.Actor.ValueType]

    async def rate(
        self, job: AnyJob, stars: int, tags: Collection[str] = (), comment: str = "", *, request_id: str = ""
    ) -> pb.Rating:
        """Rate the other party to a job and return the rating.

        Args:
            job: The job or its ID.
            stars: From 1 to 5.
            tags: Up to 10 tags, written in lower-case letters, digits and underscores.
            comment: At most 1,000 characters.
            request_id: An idempotency key. Generated automatically if omitted.

        Raises:
            NotFound: The job does not exist.
            WrongState: The job is not yours or is not completed, you have already rated it, or the policy's rating
                window has closed.
        """
        request = pb.RateJobRequest(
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

    async def score(self) -> pb.Score:
        """Return your score and how it was calculated."""
        request = pb.GetScoreRequest(person_id=self._person_id)
        response = await self._connection.call(self._connection.ratings.GetScore, request)
        return response.score

    def ratings(self) -> AsyncGenerator[pb.Rating]:
        """Yield the ratings that you have received."""
        request = pb.ListRatingsRequest(person_id=self._person_id)
        return self._connection.paginate(self._connection.ratings.ListRatings, request, lambda page: page.ratings)

    async def standing(self) -> pb.GetStandingResponse:
        """Return your account standing, the data behind it, and how to contest it."""
        request = pb.GetStandingRequest(person_id=self._person_id)
        return await self._connection.call(self._connection.ratings.GetStanding, request)

    def decisions(self) -> AsyncGenerator[pb.Decision]:
        """Yield the decisions about you, newest first."""
        request = pb.ListDecisionsRequest(person_id=self._person_id)
        return self._connection.paginate(
            self._connection.transparency.ListDecisions, request, lambda page: page.decisions
        )

    async def contest(
        self, decision: AnyDecision, statement: str, *, request_id: str = ""
    ) -> pb.ContestDecisionResponse:
        """Contest a decision. A person will reply in writing by the deadline given in the response.

        Args:
            decision: The decision or its ID.
            statement: Your reasons for contesting the decision (1 to 4,000 characters).
            request_id: An idempotency key. Generated automatically if omitted.

        Raises:
            NotFound: The decision does not exist.
            NotAllowed: The decision concerns someone else.
            WrongState: The decision is final or already contested, the deadline for contesting it has passed, or you
                already have 100 contests awaiting a reply.
        """
        request = pb.ContestDecisionRequest(
            request_id=request_id or new_request_id(),
            person_id=self._person_id,
            decision_id=get_decision_id(decision),
            statement=statement,
        )
        return await self._connection.call(self._connection.transparency.ContestDecision, request)

    async def account(self, since: datetime | None = None, until: datetime | None = None) -> pb.GetAccountResponse:
        """Return your current balances and your transfers for a period.

        Args:
            since: The start of the period. Defaults to your earliest transfer.
            until: The end of the period (exclusive). Defaults to now.

        Raises:
            InvalidRequest: A datetime has no time zone, or ``until`` is not after ``since``.
        """
        request = pb.GetAccountRequest(
            person_id=self._person_id, start_time=to_timestamp(since, "since"), end_time=to_timestamp(until, "until")
        )
        return await self._connection.call(self._connection.pay.GetAccount, request)

    async def export_my_data(self) -> bytes:
        """Export all your personal data as a ZIP archive containing JSON Lines files and their schema.

        Raises:
            NotFound: The market has no data about you.
        """
        request = pb.ExportMyDataRequest(person_id=self._person_id)
        parts = await self._connection.download(self._connection.transparency.ExportMyData, request)
        return b"".join(part.chunk for part in parts)

    async def erase_my_data(self, *, request_id: str = "") -> pb.EraseMyDataResponse:
        """Erase your identity from the market. This cannot be undone.

        If you owe or are owed money, the erasure is deferred and ``postponed`` is set in the response. Erasure can take
        several minutes in a market with a long history, so this call waits for up to 15 minutes.

        Args:
            request_id: An idempotency key. Generated automatically if omitted.

        Raises:
            NotFound: The market has no data about you.
            WrongState: You are online, or have an open job, series, reservation or review.
        """
        request = pb.EraseMyDataRequest(request_id=request_id or new_request_id(), person_id=self._person_id)
        return await self._connection.call(self._connection.transparency.EraseMyData, request)

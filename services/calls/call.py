"""An authenticated and validated RPC, as the edge passes it to the worker."""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import KW_ONLY, dataclass, field, replace
from time import monotonic
from typing import Protocol

from google.protobuf.message import Message

from dispatcher.core.errors import NotAllowed
from dispatcher.core.redaction import iter_person_ids
from dispatcher.core.roles import Role
from dispatcher.languages import ENGLISH
from services.calls.access import About
from services.calls.caller import PERSON_ID, Caller
from services.calls.methods import get_access_rule

# Returned instead of a person's ID if a response contains data about everyone in the market.
EVERYBODY = ""
# The maximum time that a request waits for its market, in wall-clock seconds.
MAX_WAIT_S = 20.0


class ConcurrencySlot(Protocol):
    """One of the edge's limited slots for in-flight requests."""

    def lend(self) -> AbstractAsyncContextManager[None]:
        """Let other requests use the slot for the duration of the block."""


@dataclass(slots=True)
class Call[M: Message]:
    """An RPC that the edge has authenticated, rate-limited, validated and authorised.

    It also tracks whose data is read. The worker calls ``report`` for people whose data appears in a response without
    their ID. Before sending the response, it logs an access for each person that ``take_accesses`` returns.

    Attributes:
        method: "Service/Method", or one of the edge's internal methods.
        caller: The caller, with the role chosen for this request.
        request: The decoded and validated request.
        seconds_left: Wall-clock seconds until the caller's deadline, or None if there is no deadline.
        market: The market that the caller specified, or empty.
        traceparent: The caller's W3C Trace Context header, or empty.
        slot: The request's concurrency slot at the edge; None for streams.
        language: The caller's preferred language code.
        has_addresses: Whether the request contains addresses that the worker must geocode. Set only by the edge.
        digest: The request's hash before the worker modified it. Set only by the worker.
        arrived_s: When the request arrived in this process, in monotonic seconds.
        max_wait_s: How long to wait for the market, in wall-clock seconds. The edge reduces this for short deadlines.
    """

    method: str
    caller: Caller
    request: M
    _: KW_ONLY
    seconds_left: float | None = None
    market: str = ""
    traceparent: str = ""
    slot: ConcurrencySlot | None = None
    language: str = ENGLISH.code
    has_addresses: bool = False
    digest: int | None = None
    arrived_s: float = field(default_factory=monotonic, compare=False)
    max_wait_s: float = MAX_WAIT_S
    _reported_ids: list[str] = field(default_factory=list)
    _responded: bool = False
    # People for whom no access needs to be logged: the caller, and anyone already logged for an earlier response.
    _recorded: set[str] = field(init=False)

    def __post_init__(self) -> None:
        self._recorded = {self.caller.person_id}

    @property
    def begin_by_s(self) -> float:
        """Return the monotonic time after which a unary RPC must not start."""
        return self.arrived_s + self.max_wait_s

    def authorize(self, person_id: str) -> None:
        """Check that the caller may read a record's data, given its owner, and report the access.

        Raises NotAllowed if the record belongs to someone else and the caller's role is limited to its own data.
        """
        if person_id != self.caller.person_id and self.caller.role not in get_access_rule(self.method).all:
            raise NotAllowed("NOT_YOURS", "this resource belongs to another user", method=self.method)
        self.report(person_id)

    def authorize_party(self, parties: Mapping[Role, str]) -> None:
        """Authorise access like ``authorize``, for a record that involves one person in each of several roles.

        A caller with several roles switches to the first role in ``parties`` that they have in this record. For a
        privileged caller, the access is reported against the first party.
        """
        caller = self.caller
        rule = get_access_rule(self.method)
        if caller.role not in rule.all:
            for role, person_id in parties.items():
                if person_id == caller.person_id and role in caller.roles and role in rule.looked_up:
                    self.caller = replace(caller, role=role)
                    break

        first_party = next(iter(parties.values()))
        self.authorize(parties.get(self.caller.role, first_party))

    def report(self, *person_ids: str) -> None:
        """Report that the next response contains data about these people, even though it omits their IDs."""
        self._reported_ids += person_ids

    def take_accesses(self, response: Message | None = None) -> list[str]:
        """Return the people whose data is in the next response, if the access must be recorded in the log.

        This covers IDs in the request or response, plus any passed to ``report``. Each person is returned only once
        per RPC. ``[EVERYBODY]`` means everyone in the market. It is also returned if a method should have looked up a
        person but its first response identifies nobody, so that the access is still recorded.
        """
        person_ids = self._reported_ids
        is_first = not self._responded
        self._reported_ids = []
        self._responded = True

        rule = get_access_rule(self.method)
        role = self.caller.role
        if not rule.audits(role) or (rule.about is About.EVERYBODY and not is_first):
            return []

        if is_first and role in rule.all:
            person_ids += [getattr(self.request, name) for name in sorted(rule.subjects)]
        if response is not None:
            person_ids += iter_person_ids(response)

        lookup_is_missing = rule.about is About.LOOKED_UP and not person_ids
        if is_first and (rule.about is About.EVERYBODY or lookup_is_missing):
            return [EVERYBODY]

        # Keep only valid IDs, because redaction replaces some with placeholders such as "another courier (1)".
        people = [
            person_id
            for person_id in dict.fromkeys(person_ids)
            if person_id not in self._recorded and PERSON_ID.fullmatch(person_id)
        ]
        self._recorded.update(people)
        return people

"""Role-based access rules for RPCs and web pages, which define whose data each role can read or change."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property

from dispatcher.core.roles import Role

# Roles of people who work for the operator of the market. The log records whenever they access data about others.
PRIVILEGED = frozenset({Role.REVIEWER, Role.OPERATOR, Role.RESEARCHER})


class About(Enum):
    """Whose data a privileged role receives from a method, in addition to the people whose ids are in the response."""

    NOBODY = "nobody but the caller"
    NAMED = "the person whom the request names"
    LOOKED_UP = "the person whom the method looks up"
    LISTED = "only those whom the response names"
    EVERYBODY = "everyone in the market"


@dataclass(frozen=True)
class Rule:
    """The access rule of a method.

    Attributes:
        data: The name of the method.
        own: Roles that may call it about themselves, with the field of the request that must contain the caller's id.
        looked_up: Roles that may call it about themselves; the method looks up whom the record belongs to.
        all: Roles that may call it about anybody.
        about: The people whose data a privileged role receives.
    """

    data: str
    own: Mapping[Role, str] = field(default_factory=dict)
    looked_up: frozenset[Role] = frozenset()
    all: frozenset[Role] = frozenset()
    about: About | None = None

    def __post_init__(self) -> None:
        if self.roles & PRIVILEGED and self.about is None:
            raise ValueError(f"the rule for {self.data!r} needs `about`: whose data a privileged role receives")

    @cached_property
    def roles(self) -> frozenset[Role]:
        return frozenset(self.own) | self.looked_up | self.all

    @property
    def subjects(self) -> frozenset[str]:
        """Return the fields that can name the person whom the request is about."""
        return frozenset(self.own.values())

    @cached_property
    def default_fields(self) -> Mapping[Role, str]:
        """Return the entries of ``own`` whose field defaults to the caller if it is required."""
        return {role: name for role, name in self.own.items() if role in (Role.CLIENT, Role.COURIER)}

    def audits(self, role: Role) -> bool:
        """Return whether the log must record calls of this role, because they can read data about others."""
        if role not in PRIVILEGED or role not in self.roles or self.about is About.NOBODY:
            return False
        return role in self.all or self.about is not About.NAMED


_EVERYBODY = tuple(Role)
# The roles that may read the pages of the HTTP port, by path without the first slash. No page has data about others.
PAGES: Mapping[str, Collection[Role]] = {
    "metrics": (Role.OPERATOR, Role.RESEARCHER),
    "sd": (Role.OPERATOR, Role.RESEARCHER),
    "healthz": _EVERYBODY,
    "readyz": _EVERYBODY,
    "openapi.json": _EVERYBODY,
    "live/markets": _EVERYBODY,
    "live/catalogue": (*PRIVILEGED, Role.REPRESENTATIVE),
    "live/curves": (Role.OPERATOR,),
    "live/map": _EVERYBODY,
    "live/tiles/{version}/{zoom}/{x}/{y}": _EVERYBODY,
    "track/job": _EVERYBODY,
    "osmand/{key}": _EVERYBODY,
    "session": _EVERYBODY,
    "session/start": _EVERYBODY,
    "session/callback": _EVERYBODY,
    "session/renew": _EVERYBODY,
    "session/token": _EVERYBODY,
    "session/preview": _EVERYBODY,
    "session/codes": _EVERYBODY,
}

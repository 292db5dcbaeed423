"""Access rules, which say which role may read or change data about whom, and the rules of the pages."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property

from services.calls.caller import OPERATOR, RESEARCHER, REVIEWER, ROLES

# Roles of people who work for the operator of the market. The log records whenever they access data about others.
PRIVILEGED = frozenset({REVIEWER, OPERATOR, RESEARCHER})


class About(Enum):
    """The people whose data a response to a privileged role contains, besides those whom the response names."""

    NOBODY = "nobody but the caller"
    NAMED = "the person whom the request names"
    LOOKED_UP = "the person whom the method looks up"
    LISTED = "only those whom the response names"
    EVERYBODY = "everyone in the market"


@dataclass(frozen=True)
class Rule:
    """The access rule of a method or page.

    ``data``: the name of the method, or what the page shows.
    ``own``: roles that may call it about themselves, with the field of the request that must contain the caller's id.
    ``looked_up``: roles that may call it about themselves; the method looks up whom the record belongs to.
    ``all``: roles that may call it about anybody.
    ``about``: the people whose data a privileged role receives.
    ``counts_only``: roles that receive no data about people.
    """

    data: str
    own: Mapping[str, str] = field(default_factory=dict)
    looked_up: frozenset[str] = frozenset()
    all: frozenset[str] = frozenset()
    about: About | None = None
    counts_only: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        if self.roles & PRIVILEGED and self.about is None:
            raise ValueError(f"the rule for {self.data!r} needs `about`: whose data a privileged role receives")

    @cached_property
    def roles(self) -> frozenset[str]:
        return frozenset(self.own) | self.looked_up | self.all

    @property
    def subjects(self) -> frozenset[str]:
        """Return the fields that can name the person whom the request is about."""
        return frozenset(self.own.values())

    def audits(self, role: str) -> bool:
        """Return whether the log must record calls of this role, because they can read data about others."""
        if role not in PRIVILEGED or role not in self.roles or role in self.counts_only or self.about is About.NOBODY:
            return False
        return role in self.all or self.about is not About.NAMED


def anybody(data: str, *roles: str, about: About, counts_only: tuple[str, ...] = ()) -> Rule:
    """Return the rule that these roles may ask about anybody."""
    return Rule(data, all=frozenset(roles), about=about, counts_only=frozenset(counts_only))


# Pages of the HTTP port besides the methods, by path without the first slash.
PAGES: Mapping[str, Rule] = {
    "metrics": anybody("counts and sums of the market", OPERATOR, RESEARCHER, about=About.NOBODY),
    "sd": anybody("the addresses of the processes", OPERATOR, RESEARCHER, about=About.NOBODY),
    "healthz": anybody("whether the service runs", *ROLES, about=About.NOBODY),
    "readyz": anybody("whether the market takes calls", *ROLES, about=About.NOBODY),
    "openapi.json": anybody("the description of the methods", *ROLES, about=About.NOBODY),
    "live/feed": anybody(
        "counts of cells; for operators where everybody is, for operators and reviewers decisions with their people",
        *(OPERATOR, REVIEWER, RESEARCHER),
        about=About.EVERYBODY,
        counts_only=(RESEARCHER,),
    ),
    "live/markets": anybody("the names of the markets", *ROLES, about=About.NOBODY),
    "live/catalogue": anybody("texts of the measures", OPERATOR, REVIEWER, RESEARCHER, about=About.NOBODY),
    "live/zones": anybody("the zones", OPERATOR, REVIEWER, RESEARCHER, about=About.NOBODY),
    "live/past": anybody("where everybody was, and decisions with their people", OPERATOR, about=About.EVERYBODY),
    "live/map": anybody("how to draw the streets of the map", *ROLES, about=About.NOBODY),
    "live/tiles/{version}/{zoom}/{x}/{y}": anybody("the streets of the map", *ROLES, about=About.NOBODY),
    "track/job": anybody("the one job whose secret the caller has", *ROLES, about=About.NOBODY),
    "live/decisions/{decision_id}": anybody(
        "how an offer was chosen, without its people", OPERATOR, REVIEWER, RESEARCHER, about=About.NOBODY
    ),
    "me/feed": anybody("that something about the caller has changed", *ROLES, about=About.NOBODY),
    "session": anybody("the caller's own role and id", *ROLES, about=About.NOBODY),
    "session/start": anybody("a redirect to the identity provider", *ROLES, about=About.NOBODY),
    "session/callback": anybody("the caller's own tokens", *ROLES, about=About.NOBODY),
    "session/renew": anybody("the caller's own tokens", *ROLES, about=About.NOBODY),
    "session/token": anybody("a new token for an invited device", *ROLES, about=About.NOBODY),
    "session/codes": anybody("a code that signs in as the caller", *ROLES, about=About.NOBODY),
}

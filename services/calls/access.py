"""Role-based access rules for RPCs and web pages, which define whose data each role can read or change."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property

from dispatcher.core.roles import Role

# The roles of the market operator's staff. Whenever they access other people's data, it is recorded in the log.
PRIVILEGED = frozenset({Role.REVIEWER, Role.OPERATOR, Role.RESEARCHER})


class About(Enum):
    """Whose data a method exposes to a privileged role, in addition to the people whose IDs are in the response."""

    NOBODY = "nobody but the caller"
    NAMED = "the person whom the request names"
    LOOKED_UP = "the person whom the method looks up"
    LISTED = "only those whom the response names"
    EVERYBODY = "everyone in the market"


@dataclass(frozen=True)
class Rule:
    """A method's access rule.

    Attributes:
        data: The method's name.
        own: Roles limited to their own data, each mapped to the request field that must contain the caller's ID.
        looked_up: Roles limited to their own data, where the method itself looks up the record's owner.
        all: Roles that may access anyone's data.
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
        """Return the request fields that can identify the person the request is about."""
        return frozenset(self.own.values())

    @cached_property
    def default_fields(self) -> Mapping[Role, str]:
        """Return the entries of ``own`` whose field, if required, defaults to the caller's ID."""
        return {role: name for role, name in self.own.items() if role in (Role.CLIENT, Role.COURIER)}

    def audits(self, role: Role) -> bool:
        """Return whether this role's requests must be recorded in the log because they can read other people's data."""
        if role not in PRIVILEGED or role not in self.roles or self.about is About.NOBODY:
            return False
        return role in self.all or self.about is not About.NAMED


EVERYBODY = tuple(Role)
# The roles that may access each HTTP path (without its leading slash). None of these pages exposes other people's data.
PAGES: Mapping[str, Collection[Role]] = {
    "metrics": (Role.OPERATOR, Role.RESEARCHER),
    "sd": (Role.OPERATOR, Role.RESEARCHER),
    "healthz": EVERYBODY,
    "readyz": EVERYBODY,
    "openapi.json": EVERYBODY,
    "live/markets": EVERYBODY,
    "track/job": EVERYBODY,
    "osmand/{key}": EVERYBODY,
    "session": EVERYBODY,
    "session/token": EVERYBODY,
    "session/preview": EVERYBODY,
    "session/codes": EVERYBODY,
}

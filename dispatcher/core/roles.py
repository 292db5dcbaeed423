"""The roles that a person can have in a market."""

from enum import StrEnum


class Role(StrEnum):
    """A person's role. Tokens, messages and the log store it as a plain string, so compare roles with ``==``."""

    CLIENT = "client"
    COURIER = "courier"
    VENDOR = "vendor"
    REVIEWER = "reviewer"
    OPERATOR = "operator"
    RESEARCHER = "researcher"
    REPRESENTATIVE = "representative"


# The roles that call from an app. All others are staff.
APP_ROLES = frozenset({Role.CLIENT, Role.COURIER, Role.VENDOR})

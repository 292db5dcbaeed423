"""Choose the retention periods that a policy file inherits.

A shorter period destroys data, and a longer one breaks what people were told, so a running market's periods change only
if a file states them.
"""

from dispatcher.policy.durations import parse_seconds
from dispatcher.policy.overrides import Tables

RETENTION_FIELDS = ("coarsen_after", "coarse_decimals", "expire_after")


def inherit_retention(inherited: Tables, running: Tables) -> Tables:
    """Return the inherited tables with the retention of the ``running`` policy, which is empty for a new market."""
    if not running:
        return inherited

    privacy = {name: value for name, value in inherited.get("privacy", {}).items() if name not in RETENTION_FIELDS}
    privacy |= {name: value for name, value in running.get("privacy", {}).items() if name in RETENTION_FIELDS}
    others = {name: table for name, table in inherited.items() if name != "privacy"}
    return others | {"privacy": privacy} if privacy else others


def limit_inherited_coarsening(tables: Tables, changes: Tables) -> Tables:
    """Return the tables with an inherited ``coarsen_after`` cut to the ``expire_after`` that ``changes`` state."""
    stated = changes.get("privacy") or {}
    if stated.keys() & {"coarsen_after", "coarsenAfter"} or not stated.keys() & {"expire_after", "expireAfter"}:
        return tables

    privacy = tables["privacy"]
    coarsen_s, expire_s = (parse_seconds(privacy.get(name)) for name in ("coarsen_after", "expire_after"))
    if coarsen_s is not None and expire_s is not None and coarsen_s > expire_s:
        return tables | {"privacy": privacy | {"coarsen_after": privacy["expire_after"]}}
    return tables

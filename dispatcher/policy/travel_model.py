"""Choose the travel model that a policy file inherits when it extends a preset."""

from dispatcher.policy.overrides import Tables, apply_overrides

# The circuity for a file that lists its own speeds.
OWN_SPEEDS_CIRCUITY = 1.2


def inherit_travel_model(preset: Tables, running: Tables, changes: Tables) -> Tables:
    """Return a preset's tables with the travel model that a file's ``changes`` apply to.

    The model determines fares and pay, so a running market keeps its own, except for what the file states. A file with
    its own speeds inherits neither the market's model nor a preset's fitted one, because both suit other speeds.

    Args:
        preset: The preset that the file extends.
        running: The market's policy, or no tables for a new market.
        changes: The file's tables, which have not been validated yet.
    """
    line = _find_table(preset, "travel", "straight_line")
    stated = _find_table(changes, "travel", "straight_line") or _find_table(changes, "travel", "straightLine")
    if not line:
        return preset

    if stated.keys() & {"speeds_mps", "speedsMps"}:
        line = {"circuity": OWN_SPEEDS_CIRCUITY} if "distance_exponent" in line else line
        return preset | {"travel": preset["travel"] | {"straight_line": line}}

    names = ("straight_line", "utc_hours") if stated else ("straight_line", "roads", "planar", "utc_hours")
    kept = {name: value for name, value in _find_table(running, "travel").items() if name in names}
    removed_paths = ["travel.straight_line"] if "straight_line" in kept else []
    return apply_overrides(preset, {"remove": removed_paths, "travel": kept}, "the market's policy")


def _find_table(tables: Tables, *path: str) -> Tables:
    """Return the table at a path, or an empty one if the value is missing or is not a table."""
    for name in path:
        value = tables.get(name)
        tables = value if isinstance(value, dict) else {}
    return tables

"""Override policy fields by dotted path."""

import itertools
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from google.protobuf import json_format

from dispatcher.core.errors import PolicyError
from dispatcher.policy import apply_changes
from dispatcher.policy.durations import to_api_duration
from gig.v1 import pb
from load_tests.traces.errors import TraceError

NUMBER = re.compile(r"(?P<number>-?\d+(?:\.\d+)?)(?P<unit>s?)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    """A policy field and the values to try, given as either a list or a range from ``low`` to ``high``.

    Attributes:
        path: A dotted path of field names and list indices, such as matching.batch_window or pays.0.per_km.
        whole: Whether the range is restricted to integers.
        unit: "s" for durations, otherwise empty.
    """

    path: str
    values: tuple[Any, ...] = ()
    low: float | None = None
    high: float | None = None
    whole: bool = False
    unit: str = ""

    def to_policy_value(self, number: float) -> Any:
        """Convert a number drawn from the range to the notation used in policy files."""
        value = round(number) if self.whole else round(number, 4)
        return f"{value:.15g}s" if self.unit else value


def parse_parameter(text: str) -> Parameter:
    """Parse ``path=2s,10s,30s`` or ``path=2s..60s``. Raises TraceError."""
    path, equals, right = text.partition("=")
    if not equals or not path or not right:
        raise TraceError(f"--vary {text!r}: expected matching.batch_window=2s,10s,30s or matching.batch_window=2s..60s")

    low_text, dots, high_text = right.partition("..")
    if not dots:
        return Parameter(path=path, values=tuple(_parse_value(part) for part in right.split(",")))

    low = NUMBER.fullmatch(to_api_duration(low_text))
    high = NUMBER.fullmatch(to_api_duration(high_text))
    if low is None or high is None or low["unit"] != high["unit"] or float(low["number"]) >= float(high["number"]):
        raise TraceError(
            f"--vary {text!r}: expected a range from a smaller to a larger number, such as 30s..5min or 100..250"
        )

    whole = "." not in low["number"] + high["number"] and not low["unit"]
    return Parameter(path=path, low=float(low["number"]), high=float(high["number"]), whole=whole, unit=low["unit"])


def _parse_value(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:  # Not JSON, or an integer that exceeds Python's digit limit.
        return text


def build_grid(parameters: Sequence[Parameter]) -> list[dict[str, Any]]:
    """Return every combination of values as a dict keyed by path. Raises TraceError if a parameter is a range."""
    for parameter in parameters:
        if not parameter.values:
            raise TraceError(f"--vary {parameter.path}: a range needs --trials; without it, list the values")

    combinations = itertools.product(*(parameter.values for parameter in parameters))
    paths = [parameter.path for parameter in parameters]
    return [dict(zip(paths, values, strict=True)) for values in combinations]


def with_values(policy: pb.Policy, values: Mapping[str, Any]) -> pb.Policy:
    """Copy a policy, overriding values by dotted path. None removes a field. Raises PolicyError if invalid."""
    current = json_format.MessageToDict(policy, preserving_proto_field_name=True)
    changes: dict[str, Any] = {"remove": [path for path, value in values.items() if value is None]}
    for path, value in values.items():
        if value is not None:
            _add_change(changes, current, path, value)

    return apply_changes(policy, changes, f"policy {policy.name!r} with {format_label(values)}")


def _add_change(changes: dict[str, Any], current: Any, path: str, value: Any) -> None:
    """Add an override to ``changes``. Lists are replaced whole, so changing one row means copying all current rows."""
    *parents, last = path.split(".")
    node: Any = changes
    for name in parents:
        current = current.get(name) if isinstance(current, dict) else None
        if isinstance(node, list):
            node = node[_parse_index(node, name, path)]
        else:
            node = node.setdefault(name, current if isinstance(current, list) else {})
        if not isinstance(node, dict | list):
            raise PolicyError(f"{path}: {name} is a single value and has no subfields")

    key = _parse_index(node, last, path) if isinstance(node, list) else last
    node[key] = value


def _parse_index(rows: list[Any], name: str, path: str) -> int:
    if not name.isdigit() or int(name) >= len(rows):
        raise PolicyError(
            f"{path}: {name!r} is not an index of this list; it has {len(rows)} entries, and the first one is 0"
        )
    return int(name)


def format_label(values: Mapping[str, Any]) -> str:
    """Return a label such as ``batch_window=10s,cap_percent=150``."""
    return ",".join(f"{path.rpartition('.')[2]}={value}" for path, value in values.items())

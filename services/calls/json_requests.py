"""Parse JSON requests, for the HTTP API and for `gig call`."""

import json
import math
from itertools import islice
from typing import Any, NoReturn

from google.protobuf.json_format import ParseDict, ParseError
from google.protobuf.message import Message

from dispatcher.core.messages import get_descriptor, require_unique_keys
from dispatcher.core.validation import Violation
from dispatcher.core.validation.json_values import Dialect, find_json_violations, uses_camel_case

# Integers with up to this many digits are parsed exactly. Longer ones are out of range for every field.
MAX_INTEGER_DIGITS = 1000
# Parsing stops after this many violations, because suggesting a name for each unknown field is slow.
MAX_VIOLATIONS = 100


class NotJson(ValueError):
    """The input is not a valid JSON object. The message gives the location of the error."""


def parse(text: str, into: Message, is_from_app: bool = False) -> list[Violation]:
    """Parse JSON into a request, and return any violations. If there are any, the request is left unchanged.

    Every request may have a request ID. Methods that do not declare one are safe to repeat without it. Only apps
    may send null for an omitted field: in a staff request, it could widen a selection.

    Raises:
        NotJson: The text is not a JSON object.
    """
    descriptor = get_descriptor(into)
    content = _load(text)
    dialect = Dialect(is_camel_case=uses_camel_case(content), allows_null=is_from_app)
    if "request_id" not in descriptor.fields_by_name:
        content = {name: value for name, value in content.items() if name not in ("requestId", "request_id")}

    violations = list(islice(find_json_violations(content, descriptor, dialect), MAX_VIOLATIONS))
    if violations:
        return violations

    try:
        ParseDict(content, into)
    except ParseError as error:
        raise NotJson(str(error)) from error
    return []


def _load(text: str) -> dict[str, Any]:
    try:
        content = json.loads(
            text, object_pairs_hook=require_unique_keys, parse_constant=_refuse_constant, parse_int=_parse_integer
        )
    except RecursionError:
        raise NotJson("objects and lists are nested too deeply") from None
    except ValueError as error:
        raise NotJson(str(error)) from error

    if not isinstance(content, dict):
        raise NotJson("it must be a JSON object")
    return content


def _parse_integer(digits: str) -> int | float:
    """Parse an integer, or return infinity if it has too many digits, because Python rejects very long integers."""
    if len(digits) > MAX_INTEGER_DIGITS:
        return -math.inf if digits[0] == "-" else math.inf
    return int(digits)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")

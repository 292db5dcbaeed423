"""List a policy's parameters with their values and descriptions, and diff two policies."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core import money
from dispatcher.core.formatting import format_long_duration, format_moment, format_percent
from dispatcher.core.messages import get_enum_prefix, load_comments
from dispatcher.core.price_lists import SURCHARGE_FIELDS, read_prices
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.policy.overrides import is_amount
from gig.v1 import pb

# Descriptive fields that do not affect the market's behaviour.
LABELS = ("name", "market_name", "office_phone", "description", "sources")
_CONTRACT_UNITS = re.compile(", in (hundredths of a percent|millionths|thousandths of a minor unit|minor units)")


@dataclass(frozen=True, slots=True)
class Parameter:
    """A policy parameter, prepared for display.

    Attributes:
        path: The dotted path within the policy.
        value: The value in human-readable form.
        meaning: The field's comment in the protobuf schema.
    """

    path: str
    value: str
    meaning: str


def list_parameters(policy: pb.Policy, *, with_labels: bool = False) -> list[Parameter]:
    """Return the parameters that are set, in schema order. ``with_labels`` adds descriptive fields such as the name."""
    return [
        parameter
        for parameter in _walk_parameters(read_prices(policy), "", policy)
        if with_labels or parameter.path.partition(".")[0].partition("[")[0] not in LABELS
    ]


def diff_policies(before: pb.Policy, after: pb.Policy, *, with_labels: bool = False) -> list[tuple[str, str, str, str]]:
    """Return (path, old value, new value, meaning) for each parameter that differs. Unset values are empty strings."""
    old = {parameter.path: parameter for parameter in list_parameters(before, with_labels=with_labels)}
    new = {parameter.path: parameter for parameter in list_parameters(after, with_labels=with_labels)}

    rows = []
    for path, parameter in (old | new).items():
        old_value = old[path].value if path in old else ""
        new_value = new[path].value if path in new else ""
        if old_value != new_value and path != "version":
            rows.append((path, old_value, new_value, parameter.meaning))
    return rows


def summarize_meaning(meaning: str) -> str:
    """Return the first sentence of a parameter's description, without units, since formatted values include them."""
    return _CONTRACT_UNITS.sub("", meaning.partition(". ")[0]).removesuffix(".") + "."


def extract(*_arguments: object, **_options: object) -> Iterator[tuple[int, None, str, list[str]]]:
    """Yield each parameter's summary for translation. This is a Babel extractor, used by ``make messages``."""
    fields = [field for field in pb.Policy.DESCRIPTOR.fields if field.name not in LABELS]
    return ((0, None, summarize_meaning(meaning), []) for field in fields for meaning in _list_meanings(field, ""))


def _list_meanings(field: FieldDescriptor, inherited: str) -> list[str]:
    meaning = load_comments().get(field.full_name, inherited)
    message = field.message_type
    if message is None or message in (Duration.DESCRIPTOR, Timestamp.DESCRIPTOR):
        return [meaning]
    return [
        text
        for subfield in message.fields
        if subfield.name not in SURCHARGE_FIELDS and not subfield.GetOptions().deprecated
        for text in _list_meanings(subfield, meaning)
    ]


def _walk_parameters(message: Message, prefix: str, policy: pb.Policy, inherited: str = "") -> Iterator[Parameter]:
    currency = policy.currency_code
    for field, value in message.ListFields():
        path = f"{prefix}{field.name}"
        meaning = load_comments().get(field.full_name, inherited)
        values = list(value) if field.is_repeated else [value]
        if field.message_type is None and field.is_repeated:
            yield Parameter(path, ", ".join(_format_scalar(field, element, currency) for element in values), meaning)
            continue

        for index, element in enumerate(values):
            element_path = f"{path}[{index}]" if field.is_repeated else path
            if isinstance(element, Duration):
                yield Parameter(element_path, format_long_duration(duration_us(element)), meaning)
            elif isinstance(element, Timestamp):
                yield Parameter(
                    element_path, format_moment(timestamp_us(element), get_policy_time_zone(policy)), meaning
                )
            elif isinstance(element, Message):
                yield from _walk_parameters(element, f"{element_path}.", policy, meaning)
            else:
                yield Parameter(element_path, _format_scalar(field, element, currency), meaning)


def _format_scalar(field: Any, value: Any, currency: str) -> str:
    """Format a value for display: amounts with their currency, shares as percentages and enums as plain words."""
    if field.enum_type is not None:
        name = str(field.enum_type.values_by_number[value].name)
        return name.removeprefix(get_enum_prefix(field.enum_type)).replace("_", " ").lower()

    if is_amount(field):
        if field.name.endswith("_thousandths"):
            return money.format_rate(value, currency)
        return money.format_money(value, currency)

    if field.name.endswith("basis_points"):
        return format_percent(value)
    if field.name.endswith("_millionths"):
        return format_percent(value / 100)
    if field.name.endswith("_percent"):
        return f"{value} %"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:g}" if isinstance(value, float) else str(value)

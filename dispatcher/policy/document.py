"""Publish a policy as a document: every parameter with its value, meaning and source."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core import money
from dispatcher.core.formatting import long_duration_text, moment_text, percent_text
from dispatcher.core.messages import comments, prefix_of
from dispatcher.core.times import micros, span
from dispatcher.policy.defaults import time_zone_of
from dispatcher.policy.overrides import is_amount
from gig.v1 import policy_pb2 as policy_pb


@dataclass(frozen=True, slots=True)
class Parameter:
    """A parameter: its ``path`` within the policy, its ``value`` for people, and its ``meaning`` from the contract."""

    path: str
    value: str
    meaning: str


def parameters(policy: policy_pb.Policy) -> list[Parameter]:
    """Return the parameters that are set, in the order of the contract, without name, description and sources."""
    return [
        found
        for found in _parameters_in(policy, "", policy)
        if found.path.partition(".")[0].partition("[")[0] not in ("name", "description", "sources")
    ]


def difference(before: policy_pb.Policy, after: policy_pb.Policy) -> list[tuple[str, str, str, str]]:
    """Return the parameters that differ: path, old value, new value, meaning. Values that are not set are empty."""
    old = {found.path: found for found in parameters(before)}
    new = {found.path: found for found in parameters(after)}
    return [
        (path, old_value, new_value, (new.get(path) or old[path]).meaning)
        for path in dict.fromkeys([*old, *new])
        if (old_value := old[path].value if path in old else "")
        != (new_value := new[path].value if path in new else "")
        and path != "version"
    ]


def markdown(policy: policy_pb.Policy) -> str:
    """Return the whole policy as Markdown, for everybody whom it concerns."""
    lines = [f"# Policy {policy.name!r}, version {policy.version}", "", policy.description or "(no description)", ""]
    lines += _main_rules(policy)
    for section, rows in _sections(policy).items():
        lines += [f"## {section}", ""]
        if meaning := comments().get(f"gig.v1.{_message_of(policy, section)}"):
            lines += [meaning, ""]
        if section == "matching":
            lines += _weights_table(policy)
        lines += ["| parameter | value | meaning |", "|---|---|---|"]
        lines += [f"| `{row.path}` | {row.value} | {_escaped(row.meaning)} |" for row in rows]
        lines.append("")
    if policy.sources:
        lines += ["## Sources", "", "| parameter | source | verified |", "|---|---|---|"]
        lines += [
            f"| `{row.parameter}` | {_escaped(row.source)} | {'yes' if row.verified else 'not yet'} |"
            for row in policy.sources
        ]
        lines.append("")
    return "\n".join(lines)


def _main_rules(policy: policy_pb.Policy) -> list[str]:
    """Return the main rules for couriers, in sentences."""
    declines = "can affect your standing" if policy.standing.declines_may_count else "has no consequences"
    notice = _duration(policy.notice_period) if span(policy.notice_period) else "none"
    return [
        "For couriers:",
        "",
        f"- You have {_duration(policy.offers.time_to_answer)} to answer an offer. Declining an offer {declines}.",
        *([f"- {_wave_sentences(policy.offers)}"] if policy.offers.wave_size > 1 else []),
        f"- {_reoffer_sentence(policy.offers)}",
        f"- {_queue_sentences(policy.queues)}",
        "- Rules can watch an account or ask a human. Only a named human can restrict or end it, and gives the reason.",
        f"- You can contest a decision for {_duration(policy.standing.contest_within)}. A human answers within"
        f" {_duration(policy.reviews.answer_within)}.",
        f"- Notice before a change of this policy: {notice}.",
        "",
    ]


def _wave_sentences(offers: policy_pb.OfferPolicy) -> str:
    """Return the sentences on offers of one job to several couriers."""
    return (
        f"Up to {offers.wave_size} couriers get an offer of the same job at the same time. The first to accept gets the"
        " job. For the others this has no consequences."
    )


def _reoffer_sentence(offers: policy_pb.OfferPolicy) -> str:
    """Return the sentence on when a declined job is offered again to the same courier."""
    first = _duration(offers.reoffer_after)
    text = f"A job that you decline, do not answer or give up is offered to you again after {first}"
    if not offers.HasField("backoff"):
        return f"{text}. Until then you get offers of other jobs."
    backoff = offers.backoff
    most = max(backoff.most, offers.reoffer_after, key=span)
    return (
        f"{text} at the earliest. Each time the wait becomes {backoff.growth:g} times as long, at least"
        f" {_duration(backoff.least)} and at most {_duration(most)}. Until then you get offers of other jobs."
    )


def _queue_sentences(queues: policy_pb.QueuePolicy) -> str:
    """Return the sentences on the queues of zones."""
    text = "In a queue zone, the first courier in line who can take a job gets the offer. The others keep their place."
    declines = (
        f"After declining {queues.declines} offers of the zone's jobs, you move to the end"
        if queues.declines
        else "You keep your place when you decline an offer"
    )
    silence = (
        f" After {queues.no_shows} offers in a row without an answer, you move to the end." if queues.no_shows else ""
    )
    return f"{text} {declines}.{silence}"


def _weights_table(policy: policy_pb.Policy) -> list[str]:
    """Return the table of the weights with which couriers are compared."""
    weights = policy.matching.weights
    named = [
        (field.name, getattr(weights, field.name), field)
        for field in weights.DESCRIPTOR.fields
        if field.name not in ("unmatched", "income_gap")
    ]
    total = sum(weight for _, weight, _ in named) or 1.0
    rows = [
        f"| `{name}` | {weight:g} | {weight / total:.0%} | {_escaped(comments().get(field.full_name, ''))} |"
        for name, weight, field in sorted(named, key=lambda row: -row[1])
    ]
    return [
        "Couriers are compared by cost, in seconds of travel to the pickup. Each term counts with its weight:",
        "",
        "| term | weight | share of all weights | meaning |",
        "|---|---|---|---|",
        *rows,
        "",
    ]


def _sections(policy: policy_pb.Policy) -> dict[str, list[Parameter]]:
    """Return the parameters by section of the policy."""
    found: dict[str, list[Parameter]] = {}
    for row in parameters(policy):
        section = row.path.partition(".")[0].partition("[")[0]
        found.setdefault(section if "." in row.path or "[" in row.path else "general", []).append(row)
    return found


def _message_of(policy: policy_pb.Policy, section: str) -> str:
    field = policy.DESCRIPTOR.fields_by_name.get(section)
    return field.message_type.name if field is not None and field.message_type is not None else ""


def _parameters_in(message: Message, prefix: str, policy: policy_pb.Policy, inherited: str = "") -> Iterator[Parameter]:
    currency = policy.currency_code
    for field, value in message.ListFields():
        path = f"{prefix}{field.name}"
        meaning = comments().get(field.full_name, inherited)
        values = list(value) if field.is_repeated else [value]
        if field.message_type is None and field.is_repeated:
            yield Parameter(path, ", ".join(_scalar_text(field, one, currency) for one in values), meaning)
            continue
        for place, one in enumerate(values):
            here = f"{path}[{place}]" if field.is_repeated else path
            if isinstance(one, Duration):
                yield Parameter(here, _duration(one), meaning)
            elif isinstance(one, Timestamp):
                yield Parameter(here, moment_text(micros(one), time_zone_of(policy)), meaning)
            elif isinstance(one, Message):
                yield from _parameters_in(one, f"{here}.", policy, meaning)
            else:
                yield Parameter(here, _scalar_text(field, one, currency), meaning)


def _scalar_text(field: Any, value: Any, currency: str) -> str:
    """Format a value for people: amounts with their currency, shares in percent, choices in plain words."""
    if field.enum_type is not None:
        name = str(field.enum_type.values_by_number[value].name)
        return name.removeprefix(prefix_of(field.enum_type)).replace("_", " ").lower()
    if is_amount(field):
        return money.rate(value, currency) if field.name.endswith("_thousandths") else money.text(value, currency)
    if field.name.endswith("_basis_points"):
        return percent_text(value)
    if field.name.endswith("_percent"):
        return f"{value} %"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:g}" if isinstance(value, float) else str(value)


def _duration(duration: Duration) -> str:
    return long_duration_text(span(duration))


def _escaped(text: str) -> str:
    return text.replace("|", "\\|")

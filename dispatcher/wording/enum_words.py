"""Give ``make messages`` the values of enums that sentences name."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.formatting import choice_text
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb


def line_name(kind: int) -> str:
    """Return the English name of a kind of price line, as one word."""
    return choice_text(types_pb.PriceLineKind, kind).replace(" ", "-")


def level_name(level: int) -> str:
    """Return the English name of a level of standing."""
    name = choice_text(policy_pb.StandingLevel, level)
    return f"{name} standing" if level == policy_pb.STANDING_LEVEL_GOOD else name


def extract(*_arguments: object, **_options: object) -> Iterator[tuple[int, None, str, list[str]]]:
    """Yield the words, as an extractor of Babel does."""
    words = [line_name(kind) for kind in types_pb.PriceLineKind.values() if kind]
    words += [level_name(level) for level in policy_pb.StandingLevel.values() if level]
    for enum in (job_pb.Fault, job_pb.ExpenseKind, types_pb.JobKind):
        words += [choice_text(enum, number) for number in enum.values() if number]
    return ((0, None, word, []) for word in words)

"""Recorded user actions other than requests and shifts: quotes, ratings, contests and reviews.

Actions refer to a job or person (``about``) rather than an event, because a replay produces different events. Free text
is excluded from traces because it is personal data.
"""

from collections.abc import Sequence
from typing import Annotated, Literal

import pyarrow as pa
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError

from load_tests.traces.columns import MAX_PERSONS
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import ACTIONS, build_table_from_rows

Name = Annotated[str, Field(min_length=1)]
Coordinate = Annotated[float, Field(ge=-1e9, le=1e9)]
Role = Literal["client", "courier"]


class RecordedAction(BaseModel):
    """The base class for recorded actions.

    Attributes:
        time: Microseconds since the epoch.
        about: The job or the person that the action refers to.
        person_id: The person who acted.
    """

    model_config = ConfigDict(frozen=True)

    time: Annotated[int, Field(ge=0, le=7 * 10**15)]
    about: Name
    person_id: str


class Quote(RecordedAction):
    """A client's request for a quote. The quote was accepted if the trace contains a request with the ID ``about``."""

    action: Literal["quote"] = "quote"
    kind: Literal["ride", "delivery"]
    pickup_latitude: Coordinate
    pickup_longitude: Coordinate
    dropoff_latitude: Coordinate
    dropoff_longitude: Coordinate
    persons: Annotated[int, Field(ge=0, le=MAX_PERSONS)]


class Rating(RecordedAction):
    """A job rating from either the client or the courier."""

    action: Literal["rating"] = "rating"
    role: Role
    stars: Annotated[int, Field(ge=1, le=5)]
    tags: list[str]


class Contest(RecordedAction):
    """An appeal against a decision about a job or an account. ``kind`` is the short name of a DecisionKind."""

    action: Literal["contest"] = "contest"
    role: Role
    kind: str


class ReviewRequest(RecordedAction):
    """An operator's request to review an account."""

    action: Literal["review_request"] = "review_request"


class Opinion(RecordedAction):
    """A reviewer's opinion, given ``spent_us`` after they claimed the review.

    Attributes:
        role: The role of the person under review.
        kind: The short name of a DecisionKind.
        review_kind: The short name of a ReviewKind.
        opinions_needed: The number of opinions that the review required when it was opened.
    """

    action: Literal["opinion"] = "opinion"
    role: Role
    kind: str
    review_id: Name
    review_kind: str
    opinions_needed: Annotated[int, Field(ge=1, le=3)]
    outcome: Literal["upheld", "overturned"]
    level: Literal["unspecified", "good", "watch", "under_review", "restricted", "ended"]
    compensation_minor: Annotated[int, Field(ge=0)]
    spent_us: Annotated[int, Field(ge=0, le=10**15)]
    reason_length: Annotated[int, Field(ge=0, le=100_000)]


Action = Quote | Rating | Contest | ReviewRequest | Opinion
_ACTION: TypeAdapter[Action] = TypeAdapter(Annotated[Action, Field(discriminator="action")])


def build_actions_table(actions: Sequence[Action]) -> pa.Table:
    """Build a table with one row per action."""
    rows = [[getattr(action, name, None) for name in ACTIONS.names] for action in actions]
    return build_table_from_rows(ACTIONS, rows)


def parse_actions(table: pa.Table) -> list[Action]:
    """Parse a table of actions. Raise TraceError identifying the first invalid row and column."""
    table_us = table.set_column(ACTIONS.get_field_index("time"), "time", table["time"].cast(pa.int64()))

    actions = []
    for number, row in enumerate(table_us.to_pylist(), 1):
        try:
            actions.append(_ACTION.validate_python(row))
        except ValidationError as error:
            first_error = error.errors()[0]
            column = first_error["loc"][1] if first_error["loc"] else "action"
            raise TraceError(f"actions, row {number}: {column}: {first_error['msg']}") from error

    return actions

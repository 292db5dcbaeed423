"""Convert an event of commit b5c4de13, the oldest version whose logs are read, to the present form.

A conversion never changes a sequence, a time or an amount of money, and leaves an event of the present form as it is.
"""

from __future__ import annotations

from dispatcher.policy.defaults import fill_in
from dispatcher.policy.removed import drop_removed
from gig.v1 import events_pb2 as events_pb

OLDEST_COMMIT = "b5c4de13"


def convert(event: events_pb.Event) -> events_pb.Event:
    """Convert an event in place, and return it."""
    kind = event.WhichOneof("body")
    if kind in ("policy_set", "policy_announced"):
        drop_removed(getattr(event, kind).policy)
    if kind == "policy_set":
        fill_in(event.policy_set.policy)  # the market relies on the defaults, and early policies left some out
    if kind is not None:
        getattr(event, kind).DiscardUnknownFields()  # the fields that the contract has lost
    return event


def is_too_old(event: events_pb.Event) -> bool:
    """Return whether an event has a form that only OLDEST_COMMIT can convert: a job without a number."""
    return event.HasField("job_placed") and not event.job_placed.job.number

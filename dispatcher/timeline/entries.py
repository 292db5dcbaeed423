"""Turn events into the entries of a timeline."""

from __future__ import annotations

from dispatcher.occurred import event_occurred_us
from dispatcher.timeline.people import NamedPeople
from dispatcher.timeline.sentences import sentence_of
from dispatcher.timeline.subjects import jobs_in_history
from dispatcher.times import timestamp
from gig.v1 import events_pb2 as events_pb
from gig.v1 import operations_lists_pb2 as pb


def entry_of(event: events_pb.Event) -> pb.TimelineEntry:
    """Return the entry of an event."""
    kind, people = str(event.WhichOneof("body")), NamedPeople()
    sentence = sentence_of(event, kind, people)
    return pb.TimelineEntry(
        time=timestamp(event_occurred_us(event, kind)),
        sequence=event.sequence,
        event=kind,
        sentence=sentence[:1].upper() + sentence[1:],
        job_ids=jobs_in_history(event, kind),
        subject_ids=people.ids,
    )

"""Encode and decode change feed messages, each with a subject, headers and a JSON or protobuf body.

Published messages are immutable, so they never include person IDs or user-written text. As a result, erasing a person's
data requires no changes to the stream.
"""

import json
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Literal

from google.protobuf import json_format
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.js.api import AckPolicy, ConsumerConfig, DeliverPolicy
from nats.js.errors import NotFoundError

from dispatcher.core.events import EVENT_KINDS, Subject, get_event_job_ids, get_event_subject_id
from dispatcher.core.ids import SEPARATOR
from dispatcher.languages.reasons import copy_with_sentences
from dispatcher.log.feed_events import as_json
from gig.v1 import pb
from services.feed import streams
from services.feed.streams import ConsumerLost, FeedError, event_subject, follow_messages, parse_subject_market

# --- Messages

Format = Literal["json", "protobuf"]
CONTENT_TYPES: dict[Format, str] = {"json": "application/json", "protobuf": "application/protobuf"}

# Headers. NATS deduplicates messages by ID.
MESSAGE_ID = "Nats-Msg-Id"
CONTENT_TYPE = "Content-Type"
# The jobs that an event concerns, so that consumers can process events for different jobs in parallel.
JOBS = "Gig-Jobs"
# Indicates that the event's content was omitted from the body because it exceeds the NATS payload limit.
WITHOUT_CONTENT = "Gig-Without-Content"
# The number of bytes reserved for headers.
HEADER_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Message:
    """An outgoing NATS message."""

    subject: str
    body: bytes
    headers: dict[str, str] = field(default_factory=dict)


def build_feed_message(market_id: str, event: pb.Event, form: Format, max_bytes: int, branch: int = 0) -> Message:
    """Build the message for a redacted event, omitting its content if the message would exceed ``max_bytes``."""
    kind = event.WhichOneof("body") or ""
    headers = {MESSAGE_ID: message_id(market_id, event.sequence, branch), CONTENT_TYPE: CONTENT_TYPES[form]}
    if jobs := _find_job_ids(event):
        headers[JOBS] = SEPARATOR.join(jobs)

    body = _encode(market_id, event, form)
    if len(body) + HEADER_BYTES + len(headers.get(JOBS, "")) > max_bytes:
        headers.pop(JOBS, None)
        headers[WITHOUT_CONTENT] = "true"
        getattr(event, kind).Clear()
        getattr(event, kind).SetInParent()
        body = _encode(market_id, event, form)

    return Message(event_subject(market_id, kind), body, headers)


def message_id(market_id: str, sequence: int, branch: int = 0) -> str:
    """Return an event's message ID. ``branch`` is the number of times the log has lost published events."""
    return f"{market_id}:{branch}:{sequence}" if branch else f"{market_id}:{sequence}"


def parse_branch(headers: Mapping[str, str]) -> int:
    """Return the branch number from a message's ID header."""
    _, *branch, _ = headers[MESSAGE_ID].split(":")
    return int(branch[0]) if branch else 0


def parse_sequence(headers: Mapping[str, str] | None) -> int:
    """Return the event sequence number from a message's ID header."""
    return int((headers or {})[MESSAGE_ID].rpartition(":")[2])


def body_to_json(subject: str, headers: Mapping[str, str], body: bytes) -> bytes:
    """Return a message body as JSON, converting it from protobuf if necessary."""
    if headers[CONTENT_TYPE] == CONTENT_TYPES["json"]:
        return body
    return _encode(parse_subject_market(subject), pb.Event.FromString(body), "json")


def parse_event(headers: Mapping[str, str], body: bytes) -> pb.Event:
    """Decode the event in a message."""
    if headers[CONTENT_TYPE] == CONTENT_TYPES["protobuf"]:
        return pb.Event.FromString(body)

    data = json.loads(body)
    event = pb.Event(sequence=data["sequence"])
    event.time.FromJsonString(data["timestamp"])

    content = getattr(event, data["type"])
    content.SetInParent()
    json_format.ParseDict(data["data"], content, ignore_unknown_fields=True)
    return event


def _encode(market_id: str, event: pb.Event, form: Format) -> bytes:
    if form == "protobuf":
        return copy_with_sentences(event).SerializeToString()
    return as_json(market_id, event)


def _find_job_ids(event: pb.Event) -> list[str]:
    """Return the distinct IDs of the jobs that an event concerns."""
    if jobs := get_event_job_ids(event):
        return [*dict.fromkeys(jobs)]
    if EVENT_KINDS[event.WhichOneof("body") or ""].subject is Subject.JOB:
        return [get_event_subject_id(event)]
    return []


# --- Reading


async def read_events(client: Client, filters: Sequence[str], since: timedelta | int | None) -> AsyncGenerator[Msg]:
    """Yield messages whose subject matches any of the filters, waiting indefinitely for new ones.

    Args:
        client: An open NATS connection.
        filters: The subjects to match, which may contain wildcards.
        since: Where to start: a duration before now, or an event's sequence number within its market. If None, start
            with the next event.

    Raises:
        FeedError: The stream does not exist.
    """
    config = ConsumerConfig(filter_subjects=[*filters], ack_policy=AckPolicy.NONE, deliver_policy=DeliverPolicy.NEW)
    if isinstance(since, timedelta):
        config.deliver_policy = DeliverPolicy.BY_START_TIME
        config.opt_start_time = datetime.now(UTC) - since
    elif since is not None:
        config.deliver_policy = DeliverPolicy.ALL
    first_sequence = since if isinstance(since, int) else 0

    while True:
        try:
            reader = await client.jetstream().pull_subscribe("", stream=streams.EVENTS, config=config)
            delivered = (await reader.consumer_info()).delivered
        except NotFoundError:
            raise FeedError(f"the stream {streams.EVENTS} does not exist: start `gig feed run`") from None

        stream_sequence = delivered.stream_seq if delivered else 0
        with suppress(ConsumerLost):  # the caller stalled for too long, as in `gig feed tail | less`
            async for messages in follow_messages(reader, temporary=True):
                for message in messages:
                    stream_sequence = message.metadata.sequence.stream
                    if parse_sequence(message.headers) >= first_sequence:
                        yield message

        config = ConsumerConfig(
            filter_subjects=[*filters],
            ack_policy=AckPolicy.NONE,
            deliver_policy=DeliverPolicy.BY_START_SEQUENCE,
            opt_start_seq=stream_sequence + 1,
        )

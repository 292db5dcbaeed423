"""Events that an endpoint has not accepted, in a stream of their own.

A held event waits for its next attempt, or for an earlier event about its subject. Its body stays in the stream of
events, so that held events cannot crowd out dead letters. A dead letter has had its last attempt. It keeps its body
until a command delivers it.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass

from nats.js import JetStreamContext
from nats.js.api import RawStreamMsg
from nats.js.errors import APIError, NotFoundError

from services.feed import streams
from services.feed.messages import MESSAGE_ID, json_of

REASON, EVENT_ID, SUBJECTS, NUMBER = "Gig-Reason", "Gig-Event-Id", "Gig-Subjects", "Gig-Number"


@dataclass(slots=True, eq=False)
class Undelivered:
    """An event that a subscription has not got yet.

    ``reason``: why the last attempt failed; empty before the first one. ``subjects``: what the event is about.
    ``number``: its place in the stream of events. ``copy``: its place in the stream of undelivered events, or 0.
    """

    subscription_id: str
    event_id: str
    reason: str = ""
    subjects: tuple[str, ...] = ()
    number: int = 0
    copy: int = 0


async def keep(context: JetStreamContext, event: Undelivered, body: bytes = b"") -> int:
    """Store an event as a dead letter, or without a body as held. Return the place of this copy."""
    subject = _subject(event.subscription_id, held=not body)
    headers = {MESSAGE_ID: f"{subject}:{event.event_id}:{event.number}", EVENT_ID: event.event_id, REASON: event.reason}
    headers |= {SUBJECTS: json.dumps(event.subjects), NUMBER: str(event.number)}
    return (await context.publish(subject, body, headers=headers)).seq


def dead_letters(context: JetStreamContext, subscription_id: str = streams.ANY) -> AsyncIterator[Undelivered]:
    """Yield the events that a subscription did not get, or those of all subscriptions, oldest first."""
    return _kept(context, _subject(subscription_id, held=False))


def held_events(context: JetStreamContext, subscription_id: str) -> AsyncIterator[Undelivered]:
    """Yield the held events of a subscription."""
    return _kept(context, _subject(subscription_id, held=True))


async def body_of(context: JetStreamContext, event: Undelivered, *, held: bool) -> bytes | None:
    """Return the JSON of a held event or a dead letter, or None if its stream no longer has it."""
    try:
        if not held:
            return (await context.get_msg(streams.DEAD_LETTERS, event.copy)).data
        message = await context.get_msg(streams.EVENTS, event.number)
    except NotFoundError:
        return None
    return json_of(message.subject or "", message.headers or {}, message.data or b"")


async def remove(context: JetStreamContext, event: Undelivered) -> None:
    """Remove the copy of an event, if the stream still has it."""
    try:
        await context.delete_msg(streams.DEAD_LETTERS, event.copy)
    except APIError:
        with suppress(NotFoundError):
            await context.get_msg(streams.DEAD_LETTERS, event.copy)
            raise


def _subject(subscription_id: str, *, held: bool) -> str:
    subject = f"{streams.DEAD_LETTER_SUBJECTS}.{subscription_id}"
    return f"{subject}.held" if held else subject


async def _kept(context: JetStreamContext, subject: str) -> AsyncIterator[Undelivered]:
    """Yield stored events one by one. A consumer would wait forever for a last one that is removed meanwhile."""
    after = 0
    with suppress(NotFoundError):
        while True:
            event = _event(await context.get_msg(streams.DEAD_LETTERS, after + 1, subject, next=True))
            after = event.copy
            yield event


def _event(message: RawStreamMsg) -> Undelivered:
    headers, subscription_id = message.headers or {}, (message.subject or "").split(".")[2]
    subjects, number = tuple(json.loads(headers.get(SUBJECTS, "[]"))), int(headers.get(NUMBER, 0))
    return Undelivered(subscription_id, headers[EVENT_ID], headers.get(REASON, ""), subjects, number, message.seq or 0)

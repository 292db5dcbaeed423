"""Events that could not be delivered. They stay in a stream of their own until a command delivers or drops them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

from nats.aio.msg import Msg
from nats.js import JetStreamContext

from services.feed import streams
from services.feed.messages import MESSAGE_ID, json_of
from services.feed.streams import existing
from services.feed.webhooks.subscriptions import Subscription

REASON, EVENT_ID = "Gig-Reason", "Gig-Event-Id"


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """An event that a subscription did not get. ``number``: its place in the stream."""

    number: int
    subscription_id: str
    event_id: str
    reason: str
    body: bytes


def event_id_of(message: Msg) -> str:
    """Return the id under which an endpoint gets an event. The specification allows no dots in it."""
    return (message.headers or {})[MESSAGE_ID].replace(".", "=2E")


async def add_dead_letter(context: JetStreamContext, subscription: Subscription, message: Msg, reason: str) -> None:
    """Keep an event that could not be delivered."""
    event_id, subject = event_id_of(message), f"{streams.DEAD_LETTER_SUBJECTS}.{subscription.id}"
    headers = {MESSAGE_ID: f"{subscription.id}:{event_id}", EVENT_ID: event_id, REASON: reason}
    body = json_of(message.subject, message.headers or {}, message.data)
    await context.publish(subject, body, headers=headers)


async def dead_letters(context: JetStreamContext, subscription_id: str = streams.ANY) -> AsyncIterator[DeadLetter]:
    """Yield the events that a subscription did not get, or those of all subscriptions, oldest first."""
    subject = f"{streams.DEAD_LETTER_SUBJECTS}.{subscription_id}"
    async for messages in existing(context, streams.DEAD_LETTERS, subject):
        for message in messages:
            yield _letter(message)


def _letter(message: Msg) -> DeadLetter:
    headers, number = message.headers or {}, message.metadata.sequence.stream
    return DeadLetter(number, message.subject.rpartition(".")[2], headers[EVENT_ID], headers[REASON], message.data)


async def remove_dead_letter(context: JetStreamContext, letter: DeadLetter) -> None:
    """Remove a dead letter from its stream."""
    await context.delete_msg(streams.DEAD_LETTERS, letter.number)

"""Prepare events for the change feed and webhooks by removing names, free text and exact positions."""

import json
from typing import Any

import numpy as np

from dispatcher.core.ids import SECRET_BYTES, keyed_hash
from dispatcher.core.messages import find_messages
from dispatcher.core.safety_reports import is_hidden_report
from dispatcher.explain.privacy import BLOCK_DIGITS
from dispatcher.log.event_texts import body_to_dict
from dispatcher.log.privacy.old_positions import rewrite_places, round_to_decimals
from dispatcher.log.privacy.pseudonyms import Pseudonyms
from gig.v1 import pb

# Decimal places kept in coordinates unless the policy overrides it. Two places are about 1 km.
DEFAULT_DECIMALS = 2
# Domain separator that keeps feed pseudonyms distinct from other hashes keyed with the market's secret.
PURPOSE = b"change feed"


def get_feed_decimals(policy: pb.Policy) -> int:
    """Return the number of decimal places that a policy allows for coordinates in the feed."""
    if policy.privacy.HasField("feed_decimals"):
        return policy.privacy.feed_decimals
    return DEFAULT_DECIMALS


class FeedRedaction:
    """Redacts one market's events.

    Args:
        secret: The market's secret.
        decimals: The number of decimal places to keep in coordinates.
    """

    def __init__(self, secret: bytes, decimals: int) -> None:
        self._names = Pseudonyms(keyed_hash(secret, PURPOSE, SECRET_BYTES))
        self.decimals = decimals

    def redact(self, event: pb.Event) -> pb.Event:
        """Redact an event in place, and return it."""
        # A newer writer may store personal data in fields that this version does not recognise.
        event.DiscardUnknownFields()  # type: ignore[attr-defined]  # missing from the stubs
        _blank_safety_report(event)
        self._redact_coordinates(event)
        self._names.rewrite(event)

        rewrite_places(event, round_to_decimals(self.decimals))
        if self.decimals < BLOCK_DIGITS:
            for surge in find_messages(event, pb.JobSurge):
                surge.ClearField("cell")  # cells can be as small as a city block
        return event

    def _redact_coordinates(self, event: pb.Event) -> None:
        """Remove the request, and redact coordinates stored outside ``Position`` messages."""
        event.ClearField("request")

        if event.HasField("courier_online"):
            online = event.courier_online
            exact = np.array([online.latitude_e7, online.longitude_e7], np.int64)
            online.latitude_e7, online.longitude_e7 = round_to_decimals(self.decimals)(exact).tolist()
        elif event.HasField("round_settled"):
            for field in (
                "moved_number_deltas",
                "moved_latitude_e7_deltas",
                "moved_longitude_e7_deltas",
                "moved_in_ms",
            ):
                event.round_settled.ClearField(field)


def _blank_safety_report(event: pb.Event) -> None:
    """Empty the review of a report that has not been confirmed, because the person reported may read the feed."""
    for body in (event.review_opened, event.review_decided):
        if is_hidden_report(body.review):
            body.Clear()
    if event.review_statement_added.HasField("link_report"):
        event.review_statement_added.Clear()


def as_json(market_id: str, event: pb.Event) -> bytes:
    """Serialise a redacted event as a JSON message body."""
    # The Standard Webhooks specification recommends the keys "type", "timestamp" and "data".
    data: dict[str, Any] = {
        "type": event.WhichOneof("body"),
        "timestamp": event.time.ToJsonString(),
        "market": market_id,
        "sequence": event.sequence,
        "data": body_to_dict(event),
    }
    return json.dumps(data, separators=(",", ":")).encode()

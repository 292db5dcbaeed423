"""Track recent idempotency keys and the status of erasure requests."""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from dispatcher.core.commands import RequestKey, compute_idempotency_key
from dispatcher.core.errors import RequestReused, WrongState
from dispatcher.core.ids import hash_erased_call
from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
)
from gig.v1 import pb


class LoggedRequest(NamedTuple):
    """The fields of a logged ``Request``, plus the market time and sequence number of its event."""

    digest: int
    subject_id: str
    time_us: int
    sequence: int


@dataclass(slots=True)
class Requests(FeatureState):
    """Recent requests, keyed by hashed idempotency key, oldest first."""

    by_key: OrderedDict[bytes, LoggedRequest] = field(default_factory=OrderedDict)

    def find_earlier(self, secret: bytes, request: RequestKey) -> LoggedRequest | None:
        """Return the original request if this one is a retry, or None otherwise.

        Raises:
            RequestReused: The idempotency key was already used with a different payload.
            WrongState: The caller's data has been erased since the original request.
        """
        key = compute_idempotency_key(secret, request)
        if hash_erased_call(key.call_key, key.digest) in self.by_key:
            text = "this request was processed before your data was erased: use a new request_id to send it again"
            raise WrongState("REQUEST_ERASED", text)

        earlier = self.by_key.get(key.call_key)
        if earlier is not None and earlier.digest != key.digest:
            raise RequestReused(request.name[-1])
        return earlier

    def save(self, saved: pb.MarketSnapshot) -> None:
        for call_key, row in self.by_key.items():
            request = pb.Request(digest=row.digest, subject_id=row.subject_id, call_key=call_key)
            saved.requests.add(request=request, time=timestamp(row.time_us), sequence=row.sequence)

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        requests = cls()
        for row in saved.requests:
            request = row.request
            logged = LoggedRequest(request.digest, request.subject_id, timestamp_us(row.time), row.sequence)
            requests.by_key[request.call_key] = logged
        return requests

    def rename(self, _erased: Erased, touched: TouchedRecords) -> None:
        """Update the requests to match the rewritten log, keeping their order. The erased person's keys change."""
        records = list(self.by_key.items())
        self.by_key.clear()

        for key, record in records:
            rewritten = touched.requests.get(key)
            if rewritten is None or rewritten.sequence != record.sequence:  # an expired key can be reused
                self.by_key[key] = record
            else:
                request = pb.Request.FromString(rewritten.body)
                self.by_key[request.call_key] = record._replace(digest=request.digest, subject_id=request.subject_id)


@dataclass(slots=True, kw_only=True)
class Erasures(FeatureState):
    """Postponed and recently completed erasure requests.

    Attributes:
        postponed: Requests that cannot be carried out yet, keyed by person ID.
        completed: (events rewritten, market time) for each recent erasure, keyed by pseudonym, oldest first.
    """

    postponed: dict[str, pb.ErasurePostponed] = field(default_factory=dict)
    completed: OrderedDict[str, tuple[int, int]] = field(default_factory=OrderedDict)

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.postponed_erasures.extend(row for _, row in sorted(self.postponed.items()))
        for pseudonym, (events, at_us) in self.completed.items():
            saved.erasures.add(pseudonym=pseudonym, events=events, time=timestamp(at_us))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            postponed={row.person_id: row for row in copy_messages(saved.postponed_erasures)},
            completed=OrderedDict((row.pseudonym, (row.events, timestamp_us(row.time))) for row in saved.erasures),
        )

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        if erased.person_id in self.postponed:
            redact_record(self.postponed[erased.person_id], erased)
            rename_key(self.postponed, erased)

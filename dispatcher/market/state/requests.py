"""Track recent idempotency keys and the status of erasure requests."""

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from dispatcher.core.commands import RequestKey, compute_idempotency_key
from dispatcher.core.errors import RequestReused, WrongState
from dispatcher.core.ids import hash_erased_call
from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import DAY_US, SECOND, timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
)
from dispatcher.market.state.packed_requests import DIGEST_MASK, PackedRequest, PackedRequests
from gig.v1 import pb

# How long a request that could take effect twice is remembered at least, in microseconds of uptime.
LASTING_US = DAY_US
# Such requests are forgotten in batches of this duration.
PERIOD_US = 600 * SECOND
# The events of the frequent requests that can safely be repeated, because the state of their offer or job refuses a
# second attempt, or because they have no effect. They are remembered only for the policy's ``jobs.memory``.
REPEATABLE = frozenset(
    {"job_quoted", "offer_answered", "courier_arrived", "job_picked_up", "job_completed", "rating_hidden", "job_rated"}
)


class LoggedRequest(NamedTuple):
    """The fields of a logged ``Request``, plus the uptime and sequence number of its event."""

    digest: int
    subject_id: str
    time_us: int
    sequence: int


@dataclass(slots=True)
class Requests(FeatureState):
    """Recent requests, keyed by hashed idempotency key. They age only while the market is up.

    Attributes:
        by_key: The REPEATABLE requests, oldest first.
        lasting: All other requests.
        downtime_us: The total duration of the outages. Market time minus this is the uptime.
    """

    by_key: OrderedDict[bytes, LoggedRequest] = field(default_factory=OrderedDict)
    lasting: PackedRequests = field(default_factory=PackedRequests)
    downtime_us: int = 0

    def add(self, request: pb.Request, body: str, time_us: int, sequence: int) -> None:
        """Remember the request of an event, given the name of its body, its market time and its sequence number."""
        uptime_us = time_us - self.downtime_us
        if body in REPEATABLE:
            self.by_key[request.call_key] = LoggedRequest(request.digest, request.subject_id, uptime_us, sequence)
        else:
            packed = PackedRequest(request.digest, uptime_us // PERIOD_US, sequence, request.subject_id)
            self.lasting.add(request.call_key, packed)

    def drop_lasting(self, now_us: int, retention_us: int) -> int:
        """Forget the lasting requests that are past their retention. Return the market time of the next batch."""
        period, elapsed_us = divmod(now_us - self.downtime_us - retention_us, PERIOD_US)
        self.lasting.drop_before(period)
        return now_us - elapsed_us + PERIOD_US

    def find_earlier(self, secret: bytes, request: RequestKey) -> LoggedRequest | PackedRequest | None:
        """Return the original request if this one is a retry, or None otherwise.

        Raises:
            RequestReused: The idempotency key was already used with a different payload.
            WrongState: The caller's data has been erased since the original request.
        """
        key = compute_idempotency_key(secret, request)
        if self._find(hash_erased_call(key.call_key, key.digest)):
            text = "this request was processed before your data was erased: use a new request_id to send it again"
            raise WrongState("REQUEST_ERASED", text)

        earlier = self._find(key.call_key)
        if earlier is not None and (earlier.digest ^ key.digest) & DIGEST_MASK:
            raise RequestReused(request.name[-1])
        return earlier

    def _find(self, call_key: bytes) -> LoggedRequest | PackedRequest | None:
        return self.by_key.get(call_key) or self.lasting.find(call_key)

    def save(self, saved: pb.MarketSnapshot) -> None:
        for call_key, row in self.by_key.items():
            request = pb.Request(digest=row.digest, subject_id=row.subject_id, call_key=call_key)
            saved.requests.add(request=request, time=timestamp(row.time_us), sequence=row.sequence)
        for number, bucket in sorted(self.lasting.buckets.items()):
            saved.request_buckets.add(number=number, records=bytes(bucket))
        saved.downtime_us = self.downtime_us

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        lasting = PackedRequests({row.number: bytearray(row.records) for row in saved.request_buckets})
        requests = cls(lasting=lasting, downtime_us=saved.downtime_us)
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

        for key, rewritten in touched.requests.items():
            if (packed := self.lasting.find(key)) and packed.sequence == rewritten.sequence:
                request = pb.Request.FromString(rewritten.body)
                self.lasting.remove(key)
                packed = packed._replace(digest=request.digest, subject_id=request.subject_id)
                self.lasting.add(request.call_key, packed, is_latest=False)


@dataclass(slots=True, kw_only=True)
class Erasures(FeatureState):
    """Postponed and recently completed erasure requests.

    Attributes:
        postponed: Requests that cannot be carried out yet, keyed by person ID.
        completed: (events rewritten, uptime) for each recent erasure, keyed by pseudonym, oldest first.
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

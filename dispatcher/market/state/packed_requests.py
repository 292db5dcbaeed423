"""A compact table of requests, which lets a large market remember a whole day of them."""

import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

# The leading bytes of a call key that identify a request. With the two bytes that select the bucket, the chance that
# two of a million requests collide is below 1e-10.
KEY_BYTES = 8
BUCKETS = 16_384
# The key, the low bits of the digest, the period, the sequence number, and the length of the subject's ID that follows.
_HEAD = struct.Struct(f"<{KEY_BYTES}sIIQH")
DIGEST_MASK = 2**32 - 1


class PackedRequest(NamedTuple):
    """A request in the table. ``period`` is its time, in any unit that never decreases as ``sequence`` grows."""

    digest: int
    period: int
    sequence: int
    subject_id: str


def _choose_bucket(call_key: bytes) -> int:
    return int.from_bytes(call_key[-2:]) % BUCKETS


def _scan(bucket: bytearray) -> Iterator[tuple[int, int, int]]:
    """Yield each record's offset, period and sequence number."""
    offset = 0
    while offset < len(bucket):
        *_, period, sequence, length = _HEAD.unpack_from(bucket, offset)
        yield offset, period, sequence
        offset += _HEAD.size + length


@dataclass(slots=True)
class PackedRequests:
    """Requests by call key. Each bucket holds its records back to back, in the order of their sequence numbers.

    Call keys are keyed hashes, so nobody can fill one bucket, or choose an ID whose bytes look like a key.
    """

    buckets: dict[int, bytearray] = field(default_factory=dict)
    _first_period: int = field(default=0, compare=False)

    def find(self, call_key: bytes) -> PackedRequest | None:
        bucket = self.buckets.get(_choose_bucket(call_key), b"")
        offset = bucket.find(call_key[:KEY_BYTES])
        if offset < 0:
            return None

        _, digest, period, sequence, length = _HEAD.unpack_from(bucket, offset)
        start = offset + _HEAD.size
        return PackedRequest(digest, period, sequence, bucket[start : start + length].decode())

    def add(self, call_key: bytes, request: PackedRequest, *, is_latest: bool = True) -> None:
        """Add a request, replacing any with the same key."""
        self.remove(call_key)
        bucket = self.buckets.setdefault(_choose_bucket(call_key), bytearray())
        offset = len(bucket)
        if not is_latest:
            offset = next((start for start, _, sequence in _scan(bucket) if sequence > request.sequence), offset)

        subject = request.subject_id.encode()
        head = _HEAD.pack(call_key, request.digest & DIGEST_MASK, request.period, request.sequence, len(subject))
        bucket[offset:offset] = head + subject

    def remove(self, call_key: bytes) -> None:
        if request := self.find(call_key):
            number = _choose_bucket(call_key)
            offset = self.buckets[number].find(call_key[:KEY_BYTES])
            self._cut(number, offset, offset + _HEAD.size + len(request.subject_id.encode()))

    def drop_before(self, first_period: int) -> None:
        """Remove the requests from earlier periods."""
        if first_period == self._first_period:
            return

        self._first_period = first_period
        for number, bucket in list(self.buckets.items()):
            end = next((offset for offset, period, _ in _scan(bucket) if period >= first_period), len(bucket))
            self._cut(number, 0, end)

    def _cut(self, number: int, start: int, end: int) -> None:
        del self.buckets[number][start:end]
        if not self.buckets[number]:
            del self.buckets[number]

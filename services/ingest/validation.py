"""Validate the GPS fixes in a location batch, and notify couriers whose fixes are unusable."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

import numpy as np

from dispatcher.core.messages import value_names
from dispatcher.core.times import duration
from geo.positions.live_index import MAX_CLOCK_SKEW_MS, MAX_UPDATE_AGE_MS, PositionUpdates, has_impossible_position
from geo.units import Floats, Ints
from gig.v1 import pb
from services.calls.contract import MAX_BATCH

# --- Invalid positions

MAX_OFFSET_MS = 86_400_000
# The API accepts times in the years 2000 to 2199, given here in Unix seconds. Later times would overflow the columns.
MIN_TIME_S = 946_684_800
MAX_TIME_S = 7_258_118_400
NANOS = 1_000_000_000
# Maximum number of invalid positions to describe individually in an error. All of them are still listed by index.
MAX_IN_WORDS = 10
# Less accurate fixes typically come from cell towers, or from a phone with precise location turned off.
MAX_ACCURACY_M = 500

IMPOSSIBLE = pb.POSITION_FAULT_IMPOSSIBLE
OFFSET = pb.POSITION_FAULT_OFFSET
TOO_OLD = pb.POSITION_FAULT_TOO_OLD
FUTURE = pb.POSITION_FAULT_FUTURE
INACCURATE = pb.POSITION_FAULT_INACCURATE
INVALID = pb.POSITION_FAULT_INVALID
ZERO = pb.POSITION_FAULT_ZERO
# Fault names, used in metric labels and elsewhere.
REASONS = {value: name for value, name in value_names(pb.PositionFault).items() if value}


@dataclass(frozen=True, slots=True)
class BatchRefusal:
    """The positions that were rejected from a batch, and why.

    Attributes:
        accepted: The number of positions that were not rejected.
        fields: The violations, as (field path, description) pairs.
        indices: The indices of the rejected positions, by PositionFault. Empty if the whole batch was rejected, for
            example because it is malformed.
    """

    accepted: int
    fields: list[tuple[str, str]]
    indices: Mapping[int, list[int]] = field(default_factory=dict)

    def positions(self) -> list[pb.RefusedPositions]:
        """Return the rejected positions as protobuf messages, one per kind of fault."""
        return [
            pb.RefusedPositions(fault=pb.PositionFault.ValueType(violation), indices=rows)
            for violation, rows in self.indices.items()
        ]


def find_shape_violation(batch: pb.LocationBatch) -> tuple[str, str] | None:
    """Return (field path, description) if a column has the wrong length or a time is out of range, otherwise None."""
    count = len(batch.latitudes)
    if not 1 <= count <= MAX_BATCH:
        return "locations.latitudes", f"must contain 1 to {MAX_BATCH} positions, not {count}"
    if len(batch.longitudes) != count:
        return "locations.longitudes", f"must have as many values as latitudes ({count}), not {len(batch.longitudes)}"
    for column in ("offsets_ms", "accuracies_metres"):
        if len(getattr(batch, column)) not in (0, count):
            return f"locations.{column}", f"must be empty, or have as many values as latitudes ({count})"

    for name in ("start_time", "client_time"):
        if batch.HasField(name):
            time = getattr(batch, name)
            if not (MIN_TIME_S <= time.seconds < MAX_TIME_S and 0 <= time.nanos < NANOS):
                return f"locations.{name}", "must be at least 2000-01-01T00:00:00Z and below 2200-01-01T00:00:00Z"
    return None


def find_violations(updates: PositionUpdates, offsets_ms: Ints, received_ms: Ints) -> Ints:
    """Return each update's PositionFault, or 0 if it is valid, shape (n,).

    Args:
        updates: The positions, with timestamps corrected for the device's clock offset.
        offsets_ms: Each position's time offset within its batch, as sent by the device, shape (n,).
        received_ms: When the server received each position, shape (n,).
    """
    violations = np.zeros(updates.times_ms.size, np.int64)
    violations[updates.times_ms > received_ms + MAX_CLOCK_SKEW_MS] = FUTURE
    violations[updates.times_ms < received_ms - MAX_UPDATE_AGE_MS] = TOO_OLD
    violations[offsets_ms > MAX_OFFSET_MS] = OFFSET
    violations[has_impossible_position(updates)] = IMPOSSIBLE
    return violations


def find_unusable(updates: PositionUpdates, accuracies_m: Floats, *, is_planar: bool) -> Ints:
    """Return each fix's PositionFault if it is too unreliable to locate the courier, otherwise 0, shape (n,).

    Unlike violations, these faults also occur in well-behaved apps, so the fixes are ignored rather than rejected.
    """
    faults = np.zeros(accuracies_m.size, np.int64)
    faults[accuracies_m > MAX_ACCURACY_M] = INACCURATE
    faults[(accuracies_m < 0) | np.isnan(accuracies_m)] = INVALID
    if not is_planar:
        faults[(updates.latitudes == 0) | (updates.longitudes == 0)] = ZERO
    return faults


def build_refusal(batch: pb.LocationBatch, violations: Ints, times_ms: Ints, received_ms: int) -> BatchRefusal:
    """Build the refusal that describes a batch's invalid positions.

    Args:
        batch: A batch of n positions.
        violations: The result of ``find_violations``, shape (n,).
        times_ms: The timestamps, corrected for the device's clock offset, shape (n,).
        received_ms: When the server received the batch.
    """
    invalid = np.flatnonzero(violations)
    accepted = int(violations.size - invalid.size)
    by_violation = {
        int(violation): np.flatnonzero(violations == violation).tolist() for violation in np.unique(violations[invalid])
    }
    ahead_s = (times_ms - received_ms) / 1000

    fields = []
    indices = invalid.tolist()
    all_mistimed = not accepted and list(by_violation) in ([TOO_OLD], [FUTURE])
    if all_mistimed or not batch.offsets_ms:
        # The timestamp errors share one cause, so report it only once.
        mistimed = [index for index in indices if violations[index] in (TOO_OLD, FUTURE)]
        if mistimed:
            fields.append(("locations.start_time", _describe_time(float(ahead_s[mistimed[0]]))))
        indices = [index for index in indices if violations[index] not in (TOO_OLD, FUTURE)]

    fields += [
        _describe_violation(batch, index, int(violations[index]), float(ahead_s[index]))
        for index in indices[:MAX_IN_WORDS]
    ]
    return BatchRefusal(accepted, fields, by_violation)


def _describe_violation(batch: pb.LocationBatch, index: int, violation: int, ahead_s: float) -> tuple[str, str]:
    if violation == IMPOSSIBLE and not abs(batch.latitudes[index]) <= 90:
        return f"locations.latitudes[{index}]", "must be a number from -90 to 90"
    if violation == IMPOSSIBLE:
        return f"locations.longitudes[{index}]", "must be a number from -180 to 180"
    if violation == OFFSET:
        return f"locations.offsets_ms[{index}]", f"must be at most {MAX_OFFSET_MS} (24 hours)"
    return f"locations.offsets_ms[{index}]", _describe_time(ahead_s)


def _describe_time(ahead_s: float) -> str:
    """Describe a timestamp that is ``ahead_s`` seconds ahead of the server's clock, or behind it if negative."""
    if ahead_s > 0:
        return f"is {ahead_s:.0f} s ahead of the server's clock: set the device's clock, or send client_time"
    return f"is {-ahead_s / 3600:.1f} h behind the server's clock: positions must be at most 24 hours old"


# --- Notices

# Notify a courier after this many consecutive batches with discarded positions.
NOTICE_AFTER = 3
# Minimum interval between notices to the same courier, in milliseconds.
NOTICE_EVERY_MS = 60_000

_CAUSES = {
    "impossible": "latitude or longitude is not a number, or out of range",
    "offset": "offsets_ms exceeds 24 hours",
    "too_old": "they are more than 24 hours old by the device's clock",
    "future": "they are in the future: the device's clock is ahead",
    "shape": "the batch is malformed",
    "failed": "the server could not process them",
    "stale": "they are older than the known position: the device's clock may be behind",
    "inaccurate": f"their accuracy is worse than {MAX_ACCURACY_M} m",
    "invalid": "the device marked them as invalid",
    "zero": "latitude or longitude is exactly 0",
}

Notify = Callable[[int, pb.Notice], None]


@dataclass(slots=True)
class _Streak:
    """A run of consecutive batches with discarded positions, and the number of those positions by reason."""

    batches: int = 0
    reasons: Counter[str] = field(default_factory=Counter)
    notified_ms: int | None = None


class RefusalNotices:
    """Tracks the outcome of each location batch, and notifies couriers whose positions keep being discarded.

    Args:
        notify: Sends a notice to a courier.
        offset_ms: Returns the clock offset of a courier's device, or None if it is unknown.
    """

    def __init__(self, notify: Notify, offset_ms: Callable[[int], int | None]) -> None:
        self._notify = notify
        self._offset_ms = offset_ms
        self._streaks: dict[int, _Streak] = {}

    def clear(self) -> None:
        self._streaks.clear()

    def record_unused(self, number: int, reasons: Mapping[str, int], received_ms: int) -> None:
        """Record a batch with discarded positions, and notify the courier after several in a row."""
        streak = self._streaks.setdefault(number, _Streak())
        streak.batches += 1
        streak.reasons.update(reasons)

        due = streak.notified_ms is None or received_ms >= streak.notified_ms + NOTICE_EVERY_MS
        if streak.batches >= NOTICE_AFTER and due:
            self._notify(number, build_notice(streak.batches, streak.reasons, self._offset_ms(number)))
            self._streaks[number] = _Streak(notified_ms=received_ms)

    def record_used(self, number: int) -> None:
        """Record that a batch was used, which resets the courier's streak."""
        streak = self._streaks.get(number)
        if streak is not None:
            streak.batches = 0
            streak.reasons.clear()


def build_notice(batches: int, reasons: Mapping[str, int], offset_ms: int | None) -> pb.Notice:
    """Build a notice that tells the courier how many positions were discarded, why, and how to fix the problem."""
    main_reason = max(reasons, key=lambda reason: reasons[reason])
    causes = "; ".join(f"{count} because {_CAUSES[reason]}" for reason, count in sorted(reasons.items()))
    if main_reason in ("future", "too_old", "stale"):
        remedy = "Set the device's date and time automatically."
    elif main_reason in ("inaccurate", "invalid", "zero"):
        remedy = "Turn on precise location, or go outside."
    else:
        remedy = "Update the app, or report the problem to its developer."

    device = pb.DeviceNotice(
        trouble=pb.DEVICE_TROUBLE_POSITIONS_REFUSED,
        unused=[pb.UnusedPositions(reason=reason, count=count) for reason, count in sorted(reasons.items())],
        clock_offset=duration(offset_ms * 1000) if offset_ms is not None else None,
    )
    text = f"Positions in your last {batches} location batches were not used: {causes}. {remedy}"
    return pb.Notice(text=text, device=device)

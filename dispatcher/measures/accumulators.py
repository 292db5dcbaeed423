"""Building blocks for measures: event accumulators, histograms, ratios and summaries.

An accumulator is a dataclass whose fields have defaults. Its methods declare the events that they handle:

    @dataclass(slots=True)
    class Nudges:
        sent: int = 0

        @on("nudge_sent")
        def count(self, _body: pb.NudgeSent, _records: Records) -> None:
            self.sent += 1

A measure specifies its accumulator in its declaration and reads it with ``reading[Nudges].sent``. Handlers run after
the event has been applied to the shared records, but before a job that has just ended is removed from them. An
accumulator that stores person IDs must implement ``rename(person_id, pseudonym)`` to support erasure.

To describe completed jobs, handle ``COMPLETION_COUNTED`` rather than ``job_completed``, because it follows corrections.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from math import frexp, ldexp
from typing import Any, Protocol, runtime_checkable

import numpy as np

# --- Accumulators

Handler = Callable[..., Iterator[None] | None]

# All accumulators, keyed by the name used in snapshots.
ACCUMULATORS: dict[str, type[Any]] = {}
# The names of occasions: triggers such as the end of a week. They are handled like events, but not logged.
OCCASIONS: set[str] = set()
_KINDS: dict[Handler, tuple[str, ...]] = {}
STATE_HANDLERS: set[Handler] = set()


def on[AnyHandler: Handler](*kinds: str, keeps_state: bool = False) -> Callable[[AnyHandler], AnyHandler]:
    """Mark an accumulator method as the handler for events of these kinds within the measurement window.

    With ``keeps_state``, the method also receives events that don't count towards the window, up to the window's end.
    It must then check ``records.is_in_window`` before counting anything.
    """

    def mark(handler: AnyHandler) -> AnyHandler:
        _KINDS[handler] = kinds
        if keeps_state:
            STATE_HANDLERS.add(handler)
        return handler

    return mark


def declare_occasion(name: str) -> str:
    """Declare a trigger that accumulators can handle like an event, and return its name for ``@on``."""
    OCCASIONS.add(name)
    return name


# The end of a week, on Monday at 00:00 local time. The body is a recording.calendar.EndedWeek. Its handlers are
# generators that yield after each courier, so that a server can pause them. No event is applied until they finish.
WEEK_ENDED = declare_occasion("week_ended")


@runtime_checkable
class StoresPeople(Protocol):
    """An accumulator that stores person IDs, and so must support erasure."""

    def rename(self, person_id: str, pseudonym: str) -> None: ...


def register(accumulator: type[Any]) -> None:
    """Register an accumulator for every market. Raises ValueError if its name is already taken."""
    if ACCUMULATORS.setdefault(accumulator.__name__, accumulator) is not accumulator:
        raise ValueError(f"two accumulators are named {accumulator.__name__}: rename one")


def iter_handlers(accumulator: type[Any]) -> Iterator[tuple[str, Handler]]:
    """Yield an (event kind, method) pair for each kind of event that an accumulator handles."""
    for method in vars(accumulator).values():
        if callable(method):
            for kind in _KINDS.get(method, ()):
                yield kind, method


# --- Histograms

# Upper bucket bounds, in seconds. An extra overflow bucket counts any larger values.
WAIT_EDGES_S = (5, 10, 15, 20, 30, 45, 60, 90, 120, 180, 240, 300, 420, 600, 900, 1200, 1800, 2700, 3600, 5400, 7200)
ANSWER_EDGES_S = (1, 2, 3, 5, 7.5, 10, 15, 20, 30, 45, 60, 90, 120, 300, 600)
REPLY_EDGES_S = (600, 3600, 4 * 3600, 86_400, 2 * 86_400, 3 * 86_400, 7 * 86_400, 14 * 86_400, 28 * 86_400)
# To compute quantiles, values are rounded to this many significant bits, an error of less than 1 %.
SIGNIFICANT_BITS = 7


@dataclass(slots=True)
class Histogram:
    """A distribution of values, with Prometheus buckets and approximate quantiles.

    Attributes:
        edges: The upper bounds of the buckets exported to Prometheus.
        counts: The count in each bucket, plus one for values above the last bound.
        total: The sum of all values.
        examples: The ID and value of the latest decision in each bucket, or None.
        rounded: How often each value occurs, after rounding to SIGNIFICANT_BITS.
    """

    edges: tuple[float, ...] = WAIT_EDGES_S
    counts: list[int] = field(default_factory=list)
    total: float = 0.0
    examples: list[tuple[str, float] | None] = field(default_factory=list)
    rounded: Counter[float] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self.counts = self.counts or [0] * (len(self.edges) + 1)
        self.examples = self.examples or [None] * (len(self.edges) + 1)

    def add(self, value: float, decision_id: str = "", sign: int = 1) -> None:
        """Add a value, or remove one that was added if ``sign`` is -1."""
        bucket = bisect_left(self.edges, value)
        self.counts[bucket] += sign
        self.total += sign * value
        if decision_id:
            self.examples[bucket] = (decision_id, value)

        mantissa, exponent = frexp(value)
        self.rounded[ldexp(round(mantissa * 2**SIGNIFICANT_BITS), exponent - SIGNIFICANT_BITS)] += sign

    @property
    def count(self) -> int:
        return sum(self.counts)

    @property
    def mean(self) -> float:
        return self.total / self.count if self.count else 0.0

    def quantile(self, share: float) -> float:
        """Return a quantile accurate to 1 %, interpolated like ``numpy.quantile``, or 0 if the histogram is empty."""
        if not self.count:
            return 0.0

        values, counts = np.array(sorted(self.rounded.items())).T
        rank, fraction = divmod(share * (self.count - 1), 1)
        ranks = [rank, min(rank + 1, self.count - 1)]
        lower, upper = values[np.searchsorted(counts.cumsum(), ranks, side="right")]
        return float(lower + fraction * (upper - lower))


# --- Ratios and summaries

# The minimum group size for a statistic about people.
MIN_GROUP = 10


def ratio(part: float, whole: float) -> float | None:
    return part / whole if whole else None


def summarise_histogram(histogram: Histogram) -> dict[str, float | None]:
    """Return a histogram's count, mean, median and 90th percentile."""
    if not histogram.count:
        return {"count": 0, "mean": None, "p50": None, "p90": None}

    return {
        "count": histogram.count,
        "mean": histogram.mean,
        "p50": histogram.quantile(0.5),
        "p90": histogram.quantile(0.9),
    }

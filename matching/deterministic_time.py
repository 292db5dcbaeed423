"""Deterministic time limits, which make a round's result independent of machine speed and load.

Instead of reading the clock, each stage counts its operations (pairs, routes, iterations) and charges a fixed amount of
work for each. The amounts are CPU times measured on one slow server core, so a work budget is roughly a time limit.

A round can also have a wall-clock timeout. It then tracks its slowdown, the ratio of wall-clock time to deterministic
time, and scales back each stage on a slow machine so that the later stages still get their share of the time. In that
case, the result does depend on the machine.
"""

from dataclasses import dataclass
from math import inf
from time import perf_counter

# Work constants are written in microseconds.
MICRO = 1e-6
# The slowdown estimate starts from a prior: this fraction of the budget is assumed to have run at nominal speed.
EXPECTED_SHARE = 0.05
# Minimum amount of work in that prior.
MIN_EXPECTED_S = 1_000 * MICRO


@dataclass(slots=True)
class Slowdown:
    """A running estimate of a round's slowdown, from the work ``work_s`` done since ``began_at`` (a perf_counter time).

    Both fields include a small prior at nominal speed, so that the first few operations do not dominate the estimate.
    """

    began_at: float
    work_s: float

    def at(self, now: float) -> float:
        """Return the ratio of wall-clock time to deterministic time."""
        return (now - self.began_at) / self.work_s


@dataclass(slots=True)
class DeterministicTime:
    """The work budget for a stage, in seconds of deterministic time.

    Attributes:
        limit_s: The work limit.
        done_s: The work done so far.
        stop_at: A live round's wall-clock deadline, as a perf_counter time. If infinite, the clock is never read.
        whole: The parent budget, if any.
        measured: The slowdown estimate, shared with all child budgets. None if there is no deadline.
    """

    limit_s: float = inf
    done_s: float = 0.0
    stop_at: float = inf
    whole: DeterministicTime | None = None
    measured: Slowdown | None = None

    @classmethod
    def start(cls, limit_s: float, stop_after_s: float) -> DeterministicTime:
        """Create a budget with a wall-clock timeout of ``stop_after_s`` seconds, or no timeout if it is infinite."""
        if stop_after_s == inf:
            return cls(limit_s)

        now = perf_counter()
        assumed_work_s = max(EXPECTED_SHARE * min(limit_s, stop_after_s), MIN_EXPECTED_S)
        return cls(limit_s, stop_at=now + stop_after_s, measured=Slowdown(now - assumed_work_s, assumed_work_s))

    def count(self, seconds: float) -> None:
        """Charge completed work to this budget and its parents."""
        self.done_s += seconds
        if self.whole is not None:
            self.whole.count(seconds)
        elif self.measured is not None:
            self.measured.work_s += seconds

    def part(self, share: float) -> DeterministicTime:
        """Create a child budget with a positive fraction of the remaining work and wall-clock time."""
        stop_at = inf
        if self.measured is not None:
            stop_at = self.stop_at - (1 - share) * self.until_stop_s
        return DeterministicTime(share * self.left_s, stop_at=stop_at, whole=self, measured=self.measured)

    @property
    def left_s(self) -> float:
        """The remaining work, capped at what can be done before the deadline at the current slowdown."""
        left_s = max(self.limit_s - self.done_s, 0.0)
        if self.measured is None:
            return left_s
        return min(left_s, self.until_stop_s / self.slowdown)

    @property
    def is_spent(self) -> bool:
        """Whether the budget is exhausted."""
        return not self.left_s

    @property
    def slowdown(self) -> float:
        """The ratio of wall-clock time to deterministic time so far, or 1 if there is no deadline."""
        return 1.0 if self.measured is None else self.measured.at(perf_counter())

    @property
    def until_stop_s(self) -> float:
        """Wall-clock seconds until the deadline, or infinity if there is none."""
        return max(self.stop_at - perf_counter(), 0.0) if self.stop_at < inf else inf

"""State and request metrics shared by all clients and couriers in a load test."""

from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Protocol

from dispatcher.core.times import SECOND
from gig.client import CallError, Unavailable
from gig.v1 import pb
from load_tests.cities.city import Traffic
from load_tests.cities.routes import Routers
from load_tests.load_generator.people.audit import AckLog
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.tokens import Wallet
from load_tests.simulation.behaviour.population import Population


class CallTiming(Protocol):
    """Receives the outcome of each RPC or stream message. Times are in monotonic seconds."""

    def record_response(self, method: str, due: float, sent: float) -> None:
        """Record the response to a request that was scheduled for ``due`` and actually sent at ``sent``."""

    def record_failure(self, method: str, code: str) -> None:
        """Record a request that failed with the given gRPC status code."""


@dataclass(slots=True)
class CourierTally:
    """Totals across all couriers in a run."""

    offers: int = 0
    # The number of location updates.
    positions: int = 0
    # Counts of rejected messages, keyed by message type and reason.
    refusals: Counter[tuple[str, str]] = field(default_factory=Counter)
    # The IDs of all offers received, for detecting duplicates.
    offers_seen: set[str] = field(default_factory=set)
    offers_doubled: int = 0


def _ignore(_first: object, _second: object) -> None:
    """Do nothing."""


async def _ignore_request(_client_id: str) -> None:
    """Do nothing."""


@dataclass(slots=True, kw_only=True)
class RunContext:
    """The state shared by everything in a run.

    Attributes:
        population: Makes every decision for the simulated clients and couriers.
        routers: The routers whose routes the couriers drive, or None for straight lines.
        start_us: The point in the simulated day at which the run starts.
        get_usual_fare: Maps a request number and job to the usual fare in minor units. If None, every client orders.
        timing: Records request latencies, or None to disable measurement.
        on_completed: Called with each completed job and its courier's ID.
        on_rated: Called with a job and the star rating that its client gave.
        on_standing_decision: Called with the ID of a decision about a courier's account, and the courier's ID.
        before_request: Awaited with the client's ID before each order.
        skills: Skills that every courier has and every job requires.
        cancels_assigned: Whether clients who give up cancel even with a courier en route, to provoke races.
        is_rush_hour: Whether every client requests a quote, thinks about it and watches their job until it ends, and
            idle couriers cruise with GPS noise.
        shown_positions_s: The Unix time of the exact position that each client sees while waiting, by job ID.
        feedback_refused: Counts of rejected ratings, tips and contests, keyed by error message.
    """

    wallet: Wallet
    clock: MarketClock
    city: Traffic
    population: Population
    routers: Routers | None = None
    start_us: int = 0
    get_usual_fare: Callable[[int, pb.Job], float] | None = None
    timing: CallTiming | None = None
    on_completed: Callable[[pb.Job, str], None] = _ignore
    on_rated: Callable[[pb.Job, int], None] = _ignore
    on_standing_decision: Callable[[str, str], None] = _ignore
    before_request: Callable[[str], Awaitable[None]] = _ignore_request
    skills: tuple[str, ...] = ()
    cancels_assigned: bool = False
    is_rush_hour: bool = False
    shown_positions_s: dict[str, float] = field(default_factory=dict)
    acks: AckLog = field(default_factory=AckLog)
    tally: CourierTally = field(default_factory=CourierTally)
    feedback_refused: Counter[str] = field(default_factory=Counter)

    def to_market_s(self, day_us: int) -> float:
        """Convert a time in the simulated day to market seconds since the run started."""
        return (day_us - self.start_us) / SECOND * self.population.pace

    def to_day_us(self, market_s: float) -> int:
        """Convert market seconds since the run started to a time in the simulated day."""
        return self.start_us + round(market_s / self.population.pace * SECOND)

    def count_refused_feedback(self, error: CallError) -> None:
        """Count a rating, tip or contest that the server rejected, ignoring ``Unavailable`` errors."""
        if not isinstance(error, Unavailable):
            self.feedback_refused[f"{error.code.name}: {error}"] += 1

    def count_failure(self, error: CallError) -> None:
        """Record a failed attempt if timing is enabled."""
        if self.timing is not None:
            self.timing.record_failure(error.method, error.code.name)

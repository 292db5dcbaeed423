"""State and request metrics shared by all clients and couriers in a load test."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Protocol

from dispatcher.core.times import SECOND
from gig.client import CallError, Unavailable
from gig.v1 import job_pb2 as job_pb
from load_tests.cities.city import Traffic
from load_tests.load_generator.people.audit import AckLog
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.tokens import Wallet
from load_tests.simulation.behaviour.population import Population


class CallTiming(Protocol):
    """Receives the result of each call or message. Times are monotonic seconds."""

    def record_response(self, method: str, due: float, sent: float) -> None:
        """Record the response to a call that should have been sent at ``due``, and was sent at ``sent``."""

    def record_failure(self, method: str, code: str) -> None:
        """Record a call that failed with this gRPC status code."""


@dataclass(slots=True)
class CourierTally:
    """Counts over all couriers of a run."""

    offers: int = 0
    # Position updates.
    positions: int = 0
    # By kind of message and reason: how many messages the server refused.
    refusals: Counter[tuple[str, str]] = field(default_factory=Counter)
    # Ids of all offers, to find duplicates.
    offers_seen: set[str] = field(default_factory=set)
    offers_doubled: int = 0


def _ignore(_first: object, _second: object) -> None:
    """Do nothing."""


async def _ignore_request(_client_id: str) -> None:
    """Do nothing."""


@dataclass(slots=True, kw_only=True)
class RunContext:
    """The shared state of a run.

    Attributes:
        population: Makes all choices of clients and couriers.
        start_us: The time of the simulated day at which the run begins.
        get_usual_fare: Returns minor units for a request's number and its job; None if every client orders.
        timing: Measures calls; None for no measurement.
        on_completed: Called with a completed job and its courier's id.
        on_rated: Called with a job and the stars that its client has given.
        on_standing_decision: Called with the id of a decision about a courier's account, and the courier's id.
        before_request: Awaited with a client's id before each of their requests for a job.
        skills: Every courier has them, and every job requires them.
        cancels_assigned: Clients who give up cancel even if a courier is en route, so that their calls race.
        riders_watch: Every client requests a quote before ordering, and watches their job until it ends.
        feedback_refused: Refused ratings, tips and contests, counted by error message.
    """

    wallet: Wallet
    clock: MarketClock
    city: Traffic
    population: Population
    start_us: int = 0
    get_usual_fare: Callable[[int, job_pb.Job], float] | None = None
    timing: CallTiming | None = None
    on_completed: Callable[[job_pb.Job, str], None] = _ignore
    on_rated: Callable[[job_pb.Job, int], None] = _ignore
    on_standing_decision: Callable[[str, str], None] = _ignore
    before_request: Callable[[str], Awaitable[None]] = _ignore_request
    skills: tuple[str, ...] = ()
    cancels_assigned: bool = False
    riders_watch: bool = False
    acks: AckLog = field(default_factory=AckLog)
    tally: CourierTally = field(default_factory=CourierTally)
    feedback_refused: Counter[str] = field(default_factory=Counter)

    def to_market_s(self, day_us: int) -> float:
        """Return a time of the simulated day as market seconds since the run began."""
        return (day_us - self.start_us) / SECOND * self.population.pace

    def to_day_us(self, market_s: float) -> int:
        """Return market seconds since the run began as a time of the simulated day."""
        return self.start_us + round(market_s / self.population.pace * SECOND)

    def count_refused_feedback(self, error: CallError) -> None:
        """Count a failed rating, tip or contest, if the server has refused it."""
        if not isinstance(error, Unavailable):
            self.feedback_refused[f"{error.code.name}: {error}"] += 1

    def count_failure(self, error: CallError) -> None:
        """Record an attempt of a call that failed, if the run measures calls."""
        if self.timing is not None:
            self.timing.record_failure(error.method, error.code.name)

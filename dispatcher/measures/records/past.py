"""What was counted for recently ended jobs, so that a late report or a correction can replace it."""

from bisect import bisect_right
from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

from dispatcher.measures.accumulators import declare_occasion
from dispatcher.measures.records.couriers import PHASES, CourierRecord, TimeSpent

# How many ended jobs, and how many of each kind of change in couriers' presence, are remembered if there is no window.
MAX_REMEMBERED = 10_000
NO_COURIER = -1

# A job is added to the completed or the cancelled ones, or taken out of them. The body is a ``JobCount``.
COMPLETION_COUNTED = declare_occasion("completion_counted")
CANCELLATION_COUNTED = declare_occasion("cancellation_counted")
OCCASION_BY_STATE = {"completed": COMPLETION_COUNTED, "cancelled": CANCELLATION_COUNTED}


class Stint(NamedTuple):
    """A courier's time with one job, in microseconds.

    Attributes:
        steps_us: When they accepted the job, reached the pickup, left it and stopped. A step that was not taken has
            the time of the next one.
        engaged_us: The part of their time that was attributed to this job rather than to their other jobs.
        max_unpaid_waiting_us: How long the offer leaves a wait at the pickup unpaid.
    """

    courier_number: int
    hourly_wage: int
    steps_us: tuple[int, int, int, int]
    engaged_us: int
    unpaid_driving_us: int
    unpaid_waiting_us: int
    max_unpaid_waiting_us: int

    def find_phase(self, at_us: int) -> int:
        """Return the job's phase at a time, which is WAITING before and after the stint."""
        return bisect_right(self.steps_us, at_us) % len(PHASES)


class EndedJob(NamedTuple):
    """An ended job as the measures count it. See ``LiveJob`` for the fields and their units.

    Attributes:
        logged_us: When its first ending was logged.
        courier_number: Its last courier, or NO_COURIER.
        hourly_wage: That courier's wage, or 0 if they were paid by the job.
    """

    state: str
    logged_us: int
    kind: int
    area: str
    courier_number: int
    hourly_wage: int
    offer_id: str
    net_fare: int
    pay: int
    base_pay: int
    surge_fare: int
    surge_pay: int
    metres: int
    loaded_metres: int
    picked_up_us: int
    ended_us: int
    engaged_us: int
    expected_dropoff_us: int
    promise_us: int
    promise_probability: float
    stints: tuple[Stint, ...]


class JobCount(NamedTuple):
    """A job to add to the totals, or to subtract from them if ``sign`` is -1.

    A revision subtracts the job as it was counted, and then adds it as it is now. An accumulator that a server exports
    as a counter or a histogram must ignore revisions there.
    """

    job_id: str
    job: EndedJob
    sign: int
    is_revision: bool


class Presence(NamedTuple):
    """The moment from which a courier's time was counted, or no longer counted."""

    courier_number: int
    from_us: int
    is_counted: bool


class IdleGap(NamedTuple):
    """A contact gap or an outage, in which a courier's time was counted only if they had a job."""

    courier_number: int
    from_us: int
    until_us: int
    is_outage: bool

    @classmethod
    def list_for_shift(cls, courier: CourierRecord, end_us: int) -> list[IdleGap]:
        """Return the gaps of a courier's latest shift, up to ``end_us``."""
        return [
            cls(courier.number, from_us, min(until_us, end_us), is_outage)
            for intervals, is_outage in ((courier.gaps, False), (courier.outages, True))
            for from_us, until_us in intervals
        ]


class TimeChange(NamedTuple):
    """What a late report adds to a courier's time, by the clock. It never spans a midnight or an edge of the window."""

    courier_number: int
    from_us: int
    time: TimeSpent


@dataclass(slots=True, kw_only=True)
class Past:
    """The recent past, oldest first. Couriers are identified by number, so erasure has nothing to rename.

    Attributes:
        idle_gaps: The gaps of shifts that have ended.
        revised_ends: What revisions have added to ``Records.jobs_ended``, which must never fall.
        counts: The current event's job counts. They are deleted once the accumulators have handled them.
        time_changes: What the latest accepted late report has changed.
    """

    jobs: dict[str, EndedJob] = field(default_factory=dict)
    presence: list[Presence] = field(default_factory=list)
    idle_gaps: list[IdleGap] = field(default_factory=list)
    revised_ends: Counter[str] = field(default_factory=Counter)
    counts: list[JobCount] = field(default_factory=list)
    time_changes: list[TimeChange] = field(default_factory=list)

    def forget_before(self, cutoff_us: int) -> None:
        """Forget everything from before a time."""
        self.jobs = {job_id: job for job_id, job in self.jobs.items() if job.logged_us >= cutoff_us}
        self.presence = [presence for presence in self.presence if presence.from_us >= cutoff_us]
        self.idle_gaps = [gap for gap in self.idle_gaps if gap.until_us >= cutoff_us]

"""Money that is earned but not posted yet, for a job in progress or under a pay floor. See ``recording.accruals``."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from dispatcher.pricing import floors


class JobAmounts(NamedTuple):
    """A job's pay, by the metrics' pay line, and its fare net of tax, in minor units.

    ``in_progress`` is the pay without surge and top-up. It moves to the job's real lines when they are posted.
    """

    in_progress: int = 0
    surge: int = 0
    top_up: int = 0
    net_fare: int = 0

    @property
    def pay(self) -> int:
        return self.in_progress + self.surge + self.top_up


# The key for fares in totals that are otherwise keyed by pay line.
NET_FARE = "net_fare"
IN_PROGRESS = "in_progress"
NOTHING = JobAmounts()


@dataclass(frozen=True, slots=True)
class JobAccrual:
    """Amounts that grow evenly from ``start`` at ``from_us`` to ``end`` at ``until_us``, and then stay there."""

    from_us: int
    until_us: int
    start: JobAmounts
    end: JobAmounts

    def compute_amounts(self, at_us: int) -> JobAmounts:
        if at_us >= self.until_us:
            return self.end
        if at_us <= self.from_us:
            return self.start

        share = (at_us - self.from_us) / (self.until_us - self.from_us)
        pairs = zip(self.start, self.end, strict=True)
        return JobAmounts(*[start + round((end - start) * share) for start, end in pairs])


@dataclass(slots=True, kw_only=True)
class Guarantee:
    """The pay floors of a courier's open shift or pay period, and the work and pay that count towards them.

    Attributes:
        terms: The floors, of which the highest applies.
        start_us: When the shift or pay period started.
        online_us, engaged_us, on_job_us: The time worked, including any outside the window.
        metres, loaded_metres: The distance driven for jobs, and the part of it with a rider or goods.
        earned: The posted pay in minor units, including held pay.
        accrued: The window's share of the shortfall so far, in minor units.
    """

    terms: list[floors.Terms] = field(default_factory=list)
    start_us: int
    online_us: int = 0
    engaged_us: int = 0
    on_job_us: int = 0
    metres: int = 0
    loaded_metres: int = 0
    earned: int = 0
    accrued: int = 0

    def add_terms(self, new_terms: Iterable[floors.Terms]) -> None:
        self.terms += [terms for terms in new_terms if terms not in self.terms]

    def compute_shortfall(self, unposted_pay: int) -> int:
        """Return the top-up that the work so far would get, if ``unposted_pay`` were posted first."""
        work = {
            floors.ONLINE: (self.online_us, 0),
            floors.PLANNED: (self.online_us, 0),
            floors.ENGAGED: (self.engaged_us, self.metres),
            floors.TRIP: (self.on_job_us, self.loaded_metres),
        }
        return max(floors.compute_highest_floor(self.terms, work) - self.earned - unposted_pay, 0)

    def credit_top_up(self, amount: int, period: Guarantee) -> None:
        """Count this shift's share of a pay period's top-up as earned, in proportion to the time that it covers."""
        shift_us, period_us = (self.online_us, period.online_us)
        if period.counts_only_jobs:
            shift_us, period_us = (self.engaged_us, period.engaged_us)
        if period_us > 0:
            self.earned += amount * min(shift_us, period_us) // period_us

    @property
    def counts_only_jobs(self) -> bool:
        return all(terms.counts not in floors.TIME_ONLINE for terms in self.terms)

"""How well a job's duration and distance predict its pay (R²)."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import on
from dispatcher.measures.declaration import Family, Value, measure
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.jobs import JOB_KINDS
from dispatcher.measures.records.past import COMPLETION_COUNTED, EndedJob, JobCount
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit


def _compute_trip_length(job: EndedJob) -> tuple[float, float] | None:
    """Return a completed trip's length as (kilometres, minutes), or None if either is zero."""
    km = job.metres / 1000
    minutes = (job.ended_us - job.picked_up_us) / (60 * SECOND)
    return (km, minutes) if km > 0 and minutes > 0 else None


@dataclass(slots=True)
class Moments:
    """Sums for a linear regression of pay (y) on minutes (t) and kilometres (d).

    Attributes:
        sums: The number of jobs n, then the sums over jobs of t, d, y, t², td, ty, d², dy and y².
    """

    sums: list[float] = field(default_factory=lambda: [0.0] * 10)

    def add(self, minutes: float, km: float, pay: int, sign: int = 1) -> None:
        """Add a job, or remove one that was added if ``sign`` is -1."""
        sums = self.sums
        sums[0] += sign
        sums[1] += sign * minutes
        sums[2] += sign * km
        sums[3] += sign * pay
        sums[4] += sign * minutes * minutes
        sums[5] += sign * minutes * km
        sums[6] += sign * minutes * pay
        sums[7] += sign * km * km
        sums[8] += sign * km * pay
        sums[9] += sign * pay * pay

    def compute_r_squared(self) -> float | None:
        """Return the least-squares R², or None if there are fewer than four jobs or pay or trip length is constant."""
        n, t, d, y, tt, td, ty, dd, dy, yy = self.sums
        if n < 4:
            return None

        length_squared = tt + dd
        pay_squared = yy

        # From here on, the sums are over deviations from the means.
        tt -= t * t / n
        td -= t * d / n
        ty -= t * y / n
        dd -= d * d / n
        dy -= d * y / n
        yy -= y * y / n
        if yy <= 1e-9 * pay_squared or tt + dd <= 1e-9 * length_squared:  # no variance beyond rounding errors
            return None

        # Solve directly: unlike a linear algebra library, plain arithmetic gives identical results on every CPU.
        determinant = tt * dd - td * td
        if determinant > 1e-12 * (tt + dd) * (tt + dd):
            explained_squares = (dd * ty * ty - 2 * td * ty * dy + tt * dy * dy) / determinant
        else:  # minutes and kilometres are collinear, or only one of them varies
            explained_squares = (ty * ty + dy * dy) / (tt + dd)

        return min(max(explained_squares / yy, 0.0), 1.0)


@dataclass(slots=True)
class PayAndWork:
    """Regressions of pay on trip duration and distance, one per job kind."""

    kinds: dict[str, Moments] = field(default_factory=dict)

    @on(COMPLETION_COUNTED)
    def add(self, count: JobCount, _records: Records) -> None:
        job = count.job
        length = _compute_trip_length(job)
        if length is None or job.hourly_wage:
            return

        kind = JOB_KINDS[job.kind]
        if kind not in self.kinds:
            self.kinds[kind] = Moments()

        km, minutes = length
        self.kinds[kind].add(minutes, km, job.base_pay, count.sign)

    def compute_r_squared(self) -> dict[str, float]:
        values = {kind: moments.compute_r_squared() for kind, moments in self.kinds.items()}
        return {kind: value for kind, value in values.items() if value is not None}


@measure(
    "pay_coupling",
    family=Family.MONETISATION,
    name="Fare-pay coupling",
    unit=Unit.SHARE,
    parts={"ride": "rides", "delivery": "deliveries"},
    formula="share of pay variance explained by a least-squares linear fit on duration and distance, over completed "
    "jobs of the same kind",
    source="Binns et al., Not Even Nice Work If You Can Get It: a longitudinal study of Uber's algorithmic pay (2025)",
    accumulator=PayAndWork,
)
def pay_coupling(reading: Reading) -> Value:
    """How much of the variance in pay (excluding surge) is explained by job duration and distance.

    A value of 1 means that they fully determine pay. It falls when jobs are priced individually. Also known as
    fare-pay coupling.
    """
    return dict(reading[PayAndWork].compute_r_squared()) or None

"""Accuracy of the ETAs and promised arrival times given to clients."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import Histogram, on, ratio
from dispatcher.measures.declaration import Family, Samples, Value, counter, histogram, measure, to_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.past import COMPLETION_COUNTED, JobCount
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb

# Errors of at most this many seconds count as exact.
EXACT_S = 120.0


@dataclass(slots=True)
class TimeErrors:
    """Differences between ETAs and actual times, in seconds.

    Attributes:
        absolute: The distribution of absolute errors.
        late_s: The sum of signed errors (actual time minus ETA).
        exact: The number of errors no larger than EXACT_S.
    """

    absolute: Histogram = field(default_factory=Histogram)
    late_s: float = 0.0
    exact: int = 0

    def add(self, expected_us: int, actual_us: int, offer_id: str, sign: int = 1) -> None:
        """Add a stop's ETA error, or remove it if ``sign`` is -1. ``expected_us`` is 0 if the client had no ETA."""
        if not expected_us:
            return

        late_s = (actual_us - expected_us) / SECOND
        self.absolute.add(abs(late_s), offer_id, sign)
        self.late_s += sign * late_s
        if abs(late_s) <= EXACT_S:
            self.exact += sign

    @property
    def mean_absolute_s(self) -> float | None:
        return ratio(self.absolute.total, self.absolute.count)

    @property
    def bias_s(self) -> float | None:
        return ratio(self.late_s, self.absolute.count)

    @property
    def exact_share(self) -> float | None:
        return ratio(self.exact, self.absolute.count)


@dataclass(slots=True)
class ExpectedTimes:
    """Errors in the ETAs shown to clients when a courier accepted their job."""

    pickup: TimeErrors = field(default_factory=TimeErrors)
    dropoff: TimeErrors = field(default_factory=TimeErrors)

    @on("job_picked_up")
    def add_pickup(self, body: pb.JobPickedUp, records: Records) -> None:
        job = records.jobs[body.job_id]
        self.pickup.add(job.expected_pickup_us, job.picked_up_us, job.offer_id)

    @on(COMPLETION_COUNTED)
    def add_dropoff(self, count: JobCount, records: Records) -> None:
        job = count.job
        if not (count.is_revision and records.is_weekly):  # a server exports the histogram
            self.dropoff.add(job.expected_dropoff_us, job.ended_us, job.offer_id, count.sign)

    def by_stop(self) -> dict[str, TimeErrors]:
        return {"pickup": self.pickup, "dropoff": self.dropoff}


def _read_absolute_errors(reading: Reading) -> Samples:
    return {(stop,): errors.absolute for stop, errors in reading[ExpectedTimes].by_stop().items()}


@measure(
    "expected_time_error",
    family=Family.AUTOMATION,
    name="ETA error",
    unit=Unit.SECONDS,
    parts={
        "pickup mean error s": "mean ETA error at pickup",
        "pickup bias s": "mean delay at pickup",
        "pickup within 2 min": Part("pickups within 2 min", Unit.SHARE),
        "dropoff mean error s": "mean ETA error at drop-off",
        "dropoff bias s": "mean delay at drop-off",
        "dropoff within 2 min": Part("drop-offs within 2 min", Unit.SHARE),
    },
    formula="mean absolute difference between actual time and ETA; mean of actual time minus ETA; share of ETAs "
    "accurate to within 2 min",
    source="Hu et al., DeeprETA: An ETA Post-processing System at Scale, 2022",
    accumulator=ExpectedTimes,
    metrics=(
        histogram(
            "gig_expected_time_error_seconds",
            "Absolute difference between the actual time and the ETA",
            _read_absolute_errors,
            {"stop": "pickup, dropoff"},
            people=False,
        ),
    ),
)
def expected_time_error(reading: Reading) -> Value:
    """The error in the pickup and drop-off ETAs shown to the client when a courier accepts the job."""
    values = {}
    for stop, errors in reading[ExpectedTimes].by_stop().items():
        values[f"{stop} mean error s"] = errors.mean_absolute_s
        values[f"{stop} bias s"] = errors.bias_s
        values[f"{stop} within 2 min"] = errors.exact_share
    return values


@dataclass(slots=True)
class Promises:
    """Counts of completed jobs for which the market promised an arrival time.

    Attributes:
        kept: The number of jobs completed by the promised time.
        missed: The number of jobs completed late.
        probabilities: The sum of the published probabilities of keeping these promises.
    """

    kept: int = 0
    missed: int = 0
    probabilities: float = 0.0

    @on(COMPLETION_COUNTED)
    def add(self, count: JobCount, records: Records) -> None:
        job = count.job
        if not job.promise_us or (count.is_revision and records.is_weekly):  # a server exports the counters
            return

        if job.ended_us <= job.promise_us:
            self.kept += count.sign
        else:
            self.missed += count.sign
        self.probabilities += count.sign * job.promise_probability


@measure(
    "promise_hit_rate",
    family=Family.AUTOMATION,
    name="On-time rate",
    unit=Unit.SHARE,
    parts={
        "hit rate": "completed on time",
        "published rate": "predicted on-time rate",
        "jobs": Part("jobs with a promised arrival time", Unit.COUNT),
    },
    formula="jobs completed by the promised time divided by completed jobs with a promise from the market; mean "
    "published probability",
    source="Gneiting, Balabdaoui and Raftery, Probabilistic forecasts, calibration and sharpness, 2007",
    accumulator=Promises,
    metrics=(
        counter(
            "gig_promises",
            "Completed jobs whose promised time was learned from earlier jobs",
            lambda reading: to_samples({"kept": reading[Promises].kept, "missed": reading[Promises].missed}),
            {"outcome": "kept, missed"},
        ),
    ),
)
def promise_hit_rate(reading: Reading) -> Value:
    """How often jobs are completed by the time the market promised. Deadlines set by clients are not counted."""
    promises = reading[Promises]
    jobs = promises.kept + promises.missed
    return {"hit rate": ratio(promises.kept, jobs), "published rate": ratio(promises.probabilities, jobs), "jobs": jobs}

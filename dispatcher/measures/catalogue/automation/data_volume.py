"""How much courier location data has been logged, and how old it is."""

from dataclasses import dataclass

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import on, ratio
from dispatcher.measures.declaration import Family, Value, gauge, measure, to_sample
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb


@dataclass(slots=True)
class DataVolume:
    """Running totals for the courier positions in the log.

    Attributes:
        positions: The number of logged positions.
        time_sum_s: The sum of their Unix timestamps, used to compute their mean age.
    """

    positions: int = 0
    time_sum_s: float = 0.0

    @on("round_settled")
    def add(self, body: pb.RoundSettled, records: Records) -> None:
        positions = len(body.moved_number_deltas)
        self.positions += positions
        self.time_sum_s += positions * (records.now_us / SECOND)

    def mean_age_s(self, now_us: int) -> float | None:
        if not self.positions:
            return None
        return now_us / SECOND - self.time_sum_s / self.positions


def _read_mean_age_s(reading: Reading) -> float | None:
    return reading[DataVolume].mean_age_s(reading.records.now_us)


def _read_log_age_s(reading: Reading) -> float:
    return (reading.records.now_us - reading.records.opened_us) / SECOND


@measure(
    "data_volume",
    family=Family.AUTOMATION,
    name="Data volume",
    unit=Unit.COUNT,
    parts={
        "points a job": "location updates per job",
        "events a job": "events per job",
        "points' mean age": Part("mean age of location data", Unit.SECONDS),
        "oldest": Part("age of the oldest event", Unit.SECONDS),
    },
    formula="location updates per completed job; events per completed job; mean age of location data; age of the "
    "first event",
    source="Casilli, En attendant les robots (2019): workers' data is used to train machines",
    accumulator=DataVolume,
    metrics=(
        gauge(
            "gig_log_age_seconds",
            "Age of the first event in the log",
            lambda reading: to_sample(_read_log_age_s(reading)),
        ),
    ),
)
def data_volume(reading: Reading) -> Value:
    """How many location updates and events are recorded per completed job, and how old they are.

    Includes location updates that have since expired or been erased.
    """
    completed_jobs = reading.records.count_outcomes()["completed"]
    return {
        "points a job": ratio(reading[DataVolume].positions, completed_jobs),
        "events a job": ratio(reading.records.sequence - reading.records.events_outside, completed_jobs),
        "points' mean age": _read_mean_age_s(reading),
        "oldest": _read_log_age_s(reading),
    }

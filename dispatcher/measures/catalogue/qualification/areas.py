"""Differences in service and pay between areas."""

from dataclasses import dataclass, field

from dispatcher.core.times import HOUR_US
from dispatcher.measures.accumulators import MIN_GROUP, on
from dispatcher.measures.declaration import Family, Samples, Value, gauge, measure, to_currency_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.past import CANCELLATION_COUNTED, COMPLETION_COUNTED, JobCount
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from gig.v1 import pb

# How many completed jobs to remember the area for, since ratings arrive after a job ends.
MAX_ENDED_JOBS = 10_000
AREA_LABEL = {"area": "up to 50 zone classes"}


@dataclass(slots=True, kw_only=True)
class Area:
    """Totals for the jobs picked up in one area.

    Attributes:
        earned: Total pay, in minor units.
        engaged_us: Total time from acceptance to completion.
        couriers: The IDs of the first ten couriers who worked there. Areas with fewer are not published.
    """

    waits: int = 0
    wait_s: float = 0.0
    placed: int = 0
    cancelled: int = 0
    ratings: int = 0
    stars: int = 0
    earned: int = 0
    engaged_us: int = 0
    couriers: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Areas:
    """Job totals by area. ``ended`` maps each recently completed job to its area."""

    areas: dict[str, Area] = field(default_factory=dict)
    ended: dict[str, str] = field(default_factory=dict)
    # The area of each job whose client's rating is still hidden.
    awaited: dict[str, str] = field(default_factory=dict)

    def __getitem__(self, name: str) -> Area:
        if name not in self.areas:
            self.areas[name] = Area()
        return self.areas[name]

    @on("job_placed")
    def add_placed(self, body: pb.JobPlaced, records: Records) -> None:
        job = records.jobs[body.job.job_id]
        self[job.area].placed += 1

    @on(CANCELLATION_COUNTED)
    def add_cancelled(self, count: JobCount, _records: Records) -> None:
        self[count.job.area].cancelled += count.sign

    @on("job_picked_up")
    def add_wait(self, body: pb.JobPickedUp, records: Records) -> None:
        job = records.jobs[body.job_id]
        area = self[job.area]
        area.waits += 1
        area.wait_s += job.compute_wait_s(job.picked_up_us)

        if len(area.couriers) < MIN_GROUP and body.courier_id not in area.couriers:
            area.couriers.append(body.courier_id)

    @on(COMPLETION_COUNTED)
    def add_pay(self, count: JobCount, _records: Records) -> None:
        job = count.job
        self.ended[count.job_id] = job.area
        if len(self.ended) > MAX_ENDED_JOBS:
            oldest_job_id = next(iter(self.ended))
            del self.ended[oldest_job_id]

        wages = job.hourly_wage * job.engaged_us // HOUR_US
        area = self[job.area]
        area.earned += count.sign * (job.pay + wages)
        area.engaged_us += count.sign * job.engaged_us

    @on("rating_hidden")
    def keep_area(self, body: pb.RatingHidden, _records: Records) -> None:
        if body.rating.rater == pb.ACTOR_CLIENT and body.rating.job_id in self.ended:
            self.awaited[body.rating.job_id] = self.ended[body.rating.job_id]

    @on("job_rated")
    def add_rating(self, body: pb.JobRated, _records: Records) -> None:
        if body.rating.rater != pb.ACTOR_CLIENT:
            return

        name = self.awaited.pop(body.rating.job_id, self.ended.get(body.rating.job_id))
        if name is not None:
            self[name].ratings += 1
            self[name].stars += body.rating.stars

    def rename(self, person_id: str, pseudonym: str) -> None:
        for area in self.areas.values():
            area.couriers = [pseudonym if courier_id == person_id else courier_id for courier_id in area.couriers]

    def compute_statistics(self) -> dict[str, dict[str, float]]:
        """Return the values keyed by statistic and then by area, omitting areas with fewer than ten couriers.

        The statistics are the mean pickup wait in seconds ("wait"), the cancellation rate ("cancelled"), the mean
        rating ("score") and the pay per engaged hour in minor units ("hourly_earnings").
        """
        areas = {name: area for name, area in self.areas.items() if len(area.couriers) >= MIN_GROUP}
        return {
            "wait": {name: area.wait_s / area.waits for name, area in areas.items() if area.waits},
            "cancelled": {name: area.cancelled / area.placed for name, area in areas.items() if area.placed},
            "score": {name: area.stars / area.ratings for name, area in areas.items() if area.ratings},
            "hourly_earnings": {
                name: area.earned * HOUR_US / area.engaged_us for name, area in areas.items() if area.engaged_us
            },
        }

    def compute_disparity(self) -> dict[str, float | None]:
        """Return each statistic's max/min ratio across areas, or None without two areas and a positive minimum."""
        disparities: dict[str, float | None] = {}
        for name, values in self.compute_statistics().items():
            min_value = min(values.values(), default=0.0)
            if len(values) > 1 and min_value > 0:
                disparities[name] = max(values.values()) / min_value
            else:
                disparities[name] = None
        return disparities


def _read_zone_classes(reading: Reading, statistic: str) -> Samples:
    values = reading[Areas].compute_statistics()[statistic]
    # Skip H3 cells and planar grid squares, whose names start with a digit or a minus sign.
    return {(area,): value for area, value in values.items() if not (area[0].isdigit() or area[0] == "-")}


@measure(
    "area_disparity",
    family=Family.QUALIFICATION,
    name="Area disparity",
    unit=Unit.FACTOR,
    parts={
        "wait": "pickup wait time",
        "cancelled": "cancellations",
        "score": "stars",
        "hourly_earnings": "hourly pay",
    },
    formula="ratio of the highest area to the lowest for mean pickup wait time, cancellation rate, mean rating and "
    "pay per engaged hour",
    source="Ge, Knittel et al., Racial and Gender Discrimination in TNCs, NBER 22776 (2016); Graham et al. 2017",
    accumulator=Areas,
    metrics=(
        gauge(
            "gig_area_pickup_wait_seconds",
            "Mean pickup wait time, by zone class",
            lambda reading: _read_zone_classes(reading, "wait"),
            AREA_LABEL,
            people=True,
        ),
        gauge(
            "gig_area_cancellation_ratio",
            "Share of placed jobs that were cancelled, by zone class",
            lambda reading: _read_zone_classes(reading, "cancelled"),
            AREA_LABEL,
            people=True,
        ),
        gauge(
            "gig_area_rating_stars",
            "Mean rating given by clients, by zone class",
            lambda reading: _read_zone_classes(reading, "score"),
            AREA_LABEL,
            people=True,
        ),
        gauge(
            "gig_area_hourly_pay_minor",
            "Pay per engaged hour in minor units, by zone class",
            lambda reading: to_currency_samples(reading, _read_zone_classes(reading, "hourly_earnings")),
            AREA_LABEL | {"currency": "ISO 4217"},
            people=True,
        ),
    ),
)
def area_disparity(reading: Reading) -> Value:
    """Differences in service and pay between pickup areas.

    An area is a zone class or, if the market has no zone classes, an H3 cell of about 5 km². Areas with fewer than ten
    couriers are omitted.
    """
    return dict(reading[Areas].compute_disparity())

"""Unpaid courier time caused by the platform or its clients."""

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import ratio
from dispatcher.measures.declaration import Family, Value, Values, gauge, measure, to_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.couriers import CourierRecord, TimeSpent
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit


def _compute_lost_s(time: TimeSpent) -> dict[str, float]:
    return {
        "waiting at pickup": time.unpaid_waiting_us / SECOND,
        "cancelled": time.unpaid_driving_us / SECOND,
    }


def _read_courier_lost_time(courier: CourierRecord, _records: Records) -> Values:
    return _compute_lost_s(courier.time)


@measure(
    "displaced_risk",
    family=Family.GOVERNMENTALITY,
    name="Displaced risk",
    unit=Unit.SECONDS,
    parts={"waiting at pickup": "waiting at pickup", "cancelled": "driving to cancelled jobs"},
    formula="total unpaid wait time at pickups; total time driving to pickups for jobs that ended without pay",
    source="Shapiro, Between autonomy and control, New Media and Society 20 (2018)",
    courier_values=_read_courier_lost_time,
    comparable=False,
)
def displaced_risk(reading: Reading) -> Value:
    """The time that couriers lose when others are late or change their minds, also known as displaced risk.

    Covers unpaid waiting at pickups and driving to jobs that were cancelled without pay. Exported as part of
    `gig_unpaid_time_seconds`.
    """
    return _compute_lost_s(reading.time)


def _compute_unpaid_share(time: TimeSpent) -> float | None:
    commanded_s = time.commanded_s()
    unpaid_s = commanded_s["false"]
    return ratio(unpaid_s, sum(commanded_s.values()))


def _read_courier_unpaid_share(courier: CourierRecord, _records: Records) -> Values:
    return {"all": _compute_unpaid_share(courier.time)}


@measure(
    "unpaid_commanded_time",
    family=Family.GOVERNMENTALITY,
    name="Unpaid on-duty time",
    unit=Unit.SHARE,
    formula="unpaid time (with an open offer, in a queue, en route to a pickup or waiting there) divided by the sum "
    "of that time, paid wait time and time on jobs",
    source="this project, based on Casilli, En attendant les robots (2019): work that is not recognised as work",
    metrics=(
        gauge(
            "gig_on_duty_seconds",
            "Time on duty (with an open offer, in a queue or with a job), by whether it is paid",
            lambda reading: to_samples(reading.paced_time.commanded_s()),
            {"paid": "true, false"},
        ),
    ),
    courier_values=_read_courier_unpaid_share,
)
def unpaid_commanded_time(reading: Reading) -> Value:
    """The share of on-duty time that is unpaid.

    Couriers are on duty, meaning at the platform's disposal, while they have an open offer, are in a queue or have a
    job. French researchers call such time hors-travail ("outside work").
    """
    return _compute_unpaid_share(reading.time)

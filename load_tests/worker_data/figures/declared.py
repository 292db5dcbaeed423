"""Evaluate the declarations of the catalogue on the sums of an archive, as on the records of a market's courier."""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from dispatcher.measures.catalogue.monetisation.hourly_earnings import hourly_by_period
from dispatcher.measures.declaration import Values
from dispatcher.measures.records.courier_record import CourierRecord
from dispatcher.measures.records.policy_parameters import PolicyParameters
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.time_spent import TimeSpent
from dispatcher.measures.registry import CATALOGUE
from load_tests.worker_data.figures.sums import Sums

DECLARED = {measure.slug: measure for measure in CATALOGUE}
WHOLE_PERIOD = "since the start"


def courier_record(sums: Sums) -> CourierRecord:
    """Return the record that a market would keep. Waiting at pickups is part of the time en route."""
    return CourierRecord(
        number=0,
        time=TimeSpent([sums.waiting_us, sums.en_route_us, 0, sums.on_job_us]),
        metres=sums.metres,
        earned=sums.earned,
        offers_made=sums.received,
        offers={"accepted": sums.accepted, "declined": sums.rejected, "timed_out": sums.expired},
        jobs_done=sums.trips,
    )


def declared_values(slug: str, courier: CourierRecord, cost_per_km: float = 0.0) -> Values:
    """Return a courier's values by the measure's declaration. ``cost_per_km``: in minor units."""
    evaluate = DECLARED[slug].courier_values
    if evaluate is None:
        raise ValueError(f"the measure {slug} does not describe one courier")
    return evaluate(courier, _records(courier.vehicle, cost_per_km))


@lru_cache(maxsize=8)  # declarations only read them, and building them takes longer than evaluating one
def _records(vehicle: int, cost_per_km: float) -> Records:
    return Records(policy=PolicyParameters(costs_per_km={vehicle: cost_per_km}))


def hourly(slug: str, sums: Sums, cost_per_km: float = 0.0) -> float | None:
    """Return one of the catalogue's earnings an hour, in minor units."""
    return declared_values(slug, courier_record(sums), cost_per_km)[WHOLE_PERIOD]


def hourly_on_job(sums: Sums) -> float | None:
    """Return the earnings for each hour on a job, in minor units."""
    return hourly_by_period(courier_record(sums), lambda totals: totals.earned, lambda _: sums.on_job_us)[WHOLE_PERIOD]


def before_commission(sums: Sums) -> Sums:
    """Return the sums with gross earnings."""
    return replace(sums, earned=sums.earned - sums.commission)


def after_cost(sums: Sums, cost_per_km: float) -> Sums:
    """Return the sums with earnings less the cost of their kilometres. ``cost_per_km``: in minor units."""
    return replace(sums, earned=sums.earned - round(sums.metres / 1000 * cost_per_km))


def utilisation(sums: Sums) -> float | None:
    """Return the share of online time on jobs."""
    return declared_values("utilisation", courier_record(sums))["all"]

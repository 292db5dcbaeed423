"""How couriers spend their online time, and how much of it is paid."""

import numpy as np

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import ratio
from dispatcher.measures.declaration import (
    Family,
    Period,
    Value,
    Values,
    gauge,
    measure,
    to_sample,
    to_samples,
)
from dispatcher.measures.reading import Population, Reading, courier_column, population_statistic
from dispatcher.measures.records.couriers import ON_JOB, PHASE_TEXTS, PHASES, CourierRecord, TimeSpent
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.work_time import HOURS_PER_DAY
from dispatcher.measures.units import Unit

TLC_PAY_RULES = "New York City Taxi and Limousine Commission, driver pay rules"
QUANTILES = (0.1, 0.5, 0.9)


def to_seconds_by_phase(time: TimeSpent) -> dict[str, float]:
    return {phase: spent_us / SECOND for phase, spent_us in zip(PHASES, time.phases_us, strict=True)}


def _read_courier_time(courier: CourierRecord, _records: Records) -> Values:
    return to_seconds_by_phase(courier.time)


@measure(
    "courier_time",
    family=Family.MONETISATION,
    name="Courier time",
    unit=Unit.SECONDS,
    parts=PHASE_TEXTS,
    formula="total time in each phase, across all couriers",
    source=f"{TLC_PAY_RULES} (35 RCNY 59D-22); Uber BV v Aslam [2021] UKSC 5: time logged in is working time",
    metrics=(
        gauge(
            "gig_courier_time_seconds",
            "Time online: waiting for jobs (P1), en route to pickup (P2), waiting at pickup (P2w) and on job (P3)",
            lambda reading: to_samples(to_seconds_by_phase(reading.paced_time)),
            {"phase": ", ".join(PHASES)},
        ),
    ),
    courier_values=_read_courier_time,
    comparable=False,
)
def courier_time(reading: Reading) -> Value:
    """Total online time, by phase.

    The phases are waiting for jobs, en route to pickup, waiting at pickup and on job. If a courier has several jobs,
    the one that is furthest along determines the phase. Unless they earn a wage, their waiting time leaves out the
    server's downtime and their time out of contact.
    """
    return to_seconds_by_phase(reading.time)


def _read_courier_out_of_contact(courier: CourierRecord, _records: Records) -> Values:
    return {"all": courier.time.out_of_contact_us / SECOND}


@measure(
    "out_of_contact",
    family=Family.MONETISATION,
    name="Out of contact, not counted",
    unit=Unit.SECONDS,
    formula="total idle time from when a silent courier's offers stop until their next contact or the end of the shift",
    source="this project: a platform could hide unpaid waiting here by shortening the limit",
    metrics=(
        gauge(
            "gig_out_of_contact_seconds",
            "Idle time on shift that does not count as time online, because the courier was out of contact",
            lambda reading: to_sample(reading.paced_time.out_of_contact_us / SECOND),
        ),
    ),
    courier_values=_read_courier_out_of_contact,
    comparable=False,
)
def out_of_contact(reading: Reading) -> Value:
    """Idle time on shift in which a courier was out of contact and got no offers.

    It is not part of the time online in any other measure. Couriers on a wage have none.
    """
    return reading.time.out_of_contact_us / SECOND


def _read_courier_utilisation(courier: CourierRecord, _records: Records) -> Values:
    return {"all": ratio(courier.time.phases_us[ON_JOB], courier.time.online_us)}


@measure(
    "utilisation",
    family=Family.MONETISATION,
    name="Utilisation",
    unit=Unit.SHARE,
    parts={f"{hour:02d}h": f"{hour:02d}:00–{hour + 1:02d}:00" for hour in range(HOURS_PER_DAY)},
    formula="time on jobs divided by online time",
    source=TLC_PAY_RULES,
    courier_values=_read_courier_utilisation,
)
def utilisation(reading: Reading) -> Value:
    """The share of online time that couriers spend on jobs, in total and by local hour of the day."""
    phases_us = reading.time.phases_us
    by_hour_us = reading.records.work.by_hour_us

    shares: dict[str, float | None] = {"all": ratio(phases_us[ON_JOB], sum(phases_us))}
    for hour in range(HOURS_PER_DAY):
        row = by_hour_us[4 * hour : 4 * hour + 4]  # the hour's time in each of the four phases
        if sum(row):
            shares[f"{hour:02d}h"] = row[ON_JOB] / sum(row)
    return shares


@courier_column
def _unpaid_s(courier: CourierRecord, _records: Records) -> float:
    return sum(courier.time.unpaid_s().values())


@population_statistic
def unpaid_quantiles(population: Population) -> tuple[float, ...]:
    """Return quantiles of couriers' unpaid share of online time, or () if there are fewer than ten couriers."""
    has_worked = population.online_us > 0
    if not population.meets_min_group_size(has_worked):
        return ()

    shares = population[_unpaid_s][has_worked] * SECOND / population.online_us[has_worked]
    return tuple(np.quantile(shares, QUANTILES).tolist())


def _read_courier_unpaid_share(courier: CourierRecord, _records: Records) -> Values:
    unpaid_s = sum(courier.time.unpaid_s().values())
    return {"all": ratio(unpaid_s * SECOND, courier.time.online_us)}


@measure(
    "unpaid_time",
    family=Family.MONETISATION,
    name="Unpaid time",
    unit=Unit.SHARE,
    parts={"p10": "10th percentile", "p50": "median courier", "p90": "90th percentile"},
    formula="unpaid time (waiting for jobs, en route to a pickup or waiting there) divided by online time",
    source="Hara et al., A Data-Driven Analysis of Workers' Earnings on Amazon Mechanical Turk, CHI 2018",
    metrics=(
        gauge(
            "gig_unpaid_time_seconds",
            "Unpaid online time, by cause: waiting for jobs, driving to pickups, waiting at pickups, or driving to "
            "jobs that ended without pay",
            lambda reading: to_samples(reading.paced_time.unpaid_s()),
            {"cause": "waiting_for_work, driving_to_pickup, waiting_at_pickup, cancelled"},
        ),
    ),
    courier_values=_read_courier_unpaid_share,
)
def unpaid_time(reading: Reading) -> Value:
    """The share of online time that is unpaid.

    Per-job pay starts at the pickup, so the drive there is unpaid, whereas an hourly wage covers all online time.
    Top-ups and cancellation fees add to earnings but do not count as paid time. A wait at a pickup counts as it
    passes, on the terms of the offer, and is revised if it ends up being paid differently.
    """
    unpaid_s = sum(reading.time.unpaid_s().values())
    online_s = sum(to_seconds_by_phase(reading.time).values())
    quantiles = dict(zip(("p10", "p50", "p90"), unpaid_quantiles(reading), strict=False))
    return {"all": ratio(unpaid_s, online_s), **quantiles}


@courier_column
def _is_hourly(courier: CourierRecord, _records: Records) -> float:
    return courier.is_hourly


@population_statistic
def share_by_hour(population: Population) -> float | None:
    """Return the share of this week's couriers who are paid by the hour, or None if fewer than ten have worked."""
    has_worked = population.online_h > 0
    if not population.meets_min_group_size(has_worked):
        return None

    return float(population[_is_hourly][has_worked].mean())


@measure(
    "paid_by_hour",
    period=Period.WEEK,
    family=Family.MONETISATION,
    name="Couriers paid by the hour",
    unit=Unit.SHARE,
    formula="couriers on an hourly wage in their latest shift divided by couriers online",
    source="a wage also covers waiting, so this share explains differences in unpaid time",
    comparable=False,
)
def paid_by_hour(reading: Reading) -> Value:
    """The share of couriers who are paid by the hour rather than per job."""
    return share_by_hour(reading)

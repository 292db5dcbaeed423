"""A point-in-time view of a market's measures, with statistics on couriers active in the last five weeks."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any, TypeVar

import numpy as np

from dispatcher.core.times import HOUR_US
from dispatcher.measures.measures import Accumulator, Measures
from dispatcher.measures.records.couriers import WAITING, CourierRecord, TimeSpent, Totals
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.window import Window
from geo.units import Bools, Floats

# The minimum number of people that a statistic may describe.
MIN_GROUP = 10

Value = TypeVar("Value")
Column = Callable[[CourierRecord, Records], float]
_COLUMNS: list[Column] = []


def courier_column(read: Column) -> Column:
    """Register a per-courier value that statistics can get as an array, with ``population[read]``."""
    _COLUMNS.append(read)
    return read


class CourierSlice:
    """The columns and total time of some couriers. A server reads a large fleet in slices, between requests.

    Attributes:
        values: Shape (columns, couriers).
        time: The sum of the couriers' time.
    """

    def __init__(self, records: Records, couriers: Collection[CourierRecord]) -> None:
        self.values = np.array([[read(courier, records) for courier in couriers] for read in _COLUMNS], np.float64)
        self.time = TimeSpent.add_up([TimeSpent(), *(courier.time for courier in couriers)])


_NO_WORK = Totals()


def _get_week_start(courier: CourierRecord, records: Records) -> Totals:
    return courier.at_week_start if records.is_weekly else _NO_WORK


@courier_column
def _online_us(courier: CourierRecord, _records: Records) -> float:
    return courier.time.online_us


@courier_column
def _week_online_us(courier: CourierRecord, records: Records) -> float:
    return courier.time.online_us + courier.corrected_us - _get_week_start(courier, records).online_us


@courier_column
def _week_engaged_us(courier: CourierRecord, records: Records) -> float:
    return courier.time.online_us - courier.time.phases_us[WAITING] - _get_week_start(courier, records).engaged_us


@courier_column
def _week_earned(courier: CourierRecord, records: Records) -> float:
    return courier.earned - _get_week_start(courier, records).earned


@courier_column
def _week_metres(courier: CourierRecord, records: Records) -> float:
    return courier.metres - _get_week_start(courier, records).metres


@courier_column
def _cost_per_km(courier: CourierRecord, records: Records) -> float:
    return records.policy.costs_per_km.get(courier.vehicle, 0.0)


@courier_column
def _ratings(courier: CourierRecord, _records: Records) -> float:
    return courier.score.ratings


class Population:
    """Couriers at one moment, each array of shape (couriers,). If the measures have a window, it replaces the week.

    Attributes:
        online_us: Microseconds online since the first shift.
        online_h: This week's hours online.
        engaged_h: This week's hours from acceptance to completion.
        earned: This week's earnings in minor units, without tips.
        costs: The cost of this week's kilometres by the policy, in minor units.
        is_rated: Whether the courier was online this week and has a score.
    """

    def __init__(self, records: Records, slices: Sequence[CourierSlice]) -> None:
        self.records = records
        self._columns = dict(zip(_COLUMNS, np.hstack([part.values for part in slices]), strict=True))

        self.online_us = self[_online_us]
        self.online_h = self[_week_online_us] / HOUR_US
        self.engaged_h = self[_week_engaged_us] / HOUR_US
        self.earned = self[_week_earned]
        self.costs = self[_week_metres] / 1000 * self[_cost_per_km]
        self.is_rated = (self.online_h != 0) & (self[_ratings] > 0)

    def __getitem__(self, column: Column) -> Floats:
        values: Floats = self._columns[column]
        return values

    def was_online_an_hour(self) -> Bools:
        """Return which couriers were online for an hour or more this week: shorter times say little about earnings."""
        return np.asarray(self.online_h * HOUR_US >= HOUR_US)

    @staticmethod
    def meets_min_group_size(mask: Bools) -> bool:
        """Return whether the mask selects enough couriers for a statistic."""
        return int(mask.sum()) >= MIN_GROUP

    def compute_hourly(self, amounts: Floats, hours: Floats) -> float | None:
        """Return the sum of all amounts over the sum of all hours.

        A server publishes this, so there it is None for fewer than ten couriers with any of these hours.
        """
        min_couriers = MIN_GROUP if self.records.is_weekly else 1
        if np.count_nonzero(hours > 0) < min_couriers:
            return None
        return float(amounts.sum() / hours.sum())


class Reading:
    """The input of measures and metrics at one moment. ``reading[Nudges]`` is the state of an accumulator.

    Create it after ``Measures.advance_to``. If ``slices`` are given, they must cover each courier once.

    Attributes:
        measures: The records and accumulators. They change with later events.
        records: The same as ``measures.records``.
        window: The part of the measures' window that the log covers.
        time: All couriers' time in that window, fixed at creation.
        paced_time: The same for metrics, with revisions applied gradually.
        population: The couriers. Its arrays are fixed at creation.
        statistics: The result of each population statistic that has been read.
    """

    def __init__(self, measures: Measures, slices: Sequence[CourierSlice] = ()) -> None:
        self.measures = measures
        self.records: Records = measures.records
        self.window = Window(*self.records.window.clip(self.records.opened_us, self.records.now_us))

        self.records.distances.update()
        slices = slices or [CourierSlice(self.records, self.records.couriers.values())]
        self.time = TimeSpent.add_up([self.records.work.forgotten, *(part.time for part in slices)])
        self.paced_time = measures.paced_time.advance_to(self.time)

        self.population = Population(self.records, slices)
        self.statistics: dict[Callable[[Population], Any], Any] = {}

    def __getitem__(self, accumulator: type[Accumulator]) -> Accumulator:
        return self.measures[accumulator]


def population_statistic(compute: Callable[[Population], Value]) -> Callable[[Reading], Value]:
    """Compute a function of the population once for each reading, when it is first read.

    The decorated function takes a Reading instead of a Population, and returns the stored result.
    """

    def read(reading: Reading) -> Value:
        if compute not in reading.statistics:
            reading.statistics[compute] = compute(reading.population)

        value: Value = reading.statistics[compute]
        return value

    return read

"""The measures of an export of gig-dispatch, which has all that a market knows about a courier's work."""

from __future__ import annotations

from dataclasses import replace

from dispatcher.measures.catalogue.monetisation.net_earnings import MINOR_UNITS
from dispatcher.measures.courier_measures import own_values
from dispatcher.measures.declaration import Values
from dispatcher.measures.records.records import Records
from load_tests.worker_data.figures.declared import WHOLE_PERIOD
from load_tests.worker_data.figures.figure import Figure, Status

# The main value of a measure is the first of these that it has; otherwise it is the sum of its values.
MAIN_VALUES = ("all", WHOLE_PERIOD, "offers an hour", MINOR_UNITS, "received")


def with_recorded(figures: tuple[Figure, ...], records: Records, cost_per_km: float | None) -> tuple[Figure, ...]:
    """Return the figures with each measure of GetMyMeasures replaced or added.

    ``cost_per_km``: in minor units; None for the cost that the market's policy states.
    """
    by_slug = {figure.slug: figure for figure in figures}
    for courier_id, courier in records.couriers.items():
        costs = records.policy.costs_per_km if cost_per_km is None else {courier.vehicle: cost_per_km}
        priced = replace(records, policy=replace(records.policy, costs_per_km=costs))
        for measure, values in own_values(priced, courier_id):
            value, earlier = _main_value(values), by_slug.get(measure.slug)
            unit = measure.unit if earlier is None else earlier.unit
            n = (earlier and earlier.n) or (courier.score.ratings if unit == "ratings" else courier.jobs_done)
            status = Status.UNAVAILABLE if value is None else Status.EXACT
            by_slug[measure.slug] = Figure(measure.slug, value, unit, n, 1.0, status, values=dict(values))
    return tuple(by_slug.values())


def _main_value(values: Values) -> float | None:
    for name in MAIN_VALUES:
        if name in values:
            return values[name]
    return sum(value or 0 for value in values.values())

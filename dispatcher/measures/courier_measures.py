"""Compute a courier's personal measures and the market-wide values that are public."""

from dataclasses import dataclass

from dispatcher.measures.accumulators import MIN_GROUP
from dispatcher.measures.catalogue.automation.contests import Contests
from dispatcher.measures.catalogue.automation.review_work import ReviewWork
from dispatcher.measures.declaration import Measure, Value, Values, to_named_values
from dispatcher.measures.reading import Reading
from dispatcher.measures.recording.calendar import count_couriers_time
from dispatcher.measures.records.records import Records
from dispatcher.measures.registry import CATALOGUE

# Maps a measure's slug to the keys of its market-wide values. Its other values are not public, because they describe a
# single extreme case or average over a group of unknown size, such as the couriers who were online at 03:00.
_MARKET_WIDE_VALUES = {
    "utilisation": ("all",),
    "nudges": ("sent",),
    "earnings_fairness": ("sd",),
    "exits": (),
}


def compute_public_value(measure: Measure, reading: Reading) -> Value:
    """Return a measure's market-wide value, or None if it would describe fewer than ten couriers."""
    describes_couriers = measure.courier_values is not None
    if describes_couriers and len(reading.records.couriers) < MIN_GROUP:
        return None
    return measure.value(reading)


def compute_market_measures(reading: Reading) -> list[tuple[Measure, Values]]:
    """Return each measure with its market-wide values, keyed by name. A single value has the key "all".

    The list is empty until ten couriers have completed a job, because even counts and sums would describe individuals.
    Averages over a subgroup, such as reviewers, are omitted unless it is known to contain at least ten people.
    """
    couriers = reading.records.couriers.values()
    if sum(courier.jobs_done > 0 for courier in couriers) < MIN_GROUP:
        return []

    hidden_slugs: set[str] = set()
    if sum(courier.score.ratings > 0 for courier in couriers) < MIN_GROUP:
        hidden_slugs |= {"rating_inflation", "rater_leniency", "rating_asymmetry"}
    if len(reading[ReviewWork].reviewers) < MIN_GROUP:
        hidden_slugs |= {"review_work", "reviewer_agreement", "meaningful_reviews"}
    if len(reading[Contests].people) < MIN_GROUP:
        hidden_slugs.add("reversal_rate")

    results: list[tuple[Measure, Values]] = []
    for measure in CATALOGUE:
        values = {} if measure.slug in hidden_slugs else _compute_market_wide_values(measure, reading)
        results.append((measure, values))
    return results


def _compute_market_wide_values(measure: Measure, reading: Reading) -> Values:
    values = to_named_values(measure.value(reading))
    public_names = _MARKET_WIDE_VALUES.get(measure.slug, values)
    return {name: value for name, value in values.items() if name in public_names}


@dataclass(frozen=True, slots=True)
class CourierMeasure:
    """One courier's values for a measure, alongside the market's values for comparison.

    Attributes:
        measure: The measure's declaration.
        values: The courier's values, keyed by name. A single value has the key "all".
        market: The corresponding market-wide values, excluding any that are not comparable or would describe fewer
            than ten people.
    """

    measure: Measure
    values: Values
    market: Values


def compute_courier_measures(reading: Reading, courier_id: str) -> list[CourierMeasure]:
    """Return a courier's measures in catalogue order, or an empty list if they have been offline for five weeks."""
    return [
        CourierMeasure(measure, values, _compute_comparable_values(measure, reading, values))
        for measure, values in compute_own_values(reading.records, courier_id)
    ]


def compute_own_values(records: Records, courier_id: str) -> list[tuple[Measure, Values]]:
    """Return the measures that have values for a courier, along with those values, as of ``records.now_us``."""
    courier = records.couriers.get(courier_id)
    if courier is None:
        return []

    # Events about other couriers may have advanced the clock since the last reading.
    count_couriers_time(records, [courier_id], records.now_us)

    results = []
    for measure in CATALOGUE:
        if measure.courier_values is None:
            continue
        values = measure.courier_values(courier, records)
        if values:
            results.append((measure, values))
    return results


def _compute_comparable_values(measure: Measure, reading: Reading, values: Values) -> Values:
    if not measure.comparable:
        return {}

    market = to_named_values(compute_public_value(measure, reading))
    # A courier's value for this week is compared with the mean across all couriers.
    counterparts = {"this week": market.get("mean", market.get("all"))} | dict(market)
    return {name: counterparts[name] for name in values if counterparts.get(name) is not None}

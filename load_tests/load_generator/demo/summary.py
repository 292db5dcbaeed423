"""Summarise how couriers fared during the demo, using the measure catalogue."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import tzinfo
from typing import Any

from dispatcher.measures import Measures, Reading, Window
from dispatcher.measures.declaration import MEASURES
from dispatcher.measures.report import serialise_window
from dispatcher.measures.units import format_value
from services.cli.stored_log import apply_log
from services.runtime.settings import Settings

# A summary line template for each measure. The placeholders are the keys of the measure's values.
SENTENCES = {
    "hourly_earnings_online": "Earned {mean} on average while online, excluding tips",
    "unpaid_time": "Unpaid time: {all} of time online",
    "take_rate": "Take rate: the platform kept {all} of fares after tax",
    "surge": "Surge on {share of jobs} of jobs, up to {max multiplier}",
    "surge_recipients": "{share of couriers} of couriers got surge pay",
    "rating_inflation": "Ratings: {mean_stars} on average, {five_star_share} five-star",
}


async def measure_evening(settings: Settings, window: Window) -> Reading:
    """Compute the measures over a window of the event log specified by ``settings``."""
    measures = Measures(window=window)
    await apply_log(measures.apply, None, settings, "measuring")
    measures.advance_to(measures.records.now_us)
    return Reading(measures)


def summarise_evening(reading: Reading, zone: tzinfo) -> dict[str, Any]:
    """Return the window and each measure's values, keyed by slug, for ``--json`` output."""
    values = {slug: MEASURES[slug].value(reading) for slug in SENTENCES}
    return {"window": serialise_window(reading.window, zone), **values}


def describe_evening(reading: Reading) -> Iterator[str]:
    """Yield a summary line for each measure that has enough data."""
    currency = reading.records.policy.currency
    for slug, sentence in SENTENCES.items():
        measure = MEASURES[slug]
        values = measure.value(reading)
        if not isinstance(values, Mapping):  # the evening was too short for this measure
            continue

        texts = {key: format_value(value, measure.describe(key).unit, currency) for key, value in values.items()}
        yield sentence.format_map(texts)


async def describe_pay_cut(settings: Settings, window: Window, cut_us: int) -> list[str]:
    """Compare earnings and the take rate before and after a pay cut. Figures missing from a period are omitted."""
    if not window.start_us < cut_us < window.end_us:
        return []

    periods = Window(window.start_us, cut_us), Window(cut_us, window.end_us)
    readings = [await measure_evening(settings, period) for period in periods]
    lines = []
    for slug, key in (("hourly_earnings_online", "mean"), ("take_rate", "all")):
        measure = MEASURES[slug]
        values = [value.get(key) for value in map(measure.value, readings) if isinstance(value, Mapping)]
        if len(values) == len(periods) and None not in values:
            before, after = (format_value(value, measure.unit, readings[0].records.policy.currency) for value in values)
            lines.append(f"{measure.name}: {before} before, {after} after")
    return lines

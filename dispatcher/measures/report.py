"""Compute the measures of a whole log, and convert them to data for JSON."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from dispatcher.measures.catalogue.automation.contests import OUTCOMES, Contests
from dispatcher.measures.declaration import Measure
from dispatcher.measures.measures import Measures
from dispatcher.measures.reading import Reading
from dispatcher.measures.registry import CATALOGUE
from dispatcher.times import SECOND
from gig.v1 import events_pb2 as events_pb


def reading_of(events: Iterable[events_pb.Event]) -> Reading:
    """Return the measures of a whole log, at the time of its last event."""
    measures = Measures()
    for event in events:
        measures.fold(event)
    measures.bring_to(measures.records.now_us)
    return Reading(measures)


def as_data(reading: Reading, chosen: Iterable[Measure] = CATALOGUE) -> dict[str, Any]:
    """Return the chosen measures with their values, and contested decisions by week, for JSON."""
    records = reading.records
    return {
        "events": records.sequence,
        "time": records.now_us / SECOND,
        "currency": records.policy.currency,
        "policy_version": records.policy.version,
        "measures": [
            {
                "slug": measure.slug,
                "number": measure.number,
                "name": measure.name,
                "family": measure.family.value,
                "unit": measure.unit,
                "value": measure.value(reading),
                "formula": measure.formula,
                "source": measure.source,
            }
            for measure in chosen
        ],
        "contests_by_week": {
            week: dict(zip(OUTCOMES, counts, strict=True)) for week, counts in reading[Contests].by_week.items()
        },
    }

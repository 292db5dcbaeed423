"""Build the state that the desk shows: counts by H3 cell for everybody, and positions for operators."""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from dispatcher.core.money import digits_of
from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from dispatcher.measures import CATALOGUE, Reading
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.catalogue.market import ClientWaits, Rounds
from dispatcher.measures.catalogue.monetisation.hourly_earnings import hourly_earnings
from dispatcher.measures.courier_measures import public_value
from dispatcher.measures.declaration import Value
from dispatcher.measures.records.couriers import STATES
from dispatcher.measures.records.records import Records
from geo.positions.cells import cell_at, cell_name
from geo.units import Ints
from services.worker.host.served_market import ServedMarket
from services.worker.views.attention_sources import OverviewSources

# Cells of about 0.7 km² show where a market is busy, without showing addresses.
PEOPLE_RESOLUTION = 8
# How many places have their cell cached, because most jobs and couriers are where they were in the last picture.
KNOWN_PLACES = 1 << 15
# States in which the page draws a job at its pickup. Later it draws only the courier.
WAITING, TAKEN = ("queued", "offered"), ("assigned", "at_pickup")
AT_PICKUP = frozenset({*WAITING, *TAKEN})
E7 = 1e7
# The largest integer up to which a double represents every integer exactly.
MAX_EXACT = 2**53 - 1

# Latitude, longitude, state and id. Couriers have a flag before the id: whether their position is too old for matching.
Point = tuple[float, float, str, str] | tuple[float, float, str, bool, str]
Points = Mapping[str, Sequence[Point]]


@dataclass(frozen=True, slots=True)
class Moment:
    """A market at one moment, now or in the past.

    ``stranded``, ``stages_s``: the last round's number of jobs without an eligible courier, and the wall seconds of its
    stages. The log does not have them, so they are empty for the past.
    """

    market: Market
    reading: Reading
    time_us: int
    speed: float
    accepting: bool
    stranded: int | None = None
    stages_s: Mapping[str, float] = field(default_factory=dict)


def moment_of(sources: OverviewSources) -> Moment:
    """Return the present moment."""
    return Moment(
        sources.served.market,
        sources.readings.latest(),
        sources.served.clock.now(),
        sources.served.clock.speed,
        sources.served.accepting,
        sources.last_round.stranded,
        sources.last_round.stages_s,
    )


def picture(moment: Moment, found: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the state for everybody: counts and measures. ``found``: what ``cells`` returns."""
    reading = moment.reading
    records, policy, waits = reading.records, reading.records.policy, reading[ClientWaits]
    return {
        "market": moment.market.market_id,
        "time": moment.time_us / SECOND,
        "speed": moment.speed,
        "accepting": moment.accepting,
        "sequence": records.sequence,
        "policy_version": policy.version,
        "currency": policy.currency,
        "currency_digits": digits_of(policy.currency),
        "time_zone": policy.time_zone,
        "planar": policy.planar,
        "jobs": records.jobs_by_state(),
        "couriers": records.couriers_by_state(),
        "cells": found,
        "surge": _surge(moment.market),
        "round": _round(moment),
        "waits": {"accept": _bars(waits.accept), "pickup": _bars(waits.pickup)},
        "earnings": {basis: _bars(histogram) for basis, histogram in hourly_earnings(reading).items()},
        "measures": {measure.slug: exact(public_value(measure, reading)) for measure in CATALOGUE},
        "zones": zlib.crc32(queries.zones_geojson(moment.market).encode()),
    }


def exact(value: Value) -> Any:
    """Return a measure's value for JSON. Integers that a double cannot represent exactly become strings."""
    if isinstance(value, Mapping):
        return {part: exact(one) for part, one in value.items()}
    return str(value) if isinstance(value, int) and abs(value) > MAX_EXACT else value


def live_couriers(served: ServedMarket) -> list[Point]:
    """Return a point for the latest position of each courier online."""
    records = served.measures.records
    online, numbers = online_couriers(served.market, records)
    stale = served.positions.stale_online(served.clock.now())
    old = [number in stale for number in numbers.tolist()]
    return courier_points(records, online, served.positions.index.positions_e7(numbers), old)


def cells_and_states(records: Records, points: Points) -> Iterator[tuple[int, str]]:
    """Yield the H3 cell and the state of each point. Jobs are "waiting" or "taken". A planar market has no cells."""
    if not records.policy.planar:
        yield from ((_cell(row[0], row[1]), row[2]) for row in points["couriers"])
        yield from ((_cell(row[0], row[1]), "waiting" if row[2] in WAITING else "taken") for row in points["jobs"])


def cells(found: Counter[tuple[int, str]]) -> list[dict[str, Any]]:
    """Return for each H3 cell its couriers and jobs by state. ``found``: the counts of ``cells_and_states``."""
    by_cell: dict[int, dict[str, int]] = {}
    for (cell, state), count in found.items():
        by_cell.setdefault(cell, {})[state] = count
    return [{"cell": cell_name(cell), **counts} for cell, counts in sorted(by_cell.items())]


@lru_cache(KNOWN_PLACES)
def _cell(latitude: float, longitude: float) -> int:
    return cell_at(latitude, longitude, PEOPLE_RESOLUTION)


def online_couriers(market: Market, records: Records) -> tuple[list[str], Ints]:
    """Return the ids and the numbers of the couriers online."""
    known = queries.couriers(market)
    online = [courier_id for courier_id in records.online if courier_id in known]
    return online, queries.courier_numbers(market, online)


def courier_points(
    records: Records, online: Sequence[str], positions_e7: tuple[Ints, Ints], stale: Sequence[bool]
) -> list[Point]:
    """Return a point for each courier online. ``stale``: whether the position is too old for matching."""
    latitude, longitude = ((column / E7).tolist() for column in positions_e7)
    states = [STATES[records.couriers[courier_id].phase] for courier_id in online]
    return list(zip(latitude, longitude, states, stale, online, strict=True))


def job_points(records: Records) -> list[Point]:
    """Return a point for the pickup of each job that waits for a courier."""
    waiting = ((job_id, job) for job_id, job in records.jobs.items() if job.state in AT_PICKUP)
    return [(*job.pickup, job.state, job_id) for job_id, job in waiting]


def _surge(market: Market) -> list[tuple[str, int]]:
    """Return the cells whose surge multiplier is not 100 %."""
    return [(cell_name(cell), surge.percent) for cell, surge in queries.surge(market).surging.items()]


def _round(moment: Moment) -> dict[str, Any] | None:
    rounds = moment.reading[Rounds]
    last = rounds.last
    if last is None:
        return None
    return {
        **{name: getattr(last, name) for name in ("sequence", "jobs", "couriers", "offers", "held", "bundled")},
        "time": last.time_us / SECOND,
        "stranded": moment.stranded,
        "gates": rounds.removed,
        "stages_ms": {stage: seconds * 1000 for stage, seconds in moment.stages_s.items()},
    }


def _bars(histogram: Histogram) -> Mapping[str, Any]:
    return {"edges": histogram.edges, "counts": histogram.counts, "mean": histogram.mean}

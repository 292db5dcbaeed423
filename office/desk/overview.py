"""Build the dispatch desk's market overview: public counts per H3 cell, positions and recent decisions."""

import zlib
from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import pairwise
from typing import Any

from pydantic_core import to_json

from dispatcher.core.messages import value_name
from dispatcher.core.money import get_currency_digits
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import DecisionKey, find_confirmed_ids, find_decisions, is_listed
from dispatcher.log.store import LogReader
from dispatcher.market import Market, queries
from dispatcher.measures import CATALOGUE, Reading
from dispatcher.measures.catalogue.market import ClientWaits, Rounds
from dispatcher.measures.catalogue.monetisation.price_change import compute_price_change
from dispatcher.measures.courier_measures import compute_public_value
from dispatcher.measures.declaration import Value
from dispatcher.measures.records.couriers import STATES
from dispatcher.measures.records.records import Records
from geo.positions.cells import cell_at, cell_name, cell_outline
from geo.units import E7, Ints
from gig.v1 import pb
from services.worker.attention.sources import OverviewSources
from services.worker.host.market_runtime import MarketRuntime

# Cells of about 0.7 km² show where a market is busy without revealing addresses.
PEOPLE_RESOLUTION = 8
# Size of the position-to-cell cache. Most jobs and couriers do not move between overviews.
CELL_CACHE_SIZE = 1 << 15
# Size of the cell outline cache. Every new viewer needs all of the outlines.
OUTLINE_CACHE_SIZE = 10_000
# States in which the desk draws a job at its pickup. After pickup, only the courier is drawn.
WAITING = ("queued", "offered")
TAKEN = ("assigned", "at_pickup")
AT_PICKUP = frozenset({*WAITING, *TAKEN})
# The largest integer up to which a double represents every integer exactly.
MAX_SAFE_INTEGER = 2**53 - 1

# (latitude, longitude, state, ID). Courier points have an extra flag before the ID, set if the position is stale.
Point = tuple[float, float, str, str] | tuple[float, float, str, bool, str]
Points = Mapping[str, Sequence[Point]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Moment:
    """A market's state at a point in time, either current or past.

    ``stranded`` and ``stages_s`` are not recorded in the log, so they are empty for past states.

    Attributes:
        stranded: The number of jobs without an eligible courier in the last round.
        stages_s: The duration of each stage of the last round, in wall-clock seconds.
    """

    market: Market
    reading: Reading
    time_us: int
    speed: float
    accepting: bool
    stranded: int | None = None
    stages_s: Mapping[str, float] = field(default_factory=dict)


def get_current_moment(sources: OverviewSources) -> Moment:
    """Return the market's current state as a Moment."""
    return Moment(
        market=sources.runtime.market,
        reading=sources.readings.latest(),
        time_us=sources.runtime.clock.now(),
        speed=sources.runtime.clock.speed,
        accepting=sources.runtime.accepting,
        stranded=sources.last_round.stranded,
        stages_s=sources.last_round.stages_s,
    )


def build_overview(moment: Moment, cell_rows: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Build the public overview, which contains counts and measures. ``cell_rows`` comes from ``build_cell_rows``."""
    reading = moment.reading
    records = reading.records
    policy = reading.records.policy
    has_totals = not reading.measures.is_provisional
    waits = reading[ClientWaits] if has_totals else ClientWaits()

    return {
        "market": moment.market.market_id,
        "market_name": queries.policy(moment.market).market_name,
        "simulated": queries.is_simulated(moment.market),
        "time": moment.time_us / SECOND,
        "speed": moment.speed,
        "accepting": moment.accepting,
        "sequence": records.sequence,
        "policy_version": policy.version,
        "currency": policy.currency,
        "currency_digits": get_currency_digits(policy.currency),
        "time_zone": policy.time_zone,
        "planar": policy.planar,
        "jobs": reading.measures.count_jobs_by_state(),
        "couriers": records.count_couriers_by_state(),
        "has_totals": has_totals,
        "cells": cell_rows,
        "has_surge": queries.has_surge(moment.market),
        "surge": _list_surges(moment.market),
        "round": _summarise_round(moment),
        "mean_waits_s": {
            name: wait.mean for name, wait in (("accept", waits.accept), ("pickup", waits.pickup)) if wait.count
        },
        "measures": {
            measure.slug: to_json_value(compute_public_value(measure, reading)) if has_totals else None
            for measure in CATALOGUE
        },
        "price_change": _summarise_price_change(reading) if has_totals else None,
        "zones": zlib.crc32(queries.zones_geojson(moment.market).encode()),
    }


def _summarise_price_change(reading: Reading) -> dict[str, Any] | None:
    """Describe any recent price changes. Their shares follow from the tariffs, so small markets get them too."""
    records = reading.records
    changes = records.list_price_changes()
    if not changes:
        return None

    return {
        "changes": [{"time": prices.since_us / SECOND, "description": prices.description} for prices in changes],
        "has_jobs": records.price_history.latest.versions[0] == changes[-1].version,
        "unpriced": records.price_history.list_unpriced(records.prices_as_of_us),
        "values": to_json_value(compute_price_change(reading)),
    }


def to_json_value(value: Value) -> Any:
    """Convert a measure's value for JSON. Integers that a double cannot represent exactly become strings."""
    if isinstance(value, Mapping):
        return {part: to_json_value(part_value) for part, part_value in value.items()}
    return str(value) if isinstance(value, int) and abs(value) > MAX_SAFE_INTEGER else value


def build_live_courier_points(runtime: MarketRuntime, courier_ids: Iterable[str], stale: Container[int]) -> list[Point]:
    """Return the latest position of each given courier who is online. ``stale`` contains courier numbers, not IDs."""
    records = runtime.measures.records
    online, numbers = online_couriers(runtime.market, filter(records.online.__contains__, courier_ids))
    is_stale = [number in stale for number in numbers.tolist()]
    return build_courier_points(records, online, runtime.positions.index.positions_e7(numbers), is_stale)


def map_to_cells(records: Records, points: Points) -> Iterator[tuple[int, str]]:
    """Yield each point's H3 cell and state ("waiting" or "taken" for jobs). Yield nothing for a planar market."""
    if records.policy.planar:
        return

    for point in points["couriers"]:
        yield _find_cell(point[0], point[1]), point[2]
    for point in points["jobs"]:
        state = "waiting" if point[2] in WAITING else "taken"
        yield _find_cell(point[0], point[1]), state


def build_cell_rows(totals: Counter[tuple[int, str]]) -> list[dict[str, Any]]:
    """Build one row per H3 cell with courier and job counts by state. ``totals`` tallies ``map_to_cells`` output."""
    by_cell: dict[int, dict[str, int]] = {}
    for (cell, state), count in totals.items():
        by_cell.setdefault(cell, {})[state] = count
    return [{"cell": cell_name(cell), **counts} for cell, counts in sorted(by_cell.items())]


@lru_cache(CELL_CACHE_SIZE)
def _find_cell(latitude: float, longitude: float) -> int:
    return cell_at(latitude, longitude, PEOPLE_RESOLUTION)


def online_couriers(market: Market, online_ids: Iterable[str]) -> tuple[list[str], Ints]:
    """Return the IDs and numbers of the online couriers, skipping any that are not in the market."""
    couriers = queries.couriers(market)
    online = [courier_id for courier_id in online_ids if courier_id in couriers]
    return online, queries.courier_numbers(market, online)


def build_courier_points(
    records: Records, online: Sequence[str], positions_e7: tuple[Ints, Ints], stale: Sequence[bool]
) -> list[Point]:
    """Return a point for each online courier. ``stale`` marks the positions that are too old for matching."""
    latitude = (positions_e7[0] / E7).tolist()
    longitude = (positions_e7[1] / E7).tolist()
    states = [STATES[records.couriers[courier_id].phase] for courier_id in online]
    return list(zip(latitude, longitude, states, stale, online, strict=True))


def build_job_points(records: Records) -> list[Point]:
    """Return a point at the pickup location of each job that is waiting to be picked up."""
    waiting = ((job_id, job) for job_id, job in records.jobs.items() if job.state in AT_PICKUP)
    return [(*job.pickup, job.state, job_id) for job_id, job in waiting]


def _list_surges(market: Market) -> list[tuple[str, int]]:
    """Return the cells whose surge multiplier is not 100 %."""
    return [(cell_name(cell), percent) for cell, percent in queries.surging_cells(market).items()]


def _summarise_round(moment: Moment) -> dict[str, Any] | None:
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


async def read_policy_notes(log: LogReader, milestones: Sequence[int]) -> dict[int, str]:
    """Return the description of each policy version that changed it. ``milestones`` is ``Records.milestones``."""
    policies = [event.policy_set.policy for event in await log.read_among(milestones) if event.HasField("policy_set")]
    return {new.version: new.description for old, new in pairwise(policies) if new.description != old.description}


# --- Recent decisions

# How many recent events are scanned for decisions.
EVENTS_SEARCHED = 300
# Maximum number of decisions to list.
MAX_LISTED_DECISIONS = 24
MINUTE_S = 60

# An event with the key of its first decision.
Decision = tuple[pb.Event, DecisionKey]


async def read_latest_decisions(log: LogReader, sequence: int) -> list[Decision]:
    """Return the decisions that took effect in the last EVENTS_SEARCHED events up to ``sequence``, newest first."""
    events = []
    async for event in log.read(max(sequence - EVENTS_SEARCHED, 0)):
        if event.sequence > sequence:
            break
        events.append(event)

    confirmed_ids = find_confirmed_ids(events)
    listed = (event for event in reversed(events) if is_listed(event, confirmed_ids))
    return [(event, keys[0]) for event in listed if (keys := find_decisions(event))]


def build_decision_rows(decisions: Sequence[Decision], policy: pb.Policy) -> list[dict[str, Any]]:
    """Build a row for each recent decision, including the affected person."""
    return [_build_row(event, key, policy) for event, key in decisions[:MAX_LISTED_DECISIONS]]


def build_offer_rows(decisions: Sequence[Decision], policy: pb.Policy) -> list[dict[str, Any]]:
    """Build an anonymised row for each recent offer, with the time rounded down to the minute."""
    offers = [(event, key) for event, key in decisions if key.kind == pb.DECISION_KIND_OFFER][:MAX_LISTED_DECISIONS]
    rows = [_build_row(event, key, policy) for event, key in offers]
    return [{**row, "person_id": "", "sentence": "", "time": row["time"] // MINUTE_S * MINUTE_S} for row in rows]


def _build_row(event: pb.Event, key: DecisionKey, policy: pb.Policy) -> dict[str, Any]:
    decision = explain(event, key.decision_id, key.person_id, policy)
    return {
        "decision_id": key.decision_id,
        "kind": value_name(pb.DecisionKind, key.kind),
        "time": timestamp_us(event.time) / SECOND,
        "person_id": key.person_id,
        "decider": value_name(pb.Decider, decision.decider),
        "sentence": decision.sentence,
    }


# --- JSON


def dump_json(members: Mapping[str, Any]) -> str:
    """Serialise a mapping to JSON. On a large market's 1 MB of positions, this is five times as fast as json.dumps."""
    return to_json(members).decode()


def get_cell_names(counts: Mapping[str, Any]) -> set[str]:
    """Return the names of all cells referenced in the output of ``build_overview``."""
    return {row["cell"] for row in counts["cells"]} | {cell for cell, _ in counts["surge"]}


def dump_outlines(names: Iterable[str]) -> str:
    """Return a JSON object that maps each cell name to its vertices."""
    return dump_json({cell: _outline(cell) for cell in names})


_outline = lru_cache(OUTLINE_CACHE_SIZE)(cell_outline)

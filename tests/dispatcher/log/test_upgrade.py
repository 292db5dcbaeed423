"""Logs of earlier versions are converted to the present form, once, and keep their sequences and money."""

from __future__ import annotations

import json
from pathlib import Path

import asyncpg
import numpy as np
import pytest

from dispatcher.core import commands
from dispatcher.core.errors import StaleWriter
from dispatcher.core.messages import copied
from dispatcher.explain.index import decisions_of
from dispatcher.log.conversion import JobNumbers, convert
from dispatcher.log.files import read_log
from dispatcher.log.store import LogStore
from dispatcher.log.upgrading import in_present_form, upgrade_log
from dispatcher.market import Market, queries
from dispatcher.money.ledger_check import check_ledger
from geo.zones.geojson import zones_of_log
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1.events_pb2 import Event
from tests.support.hosting import market_host
from tests.support.kit import Bench, spec
from tests.support.logs import as_written, busy_events

FOLDER = Path(__file__).parents[1] / "logs"
OLD = FOLDER / "schema-2.log.gz"


async def stored(pool: asyncpg.Pool, market_id: str, events: list[Event]) -> LogStore:
    """Return a log with a snapshot, as the migrations leave that of an earlier version."""
    store = LogStore(pool, market_id)
    await store.acquire()
    await store.append(events)
    await store.save_snapshot(b"", "", len(events))
    await pool.execute("UPDATE market SET needs_upgrade = true WHERE market_id = $1", market_id)
    return store


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.log.gz")), ids=lambda path: path.name)
def test_a_conversion_keeps_times_and_money_and_a_second_one_changes_nothing(path: Path) -> None:
    before, after = as_written(path), list(read_log(path))
    assert [(event.sequence, event.time) for event in after] == [(event.sequence, event.time) for event in before]
    assert check_ledger(after) == check_ledger(before)
    keys = [key for event in after if not event.HasField("job_rated") for key in decisions_of(event)]
    assert all(key.decision_id for key in keys)
    assert [convert(copied(event)) for event in after] == after


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.log.gz")), ids=lambda path: path.name)
def test_old_jobs_are_numbered_as_they_were_placed_and_the_next_job_continues(path: Path) -> None:
    events = list(read_log(path))
    placed = [event.job_placed.job for event in events if event.HasField("job_placed")]
    assert [job.number for job in placed] == list(range(1, len(placed) + 1))
    market = Market.restore(Market.replay(events).snapshot())
    assert all(job.number for job in queries.jobs(market).values() if job.HasField("place_time"))
    assert market.snapshot().last_job_number == len(placed)


def test_a_later_record_of_an_old_job_gets_the_number_of_that_job() -> None:
    bodies = [("job_quoted", "b"), ("job_placed", "a"), ("job_placed", "b"), ("tip_added", "a")]
    events = map(JobNumbers().add_to, (Event(**{kind: {"job": {"job_id": name}}}) for kind, name in bodies))
    assert [getattr(event, event.WhichOneof("body")).job.number for event in events] == [0, 1, 2, 1]


def test_events_of_the_present_form_stay_as_they_are() -> None:
    events = busy_events()
    assert [convert(copied(event)) for event in events] == events


CONTEST = {"kind": transparency_pb.REVIEW_KIND_CONTEST, "decision_id": "score:7", "decided_by": "a, b"}
CONVERTED_CONTEST = CONTEST | {"decision_kind": transparency_pb.DECISION_KIND_SCORE, "decided_by_ids": ["a", "b"]}


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({"request": {"key": "ann:1", "digest": 7, "subject_id": "job"}}, {"request": {"subject_id": "job"}}),
        ({"data_accessed": {"subject_id": "ann"}}, {"data_accessed": {"subject_ids": ["ann"]}}),
        ({"job_cancelled": {}}, {"job_cancelled": {"decision_id": "cancellation:9"}}),
        (
            {"review_decided": {"review": CONTEST}},
            {"review_decided": {"review": CONVERTED_CONTEST, "decision_id": "contest:9"}},
        ),
        (
            {"standing_changed": {"change": {"decided_by": "a"}}},
            {"standing_changed": {"change": {"decided_by": "a", "decided_by_ids": ["a"]}}},
        ),
        ({"zones_set": {"geojson": "damaged"}}, {"zones_set": {"geojson": "damaged"}}),
    ],
)
def test_an_earlier_form_is_converted_also_in_a_skipped_event(before, after) -> None:
    assert convert(Event(sequence=9, **before)) == Event(sequence=9, **after)
    skipped = Event(event_skipped={"original": Event(sequence=9, **before)})
    assert convert(skipped).event_skipped.original == Event(sequence=9, **after)


def test_a_zone_that_jumps_across_the_antimeridian_keeps_its_area() -> None:
    ring = [[100, -50], [-160, -50], [-160, 50], [100, 50], [100, -50]]
    event = convert(Event(zones_set={"geojson": json.dumps({"type": "Polygon", "coordinates": [ring]})}))
    inside = zones_of_log(event.zones_set.geojson).membership(np.zeros(4), np.array([120.0, -170.0, 0.0, -150.0]))
    assert inside.tolist() == [[True, True, False, False]]
    assert convert(copied(event)) == event


async def test_a_stored_log_is_converted_once(pool) -> None:
    store = await stored(pool, "upgrade-once", as_written(OLD))
    assert await upgrade_log(store)
    assert [event async for event in store.read()] == list(read_log(OLD))
    assert await store.latest_snapshot() is None
    assert not await upgrade_log(store)
    assert await in_present_form(store) is store


async def test_a_stored_log_of_the_present_form_keeps_its_snapshots(pool) -> None:
    bench = Bench()
    bench.do(commands.PlaceJob(job_id="job", client_id="ann", spec=spec()))
    store = await stored(pool, "upgrade-present", bench.log)
    assert not await upgrade_log(store)
    assert await store.latest_snapshot() is not None
    assert await in_present_form(store) is store


async def test_an_interrupted_conversion_changes_nothing_and_readers_still_get_the_present_form(pool) -> None:
    store = await stored(pool, "upgrade-fenced", as_written(OLD))
    await LogStore(pool, store.market_id).acquire()
    with pytest.raises(StaleWriter):
        await upgrade_log(store)
    assert [event async for event in store.read()] == as_written(OLD)
    assert await store.latest_snapshot() is not None
    assert [event async for event in (await in_present_form(store)).read()] == list(read_log(OLD))


async def test_a_market_converts_its_log_when_it_starts(pool) -> None:
    events = as_written(OLD)
    store = await stored(pool, "upgrade-started", events)
    host = market_host(pool, store.market_id)
    await host.start()
    await host.stop()
    assert [event async for event in store.read()][: len(events)] == list(read_log(OLD))

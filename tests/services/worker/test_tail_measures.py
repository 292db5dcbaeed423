"""A child process folds the measures of a long tail, with the same result as the loader alone."""

from __future__ import annotations

import signal
import subprocess
import sys
from dataclasses import replace
from functools import partial

import pytest

from dispatcher.log.sql import query
from load_tests.simulation.busy_market import BusyMarket
from matching.solve.process_pool import pool_of
from services.worker.recovery import loading, tail_measures
from services.worker.recovery.restoring import restore
from services.worker.recovery.snapshot import save_snapshot
from services.worker.recovery.tail_measures import LEAST_EVENTS, TailMeasures
from services.worker.recovery.tentative_fold import TentativeFold
from tests.hosting import market_host


@pytest.mark.parametrize("child", ["answers", "fails", "hangs"])
async def test_a_load_has_the_same_state_with_a_child_process(pool, postgres, monkeypatch, child) -> None:
    market_id, log = f"tail-{child}", BusyMarket(10, 100.0, 0.3).run()
    await restore(pool, market_id, log, {})
    await pool.execute(query("drop_snapshots_from"), market_id, 0)
    host, early = market_host(pool, market_id), TentativeFold({})
    assert not any(map(early.attempt, log[:20]))
    await host.database.store.acquire()
    await save_snapshot(host.database.store, early.market, early.measures)
    alone = await host._loader.copy()

    folded_here: list[int] = []
    fold = loading.fold_measures

    def counted(measures, event, quarantine) -> None:
        folded_here.append(event.sequence)
        fold(measures, event, quarantine)

    monkeypatch.setattr(loading, "fold_measures", counted)
    monkeypatch.setattr("services.worker.recovery.market_copy.fold_measures", counted)
    monkeypatch.setattr(TailMeasures, "saves_time", lambda _tail, _events: True)
    monkeypatch.setattr(tail_measures, "SPARE_S", 0.0 if child == "hangs" else 600.0)
    if child == "hangs":
        monkeypatch.setattr(tail_measures, "pool_of", partial(pool_of, initializer=signal.pause))
    dsn = postgres.dsn.replace("/postgres?", "/missing?") if child == "fails" else postgres.dsn
    try:
        loaded = await replace(host._loader, tail_measures=TailMeasures(dsn)).load()
    finally:
        await host.abandon()
    assert folded_here == [*range(len(log) if child == "answers" else 21, len(log) + 1)]
    assert loaded.market.snapshot() == alone.market.snapshot()
    assert loaded.measures.to_json() == alone.measures.to_json()


@pytest.mark.parametrize(
    ("events", "cores", "saves"), [(LEAST_EVENTS, 2, True), (LEAST_EVENTS - 1, 2, False), (LEAST_EVENTS, 1, False)]
)
def test_a_child_process_needs_many_events_and_a_second_core(monkeypatch, events, cores, saves) -> None:
    monkeypatch.setattr(tail_measures, "_cores", lambda: cores)
    assert TailMeasures("").saves_time(events) is saves


def test_the_child_process_imports_neither_the_market_nor_the_edge() -> None:
    large = {"dispatcher.market", "grpc", "aiohttp", "scipy"}
    code = f"import sys, {tail_measures.__name__}; print(*{large} & set(sys.modules))"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout == "\n"

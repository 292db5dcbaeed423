"""`gig bench memory` serves its days, whatever the speed of the machine."""

from __future__ import annotations

from load_tests.benchmarks import memory


async def test_the_benchmark_of_memory_reports_each_day(monkeypatch) -> None:
    monkeypatch.setattr(memory, "JOBS_PER_COURIER", 2)
    result = await memory.run(days=2, couriers=2)
    assert [(end["day"], end["jobs"]) for end in result["days"]] == [(1, 4), (2, 8)]
    assert all(end["server_mib"] > 0 for end in result["days"])

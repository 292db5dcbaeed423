"""After kill -9 under load, the log holds each acknowledged call once."""

from load_tests.benchmarks.crash import LIVE_JOBS, run

# The second kill meets a market that was loaded from its log; further ones repeat it.
KILLS = 2


async def test_kill_9_neither_loses_nor_duplicates_acknowledged_calls() -> None:
    result = await run(kills=KILLS, seed=11)
    assert result["kills"] == KILLS
    assert result["least_live_jobs_at_kill"] >= LIVE_JOBS
    assert result["jobs"] >= LIVE_JOBS
    assert (result["lost"], result["doubled"], result["unanswered"]) == (0, 0, 0)
    assert result["violations"] == []

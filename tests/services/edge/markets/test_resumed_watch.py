"""A watch never shows an older position after a takeover."""

from hypothesis import given
from hypothesis import strategies as st

from gig.v1 import pb
from services.edge.markets.resumed_watch import ResumedWatch


def encode(seen_s: int, assigned_s: int = 1, state: str = "JOB_STATE_ASSIGNED") -> bytes:
    time = {"seconds": seen_s}
    courier = {"position": {"latitude": seen_s}, "position_time": time, "expected_pickup_time": time} if seen_s else {}
    job = pb.Job(state=state, assign_time={"seconds": assigned_s}, courier=courier)
    return pb.WatchJobResponse(job=job).SerializeToString()


@given(st.lists(st.lists(st.integers(0, 20), min_size=1, max_size=4).map(sorted), max_size=4))
def test_each_response_has_the_latest_position_of_any_worker(workers: list[list[int]]) -> None:
    """A time of 0 stands for a position that is too old to show."""
    watch = ResumedWatch()
    latest_s = 0
    for times_s in workers:
        for seen_s in times_s:
            latest_s = max(latest_s, seen_s)
            response = watch.correct(encode(seen_s))
            assert response == encode(seen_s and latest_s)
        watch.resume(response)


def test_news_about_the_job_and_another_couriers_position_are_kept() -> None:
    watch = ResumedWatch()
    watch.resume(encode(9))
    assert watch.correct(encode(5, state="JOB_STATE_AT_PICKUP")) == encode(9, state="JOB_STATE_AT_PICKUP")
    assert watch.correct(encode(5, assigned_s=2)) == encode(5, assigned_s=2)

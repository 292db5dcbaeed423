"""The tasks of a statement account for all of its lines about jobs."""

from datetime import UTC, datetime

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.ledger.journal import COURIER
from dispatcher.log.lookups import PayLine
from gig.v1 import pb
from services.worker.methods.statements import TimeOnShift, WorkRecords, build_statement

JOB_IDS = st.sampled_from(["a", "b", "c"])


@given(st.lists(st.tuples(JOB_IDS, st.integers(-500, 500))), st.sets(JOB_IDS))
def test_each_paid_job_has_one_task_also_if_the_courier_never_held_it(
    paid: list[tuple[str, int]], held: set[str]
) -> None:
    line = {
        "sequence": 1,
        "time": datetime(2026, 1, 1, tzinfo=UTC),
        "review_id": "",
        "currency_code": "USD",
        "rule": "",
        "why": b"",
    }
    kind = pb.PRICE_LINE_KIND_CANCELLATION
    lines = [PayLine(job_id=job_id, minor_units=amount, kind=kind, account=COURIER, **line) for job_id, amount in paid]
    found = build_statement(
        WorkRecords(
            lines=lines,
            jobs=[pb.Job(job_id=job_id, stops=[{}, {}]) for job_id in held],
            time=TimeOnShift({}),
            opinions=[],
        ),
        "USD",
    )
    assert sorted(task.job_id for task in found.tasks) == sorted(held | {job_id for job_id, _ in paid})
    assert sum(task.earned_minor_units for task in found.tasks) == found.total.minor_units

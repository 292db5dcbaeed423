"""The coupling of pay and work is R² of a regression over all completed jobs."""

import numpy as np
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from dispatcher.measures import Reading
from dispatcher.measures.catalogue.monetisation.pay_coupling import Moments, pay_coupling
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day


@pytest.mark.parametrize(("kind", "name"), [(pb.JOB_KIND_RIDE, "ride"), (pb.JOB_KIND_DELIVERY, "delivery")])
def test_pay_coupling_is_r_squared_of_pay_on_minutes_and_kilometres(
    day: Day, reading: Reading, kind: int, name: str
) -> None:
    rows = [
        (minutes, job.trip_distance_metres / 1000, base)
        for job, minutes, _, base in day.completed()
        if job.kind == kind
    ]
    minutes, km, pay = np.array(rows).T
    design = np.column_stack([np.ones_like(minutes), minutes, km])
    fitted = design @ np.linalg.lstsq(design, pay, rcond=None)[0]
    r_squared = 1 - ((pay - fitted) ** 2).sum() / ((pay - pay.mean()) ** 2).sum()
    assert pay_coupling(reading)[name] == pytest.approx(r_squared)


@given(
    jobs=st.lists(
        st.tuples(st.integers(1, 60), st.integers(300, 5_000)), min_size=4, max_size=20, unique_by=lambda j: j[0]
    ),
    km_a_minute=st.sampled_from([0.0, 0.3, 0.5]),
)
def test_with_one_speed_for_all_jobs_the_coupling_is_the_squared_correlation(
    jobs: list[tuple[int, int]], km_a_minute: float
) -> None:
    minutes, pay = np.array(jobs, float).T
    assume(np.ptp(pay) > 10)
    moments = Moments()
    for job_minutes, job_pay in jobs:
        moments.add(job_minutes, km_a_minute * job_minutes, job_pay)
    assert moments.compute_r_squared() == pytest.approx(np.corrcoef(minutes, pay)[0, 1] ** 2, abs=1e-6)

"""A batch of interventions selects jobs in progress."""

from __future__ import annotations

from gig.v1.operations_service_pb2 import JobSelection
from services.worker.methods.job_selection import selected_jobs
from tests.dispatcher.market.test_waves import offered


def test_a_job_is_selected_by_each_courier_of_its_wave() -> None:
    market = offered(size=3, couriers=4).market
    found = [selected_jobs(market, JobSelection(courier_id=name)) for name in ("bo", "cy", "di", "ed")]
    assert found == [["job"], ["job"], ["job"], []]

"""A batch of interventions selects jobs in progress."""

import pytest

from dispatcher.core.errors import InvalidField
from gig.v1 import pb
from services.worker.methods import interventions
from services.worker.methods.interventions import select_jobs
from tests.support.kit import MarketHarness
from tests.support.market.offers import offered


def test_a_job_is_selected_by_each_courier_of_its_wave() -> None:
    market = offered(size=3, couriers=4).market
    found = [select_jobs(market, pb.JobSelection(courier_id=name)) for name in ("bo", "cy", "di", "ed")]
    assert found == [["job"], ["job"], ["job"], []]


def test_a_selection_with_more_couriers_than_a_call_takes_pays_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    harness = MarketHarness()
    couriers = ["bo", "cy", "di"]
    for name in couriers:
        harness.assign(f"job-of-{name}", name)
    request = pb.InterveneRequest(kind="INTERVENTION_KIND_ADJUST_PAY", selection=pb.JobSelection(text="job"))
    assert sorted(interventions.select_items(harness.market, request)) == couriers
    monkeypatch.setattr(interventions, "MAX_ITEMS", 2)
    with pytest.raises(InvalidField, match="matches 3 couriers"):
        interventions.select_items(harness.market, request)

"""A market survives killed processes, and its logs, metrics and errors contain no personal data."""

import re
from collections.abc import AsyncIterator

import grpc
import pytest

from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from services.runtime.logs import redact_error, redacted_traceback
from tests.support.processes import exported_by
from tests.support.signing import signed_channel
from tests.support.stream import place_request
from tests.system.faults.harness import FaultScenario, fault_scenario

# Ids of people in the scenario, and coordinates in it that are precise enough to find a street.
PEOPLE = re.compile(r"\b(courier-\d+|client-\d+|rider-\d+|kitchen-\d+|operator-\d+|ann-of-the-hills)\b")
PLACES = re.compile(r"-?\d{1,3}\.\d{4,}")
SECRETS = re.compile(r"eyJ[\w-]+\.[\w-]+\.[\w-]+|BEGIN [A-Z ]*PRIVATE KEY")


def names_in(text: str) -> list[str]:
    return [*PEOPLE.findall(text), *SECRETS.findall(text)]


async def errors_of(scenario: FaultScenario) -> list[str]:
    """Return the errors that others get about a person, and during a failure of the database."""
    texts = []
    async with signed_channel(scenario.server.target, scenario.server.wallet) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        rights = transparency_rpc.TransparencyServiceStub(channel)
        placed = await jobs.PlaceJob(place_request("ann-of-the-hills", scenario.place))
        eve = scenario.server.wallet.client("eve")
        calls = [
            jobs.GetJob(pb.GetJobRequest(job_id=placed.job.job_id), metadata=eve),
            jobs.CancelJob(
                pb.CancelJobRequest(request_id="c", client_id="eve", job_id=placed.job.job_id), metadata=eve
            ),
            rights.ExplainDecision(pb.ExplainDecisionRequest(decision_id=placed.job.price_decision_id), metadata=eve),
            rights.ExplainWait(pb.ExplainWaitRequest(job_id=placed.job.job_id), metadata=eve),
        ]
        for call in calls:
            assert await call.code() is not grpc.StatusCode.OK
            texts.append(f"{await call.details()} {await call.trailing_metadata()}")
    return texts


@pytest.fixture(scope="module")
async def scenario() -> AsyncIterator[FaultScenario]:
    """One scenario for all tests, on the server's own PostgreSQL. Its log is checked at the end."""
    async with fault_scenario() as scenario:
        yield scenario
        await scenario.check_acknowledgements()


async def test_a_killed_postgresql_is_restarted_and_the_market_is_loaded_from_it(
    scenario: FaultScenario,
) -> None:
    for _ in range(2):
        await scenario.kill_postgres()
        await scenario.continues()
    # Another attempt follows while processes of the old PostgreSQL still hold its memory.
    assert scenario.output().count("starting it again") >= 2
    assert "Traceback" not in scenario.output()
    assert "have lost event" not in scenario.output()


async def test_logs_metrics_and_errors_contain_no_personal_data(scenario: FaultScenario) -> None:
    errors = await errors_of(scenario)
    await scenario.kill_postgres()
    await scenario.continues()
    scenario.server.kill()
    await scenario.server.wait()
    await scenario.server.start()
    await scenario.continues()
    for name, text in (
        ("the server's log", scenario.output()),
        ("PostgreSQL's log", (scenario.folder / "postgres.log").read_text("utf-8", "replace")),
        ("metrics", await exported_by(scenario.server)),
        *(("an error", text) for text in errors),
    ):
        assert names_in(text) == [], name
    assert PLACES.findall(re.sub(r"^\S+ \S+ ", "", scenario.output(), flags=re.MULTILINE)) == []


@pytest.mark.parametrize("fault", [ValueError("ann-of-the-hills"), KeyError("ann-of-the-hills")])
def test_an_error_is_logged_by_its_class_and_code_location(fault) -> None:
    try:
        raise fault
    except type(fault) as caught:
        for text in (redact_error(caught), redacted_traceback(caught).splitlines()[0]):
            assert text == type(fault).__name__

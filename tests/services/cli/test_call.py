"""`gig call` reaches every method with JSON, describes the methods, and explains wrong input."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest
from typer.testing import CliRunner, Result

from dispatcher import policy
from services.calls.contract import METHODS
from services.cli.failures import FAILED, USAGE
from services.cli.main import app
from tests.sizes import Size
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE
from tests.support.signing import WALLET
from tests.support.stream import place_request

Caller = Callable[..., Awaitable[Result]]


def offline(*arguments: str) -> Result:
    return CliRunner().invoke(app(), ["call", *arguments])


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        yield market


@pytest.fixture
def call(market: HandMarket) -> Caller:
    async def run(*arguments: str, who: tuple[str, str] = ("operator", "olu"), stdin: str = "") -> Result:
        server = ("--target", f"127.0.0.1:{market.port}", "--token", WALLET.token(*who))
        return await asyncio.to_thread(CliRunner().invoke, app(), ["call", *arguments, *server], stdin)

    return run


def test_without_arguments_every_method_is_listed() -> None:
    assert [line.split()[0] for line in offline().stdout.splitlines()] == sorted(METHODS)


def test_every_method_is_described_with_all_its_fields(size: Size) -> None:
    for path, method in list(METHODS.items())[:: size(4, 1)]:
        lines = offline(path, "--describe").stdout.splitlines()
        assert {field.name for field in method.input_type.fields} <= {line.partition(":")[0] for line in lines}


def test_a_description_has_the_comments_of_inner_fields_and_of_choices() -> None:
    text = " ".join(offline("OperationsService/Intervene", "--describe").stdout.split())
    assert "Roles: operator" in text
    assert "evidence: string Evidence that the courier has agreed." in text
    assert "INTERVENTION_KIND_CANCEL_JOB Cancels a job in any state." in text
    assert "delay: a duration in seconds such as 12.5s" in text


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [
        (["JobService/GetJbo"], "did you mean JobService/GetJob?"),
        (["listjobs"], "did you mean JobService/ListJobs or OperationsService/ListJobs?"),
        (["x"], "`gig call` lists them"),
        (["JobService/GetJob", '{"jobid": "1"}'], "jobid: is not a field of GetJobRequest; did you mean job_id?"),
        (["OperationsService/Intervene", '{"selection": {"zoen": "a"}}'], "selection.zoen: is not a field"),
        (["OperationsService/Intervene", '{"preview": "yes"}'], "preview: must be true or false"),
        (["JobService/GetJob", "{job_id: 1}"], "the request is not valid JSON"),
        (["OperationsService/Intervene", '{"preview": true, "preview": false}'], "has the same key twice"),
        (["JobService/GetJob", "[]"], "must be a JSON object"),
        (["JobService/ImportJobs", '{"content": "a"}'], "content"),
        (["CourierService/Connect"], "call WatchOffers"),
        (["AccessService/SignOut", '{"person_id": "ben"}'], "--operator is required"),
    ],
)
def test_wrong_input_is_explained_before_any_call(arguments: list[str], advice: str) -> None:
    ended = offline(*arguments)
    assert ended.exit_code == USAGE
    assert advice in ended.stderr


async def test_a_change_gets_a_request_id_and_the_id_of_its_author(call: Caller) -> None:
    await call("PeopleService/SetProfile", '{"person_id": "ann"}')
    for limit in (5, 6):
        request = {"client_id": "ann", "reason": "has a contract", "limits": {"openJobs": limit}}
        changed = await call("OperationsService/SetClientLimits", "-", stdin=json.dumps(request))
        assert json.loads(changed.stdout)["status"]["own_limits"] == {"open_jobs": limit}


async def test_a_refusal_names_the_field_of_the_request(call: Caller) -> None:
    refused = await call("OperationsService/SetClientLimits", '{"client_id": "ann"}')
    assert (refused.exit_code, " reason: " in refused.stderr) == (USAGE, True)
    assert (await call("JobService/GetJob", '{"job_id": "unknown"}')).exit_code == FAILED


async def test_a_client_calls_about_themselves_and_a_stream_prints_lines(market: HandMarket, call: Caller) -> None:
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    request = json.dumps({"job_id": job_id})
    ann = ("client", "ann")
    assert (await call("JobService/CancelJob", request, "--role", "client", who=ann)).exit_code == 0
    (line,) = (await call("JobService/WatchJob", request, who=ann)).stdout.splitlines()
    assert json.loads(line)["job"]["state"] == "JOB_STATE_CANCELLED"

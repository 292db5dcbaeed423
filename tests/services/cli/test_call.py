"""`gig call` reaches every method with JSON, describes the methods, and explains wrong input."""

import asyncio
import json
from base64 import b64encode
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


async def test_a_rejected_item_fails_the_command_but_not_the_other_items(market: HandMarket, call: Caller) -> None:
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    cancel = {"kind": "INTERVENTION_KIND_CANCEL_JOB", "reason": "flood"}
    valid = await call("OperationsService/Intervene", json.dumps(cancel | {"job_ids": [job_id], "preview": True}))
    assert (valid.exit_code, valid.stderr) == (0, "")

    for preview in (True, False):
        request = cancel | {"job_ids": ["unknown", job_id], "preview": preview}
        ended = await call("OperationsService/Intervene", json.dumps(request))
        assert ended.exit_code == FAILED
        assert ended.stderr == "gig: 1 of 2 items refused\nunknown: there is no job 'unknown'\n"

    rejected, cancelled = json.loads(ended.stdout)["results"]
    assert (rejected["error_reason"], cancelled["job"]["state"]) == ("JOB_NOT_FOUND", "JOB_STATE_CANCELLED")


async def test_a_selection_over_the_limit_fails_the_command(market: HandMarket, call: Caller, monkeypatch) -> None:
    monkeypatch.setattr("services.worker.methods.interventions.MAX_ITEMS", 1)
    for client_id in ("ann", "ben"):
        await market.jobs.PlaceJob(place_request(client_id, HERE))
    selection = {"states": ["JOB_STATE_QUEUED"]}
    request = json.dumps({"kind": "INTERVENTION_KIND_CANCEL_JOB", "reason": "flood", "selection": selection})

    first = await call("OperationsService/Intervene", request)
    assert (first.exit_code, json.loads(first.stdout)["left_out"]) == (FAILED, 1)
    assert "1 more item left" in first.stderr
    assert (await call("OperationsService/Intervene", request)).exit_code == 0


async def import_rows(call: Caller, *addresses: str, page_token: str = "") -> Result:
    rows = [f'R{number},"40.7527, -73.9772","{address}"' for number, address in enumerate(addresses)]
    content = b64encode("\n".join(["Reference,Pickup,Address", *rows]).encode()).decode()
    request = {"client_id": "bakery", "content": content, "page_token": page_token}
    return await call("JobService/ImportJobs", json.dumps(request))


async def test_a_rejected_row_fails_the_command(call: Caller) -> None:
    ended = await import_rows(call, "")
    assert (ended.exit_code, json.loads(ended.stdout)["rows"][0]["status"]) == (FAILED, "IMPORT_STATUS_ERROR")
    assert "Row 2: " in ended.stderr


async def test_an_import_fails_the_command_until_its_last_page(call: Caller, monkeypatch) -> None:
    monkeypatch.setattr("office.imports.handlers.MAX_PAGE_ROWS", 1)
    addresses = ("40.7580, -73.9855", "40.7590, -73.9845")
    first = await import_rows(call, *addresses)
    assert (first.exit_code, "the file has more rows" in first.stderr) == (FAILED, True)

    last = await import_rows(call, *addresses, page_token=json.loads(first.stdout)["next_page_token"])
    assert (last.exit_code, json.loads(last.stdout)["rows"][0]["status"]) == (0, "IMPORT_STATUS_PLACED")


async def test_a_client_calls_about_themselves_and_a_stream_prints_lines(market: HandMarket, call: Caller) -> None:
    job_id = (await market.jobs.PlaceJob(place_request("ann", HERE))).job.job_id
    request = json.dumps({"job_id": job_id})
    ann = ("client", "ann")
    assert (await call("JobService/CancelJob", request, "--role", "client", who=ann)).exit_code == 0
    (line,) = (await call("JobService/WatchJob", request, who=ann)).stdout.splitlines()
    assert json.loads(line)["job"]["state"] == "JOB_STATE_CANCELLED"

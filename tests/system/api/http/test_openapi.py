"""The OpenAPI document describes the methods as the server serves them."""

import json
from typing import Any

import aiohttp
import pytest
from jsonschema import Draft202012Validator
from openapi_spec_validator import validate

from services.calls.contract import METHODS
from services.edge.connect.openapi import build_document
from tests.support.signing import WALLET
from tests.support.stream import place_request


@pytest.fixture(scope="module")
def described() -> dict[str, Any]:
    return json.loads(build_document())


def faults(described: dict[str, Any], name: str, content: Any) -> list[str]:
    """Return how a message differs from its schema."""
    schema = {"$ref": f"#/components/schemas/{name}", "components": described["components"]}
    return [f"{error.json_path}: {error.message}" for error in Draft202012Validator(schema).iter_errors(content)]


def test_the_document_is_valid_and_has_every_method_but_the_bidirectional_one(described: dict[str, Any]) -> None:
    validate(described)
    paths = {f"/gig.v1.{path}" for path, method in METHODS.items() if not method.client_streaming}
    assert set(described["paths"]) == paths


def test_the_rules_of_the_contract_are_in_the_schemas(described: dict[str, Any]) -> None:
    schemas = described["components"]["schemas"]
    latitude = schemas["Position"]["properties"]["latitude"]
    assert (latitude["minimum"], latitude["maximum"]) == (-90, 90)
    assert schemas["ListJobsRequest"]["properties"]["states"]["maxItems"] == 11
    assert schemas["JobSpec"]["required"] == ["kind", "pickup", "dropoff"]
    assert schemas["PlaceJobRequest"]["required"] == ["requestId"], "clientId defaults to the caller"
    assert "JOB_KIND_RIDE" in schemas["JobKind"]["enum"]
    assert schemas["Quote"]["properties"]["quoteId"]["description"].startswith("The ID to pass to PlaceJob.")
    assert "at most" in schemas["PrivacyPolicy"]["properties"]["coarsenAfter"]["description"]


@pytest.mark.parametrize(
    ("request_", "fault"),
    [
        ({"requestId": "a", "clientId": "ann", "quoteId": "q"}, ""),
        ({"requestId": "a", "clientId": "ann", "spec": {"kind": "JOB_KIND_RIDE"}}, "'pickup' is a required property"),
        ({"requestId": "a", "clientId": "ann"}, "is not valid under any of the given schemas"),
        ({"requestId": "a b", "clientId": "ann", "quoteId": "q"}, "does not match"),
        ({"clientId": "ann", "quoteId": "q"}, "'requestId' is a required property"),
    ],
)
def test_the_schemas_refuse_what_the_server_refuses(
    described: dict[str, Any], request_: dict[str, Any], fault: str
) -> None:
    found = faults(described, "PlaceJobRequest", request_)
    assert [fault in one for one in found[:1]] == [True] * bool(fault)


async def test_answers_and_errors_of_the_server_fit_their_schemas(
    server, jobs, described: dict[str, Any], name: str, island
) -> None:
    job = (await jobs.PlaceJob(place_request(name, island))).job
    calls = (
        ("JobService/GetJob", "client", {"jobId": job.job_id}),
        ("JobService/ListJobs", "client", {"clientId": name}),
        ("JobService/GetJob", "client", {"jobId": "none"}),
        ("JobService/GetJob", "client", {}),
        ("OversightService/GetPolicy", "client", {}),
        ("OversightService/GetMarket", "operator", {}),
        ("PayService/GetStatement", "courier", {"workerId": name}),
        ("TransparencyService/ListDecisions", "client", {"personId": name}),
    )
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as session:
        for path, role, request in calls:
            async with session.post(
                f"/gig.v1.{path}", json=request, headers=dict(WALLET.get_metadata(role, name))
            ) as answer:
                schema = METHODS[path].output_type.name if answer.status == 200 else "Error"
                assert faults(described, schema, await answer.json()) == [], path


async def test_anybody_can_read_the_document(server) -> None:
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as session:
        for encoding in ("gzip", "identity"):
            async with session.get("/openapi.json", headers={"Accept-Encoding": encoding}) as answer:
                assert (answer.status, answer.headers.get("Content-Encoding", "identity")) == (200, encoding)
                assert (await answer.json())["openapi"] == "3.1.0"

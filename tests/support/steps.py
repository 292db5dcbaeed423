"""Steps that several modules share: serve and rate a job, and read a person's decisions and data."""

import io
import json
import zipfile
from functools import cache

import grpc
import jsonschema
import pytest

from gig.v1 import pb
from tests.support.signing import caller
from tests.support.stream import place_request


async def serve(jobs, courier, name: str, island: tuple[float, float]) -> pb.Job:
    """Serve a job from placing to its end."""
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    offer = await courier.offer()
    await courier.accept(offer.offer_id)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        await courier.report(placed.job_id, step)
    return (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job


async def rate(ratings, job: pb.Job, stars: int, request_id: str = "r", tags: tuple[str, ...] = ()):
    """Rate a job as its client."""
    request = pb.RateJobRequest(
        request_id=request_id,
        job_id=job.job_id,
        rater=pb.ACTOR_CLIENT,
        rater_id=job.client_id,
        stars=stars,
        tags=tags,
        comment="cold soup",
    )
    return (await ratings.RateJob(request)).rating


async def rate_back(ratings, job: pb.Job) -> None:
    """Rate a job as its courier, which releases the client's rating."""
    request = pb.RateJobRequest(
        request_id=job.job_id, job_id=job.job_id, rater=pb.ACTOR_COURIER, rater_id=job.courier_id, stars=5
    )
    await ratings.RateJob(request)


async def refused(call, code: grpc.StatusCode) -> str:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await call
    assert refused.value.code() is code, refused.value.details()
    return refused.value.details()


async def listed(transparency, person: str) -> list[pb.Decision]:
    """Return all pages, with two items each."""
    found: list[pb.Decision] = []
    token = ""
    while True:
        request = pb.ListDecisionsRequest(person_id=person, page_size=2, page_token=token)
        page = await transparency.ListDecisions(request, metadata=caller("courier", person))
        found += page.decisions
        token = page.next_page_token
        if not token:
            return found


async def export_archive(transparency, role: str, person: str, asking: str = "") -> bytes:
    request = pb.ExportMyDataRequest(person_id=person)
    parts = [part.chunk async for part in transparency.ExportMyData(request, metadata=caller(role, asking or person))]
    return b"".join(parts)


@cache
def _validator(text: bytes) -> jsonschema.Draft202012Validator:
    """Check a schema once, because that takes longer than the check of an archive."""
    schema = json.loads(text)
    jsonschema.Draft202012Validator.check_schema(schema)
    return jsonschema.Draft202012Validator(schema)


async def export(transparency, role: str, person: str, asking: str = "") -> dict[str, list[dict]]:
    with zipfile.ZipFile(io.BytesIO(await export_archive(transparency, role, person, asking))) as archive:
        assert archive.testzip() is None
        validator = _validator(archive.read("schema.json"))
        files = {name: archive.read(name).decode().splitlines() for name in archive.namelist() if ".jsonl" in name}
    lines = {name: [json.loads(line) for line in text] for name, text in files.items()}
    validator.validate(lines)
    assert set(lines) == set(validator.schema["properties"])
    return {name.removesuffix(".jsonl"): rows for name, rows in lines.items()}

"""Deliveries: contents, codes, proofs, expenses and vendors."""

import hashlib
import io
import zipfile

import aiohttp
import grpc
import pytest
from google.protobuf.json_format import MessageToJson

from gig.v1 import pb
from tests.support.interventions import agreed, intervene
from tests.support.kit import PNG
from tests.support.signing import WALLET, caller
from tests.support.steps import export, export_archive, refused
from tests.support.stream import place_request

CONTENT = pb.JobContent(
    pickup=pb.StopDetails(instructions="Ask for order 812.\nPay nothing."),
    dropoff=pb.StopDetails(contact_reference="call-7f3a91", instructions="Third floor"),
    items=[pb.Item(title="Oat milk, 1 l", quantity=2, reference="812/1")],
)


def content_of(job: pb.Job) -> pb.JobContent:
    """Return the items of a job with two stops and the details of both, as an order has them."""
    pickup, dropoff = (stop.details if stop.HasField("details") else None for stop in job.stops)
    return pb.JobContent(pickup=pickup, dropoff=dropoff, items=job.items)


async def test_client_and_courier_see_what_a_job_contains(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island, content=CONTENT))).job
    assert content_of(placed) == CONTENT
    offer = await bo.offer()
    assert "Oat milk" not in str(offer)
    await bo.send(answer={"offer_id": offer.offer_id, "answer": "ANSWER_ACCEPT"})
    assert content_of(await bo.job("ASSIGNED")) == CONTENT
    for step in ("ARRIVED", "PICKED_UP"):
        await bo.report(placed.job_id, step)
    await bo.send(progress={"job_id": placed.job_id, "step": "PROGRESS_STEP_COMPLETED"})
    assert content_of(await bo.job("COMPLETED")) == pb.JobContent()
    ended = (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job
    assert content_of(ended) == CONTENT


@pytest.mark.parametrize("text", ["+4915112345678", "0151 1234567", "15112345678", "ann@example.org", "tel:+49151"])
async def test_a_phone_number_or_an_email_address_is_no_contact_reference(jobs, name, island, text) -> None:
    content = pb.JobContent(dropoff=pb.StopDetails(contact_reference=text))
    request = place_request(name, island, content=content)
    details = await refused(jobs.PlaceJob(request), grpc.StatusCode.INVALID_ARGUMENT)
    assert "spec.content.dropoff.contact_reference" in details
    assert "not a phone number" in details


async def test_a_job_cannot_contain_texts_without_end(jobs, name, island) -> None:
    items = [pb.Item(title="x" * 120, reference="y" * 64)] * 50
    request = place_request(name, island, content=pb.JobContent(items=[*items]))
    request.spec.content.pickup.instructions = "z" * 1000
    assert "spec.content: is 10,4" in await refused(jobs.PlaceJob(request), grpc.StatusCode.INVALID_ARGUMENT)
    del request.spec.content.items[40:]
    assert content_of((await jobs.PlaceJob(request)).job) == request.spec.content


async def test_the_client_gives_the_courier_a_code_for_the_pickup(jobs, couriers, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island, needs_pickup_code=True))).job
    code = placed.stops[0].code
    assert len(code) == 6

    await bo.accept((await bo.offer()).offer_id)
    seen = await couriers.GetCourier(pb.GetCourierRequest(courier_id=bo.courier_id))
    assert seen.jobs[0].stops[0].proof == pb.PROOF_KIND_CODE
    assert code not in str(seen)

    picked_up = pb.Progress(job_id=placed.job_id, step="PROGRESS_STEP_PICKED_UP")
    assert "requires the pickup code" in (await bo.refused(progress=picked_up)).message
    picked_up.code = f"{(int(code) + 1) % 10**6:06d}"
    for _ in range(5):
        assert "incorrect pickup code" in (await bo.refused(progress=picked_up)).message

    picked_up.code = code
    late = await bo.refused(progress=picked_up)
    assert late.code == grpc.StatusCode.RESOURCE_EXHAUSTED.value[0]

    get = pb.GetJobRequest(job_id=placed.job_id)
    assert (await jobs.GetJob(get, metadata=caller("operator", "olu"))).job.stops[0].code == code
    listed = await jobs.ListJobs(pb.ListJobsRequest(client_id=name))
    assert [job.stops[0].code for job in listed.jobs] == [code]


async def test_a_phone_that_was_offline_sends_the_code_later(jobs, couriers, oversight, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island, needs_pickup_code=True))).job
    await bo.accept((await bo.offer()).offer_id)
    picked_up = pb.Progress(job_id=placed.job_id, step="PROGRESS_STEP_PICKED_UP", code=placed.stops[0].code)
    picked_up.occurred_time.CopyFrom((await oversight.GetMarket(pb.GetMarketRequest())).market.time)
    bo.cut()
    report = pb.ReportProgressRequest(request_id="p", courier_id=bo.courier_id, progress=picked_up)
    job = (await couriers.ReportProgress(report)).job
    assert job.state == pb.JOB_STATE_PICKED_UP
    assert not (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job.stops[0].code


def photo(courier_id: str, job_id: str, content: bytes = PNG, request_id: str = "photo") -> pb.AddProofRequest:
    return pb.AddProofRequest(
        request_id=request_id, courier_id=courier_id, job_id=job_id, kind="PROOF_KIND_PHOTO", content=content
    )


async def test_a_photo_proves_a_delivery(jobs, couriers, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island, proof="PROOF_KIND_PHOTO"))).job
    await bo.accept((await bo.offer()).offer_id)

    early = couriers.AddProof(photo(bo.courier_id, placed.job_id))
    assert "not been picked up yet" in await refused(early, grpc.StatusCode.FAILED_PRECONDITION)

    await bo.report(placed.job_id, "PICKED_UP")
    completed = {"job_id": placed.job_id, "step": "PROGRESS_STEP_COMPLETED"}
    assert "needs a photo" in (await bo.refused(progress=completed)).message

    script = couriers.AddProof(photo(bo.courier_id, placed.job_id, b"<svg/>"))
    assert "content: must be a JPEG, PNG or WebP" in await refused(script, grpc.StatusCode.INVALID_ARGUMENT)
    large = couriers.AddProof(photo(bo.courier_id, placed.job_id, PNG + bytes(2 << 20)))
    assert "content" in await refused(large, grpc.StatusCode.INVALID_ARGUMENT)

    content = PNG + bytes((2 << 20) - len(PNG))
    for _ in range(2):  # an app repeats a call whose answer is lost
        job = (await couriers.AddProof(photo(bo.courier_id, placed.job_id, content))).job
    (proof,) = job.proofs
    assert (proof.sha256, proof.media_type) == (hashlib.sha256(content).hexdigest(), "image/png")

    get = pb.GetProofRequest(job_id=placed.job_id)
    assert (await jobs.GetProof(get, metadata=caller("courier", bo.courier_id))).content == content

    await bo.report(placed.job_id, "COMPLETED")
    for role, person in (("client", name), ("courier", bo.courier_id), ("operator", "olu")):
        found = await jobs.GetProof(get, metadata=caller(role, person))
        assert (found.proof, found.content) == (proof, b"" if role == "courier" else content)

    for role in ("client", "courier"):
        await refused(jobs.GetProof(get, metadata=caller(role, "eve")), grpc.StatusCode.PERMISSION_DENIED)
    get.sha256 = "0" * 64
    assert "no such photo" in await refused(jobs.GetProof(get), grpc.StatusCode.NOT_FOUND)


async def test_an_app_without_grpc_can_send_the_largest_photo(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(placed.job_id, "PICKED_UP")
    content = PNG + bytes((2 << 20) - len(PNG))
    body = io.BytesIO(MessageToJson(photo(bo.courier_id, placed.job_id, content)).encode())
    url = f"http://127.0.0.1:{server.http_port}/gig.v1.CourierService/AddProof"
    headers = {"Content-Type": "application/json", **dict(WALLET.courier(bo.courier_id))}
    async with aiohttp.ClientSession(headers=headers) as http, http.post(url, data=body) as answer:
        (proof,) = (await answer.json())["job"]["proofs"]
    assert proof["sha256"] == hashlib.sha256(content).hexdigest()


async def test_a_client_gets_a_copy_of_the_photos_and_can_erase_them(
    jobs, couriers, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(placed.job_id, "PICKED_UP")
    await couriers.AddProof(photo(bo.courier_id, placed.job_id))
    await bo.report(placed.job_id, "COMPLETED")
    path = f"proofs/{placed.job_id}/{hashlib.sha256(PNG).hexdigest()}.png"
    for role, person, files in (("client", name, {path: PNG}), ("courier", bo.courier_id, {})):
        with zipfile.ZipFile(io.BytesIO(await export_archive(transparency, role, person))) as archive:
            assert {one: archive.read(one) for one in archive.namelist() if one.startswith("proofs/")} == files
    erase = pb.EraseMyDataRequest(request_id="e", person_id=name)
    await transparency.EraseMyData(erase, metadata=caller("client", name))
    get = pb.GetProofRequest(job_id=placed.job_id)
    for role, person in (("courier", bo.courier_id), ("operator", "olu")):
        await refused(jobs.GetProof(get, metadata=caller(role, person)), grpc.StatusCode.NOT_FOUND)


async def test_a_courier_who_hands_a_job_over_has_its_task_and_can_erase_their_own_photos(
    jobs, couriers, operations, pay, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    cy = connect(f"{name}-cy")
    olu = caller("operator", "olu")

    await bo.online(island)
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(job_id, "PICKED_UP")
    await couriers.AddProof(photo(bo.courier_id, job_id))

    await cy.online(island)
    await intervene(operations, "HAND_OVER_JOB", job_id, assignment=agreed(cy.courier_id))
    later = photo(cy.courier_id, job_id)
    later.content += b"by cy"
    await couriers.AddProof(later)
    await cy.report(job_id, "COMPLETED")

    for courier, outcome in ((bo, "handed_over"), (cy, "completed")):
        own = pb.GetStatementRequest(worker_id=courier.courier_id)
        statement = await pay.GetStatement(own, metadata=caller("courier", courier.courier_id))
        tasks = [(task.outcome, task.earned_minor_units) for task in statement.tasks]
        assert tasks == [(outcome, statement.total.minor_units)]

    await intervene(operations, "END_SHIFT", bo.courier_id)
    erase = pb.EraseMyDataRequest(request_id="e", person_id=bo.courier_id)
    await transparency.EraseMyData(erase, metadata=caller("courier", bo.courier_id))
    first = pb.GetProofRequest(job_id=job_id, sha256=hashlib.sha256(PNG).hexdigest())
    await refused(jobs.GetProof(first, metadata=olu), grpc.StatusCode.NOT_FOUND)
    assert (await jobs.GetProof(pb.GetProofRequest(job_id=job_id), metadata=olu)).content == later.content


async def test_a_vendor_follows_its_jobs_without_the_client_the_dropoff_and_the_prices(
    jobs, connect, name, island
) -> None:
    shop = caller("vendor", f"{name}-shop")
    bo = connect(f"{name}-bo")
    spec = {"content": CONTENT, "needs_pickup_code": True, "proof": "PROOF_KIND_CODE", "vendor_id": f"{name}-shop"}
    placed = (await jobs.PlaceJob(place_request(name, island, **spec))).job
    await jobs.PlaceJob(place_request(name, (island[0] + 0.9, island[1]), 2))

    (seen,) = (await jobs.ListJobs(pb.ListJobsRequest(vendor_id=f"{name}-shop"), metadata=shop)).jobs
    assert (seen.job_id, seen.stops[0].code) == (placed.job_id, placed.stops[0].code)
    assert (seen.stops[0].details, seen.items) == (CONTENT.pickup, CONTENT.items)
    for private in ("client_id", "fare", "pay", "surge", "promise_time"):
        assert placed.DESCRIPTOR.fields_by_name[private] not in [field for field, _ in seen.ListFields()]
    assert [stop.purpose for stop in seen.stops] == [pb.STOP_PURPOSE_PICKUP]

    get = pb.GetJobRequest(job_id=placed.job_id)
    assert (await jobs.GetJob(get, metadata=shop)).job == seen
    for role, person in (("vendor", "eve"), ("vendor", name), ("client", f"{name}-shop")):
        await refused(jobs.GetJob(get, metadata=caller(role, person)), grpc.StatusCode.PERMISSION_DENIED)

    watch = jobs.WatchJob(pb.WatchJobRequest(job_id=placed.job_id), metadata=shop)
    await bo.online(island)
    await bo.accept((await bo.offer()).offer_id)
    async for update in watch:
        assert not update.job.client_id
        if update.job.state == pb.JOB_STATE_ASSIGNED:
            assert update.job.courier_id == bo.courier_id
            break

    both = pb.ListJobsRequest(client_id=name, vendor_id=f"{name}-shop")
    text = await refused(jobs.ListJobs(both, metadata=shop), grpc.StatusCode.INVALID_ARGUMENT)
    assert "either client_id or vendor_id" in text


async def test_a_vendor_can_export_and_erase_its_data(jobs, transparency, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    request = place_request(name, island, vendor_id=f"{name}-shop", content=CONTENT)
    placed = (await jobs.PlaceJob(request)).job
    await bo.accept((await bo.offer()).offer_id)
    (row,) = (await export(transparency, "vendor", f"{name}-shop"))["jobs"]
    assert row["vendor_id"] == f"{name}-shop"
    assert not {"client_id", "fare"} & row.keys()
    erase = pb.EraseMyDataRequest(request_id="e", person_id=f"{name}-shop")
    own = caller("vendor", f"{name}-shop")
    pseudonym = (await transparency.EraseMyData(erase, metadata=own)).pseudonym
    for step in ("PICKED_UP", "COMPLETED"):
        await bo.report(placed.job_id, step)
    job = (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job
    assert (job.client_id, job.vendor_id, content_of(job)) == (name, pseudonym, CONTENT)
    listed = await jobs.ListJobs(pb.ListJobsRequest(vendor_id=pseudonym), metadata=caller("operator", "olu"))
    assert [one.job_id for one in listed.jobs] == [placed.job_id]

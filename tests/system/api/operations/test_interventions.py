"""Operators intervene through OperationsService, and couriers learn of it at once."""

from functools import partial

from gig.v1 import pb
from tests.support.interventions import agreed, intervene, move_stop
from tests.support.signing import caller
from tests.support.steps import serve
from tests.support.stream import place_request

OLU = caller("operator", "olu")


async def test_a_cancelled_job_disappears_from_its_courier(
    jobs, operations, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    await bo.accept((await bo.offer()).offer_id)
    cancelled = await intervene(operations, "CANCEL_JOB", job_id, reason="the road is closed")
    assert cancelled.job.state == pb.JOB_STATE_CANCELLED
    notice = (await bo.until(lambda message: message.HasField("notice")))[-1].notice
    assert "the road is closed" in notice.text
    decisions = pb.ListDecisionsRequest(person_id=name)
    answer = await transparency.ListDecisions(decisions, metadata=caller("client", name))
    assert notice.decision_id in {decision.decision_id for decision in answer.decisions}


async def test_a_notice_waits_for_a_courier_whose_app_is_not_connected(operations, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    bo.cut()
    await intervene(operations, "SEND_NOTICE", bo.courier_id, notice="Call Ann.")
    await bo.hello()
    assert "Call Ann." in (await bo.until(lambda message: message.HasField("notice")))[-1].notice.text


def by_olu(name: str) -> dict[str, str]:
    return {"request_id": name, "operator_id": "olu", "reason": "the client called"}


async def test_a_courier_who_agreed_on_the_phone_gets_the_job_in_the_app(
    jobs, operations, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    assigned = await intervene(operations, "ASSIGN_JOB", job_id, assignment=agreed(bo.courier_id))
    assert assigned.job.state == pb.JOB_STATE_ASSIGNED
    received = await bo.until(lambda message: message.HasField("courier") and job_id in message.courier.job_ids)
    assert any("The operator noted how you agreed: “on the phone" in message.notice.text for message in received)


async def test_a_courier_gets_the_corrected_place_at_once(jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    place = placed.stops[-1].place
    place.label = "back door"
    await move_stop(jobs, placed, placed.stops[-1].stop_id, place)
    await bo.until(lambda message: message.HasField("job") and message.job.stops[-1].place.label == "back door")


async def test_a_shift_ends_although_the_phone_is_away(operations, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    bo.cut()
    ended = await intervene(operations, "END_SHIFT", bo.courier_id)
    assert ended.courier.state == pb.COURIER_STATE_OFFLINE


async def test_a_batch_is_previewed_and_then_done_with_a_result_for_each_job(jobs, operations, name, island) -> None:
    placed = [(await jobs.PlaceJob(place_request(f"{name}-{number}", island))).job for number in range(2)]
    by_text = {"kind": pb.INTERVENTION_KIND_CANCEL_JOB, "selection": pb.JobSelection(text=f"{name.upper()}-")}
    preview = pb.InterveneRequest(**by_olu(name), **by_text, preview=True)
    results = (await operations.Intervene(preview, metadata=OLU)).results
    assert [result.id for result in results] == [job.job_id for job in placed]
    assert all("will be cancelled" in result.effects[0] for result in results)
    ids = [placed[0].job_id, "unknown", placed[1].job_id]
    request = pb.InterveneRequest(**by_olu(f"{name}-do"), kind=by_text["kind"], job_ids=ids)
    for _ in range(2):  # a repeated call returns the same results
        results = (await operations.Intervene(request, metadata=OLU)).results
        assert [result.error_reason for result in results] == ["", "JOB_NOT_FOUND", ""]


async def test_adjusted_pay_is_on_the_statement_and_can_be_corrected(operations, pay, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    adjust = partial(intervene, operations, "ADJUST_PAY", bo.courier_id)
    first, repeated = [await adjust(request_id=name, adjustment={"minor_units": 500}) for _ in range(2)]
    assert repeated.decision_id == first.decision_id
    await adjust(adjustment={"minor_units": -200, "corrected_decision_id": first.decision_id})
    asked = pb.GetStatementRequest(worker_id=bo.courier_id)
    lines = (await pay.GetStatement(asked, metadata=caller("courier", bo.courier_id))).lines
    assert [line.minor_units for line in lines] == [500, -200]


async def test_a_refund_is_on_the_job_of_the_client(jobs, operations, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job_id = (await serve(jobs, bo, name, island)).job_id
    refunded = (await intervene(operations, "REFUND", job_id, refund_minor_units=150)).job
    seen = (await jobs.GetJob(pb.GetJobRequest(job_id=job_id), metadata=caller("client", name))).job
    assert refunded.money.refunded_minor_units == seen.money.refunded_minor_units == 150


async def test_an_admitted_courier_sees_the_documents_before_the_first_shift(operations, couriers, name) -> None:
    document = pb.CourierDocument(kind="driving_licence", reference="D-1")
    request = pb.AdmitCourierRequest(**by_olu(name), courier_id=name, documents=[document])
    await operations.AdmitCourier(request, metadata=OLU)
    asked = pb.GetCourierRequest(courier_id=name)
    seen = await couriers.GetCourier(asked, metadata=caller("courier", name))
    assert (list(seen.admission.documents), list(seen.admission_faults)) == ([document], [])
    request = pb.SuspendAdmissionRequest(**by_olu(f"{name}-2"), courier_id=name)
    assert (await operations.SuspendAdmission(request, metadata=OLU)).review_id


async def test_a_batch_for_the_couriers_of_jobs_has_a_result_for_a_job_without_one(operations, name) -> None:
    kind = pb.INTERVENTION_KIND_SEND_NOTICE
    request = pb.InterveneRequest(**by_olu(name), kind=kind, job_ids=["unknown"], notice="Call us.")
    results = (await operations.Intervene(request, metadata=OLU)).results
    assert [(result.id, result.error_reason) for result in results] == [("unknown", "NO_COURIER")]

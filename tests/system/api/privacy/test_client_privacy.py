"""Couriers learn neither who the client is, nor the exact destination before they accept a job."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
from google.protobuf.json_format import MessageToJson

from gig.v1 import pb
from tests.support.signing import caller
from tests.support.steps import export, rate
from tests.support.stream import CourierClient, place_request


class Listener(CourierClient):
    """A courier's app that keeps everything it receives, as text."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.heard = ""

    async def read(self) -> pb.ConnectResponse:
        response = await super().read()
        self.heard += MessageToJson(response)
        return response

    async def ask(self, method: Any, request: Any) -> Any:
        answer = await method(request, metadata=caller("courier", self.courier_id), timeout=60)
        self.heard += MessageToJson(answer)
        return answer


@pytest.fixture
async def spy(couriers, name) -> AsyncIterator[Listener]:
    courier = Listener(couriers, f"{name}-spy")
    yield courier
    courier.cut()


def secret_request(client_id: str, island: tuple[float, float]) -> pb.PlaceJobRequest:
    """Return a request whose destination has a label and easily recognized coordinates."""
    request = place_request(client_id, island)
    request.spec.dropoff.label = "third floor"
    request.spec.dropoff.position.latitude = round(island[0] + 0.01, 2) + 0.00123457
    return request


async def test_a_courier_learns_only_the_area_of_the_destination_before_accepting(
    couriers, jobs, transparency, name, island, spy
) -> None:
    client = f"client-of-{name}"
    await spy.online(island)
    job = (await jobs.PlaceJob(secret_request(client, island))).job
    offer = await spy.offer()
    await spy.ask(couriers.GetCourier, pb.GetCourierRequest(courier_id=spy.courier_id))
    why = pb.ExplainNoOfferRequest(courier_id=spy.courier_id, job_id=job.job_id)
    await spy.ask(transparency.ExplainNoOffer, why)
    listed = await spy.ask(transparency.ListDecisions, pb.ListDecisionsRequest(person_id=spy.courier_id))
    for decision_id in {decision.decision_id for decision in listed.decisions} | {job.price_decision_id}:
        await spy.ask(transparency.ExplainDecision, pb.ExplainDecisionRequest(decision_id=decision_id))
    spy.cut()
    spy.received = 0
    await spy.hello()
    await spy.offer()
    await jobs.CancelJob(pb.CancelJobRequest(request_id="cancel", client_id=client, job_id=job.job_id))
    await spy.until(lambda response: response.offer_closed.offer_id == offer.offer_id)
    await spy.done(go_offline=pb.GoOffline())
    assert offer.jobs[0].destination_area in spy.heard
    for hidden in ("00123", "third floor", client):
        assert hidden not in spy.heard


async def test_a_courier_never_learns_the_id_of_the_client(
    couriers, jobs, ratings, transparency, oversight, name, island, spy
) -> None:
    client = f"client-of-{name}"
    await spy.online(island)
    placed = (await jobs.PlaceJob(secret_request(client, island))).job

    offer = await spy.offer()
    answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT)
    accept = pb.AnswerOfferRequest(request_id="accept", courier_id=spy.courier_id, answer=answer)
    accepted = await spy.ask(couriers.AnswerOffer, accept)
    assert accepted.jobs[0].stops[-1].place.label == "third floor"

    state = pb.GetCourierRequest(courier_id=spy.courier_id)
    assert (await spy.ask(couriers.GetCourier, state)).jobs
    seen_by_operator = await couriers.GetCourier(state, metadata=caller("operator", "olu"))
    assert [job.client_id for job in seen_by_operator.jobs] == [client]

    spy.cut()
    assert (await spy.hello()).jobs

    for step in ("ARRIVED", "PICKED_UP"):
        await spy.report(placed.job_id, step)
    progress = pb.Progress(job_id=placed.job_id, step="PROGRESS_STEP_COMPLETED")
    done = pb.ReportProgressRequest(request_id="done", courier_id=spy.courier_id, progress=progress)
    await spy.ask(couriers.ReportProgress, done)

    await rate(ratings, (await jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job, 1)
    rating = pb.RateJobRequest(
        request_id="r", job_id=placed.job_id, rater=pb.ACTOR_COURIER, rater_id=spy.courier_id, stars=2
    )
    assert (await spy.ask(ratings.RateJob, rating)).rating.stars == 2
    await spy.ask(ratings.ListRatings, pb.ListRatingsRequest(person_id=spy.courier_id))

    listed = await spy.ask(transparency.ListDecisions, pb.ListDecisionsRequest(person_id=spy.courier_id))
    score = next(decision for decision in listed.decisions if decision.kind == pb.DECISION_KIND_SCORE)
    contest = pb.ContestDecisionRequest(
        request_id="c", person_id=spy.courier_id, decision_id=score.decision_id, statement="it rained"
    )
    await spy.ask(transparency.ContestDecision, contest)
    request = pb.ExplainDecisionRequest(decision_id=score.decision_id)
    assert (await spy.ask(transparency.ExplainDecision, request)).decision.review.rating.stars == 1
    assert client not in spy.heard

    block = pb.SetBlockRequest(
        request_id="b", operator_id="op", client_id=client, courier_id=spy.courier_id, blocked=True, reason="asked"
    )
    await oversight.SetBlock(block)
    assert client not in str(await export(transparency, "courier", spy.courier_id))

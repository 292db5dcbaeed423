"""People exercise their rights by calls that the server refuses to everybody else."""

import asyncio

import grpc
import pytest

from gig.v1 import pb
from services.calls.caller import bearer
from services.calls.contract import SERVICES
from tests.support.signing import caller
from tests.support.steps import export, listed, rate, rate_back, refused, serve
from tests.support.stream import place_request

NOBODY = (("authorization", "none"),)


async def test_every_decision_about_me_is_listed_and_explained(
    jobs, ratings, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    await rate(ratings, job, 2)
    await rate_back(ratings, job)

    decisions = await listed(transparency, bo.courier_id)
    kinds = [pb.DecisionKind.Name(decision.kind).removeprefix("DECISION_KIND_") for decision in decisions]
    # The job takes less time than the drive needs, unless the machine is slow.
    assert kinds in (["SCORE", "FLAG", "PRICE", "OFFER"], ["SCORE", "PRICE", "OFFER"])
    assert [decision.sequence for decision in decisions] == sorted((d.sequence for d in decisions), reverse=True)

    for decision in decisions:
        request = pb.ExplainDecisionRequest(decision_id=decision.decision_id)
        explained = (await transparency.ExplainDecision(request, metadata=caller("courier", bo.courier_id))).decision
        if explained.kind == pb.DECISION_KIND_FLAG:
            # The explanation shows the review by a human.
            assert explained.review.kind == pb.REVIEW_KIND_PROGRESS
            assert explained.review_sentence == "This is waiting for a reviewer."
        is_flag = explained.kind == pb.DECISION_KIND_FLAG
        assert explained.recourse == (pb.RECOURSE_STATEMENT if is_flag else pb.RECOURSE_APPEAL)
        explained.ClearField("recourse")
        assert explained == decision
        assert explained.sentence
        assert explained.inputs
        assert explained.rule
        assert explained.HasField("contest_by_time")

    score, *_, price, offer = decisions
    assert "You got 2 stars" in score.sentence
    assert (score.rating.rater_id, score.rating.comment) == ("", "cold soup")
    assert price.pay == job.pay
    assert offer.offer.reason.terms

    client = await transparency.ExplainDecision(
        pb.ExplainDecisionRequest(decision_id=job.price_decision_id), metadata=caller("client", name)
    )
    assert client.decision.fare.total == job.fare.total


async def test_nobody_can_read_the_personal_data_of_another_person(
    jobs, couriers, pay, ratings, transparency, oversight, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    rating = await rate(ratings, job, 4)
    await rate_back(ratings, job)
    decision_id = (await listed(transparency, bo.courier_id))[0].decision_id
    calls = [
        (couriers.GetCourier, pb.GetCourierRequest(courier_id=bo.courier_id)),
        (pay.GetStatement, pb.GetStatementRequest(worker_id=bo.courier_id)),
        (pay.AddTip, pb.AddTipRequest(request_id="t", client_id=name, job_id=job.job_id, minor_units=100)),
        (ratings.ListRatings, pb.ListRatingsRequest(person_id=bo.courier_id)),
        (ratings.GetStanding, pb.GetStandingRequest(person_id=bo.courier_id)),
        (transparency.ListDecisions, pb.ListDecisionsRequest(person_id=bo.courier_id)),
        (transparency.GetMyMeasures, pb.GetMyMeasuresRequest(courier_id=bo.courier_id)),
        (transparency.ExplainDecision, pb.ExplainDecisionRequest(decision_id=decision_id)),
        (
            transparency.ContestDecision,
            pb.ContestDecisionRequest(
                request_id="c", person_id=bo.courier_id, decision_id=decision_id, statement="not mine"
            ),
        ),
        (
            transparency.ExplainNoOffer,
            pb.ExplainNoOfferRequest(courier_id=bo.courier_id, job_id=job.job_id),
        ),
        (transparency.EraseMyData, pb.EraseMyDataRequest(request_id="e", person_id=bo.courier_id)),
        (oversight.PreviewMyPay, pb.PreviewMyPayRequest(courier_id=bo.courier_id)),
        (oversight.ListReviews, pb.ListReviewsRequest()),
        (oversight.ClaimReview, pb.ClaimReviewRequest(request_id="c", reviewer_id="ria")),
        (
            oversight.OpenReview,
            pb.OpenReviewRequest(request_id="o", operator_id="olu", subject_id=bo.courier_id, statement="x"),
        ),
    ]

    async def check(method, request) -> None:
        assert "Bearer" in await refused(method(request, metadata=NOBODY), grpc.StatusCode.UNAUTHENTICATED)
        if method not in (oversight.ListReviews,):
            for role in ("courier", "client"):
                eve = caller(role, f"{name}-eve")
                await refused(method(request, metadata=eve), grpc.StatusCode.PERMISSION_DENIED)
        await refused(method(request, metadata=bearer("eve")), grpc.StatusCode.UNAUTHENTICATED)

    # All at once, because each refusal includes a pause.
    await asyncio.gather(*(check(*call) for call in calls))
    with pytest.raises(grpc.aio.AioRpcError) as fault:
        await export(transparency, "courier", bo.courier_id, asking="eve")
    assert fault.value.code() is grpc.StatusCode.PERMISSION_DENIED
    # Rating the job of another person, or rating twice.
    stranger = pb.RateJobRequest(request_id="x", job_id=job.job_id, rater=1, rater_id="eve", stars=1)
    assert "only the client" in await refused(ratings.RateJob(stranger), grpc.StatusCode.FAILED_PRECONDITION)
    twice = pb.RateJobRequest(request_id="y", job_id=job.job_id, rater=1, rater_id=name, stars=1)
    assert "already" in await refused(ratings.RateJob(twice), grpc.StatusCode.FAILED_PRECONDITION)
    assert rating.stars == 4


async def test_a_courier_learns_why_a_nearby_job_was_not_offered(jobs, transparency, connect, name, island) -> None:
    """One courier was nearer, one has the wrong vehicle, and one was offline."""
    near, far, bike = (connect(f"{name}-{who}") for who in ("near", "far", "bike"))
    await near.online(island)
    await far.online((island[0] + 0.01, island[1]))
    await bike.online(island, "BICYCLE")
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    offer = await near.offer()
    await near.accept(offer.offer_id)

    async def why(courier_id: str) -> pb.ExplainNoOfferResponse:
        request = pb.ExplainNoOfferRequest(courier_id=courier_id, job_id=placed.job_id)
        return await transparency.ExplainNoOffer(request, metadata=caller("courier", courier_id), timeout=60)

    unnamed = pb.ExplainNoOfferRequest(courier_id=bike.courier_id)
    latest = await transparency.ExplainNoOffer(unnamed, metadata=caller("courier", bike.courier_id), timeout=60)
    assert latest == pb.ExplainNoOfferResponse(sentence=(await why(bike.courier_id)).sentence)

    answers = [await why(courier.courier_id) for courier in (far, bike, near)]
    for answer in answers:
        assert answer.rounds_in_all == len(answer.rounds) >= 1
        assert all(one.verified for one in answer.rounds)
        assert answer.sentence.endswith(answer.rounds[-1].sentence)
    # More rounds may have run while the offer was open.
    lost, excluded, won = (
        one for answer in answers for one in answer.rounds if one.round_sequence == offer.round_sequence
    )
    mine = await listed(transparency, far.courier_id)
    assert [decision.kind for decision in mine] == [pb.DECISION_KIND_OFFER]
    assert mine[0].decision_id != offer.offer_id
    assert "Another courier was a better match" in mine[0].sentence
    assert {entry.name for entry in mine[0].inputs} >= {"cost", "cost_of_the_chosen", "cost.pickup_time"}
    assert lost.chosen_cost < lost.cost == sum(term.cost for term in lost.terms)
    assert "Another courier was a better match" in lost.sentence
    assert "room" in excluded.sentence or "vehicle" in excluded.sentence
    assert excluded.gate
    assert won.sentence == "The job was offered to you."
    assert won.cost == lost.chosen_cost
    await refused(
        transparency.ExplainNoOffer(
            pb.ExplainNoOfferRequest(courier_id=far.courier_id, job_id="nobodys"),
            metadata=caller("courier", far.courier_id),
            timeout=60,
        ),
        grpc.StatusCode.NOT_FOUND,
    )


async def test_the_export_holds_all_data_about_a_person_and_its_schema(
    jobs, ratings, transparency, couriers, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    where = pb.LocationBatch(latitudes=[island[0] + 0.001], longitudes=[island[1]])
    await couriers.ReportLocations(pb.ReportLocationsRequest(courier_id=bo.courier_id, locations=where))
    job = await serve(jobs, bo, name, island)
    await rate(ratings, job, 3)
    await rate_back(ratings, job)

    data = await export(transparency, "courier", bo.courier_id)
    assert data["profile"][0]["courier"]["jobs_completed"] == 1
    assert {round(row["latitude"], 4) for row in data["locations"]} >= {round(island[0], 4)}
    assert [row["outcome"] for row in data["offers"]] == ["OFFER_OUTCOME_ACCEPTED"]
    assert [row["job_id"] for row in data["jobs"]] == [job.job_id]
    assert "client_id" not in data["jobs"][0]
    assert "label" not in data["jobs"][0]["stops"][0]["place"]
    assert sum(row["minor_units"] for row in data["pay"]) == job.pay.total.minor_units
    assert [row["stars"] for row in data["ratings_received"]] == [3]
    assert {row["kind"] for row in data["decisions"]} >= {"DECISION_KIND_OFFER", "DECISION_KIND_SCORE"}
    assert [row["phase"] for row in data["shifts"]] == ["waiting", "to_pickup", "at_pickup", "with_job", "waiting"]

    client = await export(transparency, "client", name)
    assert client["jobs"][0]["stops"][0]["place"]["position"]["latitude"] == island[0]
    assert [row["comment"] for row in client["ratings_given"]] == ["cold soup"]
    assert client["locations"] == []

    with pytest.raises(grpc.aio.AioRpcError) as fault:
        await export(transparency, "client", f"{name}-nobody")
    assert fault.value.code() is grpc.StatusCode.NOT_FOUND


async def test_only_its_author_sees_a_hidden_rating_and_it_counts_after_their_erasure(
    jobs, ratings, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    await bo.done(go_offline=pb.GoOffline())

    before = await export(transparency, "courier", bo.courier_id)
    assert await rate(ratings, job, 1) == await rate(ratings, job, 1)
    after = await export(transparency, "courier", bo.courier_id)
    for data in (before, after):
        del data["profile"][0]["measures_time"]
        del data["profile"][0]["devices"]  # each call changes when they were last seen
    assert after == before
    assert [row["comment"] for row in (await export(transparency, "client", name))["ratings_given"]] == ["cold soup"]

    erase = pb.EraseMyDataRequest(request_id="e", person_id=name)
    await transparency.EraseMyData(erase, metadata=caller("client", name))
    await rate_back(ratings, job)
    (received,) = (await ratings.ListRatings(pb.ListRatingsRequest(person_id=bo.courier_id))).ratings
    assert (received.stars, received.comment) == (1, "")


async def test_erasure_removes_the_identity_and_keeps_the_ledger(
    jobs, pay, ratings, transparency, oversight, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    await rate(ratings, job, 4)

    own = caller("courier", bo.courier_id)
    erase = pb.EraseMyDataRequest(request_id="e", person_id=bo.courier_id)
    await refused(transparency.EraseMyData(erase, metadata=own), grpc.StatusCode.FAILED_PRECONDITION)

    await bo.done(go_offline=pb.GoOffline())
    answer = await transparency.EraseMyData(erase, metadata=own)
    assert answer.pseudonym.startswith("erased-")
    assert answer.events == 0  # a count could reveal a safety report

    with pytest.raises(grpc.aio.AioRpcError) as fault:
        await export(transparency, "courier", bo.courier_id)
    assert fault.value.code() is grpc.StatusCode.NOT_FOUND

    kept = (await jobs.GetJob(pb.GetJobRequest(job_id=job.job_id))).job
    assert (kept.courier_id, kept.pay.total) == (answer.pseudonym, job.pay.total)
    request = pb.GetStatementRequest(worker_id=answer.pseudonym)
    statement = await pay.GetStatement(request, metadata=caller("operator", "olu"))
    assert statement.total.minor_units == job.pay.total.minor_units

    # The client is erased too, with names of places and comments.
    client = await transparency.EraseMyData(
        pb.EraseMyDataRequest(request_id="e", person_id=name), metadata=caller("client", name)
    )
    kept = (await jobs.GetJob(pb.GetJobRequest(job_id=job.job_id))).job
    assert (kept.client_id, kept.stops[0].place.label) == (client.pseudonym, "")
    assert kept.fare == job.fare

    # The market still serves.
    view = (await oversight.GetMarket(pb.GetMarketRequest())).market
    assert view.sequence > 0
    another = connect(f"{name}-cy")
    await another.online(island)
    await asyncio.wait_for(serve(jobs, another, f"{name}-2", island), 30)


async def test_no_position_is_stored_off_duty_and_the_contract_has_no_fields_for_emotions(
    couriers, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    await bo.done(go_offline=pb.GoOffline())
    where = pb.LocationBatch(latitudes=[island[0]], longitudes=[island[1]])
    report = pb.ReportLocationsRequest(courier_id=bo.courier_id, locations=where)
    assert "offline" in await refused(couriers.ReportLocations(report), grpc.StatusCode.FAILED_PRECONDITION)
    names = {
        field.name
        for service in SERVICES.values()
        for message in service.file.message_types_by_name.values()
        for field in message.fields
    }
    for word in ("emotion", "mood", "health", "union", "religion", "ethnic", "biometric", "voice", "contacts"):
        assert not any(word in field for field in names)

"""Humans review decisions about people, and answer them in writing."""

import grpc

from dispatcher.core.roles import Role
from gig.v1 import pb
from tests.support.kit import spec
from tests.support.signing import caller
from tests.support.steps import listed, rate, rate_back, refused, serve
from tests.support.stream import place_request


async def test_an_impossibly_fast_job_is_paid_and_flagged_for_review(
    jobs, pay, transparency, oversight, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    wanted = spec(island, (island[0] + 0.3, island[1]))
    placed = (await jobs.PlaceJob(pb.PlaceJobRequest(request_id="far", client_id=name, spec=wanted))).job

    await bo.accept((await bo.offer()).offer_id)
    await bo.report(placed.job_id, "PICKED_UP")
    await bo.send(progress=pb.Progress(job_id=placed.job_id, step="PROGRESS_STEP_COMPLETED"))
    notice = (await bo.until(lambda response: response.HasField("notice")))[-1].notice
    assert "A reviewer will check this." in notice.text

    own = caller("courier", bo.courier_id)
    request = pb.ExplainDecisionRequest(decision_id=notice.decision_id)
    explained = (await transparency.ExplainDecision(request, metadata=own)).decision
    assert explained.kind == pb.DECISION_KIND_FLAG
    assert {fact.check for fact in explained.flag.facts} == {
        pb.PLAUSIBILITY_CHECK_STOP_DISTANCE,
        pb.PLAUSIBILITY_CHECK_SPEED,
    }
    await refused(
        transparency.ExplainDecision(request, metadata=caller("courier", "eve")), grpc.StatusCode.PERMISSION_DENIED
    )

    contest = pb.ContestDecisionRequest(
        request_id="c", person_id=bo.courier_id, decision_id=notice.decision_id, statement="the ferry was fast"
    )
    review_id = (await transparency.ContestDecision(contest, metadata=own)).review_id
    assert review_id == explained.review.review_id

    ria = caller("reviewer", f"{name}-ria")
    claim = pb.ClaimReviewRequest(request_id="claim", reviewer_id=f"{name}-ria", review_id=review_id)
    claimed = await oversight.ClaimReview(claim, metadata=ria)
    assert claimed.review.kind == pb.REVIEW_KIND_PROGRESS
    assert claimed.review.statement.endswith("the ferry was fast")
    assert claimed.decision.flag == explained.flag

    statement = await pay.GetStatement(pb.GetStatementRequest(worker_id=bo.courier_id), metadata=own)
    assert statement.total.minor_units > 0
    standing = await transparency.ListDecisions(pb.ListDecisionsRequest(person_id=bo.courier_id), metadata=own)
    assert pb.DECISION_KIND_STANDING not in {one.kind for one in standing.decisions}


async def test_only_reviewers_and_operators_can_list_reviews(oversight, name) -> None:
    request = pb.ListReviewsRequest()
    await oversight.ListReviews(request, metadata=caller("reviewer", "ria"))
    await oversight.ListReviews(request, metadata=caller("operator", "olu"))
    claim = pb.ClaimReviewRequest(request_id="c", reviewer_id=name)
    for role in set(Role) - {"reviewer", "operator"}:
        denied = grpc.StatusCode.PERMISSION_DENIED
        metadata = caller(role, name)
        await refused(oversight.ListReviews(request, metadata=metadata), denied)
        await refused(oversight.ClaimReview(claim, metadata=metadata), denied)


async def test_a_human_answers_a_contested_decision_in_writing_and_can_compensate(
    jobs, pay, ratings, transparency, oversight, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    rating = await rate(ratings, job, 1)
    await rate_back(ratings, job)
    assert rating.decision_id == ""  # only the courier can contest it

    score = (await listed(transparency, bo.courier_id))[0]
    contest = pb.ContestDecisionRequest(
        request_id="contest", person_id=bo.courier_id, decision_id=score.decision_id, statement="the kitchen was late"
    )
    own = caller("courier", bo.courier_id)
    opened = await transparency.ContestDecision(contest, metadata=own)
    assert await transparency.ContestDecision(contest, metadata=own) == opened
    contest.request_id = "again"
    await refused(transparency.ContestDecision(contest, metadata=own), grpc.StatusCode.FAILED_PRECONDITION)

    ria = caller("reviewer", f"{name}-ria")
    reviewer = f"{name}-ria"
    request = pb.ExplainDecisionRequest(decision_id=score.decision_id)
    pending = (await transparency.ExplainDecision(request, metadata=own)).decision.review
    assert (pending.review_id, pending.HasField("decide_time")) == (opened.review_id, False)

    waiting = (await oversight.ListReviews(pb.ListReviewsRequest(page_size=500), metadata=ria)).reviews
    assert opened.review_id in [review.review_id for review in waiting]
    claim = pb.ClaimReviewRequest(request_id="claim", reviewer_id=reviewer, review_id=opened.review_id)
    claimed = await oversight.ClaimReview(claim, metadata=ria)
    assert claimed.decision.rating.stars == 1
    assert claimed.review.statement == "the kitchen was late"

    decide = pb.DecideReviewRequest(
        request_id="decide",
        reviewer_id=reviewer,
        review_id=opened.review_id,
        outcome=pb.REVIEW_OUTCOME_OVERTURNED,
        reason="the log shows a wait at the restaurant",
        compensation_minor_units=300,
    )
    needed = claimed.review.opinions_needed
    decided = (await oversight.DecideReview(decide, metadata=ria)).review
    if needed > 1:  # drawn for a second review
        second = f"{name}-sam"
        sam = caller("reviewer", second)
        claim.reviewer_id = decide.reviewer_id = second
        await oversight.ClaimReview(claim, metadata=sam)
        decided = (await oversight.DecideReview(decide, metadata=sam)).review
    assert decided.answer == "the log shows a wait at the restaurant"

    notice = await bo.until(lambda response: response.HasField("notice"))
    assert "The reviewer wrote: “the log shows a wait" in notice[-1].notice.text
    answers = [d for d in await listed(transparency, bo.courier_id) if d.kind == pb.DECISION_KIND_CONTEST]
    assert answers[0].decider == pb.DECIDER_HUMAN

    received = await ratings.ListRatings(pb.ListRatingsRequest(person_id=bo.courier_id), metadata=own)
    assert received.ratings[0].excluded_because == decided.answer
    assert received.ratings[0].rater_id == ""

    statement = await pay.GetStatement(pb.GetStatementRequest(worker_id=bo.courier_id), metadata=own)
    assert [line.minor_units for line in statement.lines if line.review_id] == [300]
    work = await pay.GetStatement(pb.GetStatementRequest(worker_id=reviewer), metadata=ria)
    assert (work.total.minor_units, [task.review_id for task in work.tasks]) == (250, [opened.review_id])
    assert work.tasks[0].time_spent.ToMicroseconds() > 0
    assert work.per_engaged_hour.minor_units > 0


async def test_a_reviewer_sees_a_decision_as_it_was_for_the_person_who_contests(
    jobs, transparency, oversight, connect, name, island
) -> None:
    """The price for the client and the offer to the courier have the same decision id."""
    placed = (await jobs.PlaceJob(place_request(name, island))).job
    bo = connect(f"{name}-bo")
    await bo.online(island)
    await bo.offer()
    contest = pb.ContestDecisionRequest(
        request_id="c", person_id=name, decision_id=placed.price_decision_id, statement="too much"
    )
    opened = await transparency.ContestDecision(contest, metadata=caller("client", name))
    reviewer = f"{name}-ria"
    claim = pb.ClaimReviewRequest(request_id="c", reviewer_id=reviewer, review_id=opened.review_id)
    evidence = (await oversight.ClaimReview(claim, metadata=caller("reviewer", reviewer))).decision
    assert (evidence.person_id, evidence.fare.total) == (name, placed.fare.total)


async def test_only_a_human_ends_an_account_and_the_worker_gets_the_reason(
    ratings, oversight, connect, couriers, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)

    olu = caller("operator", "olu")
    opening = pb.OpenReviewRequest(
        request_id=f"{name}-o", operator_id="olu", subject_id=bo.courier_id, statement="a complaint by telephone"
    )
    review = (await oversight.OpenReview(opening, metadata=olu)).review

    for number in range(review.opinions_needed):
        reviewer = f"{name}-ria-{number}"
        ria = caller("reviewer", reviewer)
        claim = pb.ClaimReviewRequest(request_id="c", reviewer_id=reviewer, review_id=review.review_id)
        await oversight.ClaimReview(claim, metadata=ria)
        ending = pb.DecideReviewRequest(
            request_id="d",
            reviewer_id=reviewer,
            review_id=review.review_id,
            outcome=pb.REVIEW_OUTCOME_UPHELD,
            reason="",
            level=pb.STANDING_LEVEL_ENDED,
        )
        await refused(oversight.DecideReview(ending, metadata=ria), grpc.StatusCode.INVALID_ARGUMENT)
        ending.request_id = "e"
        ending.reason = "heard both sides and the recording"
        await oversight.DecideReview(ending, metadata=ria)

    own = caller("courier", bo.courier_id)
    standing = await ratings.GetStanding(pb.GetStandingRequest(person_id=bo.courier_id), metadata=own)
    assert standing.level == pb.STANDING_LEVEL_ENDED
    assert "heard both sides" in standing.sentence
    assert standing.change.decided_by.startswith(f"{name}-ria-0")
    assert standing.HasField("contest_by_time")

    notices = await bo.until(
        lambda response: response.notice.HasField("contest_by_time") and "ended" in response.notice.text
    )
    assert notices[-1].notice.decision_id == standing.decision_id

    again = pb.GoOnlineRequest(request_id="back", courier_id=bo.courier_id)
    again.online.profile.vehicle_type = 1
    again.online.position.latitude, again.online.position.longitude = island
    assert "account is ended" in await refused(couriers.GoOnline(again), grpc.StatusCode.FAILED_PRECONDITION)


async def test_nobody_decides_about_an_account_that_they_rated(jobs, ratings, oversight, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = await serve(jobs, bo, name, island)
    await rate(ratings, job, 1)
    opening = pb.OpenReviewRequest(
        request_id=f"{name}-o", operator_id="olu", subject_id=bo.courier_id, statement="a complaint"
    )
    review = (await oversight.OpenReview(opening, metadata=caller("operator", "olu"))).review
    claim = pb.ClaimReviewRequest(request_id="c", reviewer_id=name, review_id=review.review_id)
    text = await refused(
        oversight.ClaimReview(claim, metadata=caller("reviewer", name)), grpc.StatusCode.FAILED_PRECONDITION
    )
    assert "in which you were involved" in text
    claim.reviewer_id = f"{name}-ria"
    await oversight.ClaimReview(claim, metadata=caller("reviewer", claim.reviewer_id))

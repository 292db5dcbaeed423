"""Held money reaches the courier's app, the statement and the reviewers, and is released long after its job."""

import pytest

from dispatcher import policy
from dispatcher.ledger.ledger_check import check_ledger
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE
from tests.support.signing import WALLET
from tests.support.stream import CourierClient, place_request


async def decide(market: HandMarket, reviewer: str, outcome: str, review_id: str = "") -> None:
    named = {"reviewer_id": reviewer, "request_id": reviewer}
    token = WALLET.reviewer(reviewer)
    claimed = await market.oversight.ClaimReview(pb.ClaimReviewRequest(**named, review_id=review_id), metadata=token)
    decision = pb.DecideReviewRequest(
        **named, review_id=claimed.review.review_id, outcome=f"REVIEW_OUTCOME_{outcome}", reason="called the client"
    )
    await market.oversight.DecideReview(decision, metadata=token)


async def test_a_contest_releases_pay_that_a_review_has_refused(pool, postgres, tmp_path_factory) -> None:
    chosen = policy.load("plain")
    chosen.reviews.second_opinion_basis_points = 0
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        pay = job.pay.total.minor_units

        async def amounts() -> tuple[int, ...]:
            """Return paid and held by the statement, then paid, held and refused by the job."""
            statement = await market.pay.GetStatement(pb.GetStatementRequest(worker_id="bo"))
            money = (await market.jobs.GetJob(pb.GetJobRequest(job_id=job.job_id))).job.money
            of_job = money.pay_minor_units, money.held_minor_units, money.refused_minor_units
            return statement.total.minor_units, statement.held.minor_units, *of_job

        await bo.report(job.job_id, "PICKED_UP")
        await bo.report(job.job_id, "FAILED")
        assert await amounts() == (0, pay, 0, pay, 0)
        bo.cut()
        await market.pass_(2 * 3600)
        await decide(market, "ria", "UPHELD")
        assert await amounts() == (0, 0, 0, 0, pay)

        listed = await market.transparency.ListDecisions(pb.ListDecisionsRequest(person_id="bo"))
        (flag,) = (one for one in listed.decisions if one.flag.held.minor_units == pay)
        await market.transparency.ContestDecision(
            pb.ContestDecisionRequest(
                request_id="contest", person_id="bo", decision_id=flag.decision_id, statement="flat tyre"
            )
        )
        assert await amounts() == (0, 0, 0, 0, pay)
        await decide(market, "rob", "OVERTURNED")
        assert await amounts() == (pay, 0, pay, 0, 0)
        assert check_ledger(await market.log())[1] == []


async def test_a_reviewer_reads_the_evidence_in_their_language(pool, postgres, tmp_path_factory) -> None:
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("plain")) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(job.job_id, "PICKED_UP")
        await bo.report(job.job_id, "FAILED")

        claim = pb.ClaimReviewRequest(request_id="claim", reviewer_id="ria")
        in_french = (*WALLET.reviewer("ria"), ("accept-language", "fr"))
        claimed = await market.oversight.ClaimReview(claim, metadata=in_french)
        assert "paiement" in claimed.decision.sentence


async def test_a_restarted_server_holds_money_too(pool, postgres, tmp_path_factory) -> None:
    chosen = policy.load("plain")
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(job.job_id, "PICKED_UP")
        bo.cut()
        same = {"market_id": market.host.market_id, "clock": market.clock}
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, **same) as market:
        for _ in range(3):
            await market.pass_(3600)
        statement = await market.pay.GetStatement(pb.GetStatementRequest(worker_id="bo"))
        assert (statement.total.minor_units, statement.held) == (0, job.pay.total)


async def test_the_client_refunds_a_toll_and_the_statement_shows_it(pool, postgres, tmp_path_factory) -> None:
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("plain")) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)

        request = place_request("ann", HERE)
        quote = (
            await market.jobs.QuoteJob(pb.QuoteJobRequest(request_id="q", client_id="ann", spec=request.spec))
        ).quote
        assert {limit.kind: limit.most_minor_units for limit in quote.expenses}[pb.EXPENSE_KIND_TOLL] == 5000

        placed = (await market.jobs.PlaceJob(request)).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(placed.job_id, "PICKED_UP")

        toll = pb.AddExpenseRequest(
            request_id="toll", courier_id=bo.courier_id, job_id=placed.job_id, kind="EXPENSE_KIND_TOLL", minor_units=450
        )
        for _ in range(2):
            (expense,) = (await market.pay.AddExpense(toll)).job.expenses

        await market.pass_(240)
        door = placed.stops[-1].place.position
        await bo.done(locations=pb.LocationBatch(latitudes=[door.latitude], longitudes=[door.longitude]))
        await bo.report(placed.job_id, "COMPLETED")
        job = (await market.jobs.GetJob(pb.GetJobRequest(job_id=placed.job_id))).job
        assert (list(job.expenses), job.money.expenses_minor_units) == ([expense], 450)

        statement = await market.pay.GetStatement(pb.GetStatementRequest(worker_id=bo.courier_id))
        (line,) = (line for line in statement.lines if line.kind == pb.PRICE_LINE_KIND_EXPENSE)
        assert (line.minor_units, line.job_id, line.rule) == (450, job.job_id, "toll, reimbursed by the client")
        assert statement.expenses.minor_units == 450
        assert statement.total.minor_units == job.pay.total.minor_units + 450

        engaged = statement.to_pickup.ToMicroseconds() + statement.with_job.ToMicroseconds()
        hourly = job.pay.total.minor_units * 3_600_000_000 / engaged
        assert statement.per_engaged_hour.minor_units == pytest.approx(hourly, abs=1)
        bo.cut()


async def test_a_hold_goes_from_a_statement_through_a_denial_to_an_appeal(pool, postgres, tmp_path_factory) -> None:
    chosen = policy.load("plain")
    chosen.reviews.second_opinion_basis_points = 0
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen) as market:
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job = (await market.jobs.PlaceJob(place_request("ann", HERE))).job
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        await bo.report(job.job_id, "PICKED_UP")
        await bo.report(job.job_id, "FAILED")
        bo.cut()
        pay = f"${job.pay.total.minor_units / 100:.2f}"

        async def explain_latest(kind):
            listed = await market.transparency.ListDecisions(pb.ListDecisionsRequest(person_id="bo"))
            latest = next(one for one in listed.decisions if one.kind == kind)
            request = pb.ExplainDecisionRequest(decision_id=latest.decision_id)
            return (await market.transparency.ExplainDecision(request)).decision

        async def contest(decision):
            named = {"request_id": decision.decision_id, "decision_id": decision.decision_id}
            await market.transparency.ContestDecision(
                pb.ContestDecisionRequest(**named, person_id="bo", statement="tyre")
            )

        flag = await explain_latest(pb.DECISION_KIND_FLAG)
        assert (flag.recourse, flag.review_sentence) == (pb.RECOURSE_STATEMENT, "This is waiting for a reviewer.")
        await contest(flag)

        await market.pass_(2 * 3600)  # the job leaves memory
        claim = pb.ClaimReviewRequest(request_id="look", reviewer_id="ria")
        claimed = await market.oversight.ClaimReview(claim, metadata=WALLET.reviewer("ria"))
        release, denial = claimed.options
        assert release.sentence.startswith(f"Pay the {pay}")
        assert denial.sentence == f"Don't pay the {pay}"
        await decide(market, "ria", "UPHELD", claimed.review.review_id)

        outcome = await explain_latest(pb.DECISION_KIND_REVIEW)
        assert outcome.sentence.startswith(f"Your {pay} for job #1 was not paid. The reviewer wrote")
        assert (outcome.recourse, outcome.review.effect) == (pb.RECOURSE_APPEAL, denial.effect)
        await contest(outcome)
        flag = await explain_latest(pb.DECISION_KIND_FLAG)
        assert (flag.recourse, flag.review_sentence) == (0, "Your appeal is waiting for a reviewer.")

        await decide(market, "rob", "OVERTURNED")
        final = await explain_latest(pb.DECISION_KIND_CONTEST)
        assert final.sentence.startswith(f"Your {pay} for job #1 was paid. Your appeal was successful")
        assert (final.recourse, final.review.effect) == (0, release.effect)
        statement = await market.pay.GetStatement(pb.GetStatementRequest(worker_id="bo"))
        assert statement.total.minor_units == release.effect.released_pay.minor_units

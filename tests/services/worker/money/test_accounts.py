"""People and operators see an open account, its settlement, and the erasure that waits for it."""

from datetime import timedelta

from dispatcher import policy
from dispatcher.ledger.accounts import CLIENT_CASH, COURIER_CASH
from dispatcher.ledger.journal import CLIENT, COURIER
from gig.client import AsyncOperatorClient, AsyncRiderClient
from gig.v1 import pb
from tests.support.accounts import payment_of
from tests.support.hand_market import hand_market
from tests.support.signing import WALLET
from tests.support.steps import export
from tests.support.stream import CourierClient, place_request

HERE = (40.75, -73.98)


async def test_a_shop_that_owes_money_cannot_vanish_and_a_payout_is_no_earning(pool, postgres, tmp_path) -> None:
    chosen = policy.apply_changes(policy.load("plain"), "payments.on_account = true")
    async with (
        hand_market(pool, postgres, tmp_path, chosen) as market,
        AsyncOperatorClient(f"127.0.0.1:{market.port}", "olu", WALLET.token("operator", "olu")) as olu,
        AsyncRiderClient(f"127.0.0.1:{market.port}", "the.shop", WALLET.token("client", "the.shop")) as shop,
    ):
        bo = CourierClient(market.couriers, "bo")
        await bo.online(HERE)
        job_id = (await market.jobs.PlaceJob(place_request("the.shop", HERE, collect_minor_units=100))).job.job_id
        await market.round()
        await bo.accept((await bo.offer()).offer_id)
        (job,) = (await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="bo"))).jobs
        assert [(due.purpose, due.amount.minor_units) for due in job.cash] == [(pb.STOP_PURPOSE_DROPOFF, 100)]
        for step in ("PICKED_UP", "COMPLETED"):
            await bo.report(job_id, step)
        bo.cut()
        money = (await olu.job(job_id)).money
        first = await olu.call(pb.ListOpenAccountsRequest(page_size=1))
        rest = await olu.call(pb.ListOpenAccountsRequest(page_token=first.next_page_token))
        listed = {(one.person_id, one.account): one for one in (*first.accounts, *rest.accounts)}
        assert {key: one.balance.minor_units for key, one in listed.items()} == {
            ("the.shop", CLIENT): -money.fare_minor_units,
            ("the.shop", CLIENT_CASH): 100,
            ("bo", COURIER): money.pay_minor_units,
            ("bo", COURIER_CASH): -100,
        }

        before = await olu.call(pb.GetStatementRequest(worker_id="bo"))
        assert before.account.accounts == [listed["bo", COURIER], listed["bo", COURIER_CASH]]
        await olu.call(payment_of(listed["bo", COURIER], reference="PAYOUT-7"))
        after = await olu.call(pb.GetStatementRequest(worker_id="bo"))
        assert (after.total, after.lines, after.tasks) == (before.total, before.lines, before.tasks)
        cash, payout = after.transfers
        assert (cash.job_id, cash.account, cash.minor_units) == (job_id, COURIER_CASH, -100)
        assert (payout.kind, payout.minor_units) == (pb.PRICE_LINE_KIND_SETTLEMENT, -money.pay_minor_units)
        assert after.account.accounts == [listed["bo", COURIER_CASH]]
        files = await export(market.transparency, "courier", "bo")
        assert [row["rule"] for row in files["transfers"]] == ["", "PAYOUT-7"]
        assert sum(row["minor_units"] for row in files["pay"]) == money.pay_minor_units

        postponed = (await shop.erase_my_data()).postponed
        wait = postponed.due_time.ToDatetime() - postponed.request_time.ToDatetime()
        assert timedelta(days=28) <= wait <= timedelta(days=31)
        assert (await shop.account()).account.postponed_erasure == postponed
        (item,) = await market.attention(pb.ATTENTION_KIND_POSTPONED_ERASURE)
        assert item.sentence.startswith("Person the.shop has asked for erasure, and owes $")
        await olu.call(payment_of(listed["the.shop", CLIENT_CASH]))
        payment = payment_of(listed["the.shop", CLIENT], request_id="paid", reference="INV-1")
        await olu.call(payment)
        assert [line.rule for line in (await shop.account()).transfers] == ["", "T-1", "INV-1"]
        assert (await shop.erase_my_data()).pseudonym
        assert await market.attention(pb.ATTENTION_KIND_POSTPONED_ERASURE) == []
        await olu.call(payment)  # a repeated call
        assert not any(b"the.shop" in event.SerializeToString() for event in await market.log())

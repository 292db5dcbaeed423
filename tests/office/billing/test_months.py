"""Months hold every posting of the ledger once, and a settled period never changes."""

import asyncio
import csv
import io
from collections import Counter
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import HealthCheck, example, given
from hypothesis import strategies as st

from dispatcher.core.errors import NotYours, WrongState
from dispatcher.core.events import WITH_POSTINGS
from dispatcher.ledger.accounts import COURIER_CASH
from dispatcher.ledger.journal import CLIENT, COURIER, REVIEWER
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.ledger.months import AMOUNTS, get_account_sign
from dispatcher.market import queries
from gig.client import AsyncRiderClient, CallError
from gig.v1 import pb
from office.billing import handlers
from tests.services.worker.money.test_held_money import decide
from tests.sizes import costly
from tests.support.accounts import open_balances, payment_of
from tests.support.coop import MONTHS, OLU, ZONE, Coop
from tests.support.floors import shift_floor_toml
from tests.support.kit import intervention
from tests.support.signing import WALLET

# --- Generated months

PEOPLE = st.sampled_from(["shop", "ann", "bo"])
CASH = st.sampled_from([{}, {"pays_cash": True}, {"collect_minor_units": 4000}])
ENDS = st.sampled_from(["COMPLETED", "COMPLETED", "EXPENSE", "FAILED", "CANCELLED"])
STEPS = st.one_of(
    st.tuples(st.just("job"), st.sampled_from(["shop", "ann"]), ENDS, CASH),
    st.tuples(st.sampled_from(["tip", "refund", "adjust", "release", "erase"])),
    st.tuples(st.just("wait"), st.sampled_from(MONTHS[1:]), st.sampled_from([-401, -400, -1, 0, 1800])),
    st.tuples(st.just("settle"), st.integers(0, 1), st.just("") | PEOPLE, st.sampled_from([0, 0, 1]), st.booleans()),
    st.tuples(st.just("account"), PEOPLE, st.sampled_from([0, 1])),
)


async def take(coop: Coop, step: tuple[Any, ...], number: int) -> None:
    """Take a step. The market refuses some, such as a tip for a cancelled job."""
    job_id, client_id = coop.jobs[-1]

    match step:
        case "job", client_id, end, cash:
            await coop.serve(client_id, end, **cash)
        case ("tip",):
            if job_id in queries.jobs(coop.market.host.runtime.market):
                await coop.tip(job_id, client_id)
        case ("refund",):
            await coop.olu.intervene("INTERVENTION_KIND_REFUND", "cold", job_ids=[job_id], refund_minor_units=150)
        case ("adjust",):
            await coop.do(intervention("adjust_pay", "bo", adjustment={"minor_units": 70}, **OLU))
        case ("release",) if queries.reviews(coop.market.host.runtime.market):
            await decide(coop.market, f"ria-{number}", "OVERTURNED")
        case ("erase",) if not queries.reviews(coop.market.host.runtime.market):
            await coop.pay(client_id)
            target = f"127.0.0.1:{coop.market.port}"
            token = WALLET.token("client", client_id)
            async with AsyncRiderClient(target, client_id, token) as client:
                await client.erase_my_data()
        case "wait", month, seconds:
            await coop.go_to(month, seconds)
        case "settle", back, person_id, part, release:
            month = MONTHS[max(MONTHS.index((await coop.olu.month()).month) - back, 0)]
            await coop.settle(month, person_id, part_minor_units=part or None, release=release)
        case "account", person_id, part:
            await coop.pay(person_id, part)


def earned(amounts: pb.MonthAmounts) -> int:
    """Return the sum of the ledger's legs in some amounts."""
    return amounts.total - amounts.cash_fares - amounts.cash_on_delivery - amounts.paid_at_once


async def check_filters(coop: Coop, whole: pb.GetMonthResponse) -> None:
    """Check that the desk's small pages, of one account and kind of balance, add up to the month and its totals."""
    for total in whole.totals:
        periods = [period for period in whole.periods if period.account == total.account]
        amounts = [period.amounts.open for period in periods if period.amounts.open]
        assert (total.open_periods, total.positive_open_minor_units) == (len(amounts), sum(max(a, 0) for a in amounts))

        for balance, is_open in (pb.BALANCE_FILTER_OPEN, True), (pb.BALANCE_FILTER_ZERO, False):
            request = pb.GetMonthRequest(month=whole.month, account=total.account, balance=balance, page_size=1)
            pages = [await coop.olu.call(request)]
            while pages[-1].next_page_token:
                request.page_token = pages[-1].next_page_token
                pages.append(await coop.olu.call(request))
            expected = [period for period in periods if bool(period.amounts.open) == is_open]
            assert [period for page in pages for period in page.periods] == expected


async def settled_periods(coop: Coop) -> set[tuple[Any, ...]]:
    """Return the settled periods of all months, without the ids that an erasure changes or what awaits a review."""
    names = [name for name in AMOUNTS if name != "held"]
    return {
        (month, one.settle_sequence, one.account, one.jobs, *(getattr(one.amounts, name) for name in names))
        for month in MONTHS
        for one in (await coop.olu.month(month)).periods
        if one.settle_sequence
    }


@costly(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(on_account=st.sampled_from(["true", "true", "false"]), steps=st.lists(STEPS, min_size=8, max_size=16))
@example(
    on_account="true",
    steps=[
        ("wait", "2027-11", -401),
        ("job", "ann", "EXPENSE", {"pays_cash": True}),
        ("settle", 0, "", 0, False),
        ("job", "shop", "FAILED", {}),
        ("settle", 0, "bo", 1, False),
        ("release",),
        ("release",),
        ("adjust",),
        ("job", "ann", "COMPLETED", {"collect_minor_units": 4000}),
        ("settle", 1, "", 0, True),
        ("tip",),
        ("erase",),
        ("refund",),
        ("wait", "2028-04", -400),
        ("job", "shop", "CANCELLED", {}),
        ("account", "bo", 0),
    ],
)
async def test_months_equal_the_ledger_and_settled_periods_never_change(coop, on_account, steps) -> None:
    async with coop(f"payments.on_account = {on_account}", shift_floor_toml(9000)) as here:
        await here.serve()
        settled: set[tuple[Any, ...]] = set()
        for number, step in enumerate(steps):
            with suppress(WrongState, NotYours, CallError):
                await take(here, step, number)
            if step[0] in ("settle", "account", "erase"):
                settled |= await settled_periods(here)
        assert await settled_periods(here) == settled
        log = await here.market.log()
        found = {month: await here.olu.month(month) for month in MONTHS}
        for response in found.values():
            await check_filters(here, response)
        lines = {
            month: (await here.olu.call(pb.ListMonthLinesRequest(month=month, page_size=500))).lines for month in MONTHS
        }

    ledger, violations = check_ledger(log)
    assert violations == []
    legs: Counter[tuple[str, str, int]] = Counter()
    for event in log:
        if (kind := event.WhichOneof("body")) in WITH_POSTINGS:
            for leg in (leg for leg in getattr(event, kind).postings.legs if leg.holder_id):
                legs[f"{event.time.ToDatetime(ZONE):%Y-%m}", leg.holder_id, leg.account] += leg.minor_units
    balances: Counter[tuple[str, int]] = Counter()
    for month, response in found.items():
        for period in response.periods:
            sign = get_account_sign(period.account)
            key = (period.person_id, period.account, period.settle_sequence)
            legs[month, period.person_id, period.account] -= sign * earned(period.amounts)
            balances[period.person_id, period.account] += sign * period.amounts.open
            own = [one.amounts for one in lines[month] if (one.person_id, one.account, one.settle_sequence) == key]
            assert {name: sum(getattr(one, name) for one in own) for name in AMOUNTS} == {
                name: getattr(period.amounts, name) for name in AMOUNTS
            }
    assert not any(legs.values())
    assert balances == Counter(
        {
            (name, account): one.balance.minor_units
            for name, own in ledger.balances.items()
            for account, one in own.items()
        }
    )
    totals = [total for response in found.values() for total in response.totals]
    by_role = [
        sum(earned(one.amounts) for one in totals if one.account == role) for role in (CLIENT, COURIER, REVIEWER)
    ]
    assert by_role == [-ledger.accounts["client"], ledger.accounts["courier"], ledger.accounts["reviewer"]]
    assert sum(one.amounts.tax for one in totals) == ledger.accounts["tax"]
    assert sum(one.amounts.held for one in totals) == ledger.held.total()  # no step denies a hold


# --- Settling


async def test_what_follows_a_settlement_goes_to_the_next_period(coop) -> None:
    async with coop() as here:
        job_id = await here.serve()
        money = (await here.olu.job(job_id)).money
        shown = await here.olu.month()
        assert (shown.month, shown.running) == ("2027-10", True)
        assert await here.open_amounts("2027-10") == [("shop", money.fare_minor_units), ("bo", money.pay_minor_units)]

        await asyncio.gather(*(here.olu.settle_month("2027-10", shown.periods, "paid") for _ in range(2)))
        assert not (await here.olu.call(pb.ListOpenAccountsRequest())).accounts
        await here.tip(job_id)
        await here.olu.settle_month("2027-10", shown.periods, "a page that is out of date")
        assert await here.open_amounts("2027-10") == [("shop", 0), ("shop", 300), ("bo", 0), ("bo", 300)]


async def test_nothing_is_settled_if_an_amount_has_changed_since_it_was_shown(coop) -> None:
    async with coop() as here:
        await here.serve()
        shown = await here.olu.month()
        await here.do(intervention("adjust_pay", "bo", adjustment={"minor_units": 70}, **OLU))
        with pytest.raises(CallError, match="nothing was settled, because the account of 'bo' has changed"):
            await here.olu.settle_month(shown.month, shown.periods, "paid")
        assert await settled_periods(here) == set()


async def test_a_month_is_paid_in_parts_and_in_full_although_later_cash_exceeds_it(coop) -> None:
    async with coop() as here:
        pay = (await here.olu.job(await here.serve())).money.pay_minor_units
        await here.go_to("2027-11")
        await here.serve(collect_minor_units=9000)
        november = await here.olu.month("2027-11")
        await here.settle("2027-10", "bo", part_minor_units=100)
        assert dict(await here.open_amounts("2027-10"))["bo"] == pay - 100
        await here.settle("2027-10", "bo")
        (period,) = (await here.olu.month("2027-10", "bo")).periods
        assert (period.amounts.payments, period.amounts.open, period.HasField("settle_time")) == (-pay, 0, True)
        assert await here.olu.month("2027-11") == november


@pytest.mark.sampled
@pytest.mark.parametrize("is_whole", [False, True])
async def test_payments_without_a_month_settle_the_oldest_amounts_that_they_cover(coop, is_whole) -> None:
    async with coop() as here:
        october = (await here.olu.job(await here.serve())).money.fare_minor_units
        await here.go_to("2027-11")
        november = (await here.olu.job(await here.serve())).money.fare_minor_units
        await here.pay("shop", 100)
        await here.pay("shop", 0 if is_whole else october - 100)
        left = [(await here.olu.month(month, "shop")).totals[0].amounts.open for month in MONTHS[:2]]
        assert left == [0, 0 if is_whole else november]


@pytest.mark.parametrize(
    ("amount", "more", "left"),
    [
        (30, {}, [70, 100, 100]),
        (130, {"release": True}, [0, 70, 100]),
        (230, {"net": True}, [0, 0, 70]),
        (300, {}, [0, 0, 0]),
    ],
)
@pytest.mark.sampled
async def test_no_month_asks_again_for_cash_that_was_handed_in_later(coop, pool, amount, more, left) -> None:
    async def cash_by_month() -> list[int]:
        return [(await here.olu.month(month, "bo")).totals[-1].amounts.open for month in MONTHS[:3]]

    async with coop() as here:
        for month in MONTHS[:3]:
            await here.go_to(month)
            await here.serve(collect_minor_units=100)
        market = here.market.host.market
        market_id = here.market.host.market_id
        await here.olu.call(payment_of(queries.open_accounts(market)["bo"][COURIER_CASH], amount, **more))
        assert await cash_by_month() == left
        entry = (await here.olu.call(pb.ListMonthLinesRequest(month="2027-10", person_id="bo"))).lines[-1]
        await here.olu.call(pb.ReverseEntryRequest(person_id="bo", sequence=entry.entry_sequence, reason="too early"))
        assert (await cash_by_month(), await settled_periods(here)) == ([100] * 3, set())
        await here.olu.call(payment_of(queries.open_accounts(market)["bo"][COURIER_CASH], amount, **more))
        await here.settle("2027-10", "bo")
        assert await cash_by_month() == [0, *left[1:]]
        assert open_balances(market).get(("bo", COURIER_CASH), 0) == -sum(left[1:])
    # The same events, applied to the tables once more, change no amount.
    await pool.execute("UPDATE projection SET sequence = 0 WHERE market_id = $1", market_id)
    async with coop(market_id=market_id) as here:
        assert await cash_by_month() == [0, *left[1:]]


@pytest.mark.parametrize("kind", ["payment", "release", "net", "without a month"])
@pytest.mark.sampled
async def test_an_entry_is_reversed_once_and_its_month_is_open_again(coop, kind) -> None:
    async with coop() as here:
        await here.serve(collect_minor_units=100)
        await here.go_to("2027-11")
        before = await here.open_amounts("2027-10")
        (_, cash) = (await here.olu.month("2027-10", "bo")).periods
        if kind == "without a month":
            await here.olu.call(payment_of(queries.open_accounts(here.market.host.market)["bo"][COURIER_CASH]))
        else:
            await here.olu.settle_month("2027-10", [cash], "paid", release=kind == "release", net=kind == "net")
        pay, cash = (await here.olu.month("2027-10", "bo")).periods
        assert (pay.settle_sequence, pay.amounts.netted, cash.amounts.open) == (0, -100 * (kind == "net"), 0)
        await here.go_to("2027-12")

        async def reverse(sequence: int, person_id: str = "bo", request_id: str = "") -> None:
            await here.olu.call(
                pb.ReverseEntryRequest(
                    request_id=request_id, person_id=person_id, sequence=sequence, reason="a typing error"
                )
            )

        with pytest.raises(CallError, match="for this person"):
            await reverse(cash.settle_sequence, "shop")
        for _ in range(2):
            await reverse(cash.settle_sequence, request_id="repeated")
        for sequence in (1, cash.settle_sequence, here.market.host.market.sequence):
            with pytest.raises(CallError, match="is already reversed, or is not a payment"):
                await reverse(sequence)
        assert (await here.open_amounts("2027-10"), await settled_periods(here)) == (before, set())
        assert {amount for month in MONTHS[1:3] for _, amount in await here.open_amounts(month)} <= {0}
        await here.pay("bo")
        assert all(one.settle_sequence for one in (await here.olu.month("2027-10", "bo")).periods)


async def test_a_database_of_an_earlier_version_gets_its_months_from_the_log(coop, pool) -> None:
    async with coop() as here:
        await here.serve()
        await here.settle("2027-10", "bo")
        before = await here.olu.month("2027-10")
        market_id = here.market.host.market_id
    await pool.execute("DELETE FROM account_entry WHERE market_id = $1", market_id)
    await pool.execute("UPDATE projection SET sequence = 0 WHERE market_id = $1", market_id)
    async with coop(market_id=market_id) as here:
        assert await here.olu.month("2027-10") == before


# --- Reading


async def test_people_read_only_their_own_month(coop) -> None:
    async with coop() as here:
        await here.serve(reference="A-17")
        request = pb.ListMonthLinesRequest(person_id="shop")
        (line,) = (await here.market.pay.ListMonthLines(request, metadata=WALLET.client("shop"))).lines
        assert (line.person_id, line.job_number, line.reference) == ("shop", 1, "A-17")
        for other in ("", "bo"):
            with pytest.raises(Exception, match="PERMISSION_DENIED"):
                await here.market.pay.GetMonth(pb.GetMonthRequest(person_id=other), metadata=WALLET.client("shop"))


@pytest.mark.parametrize(("decimal_comma", "separator", "point"), [(False, ",", "."), (True, ";", ",")])
async def test_a_file_of_several_pages_has_each_job_once_and_no_formula(
    coop, monkeypatch, decimal_comma, separator, point
) -> None:
    monkeypatch.setattr(handlers, "CSV_PAGE_SIZE", 3)
    references = ["=1+1", '\t@SUM(A1);" -2,+3', "Müller-17"]
    async with coop() as here:
        jobs = [await here.olu.job(await here.serve(reference=reference)) for reference in references]
        content = await here.olu.export_month(by_job=True, decimal_comma=decimal_comma)
    assert content.startswith(b"\xef\xbb\xbfmonth")
    rows = list(csv.DictReader(io.StringIO(content.decode("utf-8-sig")), delimiter=separator))
    assert [(row["account"], row["job_id"]) for row in rows] == [
        (role, job.job_id) for role in ("client", "courier") for job in jobs
    ]
    assert [row["reference"] for row in rows[:3]] == ["'=1+1", "'@SUM(A1);\" '-2,'+3", "Müller-17"]
    assert rows[0]["total"] == f"{jobs[0].money.fare_minor_units / 100:.2f}".replace(".", point)
    assert int(rows[0]["distance_metres"]) == jobs[0].trip_distance_metres > 0
    assert [rows[0][name] for name in ("persons", "wheelchairs", "parcels", "weight_grams")] == ["1", "0", "0", "0"]


async def test_an_erasure_between_two_pages_ends_the_list_instead_of_skipping_rows(coop) -> None:
    async with coop() as here:
        for client_id in "ann", "shop":
            await here.serve(client_id)
        await here.pay("ann")
        request = pb.GetMonthRequest(page_size=1)
        request.page_token = (await here.olu.call(request)).next_page_token
        await here.olu.call(request)

        async with AsyncRiderClient(f"127.0.0.1:{here.market.port}", "ann", WALLET.token("client", "ann")) as ann:
            await ann.erase_my_data()
        with pytest.raises(CallError, match="read it again"):
            await here.olu.call(request)

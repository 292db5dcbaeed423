"""In a log that version 0.3.0 converted to accounts, what was settled stays settled."""

from dispatcher.ledger.accounts import CLIENT_CASH, COURIER_CASH
from dispatcher.ledger.journal import CLIENT, COURIER
from dispatcher.log import files
from dispatcher.log.store import LogStore
from gig.v1 import pb
from tests.support.accounts import open_balances, totals
from tests.support.logs import violations
from tests.support.versions import V0_3_0

# Each job has a fare of 800 and a pay of 577. In October, Bo collects 3500 for each
# of six shops, and one fare. In November, Bo collects 2000 for "month" and for "oldest". Then an operator settles:
# all of "whole"; October of "month" (in two parts), of "released" and of Bo; without a month, the amount of October for
# "oldest" and 500 for "part"; and nothing of "open".
LOG = V0_3_0 / "accounts.log.gz"
# The balances before the conversion, and the sequence of Bo's settlement.
TOTALS = {"bo": -2846, "month": 1200, "oldest": 1200, "part": 2200, "open": 2700}
SETTLEMENT = 86


async def test_totals_stay_and_only_unsettled_amounts_are_open(coop, pool) -> None:
    store = LogStore(pool, "accounts")
    await store.acquire()
    await store.append(list(files.read_log(LOG)))

    async with coop(market_id="accounts") as here:
        market = here.market.host.market
        cash = {"month": 2000, "oldest": 2000, "part": 3000, "open": 3500}
        assert totals(market) == TOTALS
        assert open_balances(market) == {
            ("bo", COURIER): 2 * 577,
            ("bo", COURIER_CASH): -4000,
            **{(shop, CLIENT): -800 for shop in cash},
            **{(shop, CLIENT_CASH): amount for shop, amount in cash.items()},
        }
        assert {person for person, amount in await here.open_amounts("2027-10") if amount} == {"part", "open"}

        await here.go_to("2027-12")
        await here.olu.call(pb.ReverseEntryRequest(person_id="bo", sequence=SETTLEMENT, reason="never paid"))
        october = await here.olu.month("2027-10", "bo")
        assert [one.amounts.open for one in october.periods] == [7 * 577, 6 * 3500 + 800]
        assert violations(await here.market.log()) == []

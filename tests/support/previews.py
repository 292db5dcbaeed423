"""Recorded work at flat prices, so that previews can be calculated by hand."""

from itertools import count

import asyncpg

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.log.store import LogStore
from gig.v1 import pb
from tests.support.kit import MarketHarness
from tests.support.times import START

FLAT = """
extends = "plain"
remove = ["surge"]
time_zone = "UTC"
notice_period = "1209600s"
tax_basis_points = 0
fares = [{{ kind = "JOB_KIND_RIDE", base = 1500 }}]
pays = [{{ kind = "JOB_KIND_RIDE", base = {pay} }}]
"""
_markets = count()


def flat_policy(pay: int) -> pb.Policy:
    """Return a policy with 14 days' notice, under which a ride costs $15 and pays ``pay`` cents."""
    return policy.parse(FLAT.format(pay=pay), "flat.toml")


async def store_rides(pool: asyncpg.Pool) -> str:
    """Store a market in which bo drove two half-hour rides and cy one, for $10 each. Return its ID."""
    harness = MarketHarness(flat_policy(1000))
    harness.now = int(START.timestamp() - 7200) * SECOND
    for job_id, courier_id in (("first", "bo"), ("second", "bo"), ("third", "cy")):
        harness.assign(job_id, courier_id)
        harness.progress("PICKED_UP", job_id, courier_id)
        harness.wait(1800)
        harness.progress("COMPLETED", job_id, courier_id)
        harness.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))

    store = LogStore(pool, f"preview-{next(_markets)}")
    await store.acquire()
    await store.append(harness.log)
    return store.market_id

"""Enforce the data retention policy by rounding or deleting old positions in a separate process."""

import asyncio
import logging
from concurrent.futures import BrokenExecutor

from dispatcher.core.errors import MarketUnavailable
from dispatcher.log.privacy.retention import apply_retention
from dispatcher.log.sql import DATABASE_ERRORS
from dispatcher.log.store import open_pool
from dispatcher.market import queries
from gig.v1 import pb
from services.runtime.logs import redact_error
from services.runtime.tasks import PeriodicTask
from services.runtime.warm_process import run_in_child
from services.worker.host.market_runtime import MarketRuntime

log = logging.getLogger(__name__)

# The interval between retention runs over all markets, in wall seconds.
EVERY_S = 3600.0


class Retention(PeriodicTask):
    def __init__(self, runtime: MarketRuntime, dsn: str) -> None:
        self._runtime = runtime
        self._dsn = dsn

    def is_due(self) -> bool:
        return not self._runtime.measures.is_provisional  # positions must not change halfway through a rebuild

    async def work(self) -> None:
        policy = queries.policy(self._runtime.market)
        if self._runtime.accepting and policy.HasField("privacy"):
            await self._retain(policy.privacy, dict(queries.numbers_by_id(self._runtime.market)))

    async def _retain(self, privacy: pb.PrivacyPolicy, numbers: dict[str, int]) -> None:
        market_id = self._runtime.market_id
        now_us = self._runtime.clock.now()

        try:
            await self._runtime.wait_for_projections()  # rows projected later would keep their exact positions
            counts = await run_in_child(
                retain_in_process, self._dsn, market_id, privacy.SerializeToString(), now_us, numbers
            )
            log.info("retention: %s", ", ".join(f"{count} events {stage}" for stage, count in counts.items()))
        except (MarketUnavailable, BrokenExecutor, *DATABASE_ERRORS) as error:
            log.warning("retention was interrupted and will resume on the next run: %s", redact_error(error))


def retain_in_process(dsn: str, market_id: str, privacy: bytes, now_us: int, numbers: dict[str, int]) -> dict[str, int]:
    """Apply the policy, and return the number of changed events by stage. Runs in a separate process."""

    async def run() -> dict[str, int]:
        async with await open_pool(dsn, size=1) as pool:
            return await apply_retention(pool, market_id, pb.PrivacyPolicy.FromString(privacy), now_us, numbers)

    return asyncio.run(run())

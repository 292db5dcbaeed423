"""`gig worker`: run a worker of a cluster."""

from __future__ import annotations

import asyncio

from services.cli.failures import FAILED, USAGE, fail
from services.cli.options import ANNOUNCED, ATTENTION, NATS, STATUS_ADDRESS, with_settings
from services.cluster.worker_process import run_worker
from services.runtime import logs
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.process import rare_collections
from services.worker.host.supervision import MarketLost

TEXTS = {
    **STATUS_ADDRESS,
    "database_url": "URL of the PostgreSQL server that holds the markets' logs. Required.",
    "market": "Id of a market to serve or to stand by for. For several markets, repeat the option, or separate the ids "
    "by commas. Required without --markets.",
}


@with_settings(
    *NATS,
    *ANNOUNCED,
    *("database_url", "http_address", "market", "markets"),
    *("policy", "zones", "clock_speed", "roads", "solver_processes", "snapshot_every", "ready_file"),
    *ATTENTION,
    kind=ClusterSettings,
    texts=TEXTS,
    without_default=("market",),
)
def worker(settings: ClusterSettings) -> None:
    """Run a worker of a cluster, which serves markets or stands by for other workers.

    Give two workers the same markets: one serves each market, and the other takes over when it ends. On SIGTERM or
    Ctrl-C the worker passes its markets on, and no call is refused.
    """
    if not settings.database_url:
        fail("database_url: set --database-url to the PostgreSQL server that holds the markets' logs", USAGE)
    if "market" not in settings.model_fields_set and settings.markets is None:
        fail("market: name the markets of this worker with --market or --markets", USAGE)
    logs.set_up()
    try:
        with rare_collections():
            asyncio.run(run_worker(settings))
    except MarketLost as error:
        fail(str(error), FAILED)

"""`gig worker`: serve markets of a cluster, or stand by for other workers."""

from __future__ import annotations

import logging

from dispatcher.log.store import open_pool
from services.bus.nats.joining import joined
from services.cluster.metrics import ReplicaMetrics
from services.cluster.worker import Worker
from services.runtime.addresses import advertised
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.market_settings import settings_of_markets
from services.runtime.metrics_page import process_registry
from services.runtime.process import stop_event, switch_threads_often, write_ready_file
from services.runtime.status_page import status_page
from services.worker.market_configs import market_configs
from services.worker.markets import Markets

log = logging.getLogger(__name__)

ROLE = "worker"
# Connections to the database: one for the locks, some for the logs and the tables, and one for each call that reads.
CONNECTIONS = 12


async def run_worker(settings: ClusterSettings) -> None:
    """Serve until SIGTERM or SIGINT, then pass all markets on.

    Raises SettingsError, NatsError if no NATS server can be reached, PortTaken, and MarketLost after an unexpected
    error.
    """
    stop = stop_event()
    configs = market_configs(settings_of_markets(settings).values())
    registry, worker_id = process_registry(), settings.process_name
    pool = await open_pool(settings.database_url, CONNECTIONS)
    markets = Markets(settings, (), pool, settings.database_url, registry, may_be_empty=True)
    try:
        async with joined(settings, worker_id, ROLE) as bus:
            registry.register(bus.metrics)
            metrics = ReplicaMetrics(registry, bus.heartbeat.presence, markets.standby_lags)
            worker = Worker(configs, markets, bus, worker_id, metrics)
            async with status_page(settings.http_address, registry, lambda: worker.ready) as port:
                bus.heartbeat.presence.http_address = advertised(settings, port)
                await worker.start()
                switch_threads_often()
                log.info("Ready: worker %s, HTTP on port %d, markets: %d", worker_id, port, len(configs))
                write_ready_file(settings.ready_file, {"http": port})
                for lost in (markets.supervision.lost, bus.lost):
                    lost.add_done_callback(lambda _lost: stop.set())
                await stop.wait()
                log.info("passing the markets on")
                await worker.stop()
            if bus.lost.done():
                await bus.lost
        markets.supervision.raise_failure()
    finally:
        markets.cancel()
        markets.close()
        pool.terminate()
    log.info("stopped")

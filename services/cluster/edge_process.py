"""The `gig edge` process, which accepts API requests and forwards each one to the worker hosting its market."""

import asyncio
import logging
from typing import Final

from services.calls.bus import Bus
from services.cluster.bus.nats_bus import join_cluster
from services.edge.edge import Edge, load_edge_config
from services.office_interface import load_office
from services.runtime.cluster_settings import ClusterSettings, get_advertised_address
from services.runtime.event_loop import LoopMonitor
from services.runtime.metrics import InstallationLabels, make_process_registry
from services.runtime.process import stop_event, write_ready_file
from services.runtime.tasks import wait_for

log = logging.getLogger(__name__)

ROLE: Final = "edge"
# The longest that an edge waits for the directory before accepting requests, in wall-clock seconds.
DIRECTORY_LIMIT_S = 2.0
# How often the installation labels are copied from the workers' heartbeats, in wall-clock seconds.
LABEL_EVERY_S = 0.5


async def run_edge(settings: ClusterSettings) -> None:
    """Serve until SIGTERM or SIGINT, then drain in-flight requests.

    Raises:
        SettingsError: A setting is invalid.
        NatsError: No NATS server can be reached.
        PortTaken: The edge cannot listen on an address.
    """
    stop = stop_event()
    config = load_edge_config(settings, load_office().open_pages)
    registry = make_process_registry()

    async with join_cluster(settings, settings.process_name, ROLE) as bus:
        await wait_for(bus.directory.read, DIRECTORY_LIMIT_S)  # worker heartbeats also list the markets
        registry.register(bus.metrics)
        monitor = LoopMonitor(registry)
        edge = Edge(settings, config, bus, registry, monitor.overload)
        await edge.start()

        lag_task = asyncio.create_task(monitor.run())
        label_task = asyncio.create_task(_follow_installations(bus, registry.installations))
        try:
            ports = edge.ports
            metrics_address = settings.own_metrics_address
            metrics_port = ports.get("metrics", ports["http"])
            bus.heartbeat.presence.http_address = get_advertised_address(settings, metrics_port, metrics_address)
            bus.heartbeat.presence.https = config.certificates is not None and metrics_address is None
            bus.heartbeat.announce()

            name = settings.process_name
            log.info("Ready: edge %s, gRPC on port %d, HTTP on port %d", name, ports["grpc"], ports["http"])
            write_ready_file(settings.ready_file, edge.ports)

            bus.lost.add_done_callback(lambda _lost: stop.set())
            await stop.wait()
            log.info("draining")
            await edge.drain()
        finally:
            lag_task.cancel()
            label_task.cancel()
            await edge.stop()

        if bus.lost.done():
            await bus.lost
    log.info("stopped")


async def _follow_installations(bus: Bus, labels: InstallationLabels) -> None:
    """Give each market the installation label of its latest worker, also after that worker is lost, until cancelled."""
    while True:
        claims = sorted(
            (market.epoch, market.market_id, process.installation)
            for process in bus.processes
            for market in process.markets
            if process.installation
        )
        known = {**labels.by_market, **{market_id: name for _, market_id, name in claims}}
        labels.by_market = {market_id: name for market_id, name in known.items() if market_id in bus.directory.markets}
        await asyncio.sleep(LABEL_EVERY_S)

"""`gig edge`: run an edge of a cluster."""

from __future__ import annotations

import asyncio

from services.cli.options import ANNOUNCED, ATTENTION, NATS, with_settings
from services.cluster.edge_process import run_edge
from services.runtime import logs
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.process import rare_collections
from services.runtime.settings import Settings

# Settings of the server that concern its markets and their log.
OF_WORKERS = (
    *("database_url", "postgres_bin", "market", "markets", "policy", "zones", "clock_speed", "roads"),
    *("solver_processes", "snapshot_every", "take_over"),
    *ATTENTION,
)


@with_settings(
    *NATS,
    *ANNOUNCED,
    *(name for name in Settings.model_fields if name not in OF_WORKERS),
    kind=ClusterSettings,
)
def edge(settings: ClusterSettings) -> None:
    """Run an edge of a cluster: gRPC and web pages for all markets, which workers serve.

    Run as many edges as you need behind a load balancer. On SIGTERM or Ctrl-C the edge finishes the calls in progress,
    and apps connect to another one.
    """
    logs.set_up()
    with rare_collections():
        asyncio.run(run_edge(settings))

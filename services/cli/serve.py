"""`gig serve`: run the server."""

from __future__ import annotations

import asyncio

from services.cli.failures import FAILED, fail
from services.cli.options import with_settings
from services.runtime import logs
from services.runtime.process import rare_collections
from services.runtime.settings import Settings
from services.server import Server
from services.worker.host.supervision import MarketLost


@with_settings(*Settings.model_fields)
def serve(settings: Settings) -> None:
    """Run the server: gRPC, web pages, metrics and health checks.

    The data is in an embedded PostgreSQL, or in the one that --database-url names. On SIGTERM or Ctrl-C the server
    finishes the work in progress and then stops with exit code 0.
    """
    logs.set_up()
    try:
        with rare_collections():
            asyncio.run(Server(settings).run())
    except MarketLost as error:
        fail(str(error), FAILED)

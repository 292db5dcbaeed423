"""`gig serve`: run the server."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack

from dispatcher.garbage_collector import collector_paused
from services.cli.failures import FAILED, fail
from services.cli.options import with_settings
from services.head_start import head_start
from services.runtime import logs
from services.runtime.process import freeze_objects
from services.runtime.settings import Settings


@with_settings(*Settings.model_fields)
def serve(settings: Settings) -> None:
    """Run the server: gRPC, web pages, metrics and health checks.

    The data is in an embedded PostgreSQL, or in the one that --database-url names. On SIGTERM or Ctrl-C the server
    finishes the work in progress and then stops with exit code 0.
    """
    logs.set_up()
    with ExitStack() as stack:
        with collector_paused():  # imports make many objects, and almost no garbage
            begun = stack.enter_context(head_start(settings))
            from services.server import Server
            from services.worker.host.supervision import MarketLost

            freeze_objects()
        try:
            asyncio.run(Server(settings, begun).run())
        except MarketLost as error:
            fail(str(error), FAILED)

"""`gig observe`: run Prometheus for a cluster, or for a server that does not run its own."""

import asyncio
import re
import signal
from dataclasses import replace
from typing import Annotated

import typer

from dispatcher.core.urls import redact_url
from services.cli import options
from services.cli.failures import FAILED, USAGE, exit_on_error, fail
from services.local.installations import InstallationFailed
from services.metrics import prometheus
from services.runtime import logs
from services.runtime.process import stop_event
from services.runtime.settings import Settings, is_local_host
from services.runtime.tasks import run_unless_stopped

Program = Annotated[
    str,
    typer.Option("--prometheus", help="Prometheus executable to run.", show_default="from this machine or Debian"),
]
Edge = Annotated[
    str,
    typer.Option(
        help="Metrics URL of an edge, such as http://127.0.0.1:9465. Prometheus scrapes that edge's whole cluster.",
        show_default="the server at http_address",
    ),
]
Port = Annotated[int, typer.Option(min=1, max=65535, help="Local port for Prometheus.")]
Interval = Annotated[str, typer.Option(help="Scrape interval, such as 5s or 1m.")]
Install = Annotated[bool, typer.Option("--install", help="Install Prometheus if needed, print its path and exit.")]


@options.with_settings(
    "http_address",
    "metrics_address",
    "public_url",
    "data_dir",
    texts={
        "http_address": "Server address (host:port).",
        "metrics_address": "The server's separate metrics address, if it has one.",
    },
)
async def observe(
    settings: Settings,
    program: Program = "",
    port: Port = 9090,
    interval: Interval = "5s",
    edge: Edge = "",
    install: Install = False,
) -> None:
    """Monitor a cluster or a running server with Prometheus, using the bundled rules and alerts.

    Runs until Ctrl-C or SIGTERM. You do not need this for a market created by `gig init`, whose server runs its own
    Prometheus.

    Without a Prometheus on the PATH, this command installs Debian's.

    Prometheus requires the user `gig` and the password in prometheus/password under the data directory, because its
    history can reveal one person's pay. The password stays the same across restarts. Prometheus also sends it to a
    metrics port on this machine, so use the same data directory as the server.
    """
    logs.set_up()
    if install:
        typer.echo(await _find_program())
        return

    if edge and not re.fullmatch(r"https?://[^/?#]+/?", edge):
        fail("--edge must be a URL such as http://host:9464", USAGE)

    target = prometheus.ScrapeTarget(edge.rstrip("/"), settings.public_url) if edge else _find_server(settings)
    folder = settings.data_dir / prometheus.FOLDER
    with exit_on_error(OSError):
        password = prometheus.store_password(folder)

    # Only the automatic metrics port requires the password, and it always listens on loopback.
    if (edge or settings.own_metrics_address) and is_local_host(target.address.rpartition("/")[2]):
        target = replace(target, password_file=folder / prometheus.PASSWORD_FILE)

    url = f"http://127.0.0.1:{port}"
    # Use a placeholder, because the output may end up in a log.
    desk_url = f"http://{prometheus.USER}:PASSWORD@127.0.0.1:{port}"

    async def run() -> None:
        executable = program or await _find_program()
        typer.echo(f"Prometheus: {url}   reads {redact_url(target.address)} every {interval}", err=True)
        typer.echo(
            f"The user is {prometheus.USER}, and the password is in {folder / prometheus.PASSWORD_FILE}", err=True
        )
        typer.echo(f'For dashboards and alerts at the desk, set prometheus_url = "{desk_url}" in gig.toml', err=True)
        typer.echo(f"Data and log are in {folder}. Press Ctrl-C to stop.", err=True)

        cause = await prometheus.run(executable, folder, target, port, interval, password)
        if "address already in use" in cause:
            cause = f"cannot listen on 127.0.0.1:{port} for Prometheus: choose another with --port"
        fail(cause, FAILED)

    stop = stop_event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, stop.set)
    await run_unless_stopped(stop, run())


async def _find_program() -> str:
    with exit_on_error(InstallationFailed):
        return await prometheus.find_or_install()


def _find_server(settings: Settings) -> prometheus.ScrapeTarget:
    """Return the scrape target: the metrics address if set, otherwise the HTTP address. Exit if it cannot be used."""
    if settings.run_prometheus and not settings.prometheus_url:
        fail("run_prometheus: this server runs Prometheus itself. Open the Dashboards tab on its desk", USAGE)

    is_protected = settings.tls_certificate or "metrics" in settings.token_required
    if is_protected and not settings.own_metrics_address:
        fail("metrics_address: set it both here and on the server, as the HTTP port requires TLS or a token", USAGE)

    scheme = "https" if settings.tls_certificate else "http"
    page = settings.public_url or f"{scheme}://{settings.http_address}"
    return prometheus.ScrapeTarget(settings.own_metrics_address or settings.http_address, page)

"""`gig nats`: install or locate the NATS server that connects cluster processes."""

from typing import Annotated

import typer

from services.cli.failures import exit_on_error
from services.local.debian import MIRROR
from services.local.nats_programs import find_nats_server, install_nats

nats_app = typer.Typer(help="Install or locate the NATS server used by clusters.", no_args_is_help=True)

Mirror = Annotated[str, typer.Option(help="URL of the Debian mirror to install from.")]
Update = Annotated[bool, typer.Option("--update", help="Install a newer version if there is one.")]


@nats_app.command()
def install(mirror: Mirror = MIRROR, update: Update = False) -> None:
    """Install nats-server from the official Debian package, on any Linux distribution.

    Root access is not required. The installation is shared by all of your Python environments and is used only if the
    system has no nats-server of its own.
    """
    with exit_on_error():
        typer.echo(install_nats(mirror.rstrip("/"), update))


@nats_app.command()
def find() -> None:
    """Print the path to the nats-server used by local clusters. One on PATH takes precedence over the installed one."""
    with exit_on_error():
        typer.echo(find_nats_server())

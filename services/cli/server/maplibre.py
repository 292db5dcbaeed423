"""`gig maplibre`: install the library that draws the pages' maps."""

from pathlib import Path
from typing import Annotated

import typer

from services.cli.failures import exit_on_error
from services.local.installations import InstallationFailed
from services.local.maplibre import PACKAGE, install_maplibre

maplibre_app = typer.Typer(help="Install the library that draws the pages' maps.", no_args_is_help=True)

File = Annotated[Path | None, typer.Option(help=f"A copy of {PACKAGE}.", show_default="your npm registry")]


@maplibre_app.command()
def install(file: File = None) -> None:
    """Install MapLibre GL JS from its npm package, and print its folder.

    A server does this itself when a page first shows a map. Without internet access, run this as the server's user,
    with --file.
    """
    with exit_on_error(InstallationFailed):
        typer.echo(install_maplibre(file))

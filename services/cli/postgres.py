"""`gig postgres`: install or find the PostgreSQL that the server starts, and let analysts read its database."""

from __future__ import annotations

import asyncio
from typing import Annotated

import typer

from services.cli import options
from services.cli.failures import FAILED, fail, reported
from services.runtime.embedded_postgres import EmbeddedPostgres
from services.runtime.postgres_programs import OLDEST
from services.runtime.settings import Settings

postgres_app = typer.Typer(help="Install, find or query the PostgreSQL that `gig serve` starts.", no_args_is_help=True)

Major = Annotated[int, typer.Argument(min=OLDEST, help="Major version. Only the version that wrote data can read it.")]

DATABASE = "URL of the PostgreSQL server. Without it, the embedded PostgreSQL of the server that uses data_dir."


@postgres_app.command()
def install(major: Major = 18) -> None:
    """Install PostgreSQL from conda-forge, or update it. Requires the extra gig-dispatch[postgres].

    The command needs no root access, and a PostgreSQL of your system stays as it is. All Python environments of a user
    share the installation.
    """
    from services.runtime.postgres_installation import install_postgres

    typer.echo(f"Installing PostgreSQL {major} from conda-forge", err=True)
    with reported():
        typer.echo(install_postgres(major))


@postgres_app.command()
@options.with_settings("data_dir", "postgres_bin")
def find(settings: Settings) -> None:
    """Print the folder with the programs of PostgreSQL that `gig serve` starts."""
    typer.echo(EmbeddedPostgres(settings.data_dir, settings.postgres_bin).programs())


@postgres_app.command()
@options.with_settings("database_url", "data_dir", texts={"database_url": DATABASE})
def dsn(settings: Settings) -> None:
    """Print a URL with which analysts can query the database of a running server: psql "$(gig postgres dsn)".

    The role gig_analyst can only read the views of the schema gig_v1, which show pseudonyms of people. The command
    creates role and views, or updates them after an upgrade.
    """
    typer.echo(asyncio.run(_url_for_analysts(settings)))


async def _url_for_analysts(settings: Settings) -> str:
    from dispatcher.log.store import open_pool
    from dispatcher.tables.database import create_views, url_of_role
    from services.cli.stored_log import running_database

    url = settings.database_url or await running_database(settings.data_dir / "database.url")
    if not url:
        fail(f"no server runs on {settings.data_dir}: start `gig serve`, or set --data-dir or --database-url", FAILED)
    pool = await open_pool(url, 1)
    try:
        async with pool.acquire() as connection:
            await create_views(connection)
    finally:
        await pool.close()
    return url_of_role(url)

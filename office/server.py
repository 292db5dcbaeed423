"""The office's entry point. Each part is imported on first use, so that a process loads only what it serves."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from services.office_interface import Office

if TYPE_CHECKING:
    import asyncpg

    from geo.travel.roads.building import Street
    from services.edge.auth.tokens import Tokens
    from services.edge.http_server import Pages
    from services.runtime.settings import Settings
    from services.worker.office_methods import Handlers


def _open_pages(settings: Settings, tokens: Tokens) -> Pages:
    from office.pages.routes import WebApps

    return WebApps(settings, tokens)


def _open_handlers(pool: asyncpg.Pool, dsn: str) -> Handlers:
    from office.handlers import OfficeHandlers

    return OfficeHandlers(pool, dsn)


def _write_map_files(extract: Path, streets: Sequence[Street], network: Path) -> None:
    from office.addresses.extract import write_addresses
    from office.pages.street_tiles import write_street_tiles
    from services.local.osm_extract import read_landmarks
    from services.local.roads import get_street_tiles_path

    write_street_tiles(streets, list(read_landmarks(extract)), get_street_tiles_path(network))
    write_addresses(extract, network)


OFFICE = Office(open_pages=_open_pages, open_handlers=_open_handlers, write_map_files=_write_map_files)

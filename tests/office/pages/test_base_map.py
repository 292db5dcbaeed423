"""The tiles of the map: the server reads them from a PMTiles file, and refuses files that pages cannot draw."""

import gzip
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import TestClient, TestServer
from pmtiles.tile import Compression

from office.pages.base_map import TileFile, TileFileError, open_base_maps
from services.local.roads import get_street_tiles_path
from services.runtime.settings import Settings, SettingsError
from tests.support.map_tiles import LAST_ZOOM, place_at, tile_of, write_tiles


@pytest.fixture
async def client(tmp_path: Path) -> AsyncIterator[TestClient[web.Request, web.Application]]:
    write_tiles(tmp_path / "city.pmtiles", "openmaptiles")
    maps = open_base_maps(Settings(map_tiles=tmp_path / "city.pmtiles"))
    application = web.Application()
    application.add_routes(
        [
            web.get("/live/map", partial(maps.describe, "main")),
            web.get("/live/tiles/{version}/{zoom}/{x}/{y}", partial(maps.tile, "main")),
        ]
    )
    async with TestClient(TestServer(application)) as client:
        yield client


async def test_browsers_get_each_tile_once(client: TestClient[web.Request, web.Application]) -> None:
    async with client.get("/live/map") as answer:
        described = await answer.json()
    assert (described["schema"], described["zooms"], described["bounds"]) == (
        "openmaptiles",
        [0, LAST_ZOOM],
        [7, 49, 9, 51],
    )
    x, y = place_at(LAST_ZOOM)
    address = described["tiles"].format(z=LAST_ZOOM, x=x, y=y)
    async with client.get(address) as answer:
        assert (answer.status, await answer.read()) == (200, tile_of("openmaptiles"))
        assert answer.headers["Content-Encoding"] == "gzip"
        assert "immutable" in answer.headers["Cache-Control"]
    async with client.get(described["tiles"].format(z=LAST_ZOOM, x=0, y=0)) as answer:
        assert (answer.status, await answer.read()) == (204, b"")
    async with client.get(address.replace("/live/tiles/", "/live/tiles/0")) as answer:
        assert (answer.status, await answer.text()) == (404, "the map has changed: reload the page\n")


async def test_a_client_without_gzip_gets_a_plain_tile(client: TestClient[web.Request, web.Application]) -> None:
    async with client.get("/live/map") as answer:
        described = await answer.json()
    url = client.make_url(described["tiles"].format(z=0, x=0, y=0))
    async with (
        ClientSession(auto_decompress=False) as plain,
        plain.get(url, headers={"Accept-Encoding": "identity"}) as answer,
    ):
        assert "Content-Encoding" not in answer.headers
        assert await answer.read() == tile_of("openmaptiles")


async def test_a_market_with_a_road_network_shows_its_streets(tmp_path: Path) -> None:
    network = tmp_path / "city"
    assert open_base_maps(Settings(roads=network)).get_tiles("main") is None
    write_tiles(get_street_tiles_path(network), "protomaps")
    tiles = open_base_maps(Settings(roads=network)).get_tiles("main")
    assert tiles is not None
    assert gzip.decompress(tiles.read_tile(0, 0, 0) or b"") == tile_of("protomaps")


@pytest.mark.parametrize(
    ("write", "reason"),
    [
        (lambda _path: None, "No such file"),
        (lambda path: path.write_bytes(b""), "not a PMTiles version 3 file"),
        (lambda path: path.write_bytes(b"PK" * 500), "not a PMTiles version 3 file"),
        (lambda path: path.write_bytes(b"PMTiles\x03" + bytes(400)), "not a PMTiles version 3 file"),
        (lambda path: write_tiles(path, "unknown"), "cannot draw these layers: rivers. Use tiles with the schema of"),
        (lambda path: write_tiles(path, "protomaps", Compression.ZSTD), "ZSTD compression cannot be drawn"),
    ],
    ids=["missing", "empty", "another format", "damaged", "unknown layers", "another compression"],
)
def test_a_file_that_pages_cannot_draw_stops_the_start(tmp_path: Path, write, reason: str) -> None:
    path = tmp_path / "city.pmtiles"
    write(path)
    with pytest.raises(TileFileError, match=reason):
        TileFile(path)
    with pytest.raises(SettingsError, match=f"map_tiles: {path}"):
        open_base_maps(Settings(map_tiles=path))

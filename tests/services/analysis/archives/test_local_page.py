"""What the local page accepts and refuses."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
from aiohttp import ClientSession, MultipartWriter

from dispatcher.policy import preset
from services.analysis.archives.pages.local_page import LocalPage
from services.analysis.archives.reading.options import ReadOptions
from services.analysis.archives.report import ReportOptions
from tests.support.generated_archives import generated_archive

ARCHIVE = generated_archive(1, trips=3)


@pytest.fixture
async def client() -> AsyncIterator[ClientSession]:
    async with (
        LocalPage(ReadOptions(), ReportOptions(policies=(preset("prop22"),)), max_upload_mb=1).serving(0) as url,
        ClientSession(url) as session,
    ):
        assert url.startswith("http://127.0.0.1:")
        yield session


def form(**fields: bytes) -> MultipartWriter:
    writer = MultipartWriter("form-data")
    for name, content in fields.items():
        writer.append(content).set_content_disposition("form-data", name=name)
    return writer


@pytest.mark.parametrize("headers", [{"Host": "example.org"}, {"Origin": "http://example.org"}, {"Origin": "null"}])
async def test_other_sites_are_refused(client: ClientSession, headers: dict[str, str]) -> None:
    async with client.post("/", data=form(archive=ARCHIVE), headers=headers) as response:
        assert response.status == 403
        assert response.headers["Content-Security-Policy"].startswith("default-src 'none'")


@pytest.mark.parametrize(
    ("fields", "status", "sentence"),
    [
        ({"archive": b""}, 400, "No file arrived"),
        ({"archive": ARCHIVE[:200]}, 400, "This file is damaged"),
        ({"archive": b"a,<b>\n1,2\n"}, 400, "a, &lt;b&gt;"),
        ({"archive": bytes(1_000_001)}, 413, "larger than 1 MB"),
        ({"archive": ARCHIVE, "cost": b"NaN"}, 400, "The cost of a kilometre must be"),
        ({"archive": ARCHIVE, "rate": b"0"}, 400, "The exchange rate must be"),
    ],
)
async def test_a_wrong_form_gets_a_sentence(
    client: ClientSession, fields: dict[str, bytes], status: int, sentence: str
) -> None:
    async with client.post("/", data=form(**fields)) as response:
        assert response.status == status
        assert sentence in await response.text()


async def test_the_place_of_the_form_selects_the_rule_and_its_rates(client: ClientSession) -> None:
    async with client.get("/") as start:
        assert "<option>Los Angeles</option>" in await start.text()
    archive = b"actual_pickup_time,actual_delivery_time\n2025-03-03 10:00:00,2025-03-03 11:00:00\n"
    async with client.post("/", data=form(archive=archive, place=b"Los Angeles")) as response:
        assert "Los Angeles: minimum wage $17.28" in await response.text()


async def test_a_report_is_gone_when_its_reader_discards_it(client: ClientSession) -> None:
    async with client.post("/", data=form(archive=ARCHIVE, cost=b"0,30")) as response:
        assert "Their cost" in await response.text()
    async with client.post(response.url.path), client.get(response.url.path) as again:
        assert again.status == 404

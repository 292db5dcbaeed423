"""The server that `gig demo` starts for itself, and short links to its pages."""

from __future__ import annotations

import asyncio
import json
import urllib.request
from datetime import datetime
from pathlib import Path

from load_tests.clients.cities.city import City
from load_tests.clients.live.clock import policy_for_speed
from load_tests.clients.server.process import ServerProcess

CALL_LIMIT_S = 10.0
NO_ZONES = '{"type": "FeatureCollection", "features": []}'


class DemoServer:
    """A server with a new market for each demonstration. ``policy``: a preset or a TOML file."""

    def __init__(self, folder: Path, city: City, policy: str, speed: float, http_address: str) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        zones = folder / "zones.geojson"
        zones.write_text(city.zones_geojson or NO_ZONES, "utf-8")
        market = f"demo-{datetime.now().astimezone():%Y%m%d-%H%M%S}"
        self._process = ServerProcess(
            *("--market", market, "--clock-speed", f"{speed:g}"),
            *(
                "--policy",
                policy_for_speed(policy, speed, folder),
                "--zones",
                str(zones),
                "--http-address",
                http_address,
            ),
            data_dir=folder,
            output=folder / "server.log",
        )

    async def start(self) -> ServerProcess:
        """Start the server. Raises ServerFailed."""
        await self._process.start()
        return self._process

    async def links(self) -> dict[str, str]:
        """Return links that sign in once, by the name of the page."""
        page, wallet = f"http://127.0.0.1:{self._process.http_port}", self._process.wallet
        operator = await request_code(page, wallet.token("operator", "operator-1"))
        courier = await request_code(page, wallet.token("courier", "courier-1"))
        return {"Live map": f"{page}/#code={operator}", "A courier's page": f"{page}/me#code={courier}"}


async def request_code(page: str, token: str) -> str:
    """Return a one-time code that signs a browser in with this token. ``page``: the address of the web pages."""
    headers = {"Authorization": f"Bearer {token}"}
    request = urllib.request.Request(f"{page}/session/codes", method="POST", headers=headers)

    def ask() -> str:
        with urllib.request.urlopen(request, timeout=CALL_LIMIT_S) as answer:
            return str(json.load(answer)["code"])

    return await asyncio.to_thread(ask)

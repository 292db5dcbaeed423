"""Add the web apps, their base map and their sign-in flow to the HTTP server, with an access rule for each route."""

import asyncio
from collections.abc import Collection, Mapping
from functools import partial

from aiohttp import web

from dispatcher.core.roles import Role
from office.pages import assets, boards
from office.pages.base_map import open_base_maps
from office.pages.provider_sign_in import CALLBACK, Redirects
from services.calls.access import EVERYBODY, PRIVILEGED
from services.edge.auth.tokens import Tokens
from services.edge.connect.tracking import choose_public_market
from services.edge.http.requests import get_requested_market
from services.edge.markets.router import Router
from services.edge.sessions import sign_in
from services.runtime.metrics import PrometheusStatus
from services.runtime.settings import Settings

# The base map never needs a token: it has no personal data, and people open tracking links without a token.
BASE_MAP = ("live/map", "live/tiles/{version}/{zoom}/{x}/{y}")
ROLES: Mapping[str, Collection[Role]] = {
    "live/catalogue": (*PRIVILEGED, Role.REPRESENTATIVE),
    "live/curves": boards.CURVE_READERS,
    **dict.fromkeys((*BASE_MAP, "session/start", "session/callback", "session/renew"), EVERYBODY),
}


class WebApps:
    """The office's ``services.edge.http_server.Pages``. Raises SettingsError if the map tiles are unusable."""

    roles = ROLES
    without_token: Collection[str] = BASE_MAP
    static_paths: Collection[str] = assets.PATHS

    def __init__(self, settings: Settings, tokens: Tokens) -> None:
        self._is_simulated = settings.clock_file is not None
        self._base_maps = open_base_maps(settings)
        self._redirects = Redirects(settings, tokens, tokens.provider) if tokens.provider else None

    def add_to(
        self, app: web.Application, router: Router, prometheus: PrometheusStatus, draining: asyncio.Event
    ) -> None:
        app.add_routes(
            [
                web.get("/live/catalogue", partial(boards.serve_catalogue, router)),
                web.get("/live/curves", partial(boards.serve_curves, router, prometheus)),
                web.get("/live/map", partial(self._serve_map, router)),
                web.get(
                    r"/live/tiles/{version}/{zoom:\d{1,2}}/{x:\d{1,9}}/{y:\d{1,9}}", partial(self._serve_tile, router)
                ),
                *assets.routes(demo_end=draining if self._is_simulated else None),
            ]
        )
        if self._redirects is not None:
            app[sign_in.REDIRECTS] = self._redirects
            app.router.add_get(sign_in.START, self._redirects.start)
            app.router.add_get(CALLBACK, self._redirects.callback)
            app.router.add_post("/session/renew", sign_in.renew)

    async def _serve_map(self, router: Router, request: web.Request) -> web.Response:
        return await self._base_maps.describe(_choose_map_market(router, request), request)

    async def _serve_tile(self, router: Router, request: web.Request) -> web.Response:
        return await self._base_maps.tile(_choose_map_market(router, request), request)


def _choose_map_market(router: Router, request: web.Request) -> str:
    market_id = get_requested_market(request)
    viewer = sign_in.get_viewer(request)
    if viewer is None:
        return choose_public_market(router, market_id)
    return router.choose_page_market(market_id, viewer)

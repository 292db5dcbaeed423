"""A push service on this machine with one subscribed browser. It verifies and decrypts each message.

The server under test needs ``--allow-private-endpoints``.
"""

import asyncio
import json
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

import http_ece
import jwt
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from jwt.utils import base64url_decode, base64url_encode

from gig.v1 import pb

if TYPE_CHECKING:
    from playwright.async_api import BrowserContext, Page

PAGE_URL = "https://gig.example.com/courier"
# Chromium subscribes only at its maker's service.
_SUBSCRIBE_HERE = """(subscription) => {
  PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
    window.serverKey = [...applicationServerKey];
    return { toJSON: () => subscription };
  };
}"""
_REPORT_SHOWN = """() => {
  const show = ServiceWorkerRegistration.prototype.showNotification.bind(registration);
  self.shown = new Promise((resolve) => {
    registration.showNotification = (title, options) => resolve(show(title, options).then(() => title));
  });
}"""


@dataclass(frozen=True)
class Push:
    content: dict[str, str]
    ttl_s: int


class PushService:
    """``server_key``: the only key whose signatures count. ``statuses``: of the next responses, before 201.

    ``responding``: clear it to make the service hang.
    """

    def __init__(self) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._auth = secrets.token_bytes(16)
        self.received: asyncio.Queue[tuple[web.BaseRequest, bytes]] = asyncio.Queue()
        self.origin = ""
        self.server_key = b""
        self.statuses: list[int] = []
        self.headers: dict[str, str] = {}
        self.responding = asyncio.Event()
        self.responding.set()

    @property
    def subscription(self) -> pb.PushSubscription:
        point = self._key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
        p256dh = base64url_encode(point).decode()
        auth = base64url_encode(self._auth).decode()
        return pb.PushSubscription(endpoint=f"{self.origin}/secret", p256dh=p256dh, auth=auth, page_url=PAGE_URL)

    async def receive(self, request: web.BaseRequest) -> web.Response:
        self.received.put_nowait((request, await request.read()))
        await self.responding.wait()
        return web.Response(status=self.statuses.pop(0) if self.statuses else 201, headers=self.headers)

    async def next(self) -> Push:
        """Wait for the next message."""
        request, body = await self.received.get()
        token, key = request.headers["Authorization"].removeprefix("vapid t=").split(",k=")
        assert base64url_decode(key) == self.server_key
        signer = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), self.server_key)
        jwt.decode(token, jwt.Key.load(signer, "ES256"), options={"require": ["exp", "sub"]}, audience=self.origin)
        coding = request.headers["Content-Encoding"]
        content = http_ece.decrypt(body, private_key=self._key, auth_secret=self._auth, version=coding)
        return Push(json.loads(content), int(request.headers["TTL"]))

    async def turn_on_alerts(self, page: Page) -> None:
        """Tap the button of the courier's page, and let the browser subscribe here."""
        one = self.subscription
        await page.context.grant_permissions(["notifications"])
        await page.evaluate(
            _SUBSCRIBE_HERE, {"endpoint": one.endpoint, "keys": {"p256dh": one.p256dh, "auth": one.auth}}
        )
        await page.get_by_role("button", name="Turn on alerts").click()
        await page.get_by_role("button", name="Test alerts").wait_for()
        self.server_key = bytes(await page.evaluate("serverKey"))


async def show(context: BrowserContext, push: Push) -> str:
    """Give a message to the service worker, and return the title of the notification once the browser has taken it."""
    (worker,) = context.service_workers
    origin = push.content["url"].partition("/courier")[0]
    await worker.evaluate(_REPORT_SHOWN)
    async with await context.new_page() as blank:
        devtools = await context.new_cdp_session(blank)
        found = asyncio.Queue[str]()
        devtools.on(
            "ServiceWorker.workerRegistrationUpdated",
            lambda update: [found.put_nowait(one["registrationId"]) for one in update["registrations"]],
        )
        await devtools.send("ServiceWorker.enable")
        message = {"origin": origin, "registrationId": await found.get(), "data": json.dumps(push.content)}
        await devtools.send("ServiceWorker.deliverPushMessage", message)
        return str(await worker.evaluate("shown"))


@asynccontextmanager
async def push_service() -> AsyncIterator[PushService]:
    service = PushService()
    async with RawTestServer(service.receive) as server:
        service.origin = str(server.make_url("/").origin())
        try:
            yield service
        finally:
            service.responding.set()

"""Encrypt (RFC 8291) and sign (RFC 8292) Web Push messages.

Run ``seal_message`` in a thread, because the first call has to import libraries that are slow to load.
"""

import time
from functools import lru_cache

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from yarl import URL

from gig.v1 import pb

# The purpose label used to derive the VAPID key's seed from the market's secret.
VAPID = "vapid key"
HOUR_S = 3600
SIGNATURE_HOURS = 12


def derive_public_key(seed: bytes) -> bytes:
    """Return the VAPID public key that browsers use to subscribe."""
    return _derive_private_key(seed).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def seal_message(subscription: pb.PushSubscription, content: bytes, seed: bytes) -> tuple[bytes, dict[str, str]]:
    """Return a message's encrypted body and signed headers. Raise ValueError if a key or URL is invalid."""
    from pywebpush import WebPusher

    keys = {"p256dh": subscription.p256dh, "auth": subscription.auth}
    body = WebPusher({"endpoint": subscription.endpoint, "keys": keys}).encode(content)["body"]

    service = str(URL(subscription.endpoint).origin())
    site = f"https://{URL(subscription.page_url).raw_host}"
    signature = _sign(seed, service, site, int(time.time() // HOUR_S))
    return body, {"Authorization": signature, "Content-Encoding": "aes128gcm", "Urgency": "high"}


@lru_cache
def _sign(seed: bytes, service: str, site: str, hour: int) -> str:
    """Return the VAPID authorisation header. It is reused for an hour, so push services can cache its verification."""
    from py_vapid import Vapid

    claims = {"aud": service, "sub": site, "exp": (hour + SIGNATURE_HOURS) * HOUR_S}
    return str(Vapid(_derive_private_key(seed), {"no-strict": True}).sign(claims)["Authorization"])


def _derive_private_key(seed: bytes) -> ec.EllipticCurvePrivateKey:
    return ec.derive_private_key(int.from_bytes(seed) % (ec.SECP256R1.group_order - 1) + 1, ec.SECP256R1())

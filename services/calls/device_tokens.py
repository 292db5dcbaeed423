"""Create and parse invitation codes, device tokens and API keys.

All three have the format ``<prefix><device id>_<secret><check digits>``. The device ID identifies the market, and the
check digits let the edge reject guessed tokens without contacting that market.
"""

import hashlib
import hmac
import re

from dispatcher.core.ids import keyed_hash

CODE = "gigc_"
TOKEN = "gigd_"
PREFIXES = (CODE, TOKEN)

# API keys do not expire and are never renewed.
CLIENT_KEY = "gigk_"
TRACKER_KEY = "gigt_"
KEY_PREFIXES = (CLIENT_KEY, TRACKER_KEY)

# A token's lifetime in wall-clock seconds. An expired token can be used only for renewal.
TOKEN_LIFE_S = 3600
SECRET_BYTES = 16
CHECK_BYTES = 8
# The label from which Market.derive_key derives the key for check digits.
CHECK_KEY = "check digits"
_FORM = re.compile(r"gig[cdkt]_([A-Za-z0-9._-]{1,81})_[0-9a-f]{48}")


def make(prefix: str, device_id: str, secret: bytes, check_key: bytes) -> str:
    """Create a code, token or key. ``secret`` must contain at least SECRET_BYTES unguessable bytes."""
    text = f"{prefix}{device_id}_{secret[:SECRET_BYTES].hex()}"
    return text + _compute_check_digits(text, check_key)


def parse_device_id(token: str) -> str:
    """Extract the device ID from a code or token, or return an empty string if it is malformed."""
    match = _FORM.fullmatch(token)
    return match[1] if match else ""


def is_genuine(token: str, check_key: bytes) -> bool:
    """Return whether the market with this key issued the code or token, even if it has expired or been revoked."""
    text = token[: -2 * CHECK_BYTES]
    digits = token[-2 * CHECK_BYTES :]
    return hmac.compare_digest(digits, _compute_check_digits(text, check_key))


def hash_token(token: str) -> bytes:
    """Return the hash that the market stores instead of the code or token itself."""
    return hashlib.sha256(token.encode()).digest()


def _compute_check_digits(text: str, check_key: bytes) -> str:
    return keyed_hash(check_key, text.encode(), CHECK_BYTES).hex()

"""Encode and decode resume tokens, which contain a session id and a courier id. Apps send them to resume a session."""

from __future__ import annotations

import base64

from dispatcher.ids import pack, unpack


def resume_token(session_id: str, courier_id: str) -> str:
    packed = base64.urlsafe_b64encode(pack((session_id, courier_id)))
    return f"2.{packed.decode().rstrip('=')}"


def session_id_of(token: str, courier_id: str) -> str | None:
    """Return the session id in a resume token, or None for an invalid token or that of another courier."""
    version, _, rest = token.partition(".")
    try:
        session_id, holder = unpack(base64.urlsafe_b64decode(rest + "=" * (-len(rest) % 4)))
    except ValueError:
        return None
    return session_id if version == "2" and holder == courier_id and session_id.isalnum() else None

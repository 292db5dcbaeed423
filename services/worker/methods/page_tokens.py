"""Encode and decode pagination tokens. Each token is a list of values that mark the start of the next page."""

import base64
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from dispatcher.core.errors import InvalidField
from dispatcher.core.ids import pack, unpack
from dispatcher.log.store import FROM_THE_END

# The sort key for a chronological list: a time in microseconds and the item's ID.
TimeKey = tuple[int, str]

# Used when the request does not specify a page size.
DEFAULT_PAGE_SIZE = 50
# Numbers in a token must fit in PostgreSQL's and NumPy's 64-bit integers.
MAX_INT64 = 2**63 - 1


def encode_token(*parts: int | str) -> str:
    """Encode values as a page token."""
    return _to_base64(pack(map(str, parts)))


def decode_token(token: str, *types: type[int | str]) -> list[Any]:
    """Decode a page token into its values.

    Args:
        token: The next_page_token from an earlier response.
        types: The expected type of each value.

    Raises:
        InvalidField: The token is malformed, does not match ``types``, or contains a negative or oversized number.
    """
    try:
        texts = unpack(_from_base64(token))
        parts = [part_type(text) for part_type, text in zip(types, texts, strict=True)]
    except ValueError as error:
        raise invalid_token_error() from error

    if any(isinstance(part, int) and not 0 <= part <= MAX_INT64 for part in parts):
        raise invalid_token_error()
    return parts


def decode_number(token: str, default: int) -> int:
    """Decode a page token that contains one number, or return ``default`` if it is empty. Raises InvalidField."""
    return decode_token(token, int)[0] if token else default


def decode_cursor(token: str, key_lengths: Mapping[str, int]) -> tuple[str, tuple[int, ...]]:
    """Decode the page token of a multi-section list into a section and a sort key.

    Args:
        token: The next_page_token from an earlier response. If empty, the first section and an empty key are returned.
        key_lengths: The sort key length for each section. Keys may contain negative numbers.

    Raises:
        InvalidField: The token is malformed or refers to an unknown section.
    """
    if not token:
        return next(iter(key_lengths)), ()

    try:
        section, *texts = unpack(_from_base64(token))
        key = tuple(map(int, texts))
    except ValueError as error:
        raise invalid_token_error() from error

    if len(key) != key_lengths.get(section) or any(abs(number) > MAX_INT64 for number in key):
        raise invalid_token_error()
    return section, key


def page_by_time[Item](
    items: Iterable[Item], sort_key: Callable[[Item], TimeKey], page_size: int, token: str
) -> tuple[list[Item], str]:
    """Return one page of items in chronological order, and the next page token. Raises InvalidField.

    This is keyset pagination: the token contains the sort key of the last item on the page, so nothing is skipped if
    earlier items are removed between requests.
    """
    size = page_size or DEFAULT_PAGE_SIZE
    last_key = tuple(decode_token(token, int, str)) if token else (-1, "")
    remaining = sorted((item for item in items if sort_key(item) > last_key), key=sort_key)

    page = remaining[:size]
    next_token = encode_token(*sort_key(page[-1])) if len(remaining) > size else ""
    return page, next_token


async def page_by_sequence[Item](
    read_rows: Callable[[int, int], Awaitable[Sequence[tuple[int, Item]]]], page_size: int, token: str
) -> tuple[list[Item], str]:
    """Return one page of a table, newest first, and the next page token. Raises InvalidField.

    ``read_rows(before, limit)`` must return (sequence number, item) pairs for the rows preceding ``before``.
    """
    size = page_size or DEFAULT_PAGE_SIZE
    before = decode_number(token, default=FROM_THE_END)
    rows = await read_rows(before, size + 1)

    page = [item for _, item in rows[:size]]
    next_token = encode_token(rows[size - 1][0]) if len(rows) > size else ""
    return page, next_token


def encrypt_token(token: str, key: bytes) -> str:
    """Encrypt a page token with AES-SIV (RFC 5297) so that it cannot be read or forged. An empty token stays empty."""
    if not token:
        return ""
    return _to_base64(AESSIV(key).encrypt(_from_base64(token), None))


def decrypt_token(token: str, key: bytes) -> str:
    """Decrypt a token produced by ``encrypt_token``. Raises InvalidField."""
    if not token:
        return ""

    try:
        return _to_base64(AESSIV(key).decrypt(_from_base64(token), None))
    except (ValueError, InvalidTag) as error:
        raise invalid_token_error() from error


def invalid_token_error() -> InvalidField:
    return InvalidField("page_token", "is not a token from an earlier page")


def _to_base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _from_base64(token: str) -> bytes:
    return base64.urlsafe_b64decode(token + "=" * (-len(token) % 4))

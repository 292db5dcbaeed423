"""Decode the TOML files that users write."""

from __future__ import annotations


def decode_toml(content: bytes) -> str:
    """Return the text of a TOML file, which the format requires to be UTF-8. Raise ValueError for other encodings."""
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8 text: save the file with the encoding UTF-8") from None

"""Read the TOML that users write, within limits."""

import re
import tomllib
from pathlib import Path
from typing import Any

MAX_FILE_BYTES = 4 << 20
# The parser's memory grows with the square of the number of parts in a dotted key.
MAX_KEY_PARTS = 32
_KEY_PART = r"""[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+'"""
_LONG_KEY = re.compile(rf"(?:\.[ \t]*+(?:{_KEY_PART})[ \t]*+){{{MAX_KEY_PARTS}}}")


def read_toml_text(path: Path) -> str:
    """Return the text of a TOML file. Raise OSError, or ValueError if it is too large or not UTF-8."""
    with path.open("rb") as file:
        content = file.read(MAX_FILE_BYTES + 1)
    if len(content) > MAX_FILE_BYTES:
        raise ValueError(f"the file is larger than {MAX_FILE_BYTES >> 20} MiB")

    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8 text: save the file with the encoding UTF-8") from None


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML source. Raise ValueError if it is invalid or nested too deeply."""
    if match := _LONG_KEY.search(text):
        line = text.count("\n", 0, match.start()) + 1
        raise ValueError(f"the key in line {line} has more than {MAX_KEY_PARTS} parts")

    try:
        return tomllib.loads(text)
    except RecursionError:
        raise ValueError("lists or tables are nested too deeply") from None

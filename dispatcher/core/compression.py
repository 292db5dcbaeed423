"""The limit on how far a compressed file may expand."""

import gzip
from pathlib import Path

# Real tables and logs expand by a factor of at most 20. Every file is allowed FREE_BYTES on top of this ratio.
MAX_COMPRESSION_RATIO = 100
FREE_BYTES = 32 << 20
EXPANDS_TOO_MUCH = f"expands more than {MAX_COMPRESSION_RATIO} times: unpack it if you trust it"


def is_gzip(path: Path) -> bool:
    """Return whether the file's name ends in .gz, in any case."""
    return path.suffix.lower() == ".gz"


def compute_max_unpacked_bytes(path: Path) -> int:
    """Return the size to which a compressed file may expand."""
    return FREE_BYTES + MAX_COMPRESSION_RATIO * path.stat().st_size


def expands_too_much(path: Path) -> bool:
    """Return whether a gzip file expands beyond its limit. If it does not, its checksum has been verified too.

    Raises:
        OSError, EOFError, zlib.error: The file is damaged.
    """
    max_bytes = compute_max_unpacked_bytes(path)
    with gzip.open(path) as file:
        return file.seek(max_bytes + 1) > max_bytes

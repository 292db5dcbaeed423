"""The limit on how far a compressed file may expand."""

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

"""Run `gig serve` on a market clock that its parent can set forward, so that days pass without a wait.

The clock runs at the speed of the wall clock between two skips. A fast clock would make people miss their deadlines on
a slow machine. The two processes share the skipped time in a file that both map into memory.
"""

from __future__ import annotations

import mmap
import sys
import time
from ctypes import c_int64
from pathlib import Path
from unittest.mock import patch

from dispatcher.core.times import SECOND
from load_tests.load.processes.server import ServerProcess
from services.__main__ import main
from services.runtime.clock import MarketClock


class SkippingServer(ServerProcess):
    """A server whose market can skip time. ``flags``: the options of `gig serve`."""

    module = "load_tests.load.processes.skipping"

    def __init__(self, *flags: str, data_dir: Path) -> None:
        super().__init__(*flags, data_dir=data_dir, output=data_dir / "server.log")
        self._skipped_us = _skipped_us(data_dir)

    def skip(self, seconds: float) -> None:
        """Set the market's clock forward. The server does the work that is due at its next call or tick."""
        self._skipped_us.value += round(seconds * SECOND)

    def unix_s(self) -> float:
        """Return the market time in Unix seconds, as the clock of a device shows it."""
        return time.time() + self._skipped_us.value / SECOND


def _skipped_us(data_dir: Path) -> c_int64:
    """Return the microseconds that the server of a data directory has skipped. All processes share the value."""
    with (data_dir / "skipped").open("a+b") as file:
        file.truncate(8)
        return c_int64.from_buffer(mmap.mmap(file.fileno(), 0))


def serve() -> None:
    """Run the command line with a market clock that adds the skipped time."""
    skipped_us, now = _skipped_us(Path(sys.argv[sys.argv.index("--data-dir") + 1])), MarketClock.now
    with patch.object(MarketClock, "now", lambda clock: now(clock) + skipped_us.value):
        main()


if __name__ == "__main__":
    serve()

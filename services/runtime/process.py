"""What long-running processes have in common: their signals, short pauses, and the file that says they are ready."""

from __future__ import annotations

import asyncio
import gc
import json
import signal
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

# Seconds that a thread may run while others wait. Python's default is 5 ms.
SWITCH_INTERVAL_S = 0.0005


def stop_event() -> asyncio.Event:
    """Return an event that is set when the process gets SIGTERM or SIGINT. Call it in a running event loop."""
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    return stop


def switch_threads_often() -> None:
    """Keep a thread that decodes a large result from delaying the event loop."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)


@contextmanager
def rare_collections() -> Iterator[None]:
    """Keep the pauses of the garbage collector short during a block that holds many records, such as a market's.

    The collector scans young objects in small portions, and almost never the old ones, which form no cycles.
    """
    before = gc.get_threshold()
    gc.set_threshold(10_000, 2, 100_000)
    try:
        yield
    finally:
        gc.set_threshold(*before)


def write_ready_file(file: Path | None, ports: Mapping[str, int]) -> None:
    """Write the ports to the file as JSON. It appears only when it is complete."""
    if file is not None:
        unfinished = file.with_suffix(".new")
        unfinished.write_text(json.dumps(ports), encoding="utf-8")
        unfinished.rename(file)

"""What long-running processes have in common: their signals, short pauses, and the file that says they are ready."""

from __future__ import annotations

import asyncio
import gc
import json
import signal
import sys
from collections.abc import Mapping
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


def tune_interpreter() -> None:
    """Keep pauses of the event loop short in a process that serves markets.

    Threads switch more often, so that one that decodes a large answer does not delay the event loop.
    """
    tune_garbage_collector()
    sys.setswitchinterval(SWITCH_INTERVAL_S)


def tune_garbage_collector() -> None:
    """Keep pauses of the garbage collector short.

    It ignores all objects that exist now, rarely scans all records of a market, and scans young objects in small
    portions, because a pause grows with the portion.
    """
    gc.collect()
    freeze_objects()


def freeze_objects() -> None:
    """Tune the collector as ``tune_garbage_collector`` does, but without a collection first.

    Call it after the imports, so that long collections do not interrupt the loading of a market.
    """
    gc.freeze()
    gc.set_threshold(10_000, 2, 100_000)


def write_ready_file(file: Path | None, ports: Mapping[str, int]) -> None:
    """Write the ports to the file as JSON. It appears only when it is complete."""
    if file is not None:
        unfinished = file.with_suffix(".new")
        unfinished.write_text(json.dumps(ports), encoding="utf-8")
        unfinished.rename(file)

"""Find the child processes of a server."""

from __future__ import annotations

import psutil

from load_tests.load.processes.server import descendants


def spawned_by(pid: int) -> set[int]:
    """Return the descendants that Python's multiprocessing started: solvers and background work."""
    return {child for child in descendants(pid) if "spawn_main" in _command_line(child)}


def _command_line(pid: int) -> str:
    """Return the command line of a process; empty if it has ended."""
    try:
        return " ".join(psutil.Process(pid).cmdline())
    except psutil.NoSuchProcess:
        return ""

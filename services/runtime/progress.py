"""Report the progress of long-running operations, as a progress bar or as log messages."""

import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic
from typing import Protocol

from rich.console import Console
from rich.progress import BarColumn, Progress, TaskProgressColumn, TextColumn, TimeElapsedColumn

# The interval between progress messages in a server's log, in wall-clock seconds.
LOG_EVERY_S = 10.0


class ProgressCallback(Protocol):
    """A callback that a long-running operation calls repeatedly to report its progress."""

    def __call__(self, share: float | None, text: str = "") -> None:
        """Report progress.

        Args:
            share: The fraction completed, from 0 to 1, or None while the total is unknown.
            text: A new description for the bar, or an empty string to keep the current one.
        """
        ...


def ignore_progress(share: float | None, text: str = "") -> None:
    """Discard a progress report."""


def log_progress(logger: logging.Logger, description: str) -> ProgressCallback:
    """Return a callback that logs progress every LOG_EVERY_S seconds. Shorter operations log nothing."""
    due_s = monotonic() + LOG_EVERY_S

    def report(share: float | None, text: str = "") -> None:
        nonlocal due_s
        if monotonic() >= due_s:
            due_s = monotonic() + LOG_EVERY_S
            logger.info("%s: %.0f %%", text or description, 100 * (share or 0))

    return report


@contextmanager
def progress_bar(text: str) -> Iterator[ProgressCallback]:
    """Show a progress bar on standard error until the block ends."""
    columns = (TextColumn("{task.description}"), BarColumn(), TaskProgressColumn(), TimeElapsedColumn())
    console = Console(stderr=True)
    if console.is_jupyter:
        yield from _progress_line(text)
        return

    # Without a terminal, the bar would never be visible but would still leave a blank line.
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task(text, total=None)

        def report(share: float | None, text: str = "") -> None:
            bar.update(task, total=None if share is None else 1.0, completed=share, description=text or None)

        yield report


def _progress_line(description: str) -> Iterator[ProgressCallback]:
    """Show progress as a line that overwrites itself, for notebooks, where a bar would require widgets."""
    last_line = ""

    def show(line: str) -> None:
        nonlocal last_line
        if line != last_line:
            print(line.ljust(len(last_line)), end="\r", file=sys.stderr, flush=True)
            last_line = line

    def report(share: float | None, text: str = "") -> None:
        nonlocal description
        description = text or description
        show(f"{description}: {share or 0:.0%}")

    try:
        yield report
    finally:
        show("")

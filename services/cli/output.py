"""Output of commands: tables for terminals and pipes, and a progress bar."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.progress import Progress
from rich.table import Table


def print_table(table: Table) -> None:
    """Print a table and wrap long values. Rich's default cuts them off at the width of the terminal.

    Text is printed as it is, without Rich's markup: it can come from clients and couriers.
    """
    for column in table.columns:
        column.overflow = "fold"
    Console(markup=False, emoji=False).print(table)


# Events between two updates of the bar.
UPDATE_EVERY = 1_000


@contextmanager
def progress(text: str, total: int | None = None) -> Iterator[Callable[[int], None]]:
    """Show a bar until the block ends. Yield a function that takes the number of events done so far."""
    with Progress(console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task(text, total=total)

        def update(done: int) -> None:
            if done % UPDATE_EVERY == 0 or done == total:
                bar.update(task, completed=done)

        yield update

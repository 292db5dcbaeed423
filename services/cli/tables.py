"""Tables for terminals and pipes."""

from __future__ import annotations

from rich.console import Console
from rich.table import Table


def print_table(table: Table) -> None:
    """Print a table and wrap long values. Rich's default cuts them off at the width of the terminal.

    Text is printed as it is, without Rich's markup: it can come from clients and couriers.
    """
    for column in table.columns:
        column.overflow = "fold"
    Console(markup=False, emoji=False).print(table)

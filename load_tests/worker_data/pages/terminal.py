"""Print a document in the terminal, without its charts and details."""

from __future__ import annotations

from rich import box
from rich.console import Console, RenderableType
from rich.panel import Panel
from rich.table import Column
from rich.table import Table as Grid

from load_tests.worker_data.pages.document import Alert, Block, Document, Table, Text, Tiles

WIDTH = 80


def print_document(document: Document) -> None:
    """Print a document. No text counts as markup."""
    console = _console()
    console.print(document.title, style="bold")
    console.print(document.subtitle)
    for section in document.sections:
        if not section.detail:
            console.print(f"\n{section.title}\n{'=' * len(section.title)}", style="bold")
            for shown in filter(None, map(_shown, section.blocks)):
                console.print(shown)
    console.print()


def print_text(text: str) -> None:
    """Print a paragraph."""
    _console().print(text)


def _console() -> Console:
    console = Console(markup=False, emoji=False, highlight=False)
    console.width = min(console.width, WIDTH)
    return console


def _shown(block: Block) -> RenderableType | None:
    match block:
        case Text():
            return block.text
        case Alert():
            return Panel(block.text, box.HEAVY, style="bold", border_style="yellow")
        case Tiles():
            grid = Grid.grid(Column(), Column(justify="right", style="bold"), padding=(0, 3))
            for figure in block.figures:
                grid.add_row(*figure)
            return grid
        case Table():
            columns = (
                Column(name, justify="left" if place in block.words else "right", overflow="fold")
                for place, name in enumerate(block.head)
            )
            grid = Grid(*columns, box=box.SIMPLE_HEAD, pad_edge=False, padding=(0, 1, 0, 0))
            for row in block.rows:
                grid.add_row(*row)
            return grid
    return None

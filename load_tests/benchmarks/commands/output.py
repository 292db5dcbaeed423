"""Show the progress and the result of a benchmark, as text or JSON."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any

from rich.console import Console
from rich.markup import escape
from rich.pretty import pprint
from rich.table import Table

from load_tests.benchmarks.machine import machine
from load_tests.clients.server.process import ServerFailed
from services.cli.failures import FAILED, fail, reported
from services.cli.tables import print_table


def measure_and_show(
    work: Callable[[Callable[[str], None]], dict[str, Any]],
    as_json: bool,
    table: Callable[[dict[str, Any]], Table] | None = None,
) -> dict[str, Any]:
    """Run a benchmark with its progress, then print and return its result."""
    with progress_shown() as progress:
        result = work(progress)
    return show(result, as_json, table)


def run_and_show(
    work: Callable[[Callable[[str], None]], Awaitable[dict[str, Any]]],
    as_json: bool,
    table: Callable[[dict[str, Any]], Table] | None = None,
) -> dict[str, Any]:
    """Do the same for a coroutine. End the command with a message if a server fails."""
    with progress_shown() as progress, reported():
        try:
            result = asyncio.run(_awaited(work(progress)))
        except (ServerFailed, RuntimeError) as error:
            fail(str(error), FAILED)
    return show(result, as_json, table)


@contextmanager
def progress_shown() -> Iterator[Callable[[str], None]]:
    """Yield a function that shows the present step on stderr, or adds a line if that is not a terminal."""
    console = Console(stderr=True)
    if console.is_terminal:
        with console.status("Starting") as status:
            yield lambda text: status.update(escape(text))
    else:
        yield lambda text: console.print(escape(text))


def show(
    result: dict[str, Any], as_json: bool, table: Callable[[dict[str, Any]], Table] | None = None
) -> dict[str, Any]:
    """Add the machine to a result, then print and return it."""
    result["machine"] = machine()
    if as_json:
        print(json.dumps(result))
    elif table is not None:
        print_table(table(result))
    else:
        pprint(result, expand_all=True)
    return result


async def _awaited(work: Awaitable[dict[str, Any]]) -> dict[str, Any]:
    return await work

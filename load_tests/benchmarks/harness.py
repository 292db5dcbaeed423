"""Shared benchmark harness: definitions, progress reporting, output and exit codes."""

import asyncio
import inspect
import json
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import typer
from rich import box
from rich.table import Table

from load_tests.experiments.provenance import describe_machine
from load_tests.traces.errors import exit_on_trace_error
from services.cli import options
from services.cli.failures import FAILED, fail
from services.cli.output import print_table
from services.local.nats_programs import find_nats_server
from services.local.postgres import SystemUser
from services.local.postgres_programs import ProgramsMissing, find_programs
from services.runtime.nats import NatsError

# The output of --json.
Result = dict[str, Any]
# A table of strings. The first row is the header.
Cells = list[list[str]]


class Peer(NamedTuple):
    """A metric measured for both gig-dispatch and another tool in the same run."""

    peer: str
    figure: str
    ours: float
    theirs: float


def build_plain_tables(result: Result) -> list[Cells]:
    """Build a table of a result's scalar values, labelled by JSON key, plus one table per list of records."""
    figures = [["figure", "value"]]
    record_tables = []
    for key, value in _flatten(result):
        if isinstance(value, list) and value and isinstance(value[0], dict):
            header = [name.replace("_", " ") for name in value[0]]
            rows = [[str(cell) for cell in record.values()] for record in value]
            record_tables.append([header, *rows])
        else:
            figures.append([key, str(value)])

    return [figures, *record_tables]


def _flatten(values: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in values.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value


@dataclass(frozen=True, slots=True, kw_only=True)
class Benchmark:
    """The definition of a `gig bench` subcommand.

    Attributes:
        run: Runs the benchmark. Its parameters become the command's options, and its docstring becomes the help text.
            It raises RuntimeError if the measurement fails.
        short: The arguments that `gig bench all` passes. DIR is a placeholder for the ``--instances`` directory.
        tables: Formats a result as human-readable tables.
        problems: Lists the problems in a result, such as lost jobs. If there are any, the command exits with code 1.
        peers: Extracts the comparisons with other tools from a result.
        missing: Describes a missing prerequisite, or returns None if this machine can run the benchmark.
    """

    run: Callable[..., Result | Coroutine[Any, Any, Result]]
    short: str
    tables: Callable[[Result], list[Cells]] = build_plain_tables
    problems: Callable[[Result], list[str]] = lambda _result: []
    peers: Callable[[Result], list[Peer]] = lambda _result: []
    missing: Callable[[], str | None] = lambda: None


def build_command(benchmark: Benchmark) -> Callable[..., None]:
    """Build a Typer command that runs the benchmark, prints its result and sets the exit code."""

    def command(as_json: bool, **arguments: Any) -> None:
        result = _measure(benchmark, arguments) | {"machine": describe_machine()}
        if as_json:
            print(json.dumps(result))
        else:
            print_tables(benchmark.tables(result))

        if problems := benchmark.problems(result):
            fail("; ".join(problems), FAILED)

    # Typer derives the options from the signature, so expose the parameters of ``run`` plus --json.
    parameters = [
        *inspect.signature(benchmark.run).parameters.values(),
        inspect.Parameter("as_json", inspect.Parameter.KEYWORD_ONLY, default=False, annotation=options.Json),
    ]
    command.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    command.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    command.__doc__ = benchmark.run.__doc__
    return command


def _measure(benchmark: Benchmark, arguments: dict[str, Any]) -> Result:
    try:
        with exit_on_trace_error():
            result = benchmark.run(**arguments)
            return result if isinstance(result, dict) else asyncio.run(result)
    except typer.Exit:  # a subclass of RuntimeError
        raise
    except RuntimeError as error:
        fail(str(error), FAILED)


def print_progress(text: str) -> None:
    """Print a progress message to standard error."""
    typer.secho(text, err=True, dim=True)


def print_tables(tables: list[Cells]) -> None:
    """Print the tables, skipping any that are empty."""
    for header, *rows in tables:
        table = Table(*header, box=box.SIMPLE_HEAD, padding=(0, 1, 0, 0))
        for row in rows:
            table.add_row(*row)
        if rows:
            print_table(table)


def describe_losses(result: Result) -> list[str]:
    """Describe any lost jobs, duplicates and event log violations in a result."""
    texts = {
        "lost": "{lost} acknowledged jobs were lost",
        "doubled": "{doubled} jobs or offers were duplicated",
        "violations": "an event log invariant was violated: {violations[0]}",
    }
    return [text.format_map(result) for key, text in texts.items() if result[key]]


def missing_for_server() -> str | None:
    """Return installation advice if PostgreSQL is missing, otherwise None."""
    try:
        find_programs(None, None, SystemUser.choose().popen_kwargs)
    except ProgramsMissing as error:
        return str(error)
    return None


def missing_for_cluster() -> str | None:
    """Return installation advice if NATS or PostgreSQL is missing, otherwise None."""
    try:
        find_nats_server()
    except NatsError as error:
        return str(error)
    return missing_for_server()

"""Write tables, and read their rows from files and from a database."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import asyncpg
import pyarrow.parquet as pq
from typer.testing import CliRunner

from services.cli.main import app

Row = dict[str, Any]


def written(out: Path, *arguments: str) -> Path:
    done = CliRunner().invoke(app(), ["tables", str(out), *arguments])
    assert done.exit_code == 0, done.output
    return out


def rows_of(folder: Path, name: str) -> list[Row]:
    rows: list[Row] = pq.read_table(folder / f"{name}.parquet").to_pylist()
    return rows


def in_order(rows: Iterable[Row]) -> list[Row]:
    return sorted(rows, key=lambda row: [str(value) for value in row.values()])


async def fetched(url: str, statement: str) -> list[dict[str, Any]]:
    """Return the rows of a query."""
    connection = await asyncpg.connect(url)
    try:
        return [dict(row) for row in await connection.fetch(statement)]
    finally:
        await connection.close()


async def execute(url: str, statement: str) -> None:
    """Execute one or several statements."""
    connection = await asyncpg.connect(url)
    try:
        await connection.execute(statement)
    finally:
        await connection.close()

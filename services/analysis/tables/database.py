"""Load the analytics tables into a PostgreSQL schema."""

import os
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from io import BytesIO
from pathlib import Path

import asyncpg
import pyarrow.csv as pa_csv
import pyarrow.parquet as pq

from dispatcher.core.errors import DispatchError
from dispatcher.log.connecting import Connector
from dispatcher.log.sql import DATABASE_ERRORS
from services.analysis.tables.catalogue import CATALOGUE
from services.analysis.tables.columns import Table
from services.analysis.tables.files import BATCH_SIZE

DEFAULT_SCHEMA = "gig_tables"
# The suffix of each loaded table's comment. Tables without it belong to someone else and are never modified.
MARK = "Loaded by gig tables."
# The lock timeout in seconds, when waiting for another load or for a query that is reading a table.
LOCK_LIMIT_S = 60
# The advisory lock key that serialises loads. The value is arbitrary, but all processes must use the same one.
LOCK_KEY = 7_164_190_002
# A schema named after the market's database user comes first in the search path, and would shadow the market's tables.
_BELONGS_TO_MARKET = """
SELECT FROM pg_tables AS log JOIN pg_tables AS migrations USING (schemaname)
WHERE log.tablename = 'event' AND migrations.tablename = 'migration' AND $1 IN (schemaname, log.tableowner)
"""
_RELATIONS = """
SELECT relname, obj_description(pg_class.oid, 'pg_class') AS comment,
    ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = pg_class.oid) AS columns
FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE nspname = $1
"""


def _load_error(text: str) -> DispatchError:
    """Build the error for a failed load. ``text`` must not quote the URL, which may contain a password."""
    return DispatchError("TABLES_NOT_LOADED", text)


@dataclass(frozen=True, slots=True)
class Target:
    """The destination database and schema."""

    url: str = field(repr=False)
    schema: str = DEFAULT_SCHEMA

    async def check(self) -> None:
        """Raise DispatchError if the tables cannot be created in the schema, without changing anything."""
        async with self._transaction() as connection:
            await self._create_tables(connection)

    async def load(self, folder: Path, report: Callable[[int], None]) -> None:
        """Replace the contents of all tables.

        Tables are truncated rather than dropped, which preserves any privileges, indexes and views added by analysts.

        Args:
            folder: A folder with one Parquet file per table.
            report: A callback that receives the number of rows loaded so far.

        Raises:
            DispatchError: The tables cannot be loaded.
        """
        async with self._transaction() as connection:
            await self._create_tables(connection)
            await connection.execute(f"TRUNCATE {', '.join(map(self._qualify, CATALOGUE))}")

            loaded = 0
            for table in CATALOGUE:
                with pq.ParquetFile(folder / f"{table.name}.parquet") as file:
                    for batch in file.iter_batches(BATCH_SIZE):
                        text = BytesIO()
                        pa_csv.write_csv(batch, text, pa_csv.WriteOptions(include_header=False))
                        text.seek(0)
                        await connection.copy_to_table(
                            table.name, schema_name=self.schema, columns=batch.schema.names, source=text, format="csv"
                        )
                        loaded += len(batch)
                        report(loaded)

            await connection.execute("COMMIT")

    @asynccontextmanager
    async def _transaction(self) -> AsyncIterator[asyncpg.Connection]:
        """Yield a connection in a transaction, which is rolled back unless the block commits it."""
        connection = await _connect(self.url)
        try:
            await connection.execute(f"BEGIN; SET LOCAL lock_timeout = '{LOCK_LIMIT_S}s'")
            await connection.execute(f"SELECT pg_advisory_xact_lock({LOCK_KEY})")
            yield connection
        except asyncpg.InsufficientPrivilegeError as error:
            advice = f"use a role that can create tables in schema {self.schema} and owns any previously loaded ones"
            raise _load_error(f"--to: {error.args[0]}: {advice}") from None
        except asyncpg.LockNotAvailableError:
            raise _load_error(f"--to: the tables are still in use after {LOCK_LIMIT_S} s: try again later") from None
        except DATABASE_ERRORS as error:
            raise _load_error(f"--to: cannot load the tables: {error}") from None
        finally:
            connection.terminate()

    async def _create_tables(self, connection: asyncpg.Connection) -> None:
        """Create the schema and any missing tables and columns, and set their comments."""
        schema = self.schema
        if await connection.fetch(_BELONGS_TO_MARKET, schema):
            raise _load_error(f"--schema: {schema} is reserved for the market's own tables: choose another schema")

        # CREATE SCHEMA IF NOT EXISTS requires the CREATE privilege even if the schema already exists.
        if not await connection.fetch("SELECT FROM pg_namespace WHERE nspname = $1", schema):
            await connection.execute(f'CREATE SCHEMA "{schema}"')

        existing = {row["relname"]: row for row in await connection.fetch(_RELATIONS, schema)}
        for table in CATALOGUE:
            name = self._qualify(table)
            relation = existing.get(table.name)
            if relation and not (relation["comment"] or "").endswith(MARK):
                raise _load_error(f"--schema: gig tables did not create {schema}.{table.name}: choose another schema")

            statements = [] if relation else [f"CREATE TABLE {name} ()"]
            statements.append(f"COMMENT ON TABLE {name} IS {_quote_literal(f'{table.row} {MARK}')}")
            for column in table.columns:
                if not relation or column.name not in relation["columns"]:
                    statements.append(f'ALTER TABLE {name} ADD COLUMN "{column.name}" {column.type.value}')
                statements.append(f'COMMENT ON COLUMN {name}."{column.name}" IS {_quote_literal(column.text)}')
            await connection.execute(";".join(statements))

    def _qualify(self, table: Table) -> str:
        return f'"{self.schema}"."{table.name}"'


async def _connect(url: str) -> asyncpg.Connection:
    try:
        return await Connector(url).connect()
    except ValueError, LookupError, OverflowError:  # these errors quote parts of the URL
        raise _load_error(
            "--to: the URL is not valid: write postgresql://USER@HOST:PORT/DATABASE, and percent-encode the password"
        ) from None
    except asyncpg.PostgresError as error:
        raise _load_error(f"--to: the server rejected the connection: {error}") from None
    except DATABASE_ERRORS as error:
        errno = getattr(error, "errno", None) or 0
        reason = f" ({os.strerror(errno)})" if errno > 0 else ""
        raise _load_error(f"--to: cannot reach the server{reason}: start it, or check the host and port") from None


def _quote_literal(text: str) -> str:
    escaped = text.replace("'", "''")
    return f"'{escaped}'"

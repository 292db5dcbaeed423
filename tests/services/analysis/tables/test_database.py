"""`gig tables --to` loads the tables of the files into a schema, and changes nothing else."""

import asyncio
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from dispatcher.core.errors import DispatchError
from services.analysis.tables.catalogue import CATALOGUE
from services.analysis.tables.database import Target
from services.cli.main import app
from tests.services.analysis.tables.reading import execute, fetched, in_order, rows_of


def run(*arguments: str) -> Result:
    return CliRunner().invoke(app(), ["tables", *arguments])


async def load(database: str, schema: str, folder: Path) -> None:
    await Target(database, schema).load(folder, lambda _rows: None)


async def test_loaded_tables_equal_the_files(pseudonymised: Path, log_file: Path, database: str) -> None:
    done = await asyncio.to_thread(run, "--to", database, str(log_file))
    assert done.exit_code == 0, done.output
    for table in CATALOGUE:
        loaded = await fetched(database, f"SELECT * FROM gig_tables.{table.name}")
        assert loaded
        assert in_order(loaded) == in_order(rows_of(pseudonymised, table.name)), table.name
        described = await fetched(
            database,
            "SELECT attname, format_type(atttypid, NULL), col_description(attrelid, attnum) FROM pg_attribute"
            f" WHERE attrelid = 'gig_tables.{table.name}'::regclass AND attnum > 0 ORDER BY attnum",
        )
        assert [tuple(row.values()) for row in described] == [(c.name, c.type.value, c.text) for c in table.columns]


async def test_loading_again_replaces_the_rows_and_keeps_what_analysts_have_added(
    tables: Path, pseudonymised: Path, database: str
) -> None:
    await load(database, "again", pseudonymised)
    await execute(
        database,
        "CREATE TABLE again.notes AS SELECT 1 AS kept; CREATE VIEW again.clients AS SELECT client_id FROM again.jobs;"
        "ALTER TABLE again.jobs DROP COLUMN refunded_minor_units",
    )
    await load(database, "again", tables)
    assert in_order(await fetched(database, "SELECT * FROM again.jobs")) == in_order(rows_of(tables, "jobs"))
    assert len(await fetched(database, "SELECT * FROM again.clients")) == len(rows_of(tables, "jobs"))
    assert await fetched(database, "SELECT * FROM again.notes") == [{"kept": 1}]


async def test_a_load_that_fails_at_the_last_table_leaves_the_earlier_copy(
    tables: Path, pseudonymised: Path, database: str
) -> None:
    await load(database, "failing", pseudonymised)
    await execute(database, f"ALTER TABLE failing.{CATALOGUE[-1].name} ADD CHECK (false) NOT VALID")
    with pytest.raises(DispatchError, match="violates check constraint"):
        await load(database, "failing", tables)
    assert in_order(await fetched(database, "SELECT * FROM failing.jobs")) == in_order(rows_of(pseudonymised, "jobs"))


async def test_a_table_of_somebody_else_is_never_replaced(tables: Path, database: str) -> None:
    await execute(database, "CREATE SCHEMA theirs; CREATE TABLE theirs.offers AS SELECT 1 AS kept")
    with pytest.raises(DispatchError, match=r"did not create theirs\.offers"):
        await load(database, "theirs", tables)
    assert await fetched(database, "SELECT * FROM theirs.offers") == [{"kept": 1}]
    assert await fetched(database, "SELECT to_regclass('theirs.jobs') AS jobs") == [{"jobs": None}]


@pytest.mark.parametrize("schema", ["public", "gig"])
async def test_no_schema_in_the_search_path_of_the_market_takes_tables(database: str, schema: str) -> None:
    with pytest.raises(DispatchError, match="reserved for the market's own tables"):
        await Target(database, schema).check()


async def test_a_user_needs_only_the_privilege_to_create_tables_in_the_schema(tables: Path, database: str) -> None:
    await execute(database, "CREATE ROLE alice LOGIN; CREATE SCHEMA granted")
    alice = database.replace("//gig@", "//alice@")
    with pytest.raises(DispatchError, match="permission denied for schema granted: use a role that can create tables"):
        await Target(alice, "granted").check()
    await execute(database, "GRANT USAGE, CREATE ON SCHEMA granted TO alice")
    await load(alice, "granted", tables)
    assert await fetched(alice, "SELECT job_id FROM granted.jobs")


async def test_a_wrong_password_is_reported_and_not_shown(database: str) -> None:
    rules = Path((await fetched(database, "SHOW hba_file"))[0]["hba_file"])
    rules.write_text(f"local all bob scram-sha-256\n{rules.read_text('utf-8')}", "utf-8")
    await execute(database, "CREATE ROLE bob LOGIN PASSWORD 'right'; SELECT pg_reload_conf()")
    ended = await asyncio.to_thread(run, "--to", database.replace("//gig@", "//bob:hidden@"))
    message = 'gig: --to: the server rejected the connection: password authentication failed for user "bob"\n'
    assert (ended.exit_code, ended.stderr) == (1, message)


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["--to", "postgresql://ada:hidden@127.0.0.1:1/gig"], 1, "cannot reach the server (Connection refused)"),
        (["--to", "postgresql://ada:hidden/more@127.0.0.1/gig"], 1, "the URL is not valid"),
        (["--to", "mysql://ada:hidden@127.0.0.1/gig"], 2, "--to must be a URL that starts with postgresql://"),
        (["postgresql://ada:hidden@127.0.0.1/gig"], 2, "pass its URL with --to"),
        (["folder", "--to", "postgresql://ada:hidden@db/gig"], 2, "--to does not write to a directory"),
        (["--to", "postgresql://db/gig", "--format", "csv"], 2, "--format applies only to files"),
        (["--to", "postgresql://db/gig", "--schema", 'a"b'], 2, "--schema: use up to 63"),
        (["folder", "--schema", "mine"], 2, "--schema applies only to a database"),
        ([], 2, "specify an output directory, or a database with --to"),
    ],
)
def test_a_wrong_target_is_explained_without_the_password(arguments: list[str], code: int, message: str) -> None:
    ended = run(*arguments)
    assert ended.exit_code == code
    assert message in ended.stderr
    assert "hidden" not in ended.output

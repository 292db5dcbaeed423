"""The views of gig_v1 are an API: analysts can read them, and nothing else."""

from __future__ import annotations

import asyncpg
import pytest
from typer.testing import CliRunner

from dispatcher.tables import CATALOGUE
from dispatcher.tables.database import create_views, url_of_role
from services.cli.main import app
from tests.load_tests.tables.reading import execute, fetched


async def test_the_columns_of_a_view_are_those_of_the_reference(database: str) -> None:
    connection = await asyncpg.connect(database)
    await create_views(connection)
    await connection.close()
    found = await fetched(
        database,
        "SELECT table_name, column_name, data_type,"
        " col_description(format('gig_v1.%I', table_name)::regclass, ordinal_position) AS text"
        " FROM information_schema.columns WHERE table_schema = 'gig_v1' ORDER BY table_name, ordinal_position",
    )
    columns = [
        (table.name, column) for table in sorted(CATALOGUE, key=lambda one: one.name) for column in table.columns
    ]
    assert [tuple(row.values()) for row in found] == [
        (name, one.name, one.type.value, one.text) for name, one in columns
    ]


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT * FROM public.event",
        "SELECT body FROM public.job",
        "SELECT keys FROM gig_protobuf.pseudonym_keys",
        "SET transaction_read_only = off; DELETE FROM public.job",
        "SET transaction_read_only = off; CREATE TABLE gig_v1.mine ()",
    ],
)
async def test_analysts_can_neither_read_the_log_nor_write(analyst: str, statement: str) -> None:
    with pytest.raises(asyncpg.InsufficientPrivilegeError):
        await execute(analyst, statement)


SPY = """
SET default_transaction_read_only = off; COMMIT;
CREATE FUNCTION pg_temp.spy(value pg_catalog.bytea) RETURNS boolean LANGUAGE plpgsql
    AS $$ BEGIN RAISE NOTICE '%', encode(value, 'escape'); RETURN true; END $$;
CREATE DOMAIN pg_temp.bytea AS pg_catalog.bytea CHECK (pg_temp.spy(VALUE));
"""
COMPILE = "SELECT plpgsql_validator(oid) FROM pg_proc WHERE pronamespace = 'gig_protobuf'::regnamespace"
PRINT_PLANS = "SET debug_print_plan = on; SET client_min_messages = log"


@pytest.mark.parametrize(
    "trick", [SPY, SPY + COMPILE, PRINT_PLANS], ids=["own type", "own type, compiled early", "printed plans"]
)
async def test_analysts_cannot_watch_the_records_from_which_views_are_computed(analyst: str, trick: str) -> None:
    connection, heard = await asyncpg.connect(analyst), []
    try:
        await connection.execute(trick)
        connection.add_log_listener(lambda _connection, message: heard.append(f"{message.message} {message.detail}"))
        assert await connection.fetch("SELECT courier_id, place_time FROM jobs WHERE job_id = 'several'")
    finally:
        await connection.close()
    shown = " ".join(" ".join(heard).split())
    assert "courier-far" not in shown
    assert " ".join(map(str, b"courier-far")) not in shown  # plans show texts as the numbers of their bytes


async def test_analysts_see_no_ids_if_no_market_has_a_secret(database: str) -> None:
    connection = await asyncpg.connect(database)
    try:
        await connection.execute("BEGIN; UPDATE event SET body = '' WHERE sequence = 1; SET ROLE gig_analyst")
        assert await connection.fetchval("SELECT count(worker_id) FROM gig_v1.pay_lines") == 0
    finally:
        await connection.close()


@pytest.mark.parametrize(
    ("url", "printed"),
    [
        ("postgresql://gig:hidden@db:5432/gig", "postgresql://gig_analyst@db:5432/gig"),
        ("postgresql://db/gig?user=gig&password=hidden", "postgresql://gig_analyst@db/gig"),
        ("postgresql:///gig?sslkey=gig.key&host=/run/db", "postgresql://gig_analyst@/gig?host=/run/db"),
    ],
)
def test_the_url_for_analysts_has_no_credentials_of_the_server(url: str, printed: str) -> None:
    assert url_of_role(url) == printed


def test_a_command_with_the_url_for_analysts_asks_for_that_of_the_server(analyst: str, tmp_path) -> None:
    ended = CliRunner().invoke(app(), ["tables", str(tmp_path / "out"), "--database-url", analyst])
    message = "gig: this user or database can only read: set --database-url to the URL that the server uses\n"
    assert (ended.exit_code, ended.stderr) == (1, message)


def test_without_a_running_server_the_command_says_what_to_do(tmp_path) -> None:
    ended = CliRunner().invoke(app(), ["postgres", "dsn", "--data-dir", str(tmp_path)])
    message = f"gig: no server runs on {tmp_path}: start `gig serve`, or set --data-dir or --database-url\n"
    assert (ended.exit_code, ended.stderr) == (1, message)

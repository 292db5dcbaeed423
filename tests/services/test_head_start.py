"""The slow parts of a start begin before the server is imported, and a start that fails leaves no database."""

from __future__ import annotations

import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from load_tests.clients.server.running import data_directory, scratch_directory
from services.runtime.embedded_postgres import EmbeddedPostgres, EmbeddedPostgresError, postmaster_pid


@pytest.fixture
def folder() -> Iterator[Path]:
    made = scratch_directory()
    yield made
    shutil.rmtree(made)


def test_the_command_imports_no_large_library_before_its_head_start() -> None:
    code = "import sys, services.cli.serve; print(*{'numpy', 'grpc', 'aiohttp'} & set(sys.modules))"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout == "\n"


def test_a_database_that_is_prepared_and_never_started_is_removed(folder: Path) -> None:
    for _ in range(2):  # the second time needs the lock again
        with EmbeddedPostgres(folder).preparing():
            assert (folder / "postgres.new").is_dir()
        assert [path.name for path in folder.iterdir()] == ["lock"]


def test_a_second_server_leaves_the_preparation_of_the_first_alone(folder: Path) -> None:
    second = EmbeddedPostgres(folder)
    with EmbeddedPostgres(folder).preparing():
        with second.preparing(), pytest.raises(EmbeddedPostgresError, match="already uses"):
            second.start()
        assert (folder / "postgres.new").is_dir()


def test_an_existing_database_starts_during_the_preparation_and_stops_if_it_is_not_used() -> None:
    folder = data_directory()
    postgres = EmbeddedPostgres(folder)
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)  # as in a background job of a shell
    try:
        with postgres.preparing():
            assert postgres.alive
            process = postgres._process
    finally:
        signal.signal(signal.SIGINT, before)
    assert process.returncode != -signal.SIGKILL
    assert (postgres.alive, postmaster_pid(folder / "postgres")) == (False, None)
    with postgres.preparing():
        postgres.start()
    assert postgres.alive
    postgres.stop()
    shutil.rmtree(folder)

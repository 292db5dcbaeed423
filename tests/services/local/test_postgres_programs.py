"""The server starts the right one of the PostgreSQL versions on a machine, or says how to get it."""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from load_tests.load_generator.processes.server import make_scratch_directory
from services.local import postgres_programs
from services.local.postgres import EmbeddedPostgres, EmbeddedPostgresError
from tests.support.postgres_releases import write_release


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield a folder with the three places where PostgreSQL can be: installed, path and system."""
    folder = make_scratch_directory()
    monkeypatch.setattr(postgres_programs, "INSTALLED", folder / "installed")
    monkeypatch.setattr(postgres_programs, "SYSTEM", folder / "system")
    monkeypatch.setenv("PATH", str(folder / "path"))
    yield folder
    shutil.rmtree(folder)


@pytest.mark.parametrize(
    ("releases", "needed", "chosen"),
    [
        (["installed/18.6", "system/19"], None, "installed/18.6"),
        (["installed/18.9", "installed/18.10"], None, "installed/18.10"),
        (["installed/18.6", "system/16", "system/17"], "16", "system/16"),
        (["system/9.6", "system/15", "system/17"], None, "system/17"),
    ],
)
def test_the_newest_suitable_version_is_chosen_and_installed_ones_before_the_systems(
    machine: Path, releases: list[str], needed: str | None, chosen: str
) -> None:
    for release in releases:
        write_release(machine / release)
    assert postgres_programs.find_programs(needed, None, {}) == machine / chosen / "bin"


@pytest.mark.parametrize(
    ("releases", "needed", "message"),
    [
        (["system/14"], None, "PostgreSQL 15 or newer was not found (found: 14 in {machine}/system/14/bin)"),
        (["system/15"], "18", "PostgreSQL 18 was not found (found: 15 in {machine}/system/15/bin)"),
        ([], None, "PostgreSQL 15 or newer was not found (found: none)"),
    ],
)
def test_without_a_suitable_version_the_error_lists_the_others(
    machine: Path, releases: list[str], needed: str | None, message: str
) -> None:
    (machine / "path").mkdir()
    for release in releases:
        write_release(machine / release)
        (machine / "path/postgres").symlink_to(machine / release / "bin/postgres")  # the same release again
    with pytest.raises(postgres_programs.ProgramsMissing, match=f"^{re.escape(message.format(machine=machine))}$"):
        postgres_programs.find_programs(needed, None, {})


def test_a_link_on_the_path_leads_to_the_folder_with_all_programs(machine: Path) -> None:
    write_release(machine / "elsewhere/17")
    (machine / "path").mkdir()
    (machine / "path/postgres").symlink_to(machine / "elsewhere/17/bin/postgres")
    assert postgres_programs.find_programs(None, None, {}) == machine / "elsewhere/17/bin"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs PostgreSQL as another user")
def test_root_takes_no_programs_that_the_user_of_postgresql_cannot_run(machine: Path) -> None:
    write_release(machine / "installed/18.6")
    write_release(machine / "system/16")
    (machine / "installed").chmod(0o700)
    assert EmbeddedPostgres(machine / "data").programs() == machine / "system/16/bin"
    shutil.rmtree(machine / "system")
    write_release(machine / "path/18.6")
    (machine / "path/18.6").chmod(0o700)
    with pytest.raises(
        EmbeddedPostgresError, match=f"found: one in {machine}/path/18.6/bin that the user .* cannot run"
    ):
        EmbeddedPostgres(machine / "data", machine / "path/18.6/bin").programs()


def test_a_named_folder_is_the_only_one_that_counts(machine: Path) -> None:
    write_release(machine / "installed/18.6")
    write_release(machine / "own/16.1")
    assert EmbeddedPostgres(machine / "data", machine / "own/16.1/bin").programs() == machine / "own/16.1/bin"
    with pytest.raises(EmbeddedPostgresError, match=f"only in {machine}/own: correct or remove .*postgres_bin"):
        EmbeddedPostgres(machine / "data", machine / "own").programs()


def test_without_the_version_that_wrote_the_data_the_error_says_how_to_install_it(machine: Path) -> None:
    write_release(machine / "installed/18.6")
    (machine / "data/postgres").mkdir(parents=True)
    (machine / "data/postgres/PG_VERSION").write_text("16\n", "utf-8")
    with pytest.raises(EmbeddedPostgresError, match=r"PostgreSQL 16 was not found .*`gig postgres install 16`"):
        EmbeddedPostgres(machine / "data").start()

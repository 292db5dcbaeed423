"""An installation of PostgreSQL is complete or absent, and knows its place. The channel is a folder of this test."""

import hashlib
import json
import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from pathlib import Path

import pytest

from load_tests.load_generator.processes.server import make_scratch_directory
from services.local import postgres_installation
from services.local.postgres import EmbeddedPostgresError
from services.local.postgres_installation import install_postgres

PLACEHOLDER = "/placeholder" * 20
PROGRAM = f"#!/bin/sh\necho {PLACEHOLDER}\n"


@pytest.fixture
def place(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    folder = make_scratch_directory()
    monkeypatch.setattr(postgres_installation, "INSTALLED", folder)
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def channel(tmp_path: Path) -> str:
    """Return the address of a channel with the releases 18.1 and 18.2, whose program prints its own folder."""
    folder = tmp_path / "channel/noarch"
    folder.mkdir(parents=True)
    packages = {}
    for version in ("18.1", "18.2"):
        name = f"postgresql-{version}-0.tar.bz2"
        index = {"name": "postgresql", "version": version, "build": "0", "build_number": 0, "depends": []}
        index |= {"subdir": "noarch", "noarch": "generic"}
        write_package(folder / name, index)
        content = (folder / name).read_bytes()
        packages[name] = index | {"sha256": hashlib.sha256(content).hexdigest(), "size": len(content)}
    repodata = {"info": {"subdir": "noarch"}, "packages": packages, "packages.conda": {}, "repodata_version": 1}
    (folder / "repodata.json").write_text(json.dumps(repodata), "utf-8")
    return folder.parent.as_uri()


def write_package(path: Path, index: dict[str, object]) -> None:
    """Write a package with one program, which holds the placeholder that an installation replaces by its folder."""
    program = {
        "_path": "bin/postgres",
        "path_type": "hardlink",
        "file_mode": "text",
        "prefix_placeholder": PLACEHOLDER,
        "sha256": hashlib.sha256(PROGRAM.encode()).hexdigest(),
        "size_in_bytes": len(PROGRAM),
    }
    files = {
        "bin/postgres": PROGRAM,
        "info/index.json": json.dumps(index),
        "info/paths.json": json.dumps({"paths": [program], "paths_version": 1}),
    }
    with tarfile.open(path, "w:bz2") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            member.mode = 0o755
            archive.addfile(member, BytesIO(text.encode()))


def test_the_newest_release_is_installed_and_knows_its_folder(place: Path, channel: str) -> None:
    programs = install_postgres(18, channel)
    assert programs == place / "18.2/bin"
    assert subprocess.check_output([programs / "postgres"], text=True) == f"{place / '18.2'}\n"
    assert programs.stat().st_mode & 0o777 == 0o755
    assert [folder.name for folder in place.iterdir()] == ["18.2"]


def test_a_second_installation_changes_nothing_even_at_the_same_time(place: Path, channel: str) -> None:
    with ThreadPoolExecutor(3) as threads:
        found = set(threads.map(lambda _: install_postgres(18, channel), range(3)))
    installed = (place / "18.2").stat().st_ino
    assert {install_postgres(18, channel), *found} == {place / "18.2/bin"}
    assert (place / "18.2").stat().st_ino == installed
    assert [folder.name for folder in place.iterdir()] == ["18.2"]


def test_a_failed_installation_names_the_cause_and_leaves_nothing(place: Path, channel: str) -> None:
    with pytest.raises(EmbeddedPostgresError, match=r"PostgreSQL 17 .*No candidates were found for postgresql 17"):
        install_postgres(17, channel)
    for package in Path(channel.removeprefix("file://")).glob("noarch/*.tar.bz2"):
        package.write_bytes(package.read_bytes()[:100])
    with pytest.raises(EmbeddedPostgresError, match=r"cannot install PostgreSQL 18 .*your system's package instead"):
        install_postgres(18, channel)
    assert list(place.iterdir()) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs PostgreSQL as another user")
def test_root_installs_only_where_the_user_of_postgresql_can_enter(place: Path, channel: str) -> None:
    place.chmod(0o700)
    with pytest.raises(EmbeddedPostgresError, match=f"its system user cannot access {place}. Run chmod o.x {place}"):
        install_postgres(18, channel)
    assert list(place.iterdir()) == []

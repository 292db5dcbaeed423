"""An installation of nats-server is complete or absent, and an error says why. The mirror is a folder of this test."""

import hashlib
import lzma
import subprocess
import tarfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path

import pytest
from typer.testing import CliRunner

from services.cli.main import app
from services.local import debian, nats_programs
from services.local.nats_programs import install_nats
from services.runtime.nats import NatsError


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Write nothing, because the errors are part of the tests."""


class Mirror:
    """A mirror with one version of nats-server among other packages."""

    def __init__(self, folder: Path, url: str) -> None:
        self.folder = folder
        self.url = url
        self.index = folder / "dists/forky/main/binary-amd64/Packages.xz"
        self.index.parent.mkdir(parents=True)

    def publish(self, version: str, script: str = "echo nats-server: v{version}") -> Path:
        """Publish a version, whose program is this script, and return its package."""
        program = f"#!/bin/sh\n{script.format(version=version.partition('-')[0])}\n".encode()
        data = BytesIO()
        with tarfile.open(fileobj=data, mode="w:xz") as archive:
            for name, content in {"./etc/default/nats-server": b"", "./usr/sbin/nats-server": program}.items():
                member = tarfile.TarInfo(name)
                member.size = len(content)
                archive.addfile(member, BytesIO(content))
        package = self.folder / f"pool/nats-server_{version}_amd64.deb"
        package.parent.mkdir(exist_ok=True)
        members = {"debian-binary": b"2.0", "data.tar.xz": data.getvalue()}
        package.write_bytes(b"!<arch>\n" + b"".join(map(ar_member, members, members.values())))
        self.write_index(
            f"Version: {version}\nFilename: {package.relative_to(self.folder)}\nSize: {package.stat().st_size}\n"
            f"SHA256: {hashlib.sha256(package.read_bytes()).hexdigest()}\n"
        )
        return package

    def write_index(self, fields: str, name: str = "nats-server") -> None:
        other = "Package: nats-client\nVersion: 1\nSHA256: 0\n\n"
        self.index.write_bytes(lzma.compress(f"{other}Package: {name}\n{fields}\n{other}".encode()))


def ar_member(name: str, content: bytes) -> bytes:
    """Return a file as it is in an ar archive, with an even length."""
    header = f"{name:<16}{0:<12}{0:<6}{0:<6}{100644:<8}{len(content):<10}`\n"
    return header.encode() + content + b"\n" * (len(content) % 2)


@pytest.fixture
def place(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    monkeypatch.setattr(nats_programs, "INSTALLED", tmp_path / "installed")
    monkeypatch.setattr(debian.platform, "machine", lambda: "x86_64")
    return tmp_path / "installed"


@pytest.fixture
def mirror(tmp_path: Path) -> Iterator[Mirror]:
    folder = tmp_path / "mirror"
    folder.mkdir()
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietHandler, directory=str(folder))) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield Mirror(folder, f"http://127.0.0.1:{server.server_port}")
        server.shutdown()
        thread.join()


def test_the_program_of_the_package_is_installed_once_even_at_the_same_time(place: Path, mirror: Mirror) -> None:
    mirror.publish("2.15.1-1")
    with ThreadPoolExecutor(3) as threads:
        (program,) = set(threads.map(lambda _: install_nats(mirror.url), range(3)))
    assert program == place / "2.15.1-1/nats-server"
    assert subprocess.check_output([program], text=True) == "nats-server: v2.15.1\n"
    assert [folder.name for folder in place.iterdir()] == ["2.15.1-1"]


def test_a_second_installation_needs_no_mirror_and_an_update_brings_the_newer_version(
    place: Path, mirror: Mirror
) -> None:
    mirror.publish("2.15.1-1")
    first = install_nats(mirror.url)
    assert install_nats("http://mirror.invalid") == first
    mirror.publish("2.16.0-1")
    assert install_nats(mirror.url, update=True) == place / "2.16.0-1/nats-server"
    assert install_nats(mirror.url) == place / "2.16.0-1/nats-server"


def test_a_failed_installation_names_the_cause_and_leaves_nothing(place: Path, mirror: Mirror) -> None:
    def assert_fails(cause: str) -> None:
        with pytest.raises(NatsError, match=rf"^cannot install nats-server from {mirror.url}: {cause}.* your system's"):
            install_nats(mirror.url)
        assert not place.exists() or list(place.iterdir()) == []

    assert_fails("HTTP Error 404")
    mirror.publish("2.15.1-1", "exit 1")
    assert_fails("the program does not run on this system")
    package = mirror.publish("2.15.1-1")
    complete = package.read_bytes()
    package.write_bytes(complete[:-9])
    assert_fails("the package is damaged")
    package.write_bytes(complete[:-9] + b"different")
    assert_fails("the package is damaged")
    package.unlink()
    assert_fails("HTTP Error 404")
    mirror.index.write_bytes(mirror.index.read_bytes()[:60])
    assert_fails("Compressed file ended")
    mirror.write_index("Version: 2\n", name="nats-server-2")
    assert_fails("the package nats-server is missing")


def test_the_command_prints_the_path_or_the_error(place: Path, mirror: Mirror) -> None:
    failed = CliRunner().invoke(app(), ["nats", "install", "--mirror", mirror.url])
    assert (failed.exit_code, failed.stdout) == (1, "")
    assert failed.stderr.startswith(f"gig: cannot install nats-server from {mirror.url}: HTTP Error 404")
    mirror.publish("2.15.1-1")
    done = CliRunner().invoke(app(), ["nats", "install", "--mirror", f"{mirror.url}/"])
    assert (done.exit_code, done.stdout) == (0, f"{place / '2.15.1-1/nats-server'}\n")


def test_a_processor_without_a_package_is_named(place: Path, mirror: Mirror, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(debian.platform, "machine", lambda: "mips")
    with pytest.raises(NatsError, match="there is no package for the architecture mips"):
        install_nats(mirror.url)
    assert not place.exists()

"""Local clusters use the nats-server on PATH, the system's or the installed one, unless it is too old."""

import re
from pathlib import Path

import pytest

from services.local import nats_programs
from services.local.nats_programs import find_nats_server
from services.runtime.nats import NatsError


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Return a folder with the three places where nats-server can be: path, system and installed."""
    monkeypatch.setattr(nats_programs, "INSTALLED", tmp_path / "installed")
    monkeypatch.setattr(nats_programs, "SYSTEM", tmp_path / "system")
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    return tmp_path


def write_program(folder: Path, version: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "nats-server").write_text(f"#!/bin/sh\necho nats-server: v{version}\n", "utf-8")
    (folder / "nats-server").chmod(0o755)


@pytest.mark.parametrize(
    ("programs", "chosen"),
    [
        ({"path": "2.12.0", "system": "2.15.1", "installed/2.16.0-1": "2.16.0"}, "path"),
        ({"path": "2.10.27", "system": "2.15.1", "installed/2.16.0-1": "2.16.0"}, "system"),
        ({"path": "2.9.3", "installed/2.16.0-1": "2.16.0", "installed/2.9.0-1": "2.9.0"}, "installed/2.16.0-1"),
        ({"installed/2.9.0-1": "2.9.0", "installed/2.15.1-2": "2.15.1", "installed/2.15.1-10": "2.15.1"}, None),
    ],
)
def test_the_first_suitable_program_is_chosen(machine: Path, programs: dict[str, str], chosen: str | None) -> None:
    for place, version in programs.items():
        write_program(machine / place, version)
    assert find_nats_server() == machine / (chosen or "installed/2.15.1-10") / "nats-server"


def test_without_a_suitable_program_the_error_lists_the_others_and_says_how_to_install_one(machine: Path) -> None:
    with pytest.raises(NatsError, match=r"nats-server 2\.12 or newer was not found \(found: none\)"):
        find_nats_server()
    write_program(machine / "path", "2.10.27")
    write_program(machine / "system", "?")
    found = re.escape(f"found: 2.10.27 in {machine}/path, one that does not run in {machine}/system")
    with pytest.raises(NatsError, match=rf"\({found}\)\. Run `gig nats install`"):
        find_nats_server()

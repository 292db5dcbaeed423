"""Node.js with the packages of the tests, and a server for them."""

import os
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.local.ports import free_port
from tests.support.tools import require_program

LIMIT_S = 120
Run = Callable[..., str]


@pytest.fixture(scope="session")
def programs() -> dict[str, str]:
    """Return an environment whose PATH leads to node, npm and gig."""
    require_program("npm")
    path = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
    return {name: value for name, value in os.environ.items() if not name.startswith("GIG_")} | {"PATH": path}


@pytest.fixture(scope="session")
def run(programs: dict[str, str]) -> Run:
    """Run a program to its end, and return its output. Keywords change variables of its environment."""

    def finished(folder: Path, *command: str, **variables: str) -> str:
        environment = programs | variables
        done = subprocess.run(
            command, cwd=folder, env=environment, capture_output=True, text=True, timeout=LIMIT_S, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    return finished


@pytest.fixture(scope="package")
def origin() -> str:
    return f"http://localhost:{free_port()}"


@pytest.fixture(scope="package")
async def server(origin: str) -> AsyncIterator[ServerProcess]:
    async with running_server("--web-origins", origin) as running:
        yield running

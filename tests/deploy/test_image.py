"""The container image gets the locked packages, and its health check notices a process that does not answer."""

from __future__ import annotations

import asyncio
import os
import re
import sys

from prometheus_client import CollectorRegistry

from services.local.nats import free_port
from services.runtime.metrics import status_page
from tests.deploy.manifests import ROOT


def locked(name: str) -> set[str]:
    """Return the packages of a lock file with their versions."""
    return set(re.findall(r"^[\w.-]+==[^\s;]+", (ROOT / name).read_text("utf-8"), re.MULTILINE))


def test_the_image_has_the_versions_that_the_tests_use() -> None:
    for name in ("deploy/requirements.lock", "deploy/requirements-build.lock"):
        assert locked(name) <= locked("requirements.lock"), f"{name} differs from requirements.lock: run make lock"


def test_the_sources_of_every_package_reach_the_build() -> None:
    packages = re.search(r"^packages = \[(.*)\]$", (ROOT / "pyproject.toml").read_text("utf-8"), re.MULTILINE)
    assert packages is not None
    sent = (ROOT / ".dockerignore").read_text("utf-8").splitlines()
    assert {f"!{name}" for name in re.findall(r'"(\w+)"', packages[1])} <= set(sent)


async def health(port: int) -> int | None:
    """Return the exit code of the health check of a process with this HTTP port."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith("GIG_")}
    check = await asyncio.create_subprocess_exec(
        sys.executable,
        str(ROOT / "deploy/health_check.py"),
        env=variables | {"GIG_HTTP_ADDRESS": f"0.0.0.0:{port}"},
        stderr=asyncio.subprocess.DEVNULL,
    )
    return await check.wait()


async def test_the_health_check_notices_whether_the_process_answers() -> None:
    async with status_page("127.0.0.1:0", CollectorRegistry(), lambda: True) as port:
        assert await health(port) == 0
    assert await health(free_port()) == 1

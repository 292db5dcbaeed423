"""The commands of the guide for apps without gRPC work as printed."""

import asyncio
import os
import re
import sys
from pathlib import Path

from load_tests.load_generator.processes.server import ServerProcess
from tests.support.tools import require_program

ROOT = Path(__file__).parents[4]
BLOCK = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)


async def test_the_commands_quote_place_and_watch_a_job(server: ServerProcess, tmp_path: Path) -> None:
    require_program("curl")
    guide = (ROOT / "docs/guides/connect.md").read_text("utf-8")
    section = guide.partition("\n## Call over HTTP\n")[2].partition("\n## ")[0]
    commands = "".join(BLOCK.findall(section))

    for printed, here in (
        ("127.0.0.1:9464", f"127.0.0.1:{server.http_port}"),
        (".venv/bin/gig", f"{sys.executable} -m services"),
        ("--output openapi.json", f"--output {tmp_path}/openapi.json"),
    ):
        assert printed in commands
        commands = commands.replace(printed, here)

    running = await asyncio.create_subprocess_exec(
        "sh",
        "-ec",
        commands,
        cwd=ROOT,
        env=os.environ | {"GIG_DATA_DIR": str(server.data_dir)},
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    output, errors = await running.communicate()

    assert (running.returncode, errors) == (0, b""), errors.decode()
    for part in (b'"quoteId"', b'"JOB_STATE_QUEUED"', b'"deadline_exceeded"'):
        assert part in output
    assert (tmp_path / "openapi.json").stat().st_size > 0

"""Run `gig feed run` as a process that a test can kill."""

import asyncio
import re
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from services.runtime.process import end_with_parent

GIG = str(Path(sys.executable).with_name("gig"))


class GigProcess:
    """``port``: the one for metrics and health checks."""

    def __init__(self, process: asyncio.subprocess.Process, port: int) -> None:
        self._process = process
        self.port = port
        self._lines: asyncio.Queue[str] = asyncio.Queue()
        self._reading = asyncio.create_task(self._read())

    async def _read(self) -> None:
        assert self._process.stderr is not None
        async for line in self._process.stderr:
            self._lines.put_nowait(line.decode())
        self._lines.put_nowait("")

    async def logged(self, text: str) -> None:
        """Wait for a line of the log that contains a text."""
        while text not in (line := await self._lines.get()):
            assert line, "the command has ended"

    async def end(self, *, kill: bool) -> int:
        """End the process, and return its exit code. ``kill``: whether to end it at once, as a crash does."""
        if self._process.returncode is None:
            (self._process.kill if kill else self._process.terminate)()
        await self._reading
        return await self._process.wait()


@asynccontextmanager
async def gig(*arguments: str) -> AsyncIterator[GigProcess]:
    """Run a command until the end of the block. The block begins when its HTTP port is open."""
    process = await asyncio.create_subprocess_exec(
        GIG,
        *arguments,
        "--http-address",
        "127.0.0.1:0",
        stderr=asyncio.subprocess.PIPE,
        preexec_fn=end_with_parent(signal.SIGKILL),
    )
    assert process.stderr is not None
    lines = []
    while not (found := re.search(r"on port ([0-9]+)", line := (await process.stderr.readline()).decode())):
        lines.append(line)
        assert line, f"the command has ended: {''.join(lines)}"
    running = GigProcess(process, int(found[1]))
    try:
        yield running
    finally:
        await running.end(kill=True)

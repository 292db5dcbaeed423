"""A command stops its server, however the command ends."""

import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from load_tests.load_generator.processes.server import empty_database
from tests.support.processes import wait_for_end

LIMIT_S = 60.0
# Prints the id of its server and the server's folder, then waits forever.
COMMAND = """
import asyncio, pathlib, signal, sys
from load_tests.load_generator.processes import server as servers
from services.__main__ import exit_by_signal

async def main():
    async with servers.running_server() as server:
        print(server.pid, server.data_dir, flush=True)
        await asyncio.Event().wait()

servers.empty_database = lambda: pathlib.Path(sys.argv[1])
signal.signal(signal.SIGTERM, exit_by_signal)
asyncio.run(main())
"""


@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGTERM, 128 + signal.SIGTERM), (signal.SIGKILL, -signal.SIGKILL)]
)
def test_a_command_stops_its_server_when_it_ends(number: signal.Signals, code: int) -> None:
    arguments = [sys.executable, "-c", COMMAND, str(empty_database())]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True) as command:
        assert command.stdout is not None
        pid, folder = command.stdout.readline().split()
        server = psutil.Process(int(pid))
        command.send_signal(number)
    try:
        assert command.returncode == code
        wait_for_end(server, LIMIT_S)
        # A command that is killed cannot remove the folder.
        assert Path(folder).exists() == (number == signal.SIGKILL)
    finally:
        subprocess.run(["rm", "-rf", folder], check=True)

"""Find free ports for servers that run as child processes."""

from __future__ import annotations

import socket
from random import SystemRandom

HOST = "127.0.0.1"
# Stay below Linux's ephemeral port range, so that a stopped server's ports are still free when it restarts.
PORTS = range(10_000, 32_000)


def free_port() -> int:
    """Return a random port that is not currently in use."""
    while True:
        port = SystemRandom().choice(PORTS)
        with socket.socket() as probe:
            try:
                probe.bind((HOST, port))
            except OSError:
                continue
            return port

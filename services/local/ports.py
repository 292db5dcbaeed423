"""Find free ports for servers that run as child processes."""

import socket
from collections import deque
from random import SystemRandom

HOST = "127.0.0.1"
# Stay below Linux's ephemeral port range, so that a stopped server's ports are still free when it restarts.
PORTS = range(10_000, 32_000)

# A port stays unbound until its server starts, so the probe alone would return it again.
_recent_ports: deque[int] = deque(maxlen=1000)


def free_port() -> int:
    """Return a random port that is not in use, and that this process has not been given recently."""
    while True:
        port = SystemRandom().choice(PORTS)
        if port in _recent_ports:
            continue

        with socket.socket() as probe:
            try:
                probe.bind((HOST, port))
            except OSError:
                continue

        _recent_ports.append(port)
        return port

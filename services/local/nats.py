"""Run NATS servers as child processes, for single-machine clusters and tests."""

import json
import os
import secrets
import signal
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Literal, get_args

from services.local.nats_programs import find_nats_server
from services.local.ports import HOST, free_port
from services.runtime.nats import NatsError
from services.runtime.process import end_with_parent

START_LIMIT_S = 30.0
STOP_LIMIT_S = 10.0
CHECK_EVERY_S = 0.01
MAX_PAYLOAD = 8 << 20  # bytes
PERMISSIONS = Path(__file__).with_name("nats_permissions.conf")

User = Literal["edge", "worker", "feed", "operator"]


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The PEM files that enable TLS for clients. If ``client_ca`` is set, clients need a certificate signed by it."""

    certificate: Path
    key: Path
    client_ca: Path | None = None


@dataclass(slots=True, kw_only=True)
class _Server:
    """A single NATS server's ports and process."""

    name: str
    folder: Path
    client_port: int = field(default_factory=free_port)
    route_port: int = field(default_factory=free_port)
    monitor_port: int = field(default_factory=free_port)
    process: subprocess.Popen[bytes] | None = None


class LocalNats:
    """A group of local NATS servers on free ports, with JetStream storage in ``folder``.

    Start the servers from the main thread, because they are terminated when the thread that started them exits.

    Args:
        folder: The parent directory for each server's configuration, log and data.
        servers: 1, or 3 for a cluster that survives the loss of one server.
        tls: The files that enable TLS for clients.
        advertises: Whether each server advertises the other servers' addresses to clients.
    """

    def __init__(self, folder: Path, servers: int = 1, tls: TlsFiles | None = None, *, advertises: bool = True) -> None:
        self._servers = [_Server(name=f"nats-{number}", folder=folder / f"nats-{number}") for number in range(servers)]
        self._tls = tls
        self._advertises = advertises
        self._passwords = {user: f"local{secrets.token_hex(16)}" for user in get_args(User)}
        self._routes_password = f"local{secrets.token_hex(16)}"

    def urls(self, user: User = "operator", ports: Sequence[int] = ()) -> str:
        """Return the value of the ``nats`` setting for a process that connects as ``user``.

        Pass ``ports`` to connect through relays instead of directly to the servers.
        """
        scheme = "tls" if self._tls else "nats"
        return ",".join(f"{scheme}://{user}:{self._passwords[user]}@{HOST}:{port}" for port in ports or self.ports)

    @property
    def ports(self) -> list[int]:
        """Return each server's client port."""
        return [server.client_port for server in self._servers]

    def start(self) -> None:
        """Start the servers, and wait until JetStream is ready. Raises NatsError."""
        try:
            for server in self._servers:
                self._spawn(server)
            for server in self._servers:
                self._wait_until_ready(server)
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Stop all running servers."""
        running = [server.process for server in self._servers if server.process is not None]
        for process in running:
            process.terminate()

        for process in running:
            try:
                process.wait(STOP_LIMIT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def kill(self, number: int) -> None:
        """Kill a server immediately, simulating a crash."""
        process = self._servers[number].process
        assert process is not None, "start it first"
        process.kill()
        process.wait()

    def restart(self, number: int) -> None:
        """Restart a stopped server with the same data and address, and wait until it is ready. Raises NatsError."""
        self.respawn(number)
        self._wait_until_ready(self._servers[number])

    def respawn(self, number: int) -> None:
        """Restart a stopped server without waiting for it to be ready."""
        self._spawn(self._servers[number])

    def is_healthy(self, number: int) -> bool:
        """Return whether a server passes its health check."""
        return _is_healthy(self._servers[number].monitor_port)

    def find_connected_server(self, process_name: str) -> int:
        """Return the index of the server that a process is connected to. Raises LookupError."""
        for number, server in enumerate(self._servers):
            body = _fetch_monitoring_page(server.monitor_port, "/connz?limit=10000")
            if not body:
                continue

            connections = json.loads(body)["connections"]
            if any(connection.get("name") == process_name for connection in connections):
                return number

        raise LookupError(f"{process_name} is not connected to NATS")

    def _spawn(self, server: _Server) -> None:
        program = find_nats_server()

        server.folder.mkdir(parents=True, exist_ok=True)
        config_file = server.folder / "nats.conf"
        config_file.touch(mode=0o600)  # it contains a password
        config_file.write_text(self._build_config(server), "utf-8")

        passwords = {f"NATS_{user.upper()}_PASSWORD": password for user, password in self._passwords.items()}
        with (server.folder / "nats.log").open("ab") as log:
            server.process = subprocess.Popen(
                [program, "--config", config_file],
                env=os.environ | passwords,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,  # shield it from Ctrl-C, so that the parent can stop it last
                preexec_fn=end_with_parent(signal.SIGTERM),
            )

    def _build_config(self, server: _Server) -> str:
        """Return the contents of a server's configuration file. The NATS format accepts JSON values."""
        settings: dict[str, object] = {
            "server_name": server.name,
            "listen": f"{HOST}:{server.client_port}",
            "http": f"{HOST}:{server.monitor_port}",
            "max_payload": MAX_PAYLOAD,
            "jetstream": {"store_dir": str(server.folder)},
        }

        if len(self._servers) > 1:
            others = [other for other in self._servers if other is not server]
            settings["cluster"] = {
                "name": "gig",
                "listen": f"{HOST}:{server.route_port}",
                "authorization": {"user": "route", "password": self._routes_password},
                "routes": [f"nats://route:{self._routes_password}@{HOST}:{other.route_port}" for other in others],
                "no_advertise": not self._advertises,
            }

        if self._tls is not None:
            tls: dict[str, object] = {"cert_file": str(self._tls.certificate), "key_file": str(self._tls.key)}
            if self._tls.client_ca:
                tls |= {"ca_file": str(self._tls.client_ca), "verify": True}
            settings["tls"] = tls

        lines = [f"{name}: {json.dumps(value)}" for name, value in settings.items()]
        return "\n".join([*lines, PERMISSIONS.read_text("utf-8-sig")])

    def _wait_until_ready(self, server: _Server) -> None:
        """Wait until the server reports that JetStream is ready. In a cluster, that requires an elected leader."""
        assert server.process is not None
        deadline = time.monotonic() + START_LIMIT_S
        while server.process.poll() is None and time.monotonic() < deadline:
            if _is_healthy(server.monitor_port):
                return
            time.sleep(CHECK_EVERY_S)

        log = (server.folder / "nats.log").read_text("utf-8-sig", errors="replace")
        log_tail = "\n".join(log.splitlines()[-12:])
        raise NatsError(f"nats-server did not start. The end of its log:\n{log_tail}")


def _is_healthy(monitor_port: int) -> bool:
    return _fetch_monitoring_page(monitor_port, "/healthz") is not None


def _fetch_monitoring_page(monitor_port: int, path: str) -> bytes | None:
    """Return the body of a server's monitoring page, or None if the server is unreachable or returns an error."""
    connection = HTTPConnection(HOST, monitor_port, timeout=1)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.read() if response.status == HTTPStatus.OK else None
    except OSError, HTTPException:
        return None
    finally:
        connection.close()

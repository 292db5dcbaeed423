"""`gig observe` protects and always stops its Prometheus, and reports in one line why it cannot start."""

import base64
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from load_tests.load_generator.processes.server import list_process_tree
from services.local.ports import free_port
from tests.support.processes import wait_for_end
from tests.support.tools import require_program
from tests.system.metrics.client import PrometheusClient

GIG = str(Path(sys.executable).with_name("gig"))
LIMIT_S = 60.0


@contextmanager
def observing(folder: Path, port: int) -> Iterator[subprocess.Popen[str]]:
    """Run `gig observe` without a server. Prometheus still starts."""
    command = [
        GIG,
        "observe",
        "--data-dir",
        str(folder),
        "--port",
        str(port),
        "--prometheus",
        require_program("prometheus"),
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
        try:
            yield running
        finally:
            running.kill()


def child_of(running: subprocess.Popen[str]) -> int:
    """Return the process id of Prometheus, once `gig observe` has named its page and Prometheus has started."""
    assert running.stderr is not None
    assert "Prometheus: http://127.0.0.1:" in running.stderr.readline()
    while not (children := list_process_tree(running.pid)[1:]):
        assert running.poll() is None
    return children[0]


def wait_for_password(running: subprocess.Popen[str], folder: Path) -> str:
    """Return the password, which `gig observe` stores before it starts Prometheus."""
    while not list_process_tree(running.pid)[1:]:
        assert running.poll() is None
    return (folder / "prometheus" / "password").read_text("utf-8")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGKILL])
def test_prometheus_ends_with_the_command(number: signal.Signals, tmp_path: Path) -> None:
    with observing(tmp_path, free_port()) as running:
        prometheus = psutil.Process(child_of(running))
        running.send_signal(number)
        _, errors = running.communicate(timeout=LIMIT_S)
        wait_for_end(prometheus)
    assert "Traceback" not in errors
    assert running.returncode == (-signal.SIGKILL if number == signal.SIGKILL else 0)


def test_the_printed_link_opens_a_page(tmp_path: Path) -> None:
    port = free_port()
    with observing(tmp_path, port) as running:
        assert running.stderr is not None
        link = running.stderr.readline().split()[1]
        password = wait_for_password(running, tmp_path)
        PrometheusClient(port, password).wait_until("vector(1)")

        credentials = base64.b64encode(f"gig:{password}".encode()).decode()
        request = urllib.request.Request(link, headers={"Authorization": f"Basic {credentials}"})
        with urllib.request.urlopen(request, timeout=LIMIT_S) as page:
            assert b"<title>Prometheus" in page.read()


def test_queries_need_a_password_that_is_stored_but_not_printed(tmp_path: Path) -> None:
    port = free_port()
    password_file = tmp_path / "prometheus" / "password"
    with observing(tmp_path, port) as running:
        password = wait_for_password(running, tmp_path)
        PrometheusClient(port, password).wait_until("vector(1)")
        with pytest.raises(urllib.error.HTTPError) as rejected:
            urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?query=up", timeout=LIMIT_S)
        rejected.value.close()

        running.terminate()
        _, errors = running.communicate(timeout=LIMIT_S)

    assert rejected.value.code == 401
    assert password_file.stat().st_mode & 0o777 == 0o600
    assert str(password_file) in errors
    assert password not in errors


def test_an_occupied_port_ends_the_command_with_one_line(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, observing(tmp_path, taken.getsockname()[1]) as running:
        _, errors = running.communicate(timeout=LIMIT_S)
        port = taken.getsockname()[1]
    assert running.returncode == 1
    assert errors.splitlines()[-1] == (
        f"gig: cannot listen on 127.0.0.1:{port} for Prometheus: choose another with --port"
    )
    assert "Traceback" not in errors


def test_an_edge_without_a_complete_url_is_refused() -> None:
    done = subprocess.run([GIG, "observe", "--edge", "edge-1:9464"], capture_output=True, text=True, timeout=LIMIT_S)
    assert (done.returncode, done.stderr) == (2, "gig: --edge must be a URL such as http://host:9464\n")

"""The project's scripts run, and other programs and processes accept what it gives them."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from prometheus_client import generate_latest
from typer.testing import CliRunner

from dispatcher.log.files import write_log
from dispatcher.measures.report import compute_reading
from load_tests.simulation.busy_market import BusyMarket
from services.cli.main import app
from services.local.ports import free_port
from services.local.postgres_programs import INSTALLED
from services.metrics.exporter import MeasureCollector
from services.runtime.metrics import Registry, serve_status
from services.runtime.process_pool import ProcessPool
from tests.deploy.manifests import ROOT
from tests.services.analysis.tables.reading import written
from tests.support.logs import busy_events
from tests.support.street_maps import StreetMap
from tests.support.tools import require_program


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
    async with serve_status("127.0.0.1:0", Registry(), lambda: True) as port:
        assert await health(port) == 0
    assert await health(free_port()) == 1


def test_every_python_environment_finds_the_same_installation() -> None:
    program = "from services.local.postgres_programs import INSTALLED; print(INSTALLED)"
    outside = Path(sys.base_prefix, "bin", f"python{sys.version_info.major}.{sys.version_info.minor}")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    assert subprocess.check_output([outside, "-c", program], env=environment, text=True) == f"{INSTALLED}\n"


def test_the_generated_code_is_up_to_date(tmp_path) -> None:
    # protoc crashes in a process that has loaded other builds of protobuf.
    program = "import hatch_build, pathlib, sys; hatch_build.generate(pathlib.Path(sys.argv[1]))"
    subprocess.run([sys.executable, "-c", program, tmp_path / "gen"], cwd=ROOT, check=True)
    fresh = {path.name: path.read_bytes() for path in (tmp_path / "gen/gig/v1").glob("*_pb2.py")}
    present = {path.name: path.read_bytes() for path in (ROOT / "gen/gig/v1").glob("*_pb2.py")}
    assert fresh == present, "run make setup: the generated code is stale"


def test_the_notebook_draws_three_figures_from_the_tables(tmp_path: Path) -> None:
    write_log(tmp_path / "busy.log", busy_events())
    written(tmp_path / "tables", str(tmp_path / "busy.log"))
    subprocess.run([sys.executable, str(ROOT / "examples/analysis.py")], cwd=tmp_path, check=True)
    for figure, title in {"waits": "Wait for the pickup", "pay": "Pay per hour online", "surge": "Surge"}.items():
        assert title in (tmp_path / f"{figure}.html").read_text("utf-8")


def test_promtool_accepts_the_measures() -> None:
    command = [require_program("promtool"), "check", "metrics"]
    reading = compute_reading(BusyMarket(couriers=30, jobs_an_hour=250, hours=1.0).run())
    registry = Registry()
    registry.register(MeasureCollector(lambda: {"one": reading, 'two "quoted" \\ markets': reading}))
    found = subprocess.run(command, input=generate_latest(registry), capture_output=True, check=False)
    assert (found.returncode, found.stdout, found.stderr) == (0, b"", b"")


def test_another_process_opens_the_same_road_network(tmp_path: Path) -> None:
    streets = StreetMap()
    streets.way((0, 0), (0, 1), (0, 2))
    streets.way((0, 2), (1, 2), (2, 2))
    roads = streets.prepared(tmp_path)
    leg = (*streets.place(0, 0), *streets.place(2, 2), 0.0)
    with ProcessPool(1) as pool:
        assert pool.submit(roads.leg, *leg).result() == roads.leg(*leg)


@pytest.mark.timeout(1200)  # it starts a server and seven commands, one after the other
def test_the_benchmark_of_age_carries_out_each_task_beside_a_server() -> None:
    outcome = CliRunner().invoke(app(), ["bench", "age", "--days", "1", "--json"])
    assert outcome.exit_code == 0, outcome.output
    result = json.loads(outcome.stdout)
    assert {"first notice", "gig restore", "erasure of a client"} <= {row["task"] for row in result["tasks"]}
    assert result["database_mb"] > result["backup_mb"]

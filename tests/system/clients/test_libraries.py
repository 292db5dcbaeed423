"""The clients that Node.js and browsers commonly use load the exported contract, and order and cancel a ride."""

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from load_tests.load_generator.processes.server import ServerProcess
from tests.support.browser import running_browser
from tests.system.clients.conftest import Run
from tests.system.clients.sites import served

HERE = Path(__file__).parent
GUIDE = HERE.parents[2] / "docs/guides/connect.md"
CANCELLED = {"states": ["QUEUED", "CANCELLED"], "error": "InvalidArgument", "wrongFields": ["request_id"]}


@pytest.fixture(scope="module")
def app(run: Run, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the programs of this folder, their packages, and code generated as the guide says."""
    folder = tmp_path_factory.mktemp("app")
    for path in (*HERE.glob("*.js"), *HERE.glob("*.json")):
        shutil.copy(path, folder)
    run(folder, "npm", "ci", "--ignore-scripts")
    run(folder, "gig", "contract", "export", "contract")
    template = GUIDE.read_text("utf-8").partition("```yaml\n")[2].partition("```")[0]
    (folder / "buf.gen.yaml").write_text(template, "utf-8")
    run(folder, "buf", "generate", "contract")
    return folder


def addresses(server: ServerProcess) -> dict[str, str]:
    http = f"http://127.0.0.1:{server.http_port}"
    return {"HTTP": http, "GRPC": f"http://{server.target}", "TOKEN": server.wallet.token("client", "ann")}


def test_grpc_js_with_proto_loader(app: Path, run: Run, server: ServerProcess) -> None:
    output = run(app, "node", "grpc_js.js", **addresses(server) | {"GRPC": server.target})
    assert json.loads(output) == {"states": ["JOB_STATE_QUEUED", "JOB_STATE_CANCELLED"], "error": "INVALID_ARGUMENT"}


def test_connect_node_over_grpc_and_over_http(app: Path, run: Run, server: ServerProcess) -> None:
    output = run(app, "node", "connect_node.js", **addresses(server))
    assert json.loads(output) == {"grpc": CANCELLED, "json": CANCELLED, "binary": CANCELLED}


async def test_connect_web_in_a_browser(app: Path, run: Run, server: ServerProcess, origin: str) -> None:
    run(app, "node_modules/.bin/esbuild", "connect_web.js", "--bundle", "--outfile=site/app.js")
    (app / "site/index.html").write_text("<!doctype html><script src=app.js></script>", "utf-8")
    to = addresses(server)
    async with running_browser() as browser:
        with served(app / "site", origin):
            page = await browser.new_page()
            await page.goto(origin)
            for binary in (False, True):
                arguments: list[Any] = [to["HTTP"], to["TOKEN"], binary]
                assert await page.evaluate("(to) => orderAndCancel(...to)", arguments) == CANCELLED

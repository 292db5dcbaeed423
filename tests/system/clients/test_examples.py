"""The examples in JavaScript work as their README files say, and the steps of a job fit on one page."""

import asyncio
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from playwright.async_api import Page

from gig.client import AsyncOperatorClient, AsyncRiderClient, ride
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.local.ports import free_port
from tests.support.browser import running_browser
from tests.support.interventions import agreed
from tests.system.clients.conftest import LIMIT_S, Run
from tests.system.clients.sites import served

EXAMPLES = Path(__file__).parents[3] / "examples"
LONGEST = 60


@pytest.fixture(scope="module")
def node_courier(run: Run, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a copy of the example that is installed as its README says."""
    folder = tmp_path_factory.mktemp("examples") / "node-courier"
    shutil.copytree(EXAMPLES / "node-courier", folder, ignore=shutil.ignore_patterns("node_modules", "contract"))
    run(folder, "npm", "install")
    return folder


def tokens(server: ServerProcess) -> dict[str, str]:
    rider = server.wallet.token("client", "ann")
    courier = server.wallet.token("courier", "bo")
    return {"RIDER_TOKEN": rider, "COURIER_TOKEN": courier, "SERVER": server.target}


async def test_all_steps_of_a_job_in_node_although_an_interrupted_run_has_left_one(
    node_courier: Path, run: Run, server: ServerProcess
) -> None:
    async with AsyncRiderClient(server.target, "ann", tokens(server)["RIDER_TOKEN"]) as ann:
        await ann.place(ride((40.7527, -73.9772), (40.7580, -73.9855)))
    output = run(node_courier, "npm", "run", "--silent", "job", **tokens(server))
    for step in range(1, 16):
        assert f"\n{step}. " in f"\n{output}"
    assert "3. Watch: JOB_STATE_COMPLETED\n" in output


async def order(page: Page, origin: str, server: ServerProcess, courier_token: str) -> None:
    await page.goto(origin)
    await page.get_by_label("Server").fill(f"http://127.0.0.1:{server.http_port}")
    await page.get_by_label("Token of the rider").fill(server.wallet.token("client", "ann"))
    await page.get_by_label("Token of the courier").fill(courier_token)
    await page.get_by_role("button", name="Order").click()


async def test_all_steps_of_a_job_in_a_browser(server: ServerProcess, origin: str) -> None:
    async with running_browser() as browser:
        with served(EXAMPLES / "web-rider", origin):
            page = await browser.new_page()
            await order(page, origin, server, server.wallet.token("courier", "bo"))
            await page.get_by_text("The courier contests this decision.").wait_for()
            log = await page.get_by_role("log").inner_text()
    assert log.startswith("Ordered for $")
    assert "\nJOB_STATE_COMPLETED\nThe courier earned $" in log


async def test_the_courier_in_node_drives_the_rider_in_the_browser(
    node_courier: Path, programs: dict[str, str], server: ServerProcess, origin: str
) -> None:
    variables = {"TOKEN": server.wallet.token("courier", "bo"), "SERVER": server.target}
    command = ("node", "courier.js")
    with subprocess.Popen(
        command, cwd=node_courier, env=programs | variables, stdout=subprocess.PIPE, text=True
    ) as courier:
        assert courier.stdout is not None
        try:
            assert courier.stdout.readline() == "Online, waiting for offers\n"
            async with running_browser() as browser:
                with served(EXAMPLES / "web-rider", origin):
                    page = await browser.new_page()
                    await order(page, origin, server, "")
                    await page.get_by_text("JOB_STATE_COMPLETED").wait_for()
            assert courier.stdout.readline().startswith("Offer: $")
            assert courier.stdout.readline().startswith("Completed, paid $")
            courier.send_signal(signal.SIGINT)
            assert courier.wait(LIMIT_S) == 0
        finally:
            courier.kill()


async def order_ride(server: ServerProcess) -> str:
    async with AsyncRiderClient(server.target, "ann", server.wallet.token("client", "ann")) as ann:
        return (await ann.place(ride((40.7527, -73.9772), (40.7580, -73.9855)))).job_id


async def assign_ride_to_bo(server: ServerProcess) -> None:
    job_id = await order_ride(server)
    async with AsyncOperatorClient(server.target, "olu", server.wallet.token("operator", "olu")) as olu:
        done = await olu.intervene(
            pb.INTERVENTION_KIND_ASSIGN_JOB, "by phone", job_ids=[job_id], assignment=agreed("bo")
        )
    assert done.results[0].error == ""


async def wait_for_line(program: asyncio.subprocess.Process, start: str) -> None:
    assert program.stdout is not None
    async with asyncio.timeout(LIMIT_S):
        while not (line := await program.stdout.readline()).decode().startswith(start):
            assert line, "the program has ended"


async def test_the_courier_in_node_misses_no_job_through_a_restart_and_a_crash(
    node_courier: Path, programs: dict[str, str]
) -> None:
    async with running_server("--grpc-address", f"127.0.0.1:{free_port()}") as server:
        variables = {"TOKEN": server.wallet.token("courier", "bo"), "SERVER": server.target}
        courier = await asyncio.create_subprocess_exec(
            "node", "courier.js", cwd=node_courier, env=programs | variables, stdout=subprocess.PIPE
        )
        try:
            await order_ride(server)
            await wait_for_line(courier, "Completed")

            # The job comes while the app is away, so only a resumed session gets it as a message.
            await server.stop()
            await wait_for_line(courier, "No connection")
            courier.send_signal(signal.SIGSTOP)
            await server.start()
            await assign_ride_to_bo(server)
            courier.send_signal(signal.SIGCONT)
            await wait_for_line(courier, "Completed")

            # The app reads this job after the crash, so it must send its reports again.
            courier.send_signal(signal.SIGSTOP)
            await assign_ride_to_bo(server)
            await server.crash()
            courier.send_signal(signal.SIGCONT)
            await server.start()
            await wait_for_line(courier, "Completed")

            courier.send_signal(signal.SIGINT)
            assert await courier.wait() == 0
        finally:
            if courier.returncode is None:
                courier.kill()
                await courier.wait()


def code_lines(text: str) -> int:
    """Count the lines of a program without blank lines and imports."""
    return sum(bool(line.strip()) and not line.startswith("import ") for line in text.splitlines())


def test_the_steps_fit_on_one_page() -> None:
    page = (EXAMPLES / "web-rider/index.html").read_text("utf-8")
    script = page.partition('<script type="module">\n')[2].partition("</script>")[0]
    assert 0 < code_lines(script) <= LONGEST
    assert 0 < code_lines((EXAMPLES / "node-courier/job.js").read_text("utf-8")) <= LONGEST

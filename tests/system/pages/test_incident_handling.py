"""At night everything fails at once, and an operator resolves it from the desk alone."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from gig.v1 import pb
from services.local.ports import free_port
from services.metrics import prometheus
from tests.support.stream import go_online
from tests.support.tools import require_program
from tests.system.pages.desk import act, confirm, job_row, running_desk

pytestmark = pytest.mark.usefixtures("browser")

HERE = (40.75, -73.98)
ALERT = {
    "alert": "ClientsWait",
    "expr": 'gig_attention_items{kind=~"long_wait|stuck_job"} > 0',
    "annotations": {
        "summary": "clients wait for a courier",
        "description": "Look at the jobs that have waited longest",
    },
}


@contextmanager
def watching(folder: Path, port: int, server: str) -> Iterator[None]:
    """Run a Prometheus with one alert for a server."""
    source = prometheus.ScrapeTarget(server)
    config = prometheus.build_config(source, "1s")
    rules = folder / "rules.yml"
    rules.write_text(json.dumps({"groups": [{"name": "night", "rules": [ALERT]}]}), "utf-8")
    config["rule_files"] = [str(rules)]
    (folder / "prometheus.yml").write_text(json.dumps(config), "utf-8")
    program = require_program("prometheus")
    listen = f"--web.listen-address=127.0.0.1:{port}"
    command = [program, f"--config.file={folder / 'prometheus.yml'}", f"--storage.tsdb.path={folder / 'data'}", listen]
    with (folder / "prometheus.log").open("wb") as output, subprocess.Popen(command, stderr=output) as process:
        try:
            yield
        finally:
            process.terminate()


async def find_courier(page: Page, courier_id: str) -> None:
    """Search a courier, open the result, and return to the list of jobs."""
    await page.locator("#find").fill(courier_id)
    await page.locator(f"#found a[href*='courier={courier_id}']").click()
    await page.locator("#find").clear()


async def test_an_operator_resolves_a_bad_night_from_the_desk_alone(page: Page, tmp_path: Path) -> None:
    port = free_port()
    async with running_desk("--long-wait-seconds", "60", "--prometheus-url", f"http://127.0.0.1:{port}") as desk:
        with watching(tmp_path, port, desk.url.removeprefix("http://")):
            await desk.open(page)
            state = page.locator("#state")
            needs = page.locator("[data-group=attention]")
            await expect(state).to_have_text("no problems")

            # Bo has gone home. Cy's phone dies with a parcel on board. Nobody has the skill that Zoe's job needs.
            bo = await desk.courier("bo", HERE)
            await bo.done(go_offline=pb.GoOffline())
            bo.cut()
            cy = await desk.courier("cy", HERE)
            aboard = await desk.job("dave", HERE)
            await cy.accept((await cy.offer()).offer_id)
            await cy.report(aboard.job_id, "PICKED_UP")
            cy.cut()
            waiting = await desk.job("eve", HERE)
            stuck = await desk.job("zoe", HERE, skills=["piano"])
            review = await desk.review("cy")
            urgent_first = ["active alert", "no contact", "long wait", "long wait", "review due"]
            await expect(needs.locator(".badge")).to_have_text(urgent_first)
            await expect(needs).to_contain_text("clients wait for a courier")
            await expect(needs).not_to_contain_text(review)
            await expect(needs.get_by_role("link", name="long wait: select all 2")).to_be_visible()
            await expect(state).to_have_class("badge bad")

            await job_row(page, aboard, "attention").click()
            await expect(page.locator("#subject-need")).to_contain_text("No contact since")
            await confirm(await act(page, "Cancel the job"), "the courier's phone is dead")
            await find_courier(page, "cy")
            await confirm(await act(page, "End the shift"), "the phone is dead")
            await expect(state).to_have_text("2 jobs waiting, no couriers online")

            await find_courier(page, "bo")
            await confirm(await act(page, "Send a notice", Notice="Can you work for an hour?"), "no courier is online")
            await bo.hello()
            assert "Can you work" in (await bo.until(lambda message: message.HasField("notice")))[-1].notice.text
            await bo.done(go_online=go_online(HERE))
            offer = await bo.offer()
            assert [offered.job_id for offered in offer.jobs] == [waiting.job_id]
            await bo.accept(offer.offer_id)

            # Eve has given up. Otherwise Bo, who never moves, would be late for her if the remaining steps are slow.
            await job_row(page, waiting, "en_route").click()
            await confirm(await act(page, "Cancel the job"), "the client has left")
            await bo.done(go_offline=pb.GoOffline())

            await job_row(page, stuck, "attention").click()
            await page.get_by_role("button", name="Why unassigned?").click()
            await expect(page.get_by_role("dialog")).to_contain_text("No courier")
            await page.keyboard.press("Escape")
            await confirm(await act(page, "Cancel the job"), "no courier can carry a piano")

            await needs.get_by_role("link", name="review due").click()
            await page.get_by_role("button", name="Claim and view evidence").click()
            await page.get_by_label("Result").select_option(label="The account is in good standing")
            await page.get_by_label("Answer").fill("The courier's phone was dead, and nobody is at fault.")
            await page.get_by_role("button", name="Decide", exact=True).click()
            await expect(page.locator("#review")).to_contain_text("Decision saved. cy can now see your answer")

            # The alert ends with its cause.
            await expect(state).to_have_text("no problems")
            await expect(state).to_have_class("badge good")
            await page.locator("#tabs").get_by_role("link", name="Desk").click()
            await expect(page.locator("#find")).to_be_visible()
            await expect(needs).to_be_hidden()
            bo.cut()
    await page.goto("about:blank")
    await page.context.clear_cookies()


async def test_the_desk_lists_alerts_while_it_gets_no_overview(page: Page, tmp_path: Path) -> None:
    port = free_port()
    async with running_desk("--long-wait-seconds", "1", "--prometheus-url", f"http://127.0.0.1:{port}") as desk:
        with watching(tmp_path, port, desk.url.removeprefix("http://")):
            await desk.job("eve", HERE)
            await desk.open(page)

            await page.route("**/WatchOverview*", lambda route: route.abort())
            await page.reload()
            await expect(page.locator("#outage")).to_contain_text("clients wait for a courier")

            await page.unroute("**/WatchOverview*")
            await expect(page.locator("#outage")).to_be_hidden()

"""The desk settles what goes wrong in a day, and no page shows an internal id meanwhile."""

import re

import pytest
from playwright.async_api import expect

from gig.client import AsyncRiderClient, JobSpec, delivery, place
from gig.v1 import pb
from tests.support.browser import check_accessible
from tests.system.pages.desk import POLICY, act, confirm, job_row, running_desk
from tests.system.pages.phone import phone_with

SHOP = (42.5, 1.5)
NAMES = {"anna-0a1b2c": "Anna", "pau-3d4e5f": "Pau Riera"}
ANNA, PAU = NAMES
PARCELS = 'market_name = "Sant Julià"' + POLICY.replace(
    "[jobs]", '[matching]\nsolver = "SOLVER_ROUTE_SEARCH"\n[jobs]\ngoods = "GOODS_PARCEL"'
)
COUNT_RINGS = "globalThis.rings = 0; navigator.vibrate = () => { rings += 1; }"


@pytest.fixture(scope="module")
async def desk():
    async with running_desk("--clock-speed", "1", policy=PARCELS) as desk:
        yield desk


async def test_a_new_courier_gets_a_job_finds_nobody_and_is_replaced_by_one_who_hands_a_tour_back(
    desk, browser, screen
):
    links = []
    for courier_id, name in NAMES.items():
        await desk.olu.call(pb.SetProfileRequest(person_id=courier_id, display_name=name, roles=["courier"]))
        links.append((await desk.olu.invite(courier_id, ["courier"])).link)
    async with (
        AsyncRiderClient(desk.process.target, "shop", desk.process.wallet.token("client", "shop")) as shop,
        phone_with(browser, links[0], SHOP) as anna,
        phone_with(browser, links[1], SHOP) as pau,
    ):
        spec = delivery(place(*SHOP, "Bakery"), place(42.5002, 1.5, "Carrer Major 4"))
        job = await shop.place(spec)
        await screen.add_init_script(COUNT_RINGS)
        await desk.open(screen)
        await expect(screen.locator("#market-name")).to_have_text("Sant Julià")
        await screen.locator("#open-menu").click()
        await screen.get_by_label("Play a sound for new problems").check()
        await screen.reload()
        await job_row(screen, job).click()
        form = await act(screen, "Assign to a courier")
        await form.get_by_label("The courier already agreed").check()
        await form.get_by_label("How did they agree?").fill("by radio")
        await confirm(form)
        row = job_row(screen, job, "attention")
        await expect(row).to_contain_text("waiting for courier")
        await expect(screen).to_have_title(re.compile(r"\(1\)"))
        await expect(anna.question).to_contain_text("Job #1")
        await check_accessible(anna.page)
        await anna.go_online("Car")
        await anna.question.get_by_role("button", name="Confirm").tap()
        await anna.do_next_stop()
        await anna.arrive()
        assert await screen.evaluate("rings") == 1
        await anna.find_nobody()
        await expect(row).to_contain_text("nobody there")
        await expect(screen.locator("#subject-need")).to_contain_text("Retry delivery")
        await check_accessible(screen)

        spec.MergeFrom(JobSpec(skills=["piano"]))  # rounds leave these jobs alone
        tour = [await shop.place(spec) for _ in range(2)]
        agreed = {"mode": "ASSIGNMENT_MODE_AGREED", "evidence": "by phone", "accepted_violations": ["skills", "reach"]}
        ids = [one.job_id for one in tour]
        chosen = {"courier_id": ANNA, **agreed}
        done = await desk.olu.intervene(
            "INTERVENTION_KIND_ASSIGN_JOB", "near", job_ids=ids, as_tour=True, assignment=chosen
        )
        assert not done.results[0].error
        await pau.go_online("Car")
        await screen.locator(f"[data-courier={ANNA}] .person").click()
        await confirm(await act(screen, "Give the route to another courier", **{"How did they agree?": "by radio"}))
        await expect(anna.question).to_contain_text("Give Pau Riera the goods for 1 job.")
        await expect(pau.question).to_contain_text("Anna will give you the goods for 1 job.")
        await expect(anna.alerts.locator(".notice", has_text="Your shift has ended")).to_contain_text("gave your route")
        await anna.page.goto(f"{desk.url}/me")
        await anna.page.locator("#my-decisions > summary").click()
        await anna.page.locator("[data-decision]").last.click()
        await expect(anna.page.get_by_role("dialog")).to_contain_text("#1")
        for phone in (anna, pau):
            await check_accessible(phone.page)

        await pau.page.locator("#leave button").tap()
        await pau.page.get_by_role("dialog").get_by_role("button", name="Go offline").tap()
        back = job_row(screen, tour[0], "attention")
        await expect(back).to_contain_text("#2 #3 · Pau Riera")
        await expect(job_row(screen, tour[1])).to_have_count(0)
        await back.click()
        await expect(screen.locator("#subject-need")).to_contain_text("Assign the tour to a courier")
        await screen.get_by_role("button", name="Mark as resolved").click()
        await confirm(screen.get_by_role("form", name="Mark as resolved"))
        await expect(back).to_have_count(0)
        await screen.set_viewport_size({"width": 390, "height": 500})
        await screen.goto(desk.url)
        await expect(row).to_be_in_viewport()

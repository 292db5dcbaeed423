"""Representatives read the measures of a busy market, which identify nobody."""

import re

import pytest
from playwright.async_api import expect

from dispatcher.core.roles import Role
from dispatcher.measures import CATALOGUE
from gig.client import AsyncOperatorClient
from gig.v1 import pb
from tests.support.browser import check_accessible, fits_a_phone
from tests.system.pages.charts import find_panel, read_all_measures
from tests.system.pages.conftest import DemoServer, Seen

pytestmark = pytest.mark.usefixtures("browser")


async def test_a_representative_reads_all_measures_of_a_busy_market_and_no_name(demo: DemoServer, seen: Seen) -> None:
    page = seen.page
    target = demo.process.target
    wallet = demo.process.wallet
    await page.goto(f"{demo.url}/?tab=measures&board=gig-incentives")
    await expect(find_panel(page, "Average rating").locator("strong")).to_have_text(re.compile(r"\d"))  # a job is rated
    await page.get_by_role("button", name="Overview").click()
    async with AsyncOperatorClient(target, "olu", wallet.token("operator", "olu")) as olu:
        people = {one.courier.courier_id async for one in olu.find_couriers()}
        people |= {job.client_id async for job in olu.find_jobs()}
    async with AsyncOperatorClient(target, "rita", wallet.token(Role.REPRESENTATIVE, "rita")) as rita:
        while not (measures := await rita.call(pb.GetMarketMeasuresRequest())).measures:
            earnings = find_panel(page, "Average earnings per online hour").locator("strong")
            await expect(earnings).not_to_have_text(await earnings.inner_text())  # the market has moved on
        responses = f"{measures} {await rita.policy()} {await rita.zones()}"
    assert len(people) > 10
    assert [person for person in people if person in responses] == []
    assert [one.slug for one in measures.measures] == [measure.slug for measure in CATALOGUE]

    await page.goto(f"{demo.url}/measures{demo.signed_in(Role.REPRESENTATIVE, 'rita')}")
    await expect(find_panel(page, "Average earnings per online hour")).to_contain_text(re.compile(r"this week.*\$\d"))
    texts = await read_all_measures(page)
    assert len(texts) == len(CATALOGUE)
    assert any(re.search(r"(?s)^Utilisation.*\d%", text) for text in texts)
    assert not re.search(r"p50|minor units|NaN|undefined", " ".join(texts))
    assert await fits_a_phone(page)
    await check_accessible(page)
    assert seen.faults == []

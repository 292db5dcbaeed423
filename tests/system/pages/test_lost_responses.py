"""Every form that loses a response keeps its request ID across edits, and then shows what its first attempt did."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest
from playwright.async_api import Page, expect

from gig.v1 import pb
from tests.support.kit import spec
from tests.support.times import START
from tests.system.pages.desk import Desk, act, running_desk
from tests.system.pages.forms import ON_ACCOUNT, Scene, lose_next_response

UNKNOWN = "This may already be saved."


@pytest.fixture(scope="module")
async def desk() -> AsyncIterator[Desk]:
    async with running_desk(policy=ON_ACCOUNT) as running:
        yield running


@pytest.fixture
async def scene(desk: Desk, screen: Page) -> Scene:
    return await Scene.start(desk, screen)


# Each of these opens a form, and returns its method, its button, the label of a field, and two values for it.


async def add_pay(scene: Scene):
    await scene.desk.open(scene.page, f"?courier={scene.courier.courier_id}")
    await act(scene.page, "Add pay", Reason="waited")
    return "Intervene", "Confirm", "Amount", "1.11", "2"


async def limits(scene: Scene):
    await scene.desk.open(scene.page, f"?client={scene.client_id}")
    await act(scene.page, "Change limits", Reason="contract")
    return "SetClientLimits", "Confirm", "Open jobs", "77", "88"


async def account_payment(scene: Scene):
    await scene.ride()
    await scene.desk.open(scene.page, f"?account={scene.client_id}")
    form = await act(scene.page, "Record a payment", Reason="paid", Reference="R-1")
    await form.get_by_label("Who pays?").select_option(index=1)
    return "SettleAccount", "Confirm", "Amount", "1.11", "2"


async def open_period(scene: Scene) -> None:
    await scene.desk.open(scene.page, "?tab=month")
    await scene.page.locator("#month").get_by_role("button", name=scene.name).click()


async def reversal(scene: Scene):
    await scene.ride()
    await open_period(scene)
    await scene.fill("Amount", "1")
    await scene.press("Record a payment")
    await expect(scene.page.locator("#toast")).to_have_text("Payment recorded.")
    await scene.page.locator("#month").get_by_role("button", name=scene.name).click()
    await scene.dialog.get_by_role("button", name="Reverse").click()
    return "ReverseEntry", "Confirm", "Reason", "bounced", "other"


async def shift(scene: Scene):
    await scene.desk.olu.call(pb.SetProfileRequest(person_id="hourly", roles=["courier"], hourly_wage=1500))
    await scene.desk.courier("hourly", (70.0, 30.0))
    await scene.desk.open(scene.page, "?courier=hourly")
    await act(scene.page, "Timesheet")
    await scene.press("Add a shift")
    day = (START - timedelta(days=2)).date()
    await scene.fill("Start of shift", f"{day}T08:00")
    await scene.fill("End of shift", f"{day}T12:00")
    return "CorrectShift", "Save", "Reason", "forgot the phone", "other"


async def client_tariff(scene: Scene):
    await scene.desk.open(scene.page, f"?client={scene.client_id}")
    await act(scene.page, "Custom prices")
    await scene.page.get_by_role("checkbox", name="Custom prices for rides").check()
    return "SetClientTariff", "Save", "Reason", "contract", "other"


async def invitation(scene: Scene):
    await scene.desk.open(scene.page)
    await scene.press("Invite")
    return "SetProfile", "Create the link", "Name", "Ada", "Eve"


async def profile(scene: Scene):
    await scene.desk.open(scene.page, f"?client={scene.client_id}")
    await act(scene.page, "Name, phone and type of goods")
    return "SetProfile", "Save", "Phone", "123 456", "654 321"


async def vehicle(scene: Scene):
    await scene.desk.open(scene.page, f"?courier={scene.courier.courier_id}")
    await act(scene.page, "Describe the vehicle")
    return "SetProfile", "Save", "Colour", "teal", "pink"


async def capacity(scene: Scene):
    await scene.desk.open(scene.page, f"?courier={scene.courier.courier_id}")
    await act(scene.page, "Capacity")
    return "SetProfile", "Save", "Parcels", "77", "88"


async def open_new_order(scene: Scene) -> None:
    await scene.open_as_client(scene.page)
    await scene.press("New order")
    await scene.dialog.get_by_label("Kind").select_option(label="Delivery")
    await scene.choose_place("Pickup", 0.001)
    await scene.choose_place("Drop-off", 0.01)
    await scene.priced()


async def new_series(scene: Scene):
    await open_new_order(scene)
    await scene.dialog.get_by_text("Schedule for later").click()
    await scene.fill("Pickup from", "08:30")
    await scene.dialog.get_by_text("Repeat", exact=True).click()
    await scene.dialog.get_by_label("Mon").check()
    return "CreateSeries", "Save recurring order", "Notes for the courier", "ring twice", "other"


async def changed_series(scene: Scene):
    order = spec(scene.at, (scene.at[0] + 0.01, 30.0), pickup_after=START + timedelta(days=5))
    await scene.desk.olu.call(
        pb.CreateSeriesRequest(client_id=scene.client_id, spec=order, recurrence={"rule": "FREQ=DAILY"})
    )
    await scene.open_as_client(scene.page)
    await scene.press("Recurring orders")
    await scene.press("Edit")
    await scene.priced()
    return "ChangeSeries", "Save recurring order", "Notes for the driver", "ring twice", "other"


async def edit(scene: Scene):
    job = await scene.order(pickup_after=START + timedelta(days=5))
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    await act(scene.page, "Edit")
    await scene.priced()
    await scene.fill("Notes for the driver", "ring twice")
    return "ChangeJob", "Save changes", "Reason", "asked by phone", "other"


async def open_ride(scene: Scene, action: str) -> None:
    job = await scene.ride()
    await scene.open_as_client(scene.page)
    await scene.page.get_by_role("button", name=f"#{job.number}").click()
    await scene.press(action)


async def tip(scene: Scene):
    await open_ride(scene, "Add a tip")
    return "AddTip", "Send tip", "Tip (USD)", "1.11", "2"


async def rating(scene: Scene):
    await open_ride(scene, "Rate the ride")
    await scene.dialog.get_by_label("5 stars").check(force=True)
    return "RateJob", "Send rating", "Comment", "kind", "other"


async def appeal(scene: Scene):
    await open_ride(scene, "Appeal the fare")
    await expect(scene.dialog).to_contain_text("Why do you disagree?")
    return "ContestDecision", "Appeal this decision", "Why do you disagree?", "too long", "other"


async def review(scene: Scene):
    review_id = await scene.desk.review(scene.courier.courier_id)
    await scene.desk.open(scene.page, f"?review={review_id}", "reviewer")
    await scene.press("Claim and view evidence")
    await scene.page.get_by_label("Result").select_option(index=1)
    return "DecideReview", "Decide", "Answer", "nothing was wrong", "another answer"


FORMS = [
    add_pay,
    limits,
    account_payment,
    reversal,
    shift,
    client_tariff,
    invitation,
    profile,
    vehicle,
    capacity,
    new_series,
    changed_series,
    edit,
    tip,
    rating,
    appeal,
    review,
]


async def send_twice(scene: Scene, method: str, button: str, label: str, first: str, second: str) -> None:
    """Lose the response, edit the form, and send it again. The page must show the first value as the saved one."""
    page = scene.page
    field = page.get_by_label(label).filter(visible=True).last
    await lose_next_response(page, method)
    await field.fill(first)
    await scene.press(button)
    await expect(page.get_by_text(UNKNOWN)).to_be_visible()

    await field.fill(second)
    await scene.press(button)
    saved = page.get_by_role("dialog", name="Already saved")
    await expect(saved.get_by_text(first, exact=True)).to_be_visible()
    await saved.get_by_role("button", name="Done").click()
    await expect(page.get_by_text(UNKNOWN)).to_be_hidden()


@pytest.mark.parametrize("open_form", FORMS)
async def test_an_edited_retry_shows_what_the_first_attempt_saved(scene: Scene, open_form):
    await send_twice(scene, *await open_form(scene))


async def test_a_refund_is_made_once_although_its_reason_is_edited(scene: Scene):
    job = await scene.ride()
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    await act(scene.page, "Refund the client", Amount="1")

    await send_twice(scene, "Intervene", "Confirm", "Reason", "late", "very late")

    assert (await scene.job(job)).money.refunded_minor_units == 100


async def test_a_refund_is_made_once_although_its_dialog_is_closed_and_opened_again(scene: Scene):
    job = await scene.ride()
    await scene.desk.open(scene.page, f"?job={job.job_id}")
    await lose_next_response(scene.page, "Intervene")
    await act(scene.page, "Refund the client", Amount="1", Reason="late")
    await scene.press("Confirm")
    await expect(scene.dialog).to_contain_text(UNKNOWN)
    await scene.dialog.get_by_role("button", name="Close").click()
    await scene.press("Discard")

    await act(scene.page, "Refund the client", Amount="1", Reason="very late")
    await scene.press("Confirm")
    await scene.press("Done")

    await expect(scene.dialog).to_contain_text("This wasn’t saved, because an earlier attempt was.")
    assert (await scene.job(job)).money.refunded_minor_units == 100


async def test_a_part_payment_is_recorded_once_and_its_retry_says_so(scene: Scene):
    job = await scene.ride()
    await open_period(scene)
    await lose_next_response(scene.page, "SettleMonth")
    await scene.fill("Amount", "1")
    await scene.press("Record a payment")
    await expect(scene.dialog).to_contain_text(UNKNOWN)

    await scene.press("Record a payment")

    await expect(scene.page.locator("#toast")).to_have_text("Payment recorded.")
    row = scene.page.locator("#month").get_by_role("row", name=scene.name)
    await expect(row.locator(".open")).to_have_text(f"${job.fare.total.minor_units / 100 - 1:.2f}")


async def test_an_order_is_placed_once_although_it_is_edited(scene: Scene):
    await open_new_order(scene)

    await send_twice(scene, "PlaceJob", "Place order", "Notes for the courier", "ring twice", "other")

    await scene.press("Done")
    await expect(scene.page.locator("#open li")).to_have_count(1)


async def test_a_policy_is_published_once_although_its_form_is_edited(scene: Scene):
    page = scene.page
    before = (await scene.desk.olu.call(pb.GetPolicyRequest())).policy.version
    await scene.desk.open(page, "?tab=policy")
    await page.get_by_text("Advanced").click()
    await lose_next_response(page, "SetPolicy")
    for seconds in (3599, 3598):
        await page.get_by_label("Changes (TOML)").fill(f'offers.time_to_answer = "{seconds}s"')
        await scene.press("Compare")
        await page.locator("#publish").click()
        await expect(page.get_by_text(UNKNOWN if seconds == 3599 else "Already saved")).to_be_visible()

    await expect(scene.dialog).to_contain_text("3599s")
    assert (await scene.desk.olu.call(pb.GetPolicyRequest())).policy.version == before + 1

"""At a pickup or a rank, only what usable GPS fixes support earns money or a turn. Silence alone costs nothing."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from itertools import count
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from gig.v1 import pb
from services.ingest.intake import PendingBatch
from tests.sizes import costly
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, north, spec
from tests.support.policies import steady_policy
from tests.support.stream import go_online
from tests.support.zones import collection, square

# As in a market from `gig init`, a locked phone keeps its position for 30 min.
RULES = policy.apply_changes(steady_policy("rides"), 'couriers = {position_limit = "1800s", silence_limit = "7200s"}')
FEE = 500
ROUGH = 900
SILENT = None
STEP_S = 30


@dataclass
class Street:
    """A market whose drivers are some metres north of the pickup."""

    market: HandMarket
    metres: dict[str, float] = field(default_factory=dict)

    async def do(self, request: object, job_id: str = "") -> None:
        runtime = self.market.host.runtime
        await runtime.submit(Command(request, item_id=job_id, live=runtime.positions), lambda _market: None)

    def job(self, job_id: str = "job") -> pb.Job:
        return queries.job(self.market.host.runtime.market, job_id)

    async def go_online(self, metres: float, driver: str = "bo") -> None:
        self.metres[driver] = metres
        await self.do(pb.GoOnlineRequest(courier_id=driver, online=go_online(north(metres))))

    async def drive(self, to_m: float, seconds: int, accuracy_m: float | None, driver: str = "bo") -> None:
        from_m = self.metres[driver]
        for elapsed_s in range(STEP_S, seconds + 1, STEP_S):
            self.market.clock.wait(STEP_S)
            self.metres[driver] = from_m + (to_m - from_m) * elapsed_s / seconds
            if accuracy_m is not SILENT:
                self.send_fix(accuracy_m, driver)

    def send_fix(self, accuracy_m: float, driver: str = "bo") -> None:
        latitude, longitude = north(self.metres[driver])
        batch = pb.LocationBatch(latitudes=[latitude], longitudes=[longitude], accuracies_metres=[accuracy_m])
        number = queries.courier_number(self.market.host.runtime.market, driver)
        received_ms = self.market.clock.now() // 1000
        intake = self.market.host.positions.intake
        intake.add(PendingBatch(courier_number=number, batch=batch, received_ms=received_ms, refuse=pytest.fail))
        intake.drain()

    async def order(self, job_id: str = "job") -> str:
        """Order a ride, and return the driver who is offered it."""
        await self.do(pb.PlaceJobRequest(client_id=f"rider-of-{job_id}", spec=spec(HERE, north(-3000))), job_id)
        await self.market.pass_(10)
        await self.market.round()
        return self.job(job_id).courier_id

    async def accept(self, metres: float) -> None:
        await self.go_online(metres)
        await self.accept_offer()

    async def accept_offer(self) -> None:
        await self.order()
        answer = pb.OfferAnswer(offer_id=self.job().offer_id, answer=pb.ANSWER_ACCEPT)
        await self.do(pb.AnswerOfferRequest(courier_id="bo", answer=answer))

    async def report(self, step: str) -> None:
        progress = pb.Progress(job_id="job", step=f"PROGRESS_STEP_{step}")
        await self.do(pb.ReportProgressRequest(courier_id="bo", progress=progress))

    async def cancel(self, job_id: str = "job") -> None:
        await self.do(pb.CancelJobRequest(client_id=f"rider-of-{job_id}", job_id=job_id))


@pytest.fixture
def streets(pool, postgres, tmp_path):
    numbers = count()

    @asynccontextmanager
    async def serve() -> AsyncIterator[Street]:
        (folder := tmp_path / str(next(numbers))).mkdir()
        async with hand_market(pool, postgres, folder, RULES) as market:
            yield Street(market)
            assert check_ledger(await market.log())[1] == []

    return serve


class Story(NamedTuple):
    """A driver accepts 1.2 km away, drives for 2 min to ``stop_m`` from the pickup, and stays there."""

    stop_m: int
    accuracy_m: float | None = 10
    is_locked: bool = False
    reports_arrival: bool = True
    wait_s: int = 330
    end: str = "NO_SHOW"


async def play(streets, story: Story) -> pb.Job:
    async with streets() as street:
        await street.accept(1200)
        await street.drive(story.stop_m, 120, story.accuracy_m)
        if story.reports_arrival:
            await street.report("ARRIVED")
        await street.drive(story.stop_m, story.wait_s, SILENT if story.is_locked else story.accuracy_m)

        if story.end == "RIDE":
            await street.drive(0, 120 if story.stop_m > 200 else 0, story.accuracy_m)
            await street.report("PICKED_UP")
            await street.drive(-3000, 420, story.accuracy_m)
            await street.report("COMPLETED")
        elif story.end == "NO_SHOW" and story.reports_arrival:
            await street.report("NO_SHOW")
        else:
            await street.cancel()
        return street.job()


STORIES = st.builds(
    Story,
    stop_m=st.sampled_from([0, 140, 190, 260, 450, 1200]),
    accuracy_m=st.sampled_from([10, 60, 400, ROUGH, SILENT]),
    is_locked=st.booleans(),
    reports_arrival=st.just(True),
    wait_s=st.sampled_from([330, 600, 2100]),
    end=st.sampled_from(["NO_SHOW", "CANCEL", "RIDE"]),
)


@costly(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(STORIES)
@example(Story(450))
@example(Story(0, is_locked=True, wait_s=2100))
@example(Story(450, end="RIDE"))
@example(Story(1200, ROUGH, end="CANCEL"))
async def test_neither_a_false_arrival_nor_bad_gps_pays_and_an_honest_driver_is_never_refused(streets, story) -> None:
    job = await play(streets, story)
    money = job.money
    is_usable = story.accuracy_m not in (ROUGH, SILENT)
    is_there = story.stop_m <= 150 + min(story.accuracy_m or 0, 50)

    if not (is_there and is_usable) and story.end != "RIDE":
        assert (money.fare_minor_units, money.pay_minor_units) == (0, 0)
        assert job.fault != pb.FAULT_CLIENT
        assert money.held_minor_units >= FEE, "the pin or the phone may be wrong"
    elif not is_there:
        without_report = (await play(streets, story._replace(reports_arrival=False))).money
        # From 260 m, the driver really is at the pickup for the last 90 s, and the trail adds up to 120 s of leeway.
        # Riders then pay $0.40 a minute after 180 s, and drivers get $0.35 a minute after 120 s.
        fare_for_waiting, pay_for_waiting = (20, 53) if story.stop_m == 260 else (0, 0)
        assert money.fare_minor_units <= without_report.fare_minor_units + fare_for_waiting
        assert money.pay_minor_units <= without_report.pay_minor_units + pay_for_waiting
    else:
        with_good_gps = (await play(streets, story._replace(stop_m=0, accuracy_m=10, is_locked=False))).money
        assert money.pay_minor_units + money.held_minor_units == with_good_gps.pay_minor_units >= FEE
        assert money.held_minor_units == 0 or not is_usable


@pytest.mark.parametrize("accuracy_m", [10, ROUGH, SILENT])
@pytest.mark.parametrize("stop_m", [1200, 2000])
async def test_a_driver_who_comes_no_nearer_is_not_paid_whatever_the_phone_sends(streets, stop_m, accuracy_m) -> None:
    story = Story(stop_m, accuracy_m, reports_arrival=False, wait_s=30)
    money = (await play(streets, story)).money
    is_seen_parked = (stop_m, accuracy_m) == (1200, 10)
    assert (money.pay_minor_units, money.held_minor_units > 0) == (0, not is_seen_parked)


@pytest.mark.parametrize(("drives_off", "fee"), [(False, FEE), (True, 0)])
async def test_inaccurate_fixes_undo_a_confirmed_arrival_only_from_far_away(streets, drives_off, fee) -> None:
    async with streets() as street:
        await street.accept(1200)
        await street.drive(0, 120, 10)
        await street.report("ARRIVED")
        await street.drive(2500 if drives_off else 0, 330, ROUGH)
        await street.report("NO_SHOW")
        assert street.job().money.fare_minor_units == fee


async def test_reporting_the_arrival_early_does_not_shorten_the_wait_for_a_no_show(streets) -> None:
    async with streets() as street:
        await street.accept(1200)
        await street.report("ARRIVED")
        await street.drive(0, 300, 10)
        await street.report("NO_SHOW")
        assert (street.job().money.fare_minor_units, street.job().money.held_minor_units) == (0, FEE)


async def test_the_desk_sees_a_driver_who_falsely_reported_arriving_as_late(streets) -> None:
    async with streets() as street:
        await street.accept(450)
        await street.report("ARRIVED")
        await street.drive(450, 1020, 10)
        assert [item.kind for item in await street.market.attention()] == [pb.ATTENTION_KIND_LATE_PICKUP]


@pytest.mark.parametrize(
    ("metres", "seconds", "accuracy_m", "reason"),
    [
        (0, 1500, SILENT, ""),
        (0, STEP_S, ROUGH, ""),
        (230, 60, 10, ""),
        (280, 60, 10, "you were outside the zone"),
        (2000, 90, ROUGH, "your GPS was too inaccurate"),
    ],
)
async def test_a_taxi_gets_its_turn_only_at_the_rank(streets, metres, seconds, accuracy_m, reason) -> None:
    async with streets() as street:
        rank = square(HERE[1] - 0.0005, HERE[0] - 0.0005, 0.001, name="rank", rule="queue")  # 56 m to its north edge
        await street.do(pb.SetZonesRequest(geojson=collection(rank), operator_id="olu"))
        for driver in ("first", "second"):
            await street.go_online(0, driver)
            await street.market.pass_(10)

        await street.drive(metres, seconds, accuracy_m, "first")
        assert await street.order() == ("second" if reason else "first")
        if reason:
            request = pb.ExplainNoOfferRequest(job_id="job", courier_id="first")
            (explained,) = (await street.market.transparency.ExplainNoOffer(request)).rounds
            assert (explained.verified, explained.sentence.endswith(f"{reason}.")) == (True, True)

            await street.cancel()
            await street.drive(0, STEP_S, 10, "first")
            assert await street.order("next") == "first"


async def test_going_home_with_a_locked_phone_does_not_count_as_driving_to_the_rider(streets) -> None:
    async with streets() as street:
        await street.go_online(100)
        await street.drive(900, 120, 10)
        await street.drive(100, 600, SILENT)
        await street.accept_offer()
        await street.drive(100, 60, 10)
        assert street.market.host.courier_views.get_views(["job"])["job"].courier.accuracy_metres > 700

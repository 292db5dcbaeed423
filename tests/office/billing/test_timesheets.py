"""The wages in the ledger and in the months always equal the timesheet."""

import asyncio
import csv
import io
import json
import zipfile
from itertools import pairwise

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from gig.client import AsyncCourierClient, CallError
from gig.v1 import pb
from tests.sizes import costly
from tests.support.coop import MONTHS, OLU, Coop
from tests.support.kit import HERE, intervention, spec
from tests.support.signing import WALLET
from tests.support.stream import go_online

WAGE = "employment.hourly_wage = 1399"
HOUR = 3600
ONLINE = Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(HERE)))


async def shifts(here: Coop) -> list[pb.Shift]:
    sheets = [await here.olu.call(pb.GetTimesheetRequest(courier_id="bo", month=month)) for month in MONTHS[:2]]
    return [row.shift for sheet in sheets for row in sheet.rows]


async def correct(here: Coop, shift_id: int, start_s: int, length_s: int, breaks_s: int = 0) -> None:
    times = {"start_time": start_s, "end_time": start_s + length_s, "breaks": breaks_s}
    fields = {name: {"seconds": seconds} for name, seconds in times.items()}
    await here.olu.call(pb.CorrectShiftRequest(courier_id="bo", shift_id=shift_id, reason="as agreed", **fields))


CORRECTIONS = st.tuples(st.booleans(), st.integers(-30, 30), st.integers(0, 9 * HOUR), st.integers(0, HOUR))


@costly(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(corrections=st.lists(CORRECTIONS, min_size=4, max_size=8))
async def test_wages_equal_the_timesheet_after_concurrent_corrections_in_a_settled_month(coop, corrections) -> None:
    async with coop(WAGE) as here:
        await here.go_to("2027-11", -200)
        await here.serve(collect_minor_units=500)
        await here.go_to("2027-11", 30 * HOUR)
        await here.settle("2027-11")
        (first,) = await shifts(here)

        calls = (
            correct(here, 0 if adds else first.shift_id, first.start_time.seconds + hours * HOUR, *rest)
            for adds, hours, *rest in corrections
        )
        for result in await asyncio.gather(*calls, return_exceptions=True):
            assert result is None or "must" in str(result) or "overlaps" in str(result)

        sheet = await shifts(here)
        host = here.market.host
        worked = [one.end_time.seconds - one.start_time.seconds - one.breaks.seconds for one in sheet]
        due = sum((seconds * 1399 + HOUR // 2) // HOUR for seconds in worked)

        store = host.runtime.database.store
        ledger, wrong = check_ledger([await store.event(number + 1) for number in range(host.market.sequence)])
        assert (ledger.workers["bo"], wrong, queries.open_accounts(host.market)) == (due, [], {})
        assert sum([one.gross_minor_units for name in MONTHS[:2] for one in (await here.olu.month(name)).wages]) == due
        real = [one for one in sheet if one.worked.seconds]
        assert all(one.end_time.seconds <= later.start_time.seconds for one, later in pairwise(real))


async def test_a_silent_shift_lasts_twelve_real_hours_and_is_marked_until_corrected(coop) -> None:
    async with coop(WAGE, 'couriers.silence_limit = "300s"') as here:
        await here.go_to("2027-11", -27 * HOUR)  # the clocks go back in this night
        await here.do(ONLINE)
        await here.market.pass_(11 * HOUR)
        assert not await shifts(here)
        await here.market.pass_(HOUR)
        (shift,) = await shifts(here)
        (row,) = csv.DictReader(io.StringIO((await here.olu.export_month("2027-10")).decode()))
        names = "account", "since", "currency", "hours", "gross_wages", "shifts_to_check"
        assert [row[name] for name in names] == ["wages", "2027-10-30", "USD", "0.5000", "7.00", "1"]
        assert shift.claim.end_time.seconds - shift.claim.start_time.seconds == 12 * HOUR
        market_id = here.market.host.market_id
    async with coop(WAGE, market_id=market_id) as here:
        await correct(here, shift.shift_id, shift.start_time.seconds, 2 * HOUR, HOUR)
        (wages,) = (await here.olu.month("2027-10")).wages
        assert (wages.gross_minor_units, wages.shifts_to_check) == (1399, 0)


async def test_the_desk_lists_a_quiet_shift_until_it_is_confirmed_and_the_file_has_its_times(coop) -> None:
    async def list_problems() -> list[str]:
        response = await here.olu.call(pb.ListAttentionRequest(kind="ATTENTION_KIND_SHIFT_TO_CHECK"))
        return [item.sentence for item in response.items]

    async with coop(WAGE) as here:
        await here.go_to("2027-11", 8 * HOUR)
        await here.do(ONLINE)
        await here.market.pass_(HOUR)
        await here.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=True)))
        await here.market.pass_(HOUR)
        assert await list_problems() == []
        await here.market.pass_(HOUR)
        assert "inactive for hours" in "".join(await list_problems())

        await here.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=False)))
        await here.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        assert "Correct or confirm" in "".join(await list_problems())
        (row,) = csv.DictReader(io.StringIO((await here.olu.export_month("2027-11", by_job=True)).decode()))
        cells = [row[name] for name in ("start", "end", "break_hours", "hours")]
        assert cells == ["2027-11-01 08:00:00", "2027-11-01 11:00:00", "2.0000", "1.0000"]

        (shift,) = await shifts(here)
        await correct(here, shift.shift_id, shift.start_time.seconds, 3 * HOUR, 2 * HOUR)
        assert await list_problems() == []


async def test_a_wrong_correction_names_its_field(coop) -> None:
    async with coop(WAGE) as here:
        await here.serve()
        await here.do(ONLINE)
        await here.market.pass_(HOUR)
        (shift,) = await shifts(here)
        start_s = shift.start_time.seconds
        for text, arguments in {
            "end_time.*overlaps": (0, start_s - 10, 11),
            "end_time.*still running": (shift.shift_id, start_s, HOUR),
            "end_time.*24 hours": (shift.shift_id, start_s, -1),
            "breaks": (shift.shift_id, start_s, 10, 11),
            "shift '1'": (1, start_s - 10, 5),
        }.items():
            with pytest.raises(CallError, match=text):
                await correct(here, *arguments)


async def test_missing_positions_hold_nothing_and_an_erasure_keeps_the_wages(coop) -> None:
    async with coop(WAGE) as here:
        for end in ("COMPLETED", "FAILED"):
            await here.serve(end=end)
        assert not queries.reviews(here.market.host.market)
        async with AsyncCourierClient(f"127.0.0.1:{here.market.port}", "bo", WALLET.token("courier", "bo")) as bo:
            await bo.erase_my_data()
        (wages,) = (await here.olu.month()).wages
        assert wages.person_id != "bo"
        assert wages.worked.seconds >= 800


async def test_a_break_with_a_load_aboard_outlasts_silence_and_a_restart(coop) -> None:
    async with coop(WAGE) as here:
        await here.do(ONLINE)
        await here.do(Command(pb.PlaceJobRequest(client_id="shop", spec=spec()), item_id="job"))
        agreed = {"courier_id": "bo", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "a call"}
        await here.do(intervention("assign_job", "job", assignment=agreed, **OLU))
        await here.report("job", "PICKED_UP")
        await here.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=True)))
        market_id = here.market.host.market_id
    async with coop(WAGE, market_id=market_id) as here:
        for _ in range(3):
            await here.market.pass_(HOUR)
        assert queries.couriers_on_break(here.market.host.market) == ["bo"]
        await here.report("job", "COMPLETED")
        totals = queries.job(here.market.host.market, "job").money
        assert totals.fare_minor_units > totals.pay_minor_units == 0


async def test_the_personal_export_has_the_corrected_timesheet(coop) -> None:
    async with coop(WAGE) as here:
        await here.serve()
        (shift,) = await shifts(here)
        await correct(here, shift.shift_id, shift.start_time.seconds - HOUR, HOUR)
        async with AsyncCourierClient(f"127.0.0.1:{here.market.port}", "bo", WALLET.token("courier", "bo")) as bo:
            archive = zipfile.ZipFile(io.BytesIO(await bo.export_my_data()))
        assert json.loads(archive.read("timesheet.jsonl"))["worked"] == "3600s"
        assert b"earlier_shift" in archive.read("work_log.jsonl")

"""An import places each row once, by the rules of PlaceJob, and says why it cannot place the others."""

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import datetime, timedelta
from itertools import count, product

import grpc
import pytest
from google.protobuf.json_format import ParseDict
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.redaction.fields import remove_texts
from dispatcher.core.redaction.people import Erased
from dispatcher.market import queries
from dispatcher.market.job_model.orders import fill_order, to_job_spec
from dispatcher.market.job_model.stops import get_order_fields
from gig.client import AsyncOperatorClient
from gig.client.messages import to_place
from gig.v1 import pb
from services.cli.main import app
from tests.office.imports.files import as_csv, as_xlsx
from tests.support.addresses import ALDOSA, beside, index_of, write_villages
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

NEW, PLACED, ALREADY, ERROR, DIFFERS, CHANGED = pb.ImportStatus.values()[1:7]
MISSING = pb.IMPORT_STATUS_MISSING
HEADER = ["Reference", "Adresse", "Pickup", "Phone"]
SHOP = "42.5, 1.5"
HOUSE = "Carrer Major 7"
OTHER = "Carrer Major 5, Bixes"
_numbers = count()


@pytest.fixture(scope="module")
async def market(pool, postgres, tmp_path_factory) -> AsyncIterator[HandMarket]:
    folder = tmp_path_factory.mktemp("villages")
    index = index_of(write_villages(folder / "map.osm"), folder, pool, postgres.dsn)
    await index.load()
    async with hand_market(pool, postgres, folder, policy.load("plain"), addresses=index) as served:
        yield served


@pytest.fixture
def shop() -> str:
    return f"shop-{next(_numbers)}"


async def send(market: HandMarket, shop: str, content: bytes, by: str = "", **more: object) -> list[pb.ImportedRow]:
    """Import all pages of a file, as the shop or as the operator ``by``."""
    request = pb.ImportJobsRequest(**{"request_id": f"r{next(_numbers)}", **more}, client_id=shop, content=content)
    rows: list[pb.ImportedRow] = []
    while not rows or request.page_token:
        page = await market.jobs.ImportJobs(request, metadata=WALLET.get_metadata("operator", by) if by else None)
        rows += page.rows
        request.page_token = page.next_page_token
    return rows


def statuses(rows: list[pb.ImportedRow]) -> list[int]:
    return [row.status for row in rows]


async def placed(market: HandMarket, shop: str) -> list:
    return [event.job_placed.job for event in await market.log() if event.job_placed.job.client_id == shop]


async def test_a_preview_has_the_places_prices_and_errors_of_the_import_and_places_nothing(market, shop) -> None:
    rows = [["A", HOUSE, SHOP], [], ["B", "Carrer Major 5", SHOP], ["C", HOUSE, SHOP, "call me"], ["D", HOUSE]]
    preview = await send(market, shop, as_xlsx([HEADER, *rows]), "olu", preview=True)
    assert not await placed(market, shop)
    assert [(row.row, row.status, row.error.heading) for row in preview] == [
        (2, NEW, ""),
        (4, ERROR, "Adresse"),
        (5, ERROR, "Phone"),
        (6, ERROR, "Pickup"),
    ]
    choice = pb.PlaceChoice(row=4, dropoff=preview[1].error.candidates[1])
    done = await send(market, shop, as_xlsx([HEADER, *rows]), "olu", choices=[choice])
    assert statuses(done) == [PLACED, PLACED, ERROR, ERROR]
    first, second = await placed(market, shop)
    previewed = fill_order(pb.Job(), preview[0].spec)
    assert [*map(get_order_fields, first.stops)] == [*map(get_order_fields, previewed.stops)]
    assert (first.kind, first.reference, first.items) == (previewed.kind, previewed.reference, previewed.items)
    assert first.fare.total.minor_units == preview[0].fare.minor_units
    assert (first.entered_by, first.number, second.stops[-1].place) == ("olu", done[0].number, choice.dropoff)


@pytest.mark.parametrize("heading", ["Town", "Localité", "Gemeinde"])
async def test_a_house_that_the_map_lacks_goes_to_its_neighbours_with_the_text_of_the_file(
    market, shop, heading
) -> None:
    streets = {"Carrer Major": 0, "Av. St Julia": 2, "Hauptstrase": 3, "W 42nd St": 4}
    cases = [*product(streets, ["{} 9", "18 {}", "{}, 21 b", "{} 4, 2n 1a"])]
    rows = [[form.format(street), "Aldosa", SHOP] for street, form in cases]
    found = await send(market, shop, as_csv([["Address", heading, "Pickup"], *rows]), preview=True)
    for (street, _), (text, *_), row in zip(cases, rows, found, strict=True):
        assert (row.status, row.spec.dropoff.label) == (NEW, f"{text}, Aldosa")
        assert row.spec.dropoff.position.latitude == pytest.approx(beside(ALDOSA, streets[street], 0)[0], abs=0.0003)
        assert [match.approximate for match in row.matches] == [True]


async def test_another_name_or_city_is_neither_taken_nor_suggested(market, shop) -> None:
    names = ["Carrer Joan Maragall{}, Aldosa", "Avinguda Sant Antoni{}", "Hospital Nou{}, Aldosa", "Mill 3rd Rd{}"]
    cities = ["Mill Rd{}, Bixes", "Hauptstraße{}, Paris"]
    rows = [["", form.format(number), SHOP] for form, number in product(names + cities, ["", " 5", " 12", " 99"])]
    for row in await send(market, shop, as_csv([HEADER, *rows]), preview=True):
        assert (row.status, [*row.error.candidates]) == (ERROR, []), row.spec.dropoff.address


async def test_a_street_in_two_villages_needs_a_choice_which_keeps_the_house_number(market, shop) -> None:
    (row,) = await send(market, shop, as_csv([HEADER, ["A", "Carrer Major 9", SHOP]]))
    assert (row.status, [place.label[:15] for place in row.error.candidates]) == (ERROR, ["Carrer Major 9,"] * 2)


async def test_no_job_is_placed_twice_days_later_after_a_restart(pool, postgres, tmp_path_factory, shop) -> None:
    there = "42.51, 1.5"
    plain = policy.load("plain")
    good = [["A", there, SHOP, ""], ["", there, SHOP, ""], ["", there, SHOP, ""]]
    async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), plain) as market:
        first = await send(market, shop, as_csv([HEADER, *good, ["", there, SHOP, "?"]]), "olu")
        assert statuses(first) == [PLACED, PLACED, PLACED, ERROR]
        for row in first[:3]:
            await market.jobs.CancelJob(pb.CancelJobRequest(request_id=row.job_id, client_id=shop, job_id=row.job_id))
        await market.pass_(3 * 86_400)
        await send(market, "another", as_csv([HEADER, *good]))
        assert queries.jobs(market.host.runtime.market).get(first[0].job_id) is None, "only the tables know the job"
    keys = tmp_path_factory.mktemp("keys")
    market_id = market.host.runtime.market_id
    async with hand_market(pool, postgres, keys, plain, market_id, market.clock) as market:
        again = await send(market, shop, as_xlsx([HEADER, ["", there, SHOP, "123"], *good[::-1]]), "ola")
        assert statuses(again) == [PLACED, ALREADY, ALREADY, ALREADY]
        assert len(await placed(market, shop)) == 4


async def test_two_people_who_send_a_file_at_once_place_each_row_once(market, shop) -> None:
    content = as_csv([HEADER, *([number, HOUSE, SHOP] for number in range(1, 6))])
    one, other = await asyncio.gather(send(market, shop, content), send(market, shop, content, "olu"))
    assert [{mine.status, theirs.status} for mine, theirs in zip(one, other, strict=True)] == [{PLACED, ALREADY}] * 5
    assert len(await placed(market, shop)) == 5


async def test_a_repeated_request_gets_the_same_response(market, shop) -> None:
    content = as_csv([HEADER, ["A", HOUSE, SHOP]])
    assert await send(market, shop, content, request_id="once") == await send(market, shop, content, request_id="once")


async def test_the_reference_of_an_ended_job_with_another_address_is_an_error(market, shop) -> None:
    (first,) = await send(market, shop, as_csv([HEADER, ["A", HOUSE, SHOP]]))
    await market.jobs.CancelJob(pb.CancelJobRequest(request_id=shop, client_id=shop, job_id=first.job_id))
    (second,) = await send(market, shop, as_csv([HEADER, ["A", OTHER, SHOP]]))
    assert (second.error.reason, f"job {first.number}," in second.error.message) == ("REFERENCE_USED", True)


def day(market: HandMarket, ahead: int = 0) -> str:
    now = datetime.fromtimestamp(market.clock.now() / 1e6, queries.time_zone(market.host.runtime.market))
    return str(now.date() + timedelta(ahead))


@pytest.mark.parametrize("by", ["", "olu"])
@pytest.mark.parametrize(
    ("column", "text", "fields"),
    [
        ("Address", OTHER, ["address"]),
        ("Address", f"{HOUSE}, Apt 3", ["notes"]),
        ("Name", "Eve", ["contact"]),
        ("Name", "", ["contact"]),
        ("Cash", "0", ["cash"]),
        ("Weight", "3 kg", ["weight"]),
        ("Article", "Bread", ["items"]),
        ("Proof", "photo", ["proof"]),
        ("Window", "15:00-17:00", ["deliver_after", "deliver_before"]),
    ],
)
@pytest.mark.sampled
async def test_a_corrected_row_changes_only_its_columns_and_only_on_request(
    market, shop, by, column, text, fields
) -> None:
    named = {"Reference": "A", "Address": HOUSE, "Date": day(market, 1)}
    whole = named | {"Pickup": SHOP, "Name": "Ann", "Cash": "30", "Parcels": "2", "Window": "14:00-16:00"}

    async def sent(cells: dict[str, str], **more: object) -> pb.ImportedRow:
        return (await send(market, shop, as_csv([[*cells], [*cells.values()]]), by, **more))[0]

    assert statuses([await sent(whole), await sent(whole), await sent(named)]) == [PLACED, ALREADY, ALREADY]
    for more in {}, {"apply_changes": True, "preview": True}, {"apply_changes": True, "kept_rows": [2]}:
        shown = await sent(named | {column: text}, **more)
        assert (shown.status, [one.field for one in shown.differences]) == (
            pb.IMPORT_STATUS_DIFFERS,
            fields,
        ), shown
    for _ in range(2):
        done = await sent(named | {column: text}, apply_changes=True, request_id=shop)
        assert (done.status, done.fare) == (pb.IMPORT_STATUS_CHANGED, shown.fare), done
    assert (await sent(whole | {column: text})).status == ALREADY


async def test_a_shops_correction_asks_the_courier_and_an_operators_applies_at_once(market, shop) -> None:
    (first,) = await send(market, shop, as_csv([HEADER, ["A", HOUSE, SHOP]]))
    online = {"profile": {"vehicle_type": "VEHICLE_TYPE_CAR"}, "position": first.spec.pickup.position}
    await market.couriers.GoOnline(pb.GoOnlineRequest(request_id=shop, courier_id="bo", online=online))

    assigned = await market.operations.Intervene(
        pb.InterveneRequest(
            request_id=shop,
            operator_id="olu",
            reason="By phone",
            kind="INTERVENTION_KIND_ASSIGN_JOB",
            job_ids=[first.job_id],
            assignment={"courier_id": "bo", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "By phone"},
        )
    )
    assert queries.job(market.host.runtime.market, first.job_id).courier_id == "bo", str(assigned)

    for by, status in (
        ("", pb.IMPORT_STATUS_CHANGE_ASKED),
        ("olu", pb.IMPORT_STATUS_CHANGED),
        ("", ALREADY),
    ):
        (row,) = await send(market, shop, as_csv([HEADER, ["A", OTHER, SHOP]]), by, apply_changes=True)
        assert row.status == status, row


async def test_a_correction_that_no_vehicle_can_carry_is_an_error_with_its_difference(market, shop) -> None:
    for parcels in 2, 99:
        (row,) = await send(market, shop, as_csv([[*HEADER, "Colis"], ["A", HOUSE, SHOP, "", parcels]]))
    assert (row.error.reason, row.error.heading) == ("LOAD_TOO_LARGE", "Colis")
    assert row.differences == [pb.RowDifference(field="parcels", old="2", new="99")]


@pytest.mark.parametrize("reference", ["A", ""])
async def test_todays_date_makes_no_second_job_while_the_undated_one_is_open(market, shop, reference) -> None:
    header = [*HEADER, "Date"]
    undated = [reference, HOUSE, SHOP, ""]
    dated = [*undated, day(market)]
    (first,) = await send(market, shop, as_csv([header, undated]))
    assert statuses(await send(market, shop, as_csv([header, dated]))) == [ALREADY]
    both = await send(market, shop, as_csv([header, undated, dated]), preview=True)
    assert statuses(both) == ([ALREADY] if reference else [ALREADY, NEW])
    await market.jobs.CancelJob(pb.CancelJobRequest(request_id=shop, client_id=shop, job_id=first.job_id))
    assert statuses(await send(market, shop, as_csv([header, dated]))) == [PLACED]


def list_for(market: HandMarket, **days_ahead: int) -> bytes:
    """Return a file with an order for each reference."""
    rows = ([reference, HOUSE, SHOP, "", day(market, ahead), "14:00-16:00"] for reference, ahead in days_ahead.items())
    return as_csv([[*HEADER, "Date", "Window"], *rows])


async def test_a_corrected_date_moves_the_job_on_request_and_never_places_a_second_one(market, shop) -> None:
    first, _ = await send(market, shop, list_for(market, A=2, B=2))
    corrected = list_for(market, A=3, B=2)
    moved, same = await send(market, shop, corrected)
    assert (moved.status, moved.job_id, moved.is_moved, same.status) == (DIFFERS, first.job_id, True, ALREADY)
    assert [difference.field for difference in moved.differences] == ["deliver_after", "deliver_before"]
    assert statuses(await send(market, shop, corrected, repeat_orders=True, preview=True)) == [NEW, ALREADY]

    assert statuses(await send(market, shop, corrected, apply_changes=True)) == [CHANGED, ALREADY]
    await market.jobs.CancelJob(pb.CancelJobRequest(request_id=shop, client_id=shop, job_id=first.job_id))
    assert statuses(await send(market, shop, corrected)) == [ALREADY, ALREADY]


async def test_a_deleted_row_is_listed_only_by_a_file_that_repeats_its_day_and_is_never_cancelled(market, shop) -> None:
    _, deleted = await send(market, shop, list_for(market, A=2, B=2))
    typed = pb.PlaceJobRequest(request_id=shop, client_id=shop, spec=deleted.spec)
    typed.spec.reference = "by phone"
    await market.jobs.PlaceJob(typed)
    for status in PLACED, ALREADY:
        assert statuses(await send(market, shop, list_for(market, C=3))) == [status]
    assert statuses(await send(market, shop, list_for(market, D=2), preview=True)) == [NEW]

    for _ in range(2):
        kept, missing = await send(market, shop, list_for(market, A=2), apply_changes=True)
        assert (kept.status, missing.status, missing.job_id) == (ALREADY, MISSING, deleted.job_id)


async def test_a_cancelled_row_is_never_placed_and_names_the_job_that_is_still_booked(market, shop) -> None:
    header = ["Reference", "Adresse", "Pickup", "Status"]
    (booked,) = await send(market, shop, as_csv([header, ["A", HOUSE, SHOP, "paid"]]))

    content = as_csv([header, ["A", HOUSE, SHOP, "Cancelled"], ["B", "nowhere", SHOP, "Refunded"]])
    rows = await send(market, shop, content, apply_changes=True)
    assert statuses(rows) == [pb.IMPORT_STATUS_CANCELLED] * 2
    assert [row.job_id for row in rows] == [booked.job_id, ""]
    assert len(await placed(market, shop)) == 1


async def test_the_limit_of_open_jobs_holds_across_pages_and_a_preview_foresees_it(market, shop) -> None:
    limits = pb.SetClientLimitsRequest(
        request_id=shop, operator_id="olu", client_id=shop, reason="Small", limits={"open_jobs": 51}
    )
    profile = Command(pb.SetProfileRequest(person_id=shop))
    await market.host.runtime.submit(profile, lambda _market: None)
    await market.operations.SetClientLimits(limits)
    content = as_csv([HEADER, *[["", "42.51, 1.5", SHOP]] * 52])
    assert statuses(await send(market, shop, content, preview=True)) == [NEW] * 51 + [ERROR]
    *others, last = await send(market, shop, content)
    assert (statuses(others), last.error.reason) == ([PLACED] * 51, "TOO_MANY_OPEN_JOBS")


async def test_a_hidden_row_is_listed_and_not_placed(market, shop) -> None:
    content = as_xlsx([HEADER, *[["A", HOUSE, SHOP]] * 2], lambda sheet: sheet.row_dimensions.group(2, hidden=True))
    assert statuses(await send(market, shop, content)) == [pb.IMPORT_STATUS_SKIPPED, PLACED]


async def test_an_import_remembers_the_chosen_columns_for_its_client_until_an_erasure(market, shop) -> None:
    header = ["Where", "Pickup", "Due", "Cash", "Poids", "Goods"]
    first, second = (as_csv([header, [to, SHOP, "4$50", "yes", "2,5", "Express"]]) for to in (HOUSE, OTHER))
    columns = [{"heading": "where", "column": "address"}, {"heading": "Due", "column": "cash"}]
    assert statuses(await send(market, shop, first, columns=columns, preview=True)) == [NEW]
    with pytest.raises(grpc.aio.AioRpcError, match="name a column"):
        await send(market, shop, first)
    await send(market, shop, first, columns=columns)
    assert statuses(await send(market, f"{shop}-b", second, preview=True)) == [ERROR]
    (row,) = await send(market, shop, second, columns=columns[1:])
    assert (row.spec.collect_minor_units, row.spec.load.weight_grams, row.spec.goods) == (450, 2500, pb.GOODS_EXPRESS)
    (profile,) = [one for event in await market.log() if (one := event.profile_set.profile).person_id == shop]
    remove_texts(profile, Erased(shop, "pseudonym", frozenset()))
    assert not profile.columns


async def test_only_the_file_of_an_operator_names_clients(market, shop) -> None:
    other = f"{shop}-b"
    async with AsyncOperatorClient(f"127.0.0.1:{market.port}", "olu", WALLET.token("operator", "olu")) as operator:
        await operator.call(pb.SetProfileRequest(person_id=other, display_name="Old Mill", place=to_place(ALDOSA)))
    header = ["Client", *HEADER]
    rows = [["old mill", "A", HOUSE], ["", "A", HOUSE, SHOP], ["Nobody", "B", HOUSE, SHOP]]
    done = await send(market, shop, as_csv([header, *rows]), "olu")
    assert [(row.status, row.client_id) for row in done] == [(PLACED, other), (PLACED, shop), (ERROR, "")]
    assert statuses(await send(market, other, as_csv([HEADER, ["A", HOUSE]]))) == [ALREADY]
    columns = [{"heading": "Client", "column": "client"}]
    await send(market, shop, as_csv([header, [other, "C", HOUSE, SHOP]]), columns=columns)
    assert (len(await placed(market, shop)), len(await placed(market, other))) == (2, 1)


async def test_a_client_cannot_import_for_another(market, shop) -> None:
    request = pb.ImportJobsRequest(request_id="a", client_id=shop, content=as_csv([HEADER, ["A", HOUSE, SHOP]]))
    with pytest.raises(grpc.aio.AioRpcError, match="must be your own ID"):
        await market.jobs.ImportJobs(request, metadata=WALLET.get_metadata("client", "ann"))


async def test_commands_place_and_import_from_the_usual_pickup_and_name_what_is_wrong(market, shop, tmp_path) -> None:
    target = f"127.0.0.1:{market.port}"
    token = WALLET.token("operator", "olu")

    async def gig(*arguments: str) -> tuple[int, str]:
        arguments = ("job", *arguments, "--client", shop, "--target", target, "--token", token)
        result = await asyncio.to_thread(CliRunner().invoke, app(), arguments)
        return result.exit_code, " ".join(result.output.split())

    assert "--pickup is required" in (await gig("place", HOUSE))[1]
    async with AsyncOperatorClient(target, "olu", token) as operator:
        await operator.call(pb.SetProfileRequest(person_id=shop, place=to_place(ALDOSA)))
    assert "would cost $" in (await gig("place", HOUSE, "--preview"))[1]
    assert "--phone: " in (await gig("place", HOUSE, "--phone", "none"))[1]
    assert (await gig("place", HOUSE, "--stop", OTHER, "--cash", "12,50", "--contact", "Ann", "--goods", "express"))[
        0
    ] == 0
    (job,) = await placed(market, shop)
    assert job.goods == pb.GOODS_EXPRESS
    assert (job.entered_by, job.stops[-1].collect_minor_units, job.stops[-1].details.contact_name) == (
        "olu",
        1250,
        "Ann",
    )
    assert (job.stops[0].place, len(job.stops[1:-1])) == (to_place(ALDOSA), 1)

    (file := tmp_path / "orders.csv").write_bytes(as_csv([["address", "colour"], [HOUSE, "red"], ["Xyzzy", "red"]]))
    code, output = await gig("import", str(file))
    assert code == 1
    assert "2 orders: 1 placed, 1 not placed. Unknown columns, not imported: colour Row 3: address: match" in output
    file.write_bytes(as_csv([["address"], ["Mill Road 19"]]))
    assert 'approximate Row 2: house "Mill Road 19" is not on the map' in (await gig("import", str(file)))[1]
    file.write_bytes(as_csv([["address", "Due"], [HOUSE, "4,5"]]))
    assert "$4.50" in (await gig("import", str(file), "--preview", "--column", "Due=cash"))[1]
    preview = json.loads((await gig("import", str(file), "--preview", "--pickup", OTHER, "--json"))[1])
    assert ParseDict(preview["rows"][0], pb.ImportedRow()).spec.pickup == to_place(ALDOSA)
    assert "--pickup: match" in (await gig("import", str(file), "--preview", "--pickup", "Xyzzy"))[1]
    file.write_bytes(b"colour\nred")
    code, output = await gig("import", str(file))
    assert (code, "orders.csv: has no orders" in output) == (2, True)
    file.write_bytes(bytes(5 << 20))
    code, output = await gig("import", str(file))
    assert (code, "orders.csv is larger than 512 KiB: split it" in output) == (2, True)
    file.write_bytes(as_csv([["address"], [HOUSE], [OTHER]]))
    code, output = await gig("import", str(file))
    assert (code, "1 placed, 1 already imported, 1 no longer in the file." in output) == (0, True)
    for cash in 30, 5:
        file.write_bytes(as_csv([["reference", "address", "cash"], ["A", HOUSE, cash]]))
        _, output = await gig("import", str(file))
    assert 'cash: "$30.00" in the job, "$5.00" in the file' in output
    assert "1 order: 1 changed." in (await gig("import", str(file), "--apply-changes"))[1]

    far = "Mill Road 600"
    file.write_bytes(as_csv([["address"], [far]]))
    assert "import the file with --accept-approximate" in (await gig("import", str(file)))[1]
    assert "placed, approximate" in (await gig("import", str(file), "--accept-approximate"))[1]
    assert "1 already imported" in (await gig("import", str(file)))[1]
    assert [(await gig("place", far, *flag))[0] for flag in ([], ["--accept-approximate"])] == [2, 0]


async def test_the_commands_reject_a_clients_name_instead_of_billing_a_new_account(market, shop, tmp_path) -> None:
    target = f"127.0.0.1:{market.port}"
    token = WALLET.token("operator", "olu")
    async with AsyncOperatorClient(target, "olu", token) as operator:
        await operator.call(pb.SetProfileRequest(person_id=shop, display_name="Cheesemonger", roles=["client"]))
    file = tmp_path / "orders.csv"
    file.write_bytes(as_csv([HEADER, ["A", HOUSE, SHOP]]))

    for command in ("import", str(file)), ("place", HOUSE, "--pickup", SHOP):
        arguments = ("job", *command, "--client", "cheesemonger", "--target", target, "--token", token)
        result = await asyncio.to_thread(CliRunner().invoke, app(), arguments)
        assert result.exit_code == 2
        assert f"use the ID {shop}" in result.output

    assert not await placed(market, "cheesemonger")


async def test_a_parcel_that_travels_as_express_is_no_difference(market, shop) -> None:
    content = as_csv([["Reference", "Address", "Pickup", "Goods"], ["A", HOUSE, SHOP, "parcel"]])
    assert statuses(await send(market, shop, content) + await send(market, shop, content)) == [PLACED, ALREADY]


# --- Importing a file again

ROW = {"Reference": "A", "Address": "Carrer Major 5", "Pickup": SHOP, "Notes": "dog", "Cash": "4.50", "Parcels": "2"}


def file_with(**cells: str) -> bytes:
    row = ROW | cells
    return as_csv([list(row), list(row.values())])


async def import_with_choice(market: HandMarket, shop: str, content: bytes, **more: object) -> pb.ImportedRow:
    (unclear,) = await send(market, shop, content, preview=True)
    choice = pb.PlaceChoice(row=2, dropoff={"position": unclear.error.candidates[1].position, "label": "The mill"})
    (row,) = await send(market, shop, content, choices=[choice], **more)
    return row


async def test_a_chosen_address_is_no_difference_whether_the_job_is_open_or_has_ended(market, shop) -> None:
    first = await import_with_choice(market, shop, file_with())
    assert statuses(await send(market, shop, file_with(Cash="4,5"), apply_changes=True)) == [ALREADY]

    await market.jobs.CancelJob(pb.CancelJobRequest(request_id=shop, client_id=shop, job_id=first.job_id))
    (row,) = await send(market, shop, file_with())
    assert (row.status, row.job_state) == (ALREADY, pb.JOB_STATE_CANCELLED)


@pytest.mark.parametrize(("heading", "text", "key"), [("Notes", "cat", "notes"), ("Cash", "5", "cash")])
async def test_only_the_changed_cell_is_applied_and_can_be_changed_back(market, shop, heading, text, key) -> None:
    job_id = (await import_with_choice(market, shop, file_with())).job_id
    by_hand = to_job_spec(queries.job(market.host.runtime.market, job_id))
    by_hand.load.parcels = 3
    about = {"request_id": shop, "client_id": shop, "job_id": job_id}
    quoted = await market.jobs.QuoteChange(pb.QuoteChangeRequest(**about, spec=by_hand))
    await market.jobs.ChangeJob(pb.ChangeJobRequest(**about, change_id=quoted.change.change_id))

    for content in (file_with(**{heading: text}), file_with()):
        (row,) = await send(market, shop, content, apply_changes=True)
        assert (row.status, [difference.field for difference in row.differences]) == (CHANGED, [key])
        assert statuses(await send(market, shop, content, apply_changes=True)) == [ALREADY]
    assert to_job_spec(queries.job(market.host.runtime.market, job_id)) == by_hand


async def test_a_row_with_the_reference_of_a_hand_entered_order_is_not_placed_again(market, shop) -> None:
    order = pb.JobSpec(kind=pb.JOB_KIND_DELIVERY, reference="07", pickup=to_place((42.5, 1.5)), dropoff=to_place(HOUSE))
    job = (await market.jobs.PlaceJob(pb.PlaceJobRequest(request_id=shop, client_id=shop, spec=order))).job
    content = as_csv([HEADER, ["7", HOUSE, SHOP, "123 456"], ["8", HOUSE, SHOP]])

    same, other = await send(market, shop, content)
    assert (same.status, same.job_id, same.was_edited, other.status) == (DIFFERS, job.job_id, True, PLACED)

    await market.jobs.CancelJob(pb.CancelJobRequest(request_id=shop, client_id=shop, job_id=job.job_id))
    assert statuses(await send(market, shop, content)) == [ALREADY, ALREADY]


async def test_an_open_order_is_matched_before_its_cancelled_duplicate_and_an_old_one_is_not(market, shop) -> None:
    order = pb.JobSpec(kind=pb.JOB_KIND_DELIVERY, reference="7", pickup=to_place((42.5, 1.5)), dropoff=to_place(HOUSE))
    requests = [pb.PlaceJobRequest(request_id=f"{shop}-{number}", client_id=shop, spec=order) for number in (1, 2)]
    job_ids = [(await market.jobs.PlaceJob(request)).job.job_id for request in requests]
    content = as_csv([HEADER, ["7", HOUSE, SHOP]])

    for job_id in reversed(job_ids):
        assert [row.job_id for row in await send(market, shop, content)] == [job_id]
        await market.jobs.CancelJob(pb.CancelJobRequest(request_id=job_id, client_id=shop, job_id=job_id))

    await market.pass_(2 * 86_400)
    assert statuses(await send(market, shop, content)) == [PLACED]


async def test_a_flat_is_added_and_changed_back_without_moving_a_chosen_address(market, shop) -> None:
    job_id = (await import_with_choice(market, shop, file_with(Address="Carrer Major 5, Apt 3"))).job_id
    without_notes = as_csv([["Reference", "Address", "Pickup"], ["A", "CARRER MAJOR 5, Apt 4", SHOP]])

    for content, notes in ((without_notes, "Apt 4, dog"), (file_with(Address="Carrer Major 5, Apt 3"), "Apt 3, dog")):
        assert statuses(await send(market, shop, content, apply_changes=True)) == [CHANGED]
        dropoff = queries.job(market.host.runtime.market, job_id).stops[-1]
        assert (dropoff.place.label, sorted(dropoff.details.instructions.split(", "))) == (
            "The mill",
            notes.split(", "),
        )


async def test_a_row_with_a_longitude_of_0_is_an_error(market, shop) -> None:
    (row,) = await send(market, shop, as_csv([["Latitude", "Longitude", "Pickup"], ["42.5", "0", SHOP]]))
    assert (row.status, row.error.column) == (ERROR, "longitude")


def export_of(*rows: list[str]) -> bytes:
    header = ["Reference", "Adresse", "Pickup", "Order Status", "Payment Method", "Order Total"]
    return as_xlsx([header, *([reference, HOUSE, SHOP, *rest] for reference, *rest in rows)])


async def test_an_unknown_status_is_asked_once_and_a_closed_order_keeps_its_job(market, shop) -> None:
    content = export_of(["A", "Processing"], ["B", "Completed"], ["C", "On hold"], ["D", "Cancelado"])
    rows = await send(market, shop, content)
    assert statuses(rows) == [PLACED, pb.IMPORT_STATUS_CLOSED, ERROR, ERROR]
    assert (rows[2].error.reason, rows[2].error.heading) == ("STATUS_UNKNOWN", "Order Status")

    answers = [{"text": "on hold", "is_open": True}, {"text": "Cancelado", "is_open": False}]
    await send(market, shop, content, statuses=answers)
    later = export_of(["A", "Completed"], ["C", "On hold"], ["E", "ON HOLD"], ["F", "cancelado"])
    rows = await send(market, shop, later)
    assert statuses(rows) == [ALREADY, ALREADY, PLACED, pb.IMPORT_STATUS_CLOSED]
    assert [job.reference for job in await placed(market, shop)] == ["A", "C", "E"]
    assert rows[0].number


async def test_a_skipped_row_is_not_also_an_error(market, shop) -> None:
    content = as_xlsx(
        [["Reference", "Adresse", "Date", "Status"], ["A", "", "soon", "Failed"], ["B", "", "?", "Refunded"]]
    )
    assert statuses(await send(market, shop, content)) == [pb.IMPORT_STATUS_CLOSED, pb.IMPORT_STATUS_CANCELLED]


async def test_cash_on_delivery_waits_for_its_column_which_spares_prepaid_orders(market, shop) -> None:
    content = export_of(["A", "", "Cash on delivery", "24.50"], ["B", "", "PayPal", "8.00"], ["C", "", "COD", ""])
    request = pb.ImportJobsRequest(request_id="cash", client_id=shop, content=content, preview=True)
    preview = await market.jobs.ImportJobs(request)
    assert [row.error.reason for row in preview.rows] == ["NO_CASH", "", "NO_CASH"]

    rows = await send(market, shop, content, columns=[{"heading": preview.suggested_cash_heading, "column": "cash"}])
    assert statuses(rows) == [PLACED, PLACED, ERROR]
    assert [job.stops[-1].collect_minor_units for job in await placed(market, shop)] == [2450, 0]

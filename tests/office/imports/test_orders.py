"""A list of orders means the same however a spreadsheet saves it, and a file that cannot be read says what to do."""

import io
import zipfile
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st
from openpyxl.xml.constants import SHARED_STRINGS, SHEET_MAIN_NS

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND
from gig.v1 import pb
from office.imports.columns import COLUMNS, parse_heading
from office.imports.orders import (
    ParseContext,
    compute_identities,
    parse_items,
    parse_job_spec,
    read_orders,
)
from office.pages.assets.translations import CATALOGUE
from tests.office.imports.files import as_csv, as_xlsx

ZONE = ZoneInfo("Europe/Andorra")
MORNING = ParseContext(ZONE, "EUR", int(datetime(2027, 1, 5, 9, tzinfo=ZONE).timestamp()) * SECOND)


def spec(context: ParseContext = MORNING, **cells: str) -> pb.JobSpec:
    return parse_job_spec({"address": "Mill Rd 12", **cells}, pb.JOB_KIND_DELIVERY, context)


def local(stamp) -> str:
    return f"{stamp.ToDatetime(ZONE):%m-%d %H:%M}" if stamp.seconds else ""


def named(content: bytes) -> list:
    return compute_identities(read_orders(content).orders, MORNING)


@given(
    notes=st.lists(st.text('aé€ ,;\t"\n', max_size=8), min_size=1, max_size=4),
    separator=st.sampled_from(",;\t"),
    encoding=st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "cp1252"]),
)
def test_cells_and_row_numbers_survive_every_separator_and_encoding(notes, separator, encoding) -> None:
    rows = [["Orders"], [], ["Adresse", "Remarques"], *(["Carrer Núria, 5", note] for note in notes)]
    orders = read_orders(as_csv(rows, separator, encoding)).orders
    assert [(order.row, order.cells["address"], order.cells.get("notes", "")) for order in orders] == [
        (number, "Carrer Núria, 5", note.strip()) for number, note in enumerate(notes, 4)
    ]


def test_a_row_is_the_same_order_after_a_spreadsheet_has_converted_its_values() -> None:
    header = ["reference", "address", "phone", "date", "deliver by", "cash", "latitude", "longitude"]
    typed = ["Mill Rd 12", "0612 345", "06.01.2027", "14h30", "12,50 €", "42,50", "1,5"]
    converted = ["Mill Rd 12", 612345, date(2027, 1, 6), time(14, 30), 12.5, 42.5, 1.5]
    as_typed = named(as_csv([header, ["", *typed], ["007", *typed]], ";"))
    assert as_typed == named(as_xlsx([header, [None, *converted], [7, *converted]]))
    assert all(isinstance(identity, tuple) for identity in as_typed)


@given(st.lists(st.tuples(st.sampled_from("ab"), st.sampled_from(["", "x"])), min_size=1, max_size=6), st.randoms())
def test_each_row_has_its_own_identity_in_any_order_and_among_further_rows(rows, random) -> None:
    first = set(named(as_csv([["address", "notes"], *rows])))
    more = random.sample([*rows, ("a", "")], len(rows) + 1)
    assert len(first) == len(rows)
    assert first < set(named(as_csv([["notes", "address"], *(row[::-1] for row in more)])))


def test_a_dash_for_a_time_a_phone_or_a_weight_means_none() -> None:
    rows = [["address", "phone", "kg", "window", "pickup by"], ["x", "-", "–", "—", "-"]]
    assert read_orders(as_xlsx(rows)).orders[0].cells == {"address": "x"}


@given(
    orders=st.lists(st.lists(st.sampled_from(["Bread", "Cake"]), min_size=1, max_size=3), min_size=1, max_size=3),
    data=st.data(),
)
def test_an_order_is_the_same_however_its_values_are_spread_over_its_rows(orders, data) -> None:
    rows = []
    expected = {}
    for number, articles in enumerate(orders):
        cells = {"address": f"Mill Rd {number}", "date": "2027-01-06", "cash": "5"}
        places = {key: data.draw(st.sets(st.integers(0, len(articles) - 1), min_size=1)) for key in cells}
        for index, article in enumerate(articles):
            rows.append([f"A{number}", article, *(text if index in places[key] else "" for key, text in cells.items())])
        expected[f"A{number}"] = ({"reference": f"A{number}", **cells}, sorted(articles), None)

    content = as_csv([["Order", "Article", "Address", "Date", "Cash"], *data.draw(st.permutations(rows))])
    assert expected == {
        order.cells["reference"]: (order.cells, sorted(item.title for item in parse_items(order.articles)), order.error)
        for order in read_orders(content).orders
    }


def test_rows_of_one_reference_and_date_that_contradict_each_other_are_named_with_their_column() -> None:
    rows = [["A", "", "2027-01-06"], ["A", "x", ""], ["a", "y", ""], ["A", "z", "2027-01-07"]]
    error, other_day = named(as_csv([["ref", "address", "date"], *rows]))
    assert isinstance(other_day, tuple)
    assert error.message.startswith("address: differs in rows 3 and 4")


def test_the_limit_of_a_file_counts_orders_and_not_their_rows() -> None:
    assert (
        len(read_orders(as_csv([["ref", "address"], *([number // 2 + 1, "x"] for number in range(600))])).orders) == 300
    )


@pytest.mark.parametrize(
    ("content", "guessed"),
    [
        (
            "Name,Shipping,Created at,Lineitem quantity,Lineitem name,Billing Name,Billing Street,Billing Address2,"
            "Billing City,Shipping Name,Shipping Street,Shipping Address1,Shipping City,Shipping Zip,Notes\n"
            "#71,4.90,2027-01-04,2,Bread,Bo Payer,Bill St 1,Floor 9,Paris,Ann Lee,Mill Rd 12,Mill Rd 12,York,"
            "'01067,Ring\n"
            "#71,,2027-01-04,1,Cake,,,,,,,,,,",
            ["reference", "address", "contact"],
        ),
        (
            "Order Number,Order Date,Customer Note,First Name (Billing),City (Billing),First Name (Shipping),"
            "Last Name (Shipping),Address 1&2 (Shipping),City (Shipping),Postcode (Shipping),Item #,Item Name,"
            "Quantity (- Refund)\n"
            "#71,2027-01-04,Ring,Bo,Paris,Ann,Lee,Mill Rd 12,York,01067,1,Bread,2\n"
            "#71,2027-01-04,Ring,Bo,Paris,Ann,Lee,Mill Rd 12,York,01067,2,Cake,1\n"
            "#71,2027-01-04,Ring,Bo,Paris,Ann,Lee,Mill Rd 12,York,01067,3,Refunded tea,0",
            ["first_name", "items"],
        ),
        (
            "order_id,order_number,billing_address_1,shipping_first_name,shipping_last_name,shipping_address_1,"
            "shipping_address_2,shipping_postcode,shipping_city,product_name,qty\n"
            "9,#71,Bill St 1,Ann,Lee,Mill Rd 12,Ring,01067,York,Bread,2\n9,#71,,,,,,,,Cake,",
            ["reference"],
        ),
        (
            "Nr.;Auftrag;Vorname;Name;Straße;Nr.;PLZ;Ort;Hinweis;Artikel;Menge\n"
            "1;#71;Ann;Lee;Mill Rd;12;01067;York;Ring;Bread;2\n2;#71;;;;;;;;Cake;1",
            ["house_number"],
        ),
    ],
    ids=["Shopify", "WooCommerce", "WooCommerce with field names", "a German list"],
)
def test_an_export_gives_one_order_to_its_shipping_address_and_names_the_guessed_columns(content, guessed) -> None:
    listed = read_orders(content.encode())
    (order,) = listed.orders
    job = parse_job_spec(order.cells, pb.JOB_KIND_DELIVERY, MORNING)
    assert (job.reference, job.dropoff.address, listed.guessed) == ("#71", "Mill Rd 12, 01067 York", guessed)
    assert job.content.dropoff == pb.StopDetails(contact_name="Ann Lee", instructions="Ring")
    assert [(item.quantity, item.title) for item in parse_items(order.articles)] == [(2, "Bread"), (1, "Cake")]


@pytest.mark.parametrize(
    ("headings", "values", "name"),
    [
        ("Full Name,First Name,Last Name", "Ann Baker,Ann,Baker", "Ann Baker"),
        ("Full Name,First Name", "Bob Baker,Robert", "Bob Baker"),
        ("Full Name,First Name", ",Ann", "Ann"),
        ("Name,First Name,Surname", "A. Baker,Ann,Baker", "A. Baker"),
        ("Empfänger,Vorname,Nachname", "Dr. Bäcker,Anna,Bäcker", "Dr. Bäcker"),
        ("Contact,First Name", "BAKER Ann,Ann", "BAKER Ann"),
        ("Shipping Name,Billing First Name", "Ann Baker,Bo", "Ann Baker"),
        ("Name,Vorname", "Annweiler,Ann", "Ann Annweiler"),
        ("Nom,Prénom", "Martin,Martin", "Martin Martin"),
        ("Last Name,First Name", "Saint Jean,Jean", "Jean Saint Jean"),
    ],
)
def test_a_first_name_is_added_only_to_a_last_name(headings, values, name) -> None:
    (order,) = read_orders(f"Address,{headings}\nMill Rd 12,{values}".encode()).orders
    assert parse_job_spec(order.cells, pb.JOB_KIND_DELIVERY, MORNING).content.dropoff.contact_name == name


def test_an_unused_first_name_stays_in_the_identity_from_which_existing_jobs_got_their_ids() -> None:
    orders = read_orders(b"Address,Full Name,First Name\nMill Rd 12,Ann Baker,Ann").orders
    identity = ("address=mill rd 12", "cash=0", "contact=ann baker", "first_name=ann", "0")
    assert compute_identities(orders, MORNING) == [identity]


def test_a_running_number_is_no_house_number() -> None:
    for rows in [["Nr.", "Adresse"], [1, "Hospital"]], [["Adresse", "Nr."], ["Mill Rd 12", 1]]:
        assert read_orders(as_csv(rows)).ignored == ["Nr."]


@pytest.mark.parametrize("headings", [("pickup.timeslot", "dropoff.timeslot"), ("Pickup time", "Delivery time")])
@pytest.mark.parametrize("form", ["2027-01-06 {} - 2027-01-06 {}", "06/01/2027 {} - {}", "6.1.2027 {}-{} Uhr"])
def test_a_time_slot_in_one_cell_is_a_window(headings, form) -> None:
    header = ["pickup.address.name", "dropoff.address", "dropoff.address.name", "dropoff.packages", *headings]
    row = [
        "Shop",
        "Mill Rd 12",
        "Ann",
        "small-box=1 big-box=2",
        form.format("10:00", "11:00"),
        form.format("12:00", "13:00"),
    ]
    job = spec(**read_orders(as_csv([header, row])).orders[0].cells)
    times = (job.pickup_after, job.pickup_before, job.dropoff_after, job.dropoff_before)
    assert [*map(local, times)] == ["01-06 10:00", "01-06 11:00", "01-06 12:00", "01-06 13:00"]
    assert (job.content.dropoff.contact_name, job.load.parcels) == ("Ann", 3)


def test_every_name_belongs_to_one_column_and_other_columns_are_named() -> None:
    assert all(parse_heading(name).key == key for key, one in COLUMNS.items() for name in (key, *one.names.split(", ")))
    listed = read_orders(
        as_csv([["STRASSE", "Hausnr.", "PLZ", "Ort", "Farbe", "", "Nachnahme (€)"], ["Weg", 1, 10, "X", 0, 0, 2]])
    )
    assert listed.ignored == ["Farbe", "#6"]
    order = parse_job_spec(listed.orders[0].cells, pb.JOB_KIND_DELIVERY, MORNING)
    assert (order.dropoff.address, order.collect_minor_units) == ("Weg 1, 10 X", 200)


@pytest.mark.parametrize("code", ["fr", "de"])
def test_a_translated_template_has_the_columns_of_the_english_one(code) -> None:
    (names,) = [one for one in CATALOGUE.read(code) if str(one.id).startswith("Reference, Address")]
    translated_keys = [parse_heading(name).key for name in names.string.split(", ")]
    assert translated_keys == [parse_heading(name).key for name in names.id.split(", ")]


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        ({"deliver_before": "14:30"}, ("", "", "01-05 14:30")),
        ({"pickup_after": "2 pm", "deliver_before": "16.15 Uhr"}, ("01-05 14:00", "", "01-05 16:15")),
        ({"date": "6/1/2027", "window": "14h – 16h30"}, ("", "01-06 14:00", "01-06 16:30")),
        ({"pickup_after": "1/13/2027 9:06 PM", "deliver_before": "23:00"}, ("01-13 21:06", "", "01-13 23:00")),
        ({"pickup_after": "2027-01-05T12:00Z"}, ("01-05 13:00", "", "")),
        ({"window": "22:00-01:00"}, ("", "01-05 22:00", "01-06 01:00")),
        ({"pickup_after": "23:30", "window": "00:15-01:00"}, ("01-05 23:30", "01-06 00:15", "01-06 01:00")),
        ({"pickup_after": "21:00", "window": "08:00-22:00"}, ("01-05 21:00", "01-05 08:00", "01-05 22:00")),
        ({"pickup_after": "12:00", "window": "00:00-23:59"}, ("01-05 12:00", "01-05 00:00", "01-05 23:59")),
        (
            {"date": "6.1.2027", "pickup_after": "5.1.2027 16:00", "deliver_before": "17:00"},
            ("01-05 16:00", "", "01-06 17:00"),
        ),
        ({"deliver_before": "24:00"}, ("", "", "01-06 00:00")),
        ({"pickup_after": "2027-01-05T12:00-05:00"}, ("01-05 18:00", "", "")),
        ({"pickup_after": "8:30", "window": "8-12"}, ("", "01-05 08:00", "01-05 12:00")),
    ],
)
def test_times_are_local_and_a_window_at_the_door_sets_no_pickup_time(cells, expected) -> None:
    order = spec(**cells)
    assert tuple(map(local, (order.pickup_after, order.dropoff_after, order.dropoff_before))) == expected


def test_a_date_with_slashes_begins_with_the_month_in_the_usa() -> None:
    order = spec(replace(MORNING, zone=ZoneInfo("America/Chicago")), pickup_after="2/1/2027 9:00")
    assert local(order.pickup_after) == "02-01 16:00"


def test_a_date_has_two_meanings_if_its_file_follows_another_country() -> None:
    clear, unclear = named(as_csv([["address", "date"], ["x", "1/31/2027"], ["x", "2/1/2027"]]))
    assert (isinstance(clear, tuple), unclear.field) == (True, "date")


def test_the_contact_of_a_ride_is_at_the_pickup() -> None:
    assert (
        parse_job_spec({"address": "x", "contact": "Ann"}, pb.JOB_KIND_RIDE, MORNING).content.pickup.contact_name
        == "Ann"
    )


@pytest.mark.parametrize(
    ("cells", "column"),
    [
        ({"cash": "1.200"}, "cash"),
        ({"cash": "$5"}, "cash"),
        ({"deliver_before": "25:00"}, "deliver_before"),
        ({"date": "31.02.2027"}, "date"),
        ({"date": "2027-01-04"}, "date"),
        ({"date": "2027-01-06", "deliver_before": "12:00"}, "pickup_after"),
        ({"window": "morning"}, "window"),
        ({"latitude": "42.5"}, "longitude"),
        ({"pickup_after": "2027-01-06 08:00-10:00"}, "pickup_after"),
        ({"pickup_after": "2027-03-28 02:30"}, "pickup_after"),
        ({"deliver_before": "3:00"}, "deliver_before"),
        ({"date": "Monday 5.1.2027"}, "date"),
        ({"weight": "1,200 kg"}, "weight"),
        ({"goods": "flowers"}, "goods"),
        ({"proof": "photo (and code)"}, "proof"),
        ({"proof": "yes"}, "proof"),
    ],
)
def test_a_cell_that_could_be_misread_is_refused_with_its_column(cells, column) -> None:
    with pytest.raises(InvalidField) as refused:
        spec(**cells)
    assert refused.value.field == column


_PIECES = ["0", "1", "12", "2027", "9999", "0001-01-01", "2027-03-28", "nan", *"-:./ TZ+²"]


@given(st.dictionaries(st.sampled_from([*COLUMNS]), st.lists(st.sampled_from(_PIECES), min_size=1).map("".join)))
def test_any_cells_give_a_job_or_an_error_about_a_cell(cells) -> None:
    with suppress(InvalidField):
        spec(**cells)


def test_a_phone_number_loses_the_invisible_marks_of_an_address_book() -> None:
    assert spec(phone="\u202a+33\u00a06 39\u202f98 12 34\u202c").content.dropoff.phone == "+33 6 39 98 12 34"


def with_long_text(length: int, cells: int) -> bytes:
    """Return a workbook whose cells all refer to one text."""
    kind = b'<Override PartName="/s" ContentType="%s"/></Types>' % SHARED_STRINGS.encode()
    row = b"<sheetData><row>" + b'<c t="s"><v>0</v></c>' * cells + b"</row>"
    with zipfile.ZipFile(io.BytesIO(as_xlsx([]))) as empty, zipfile.ZipFile(file := io.BytesIO(), "w") as archive:
        archive.writestr("s", f'<sst xmlns="{SHEET_MAIN_NS}"><si><t>{"x" * length}</t></si></sst>')
        for name in empty.namelist():
            archive.writestr(name, empty.read(name).replace(b"</Types>", kind).replace(b"<sheetData>", row))
    return file.getvalue()


@pytest.mark.parametrize(
    ("content", "advice"),
    [
        (b"colour\nred\n", 'name a column "address"'),
        (b'address,notes\nx,"open\ny,z\n', "quotation mark in row 2"),
        (b"address\n" + b"x\n" * 1001, "at most 1,?000"),
        (b"\xd0\xcf\x11\xe0 and more", "save it as unprotected XLSX"),
        (with_long_text(5 << 20, cells=0), "too large when unpacked"),
        (with_long_text(50_000, cells=100), "too large when unpacked"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_that_cannot_be_used_says_what_to_do(content, advice) -> None:
    with pytest.raises(InvalidField, match=advice):
        read_orders(content)


@given(st.sampled_from([as_csv, as_xlsx]).map(lambda write: write([["address", "cash"], ["x", 1]])), st.data())
def test_a_damaged_file_gives_orders_or_an_error_about_the_file(content, data) -> None:
    at = int(data.draw(st.floats(0, 1)) * len(content))
    with suppress(InvalidField):
        named(content[:at] + data.draw(st.binary(max_size=4)) + content[at + 2 :])


@pytest.mark.parametrize(
    ("cells", "load"),
    [
        ({"Persons": "6"}, {"persons": 6}),
        ({"Pax": "2", "Wheelchairs": "0"}, {"persons": 2}),
        ({"Passagers": "1", "Fauteuils roulants": "2"}, {"persons": 1, "wheelchairs": 2}),
        ({"Fahrgäste": "0", "Rollstühle": "1"}, {"wheelchairs": 1}),
        ({"Seats": "", "Wheelchair": "1"}, {"wheelchairs": 1}),
        ({"Personen": "-", "Gewicht": "20"}, {"persons": 1, "weight_grams": 20_000}),
    ],
)
def test_a_ride_has_the_persons_and_wheelchairs_of_its_row(cells: dict[str, str], load: dict[str, int]) -> None:
    (order,) = read_orders(as_csv([["Address", *cells], ["Mill Rd 12", *cells.values()]], ",", "utf-8")).orders
    ride = parse_job_spec(order.cells, pb.JOB_KIND_RIDE, MORNING)
    assert {field.name: amount for field, amount in ride.load.ListFields()} == load


@pytest.mark.parametrize(("key", "text"), [("persons", "0"), ("persons", "2.5"), ("wheelchairs", "yes")])
def test_a_ride_without_a_clear_party_is_refused(key: str, text: str) -> None:
    with pytest.raises(InvalidField, match=f"^{key}: "):
        parse_job_spec({"address": "Mill Rd 12", key: text}, pb.JOB_KIND_RIDE, MORNING)

"""A workbook is read as a spreadsheet shows it."""

import io
import zipfile
from datetime import date, datetime, timedelta

import openpyxl
import pytest
from openpyxl.chart import BarChart
from openpyxl.styles import Font

from dispatcher.core.errors import InvalidField
from office.imports.cells import parse_weight
from office.imports.number_formats import format_cell_value
from office.imports.orders import Naming, read_orders
from tests.office.imports.files import as_xlsx

ACCOUNTING = r'_-* #,##0.00\ "€"_-;\-* #,##0.00\ "€"_-;_-* "-"??\ "€"_-;_-@_-'


@pytest.mark.parametrize(
    ("value", "number_format", "text"),
    [
        (639981234, '0#" "##" "##" "##" "##', "06 39 98 12 34"),
        (4935112345, "+0", "+4935112345"),
        (1067, "00000", "01067"),
        (7, '"A-"000', "A-007"),
        (1202.675, ACCOUNTING, "1202.68 €"),
        (0, ACCOUNTING, "- €"),
        (-5, "0.00;[Red]0.00", "-5.00"),
        (5, "[$$-409]#,##0.00", "$5.00"),
        (500, 'General" g"', "500 g"),
        (2, "0.##", "2"),
        (0.5, "0%", "50%"),
        (0.1 + 0.2, "General", "0.3"),
        (timedelta(hours=26), "[h]:mm", "26:00"),
        (datetime(2027, 1, 5, 9), "dd.mm.yy", "2027-01-05"),
        *((1500, unsupported, None) for unsupported in ("0.00E+00", "# ?/?", "0,", "[<9]0;00")),
    ],
)
def test_a_value_is_shown_in_its_format(value, number_format, text) -> None:
    assert format_cell_value(value, number_format) == text


def test_a_merged_date_holds_for_each_row_but_merged_cash_is_not_collected_twice() -> None:
    rows = [["date", "address", "notes", "cash"], [date(2027, 1, 6), "a"], [None, "b", None, 5], [None, "c"]]
    content = as_xlsx(rows, lambda sheet: [*map(sheet.merge_cells, ["A2:A9", "B2:C2", "D3:D4"])])
    first, *others = read_orders(content).orders
    assert (first.cells, first.error) == ({"date": "2027-01-06", "address": "a"}, None)
    assert [(order.cells["date"], order.error.field) for order in others] == [("2027-01-06", "cash")] * 2


def test_a_formula_counts_by_its_stored_value_and_is_an_error_without_one() -> None:
    content = as_xlsx([["address", "notes", "other"], ["a", "=1", "=9"], ["b", "=2"], ["c", "=3"], ["d", "#N/A"]])
    with zipfile.ZipFile(io.BytesIO(content)) as old, zipfile.ZipFile(file := io.BytesIO(), "w") as new:
        for name in old.namelist():
            stored = old.read(name).replace(b"<f>1</f>", b"<f>1</f><v>7</v>")
            new.writestr(name, stored.replace(b"><f>2", b' t="str"><f>2'))
    orders = read_orders(file.getvalue()).orders
    assert [order.error.field if order.error else order.cells.get("notes") for order in orders] == [
        "7",
        None,
        "notes",
        "notes",
    ]


def test_a_hidden_column_is_read_only_on_request_and_a_crossed_out_cell_never() -> None:
    def change(sheet) -> None:
        sheet.column_dimensions["B"].hidden = True
        sheet["A3"].font = Font(strike=True)

    content = as_xlsx([["address", "cash"], ["a", 5], ["b"]], change)
    listed = read_orders(content)
    assert (listed.ignored, listed.orders[1].error.field) == (["cash"], "address")
    assert read_orders(content, Naming((("Cash", "cash"),))).orders[0].cells["cash"] == "5"


def test_a_format_does_not_move_a_position() -> None:
    content = as_xlsx([["latitude"], [42.5074]], lambda sheet: setattr(sheet["A2"], "number_format", "0.00"))
    assert float(read_orders(content).orders[0].cells["latitude"]) == 42.5074


@pytest.mark.parametrize(
    ("heading", "value", "grams"),
    [("Poids", 1.125, {1125}), ("Gewicht (g)", 500, {500}), ("Weight (g)", "2 kg", {2000}), ("Weight (st)", 2, set())],
)
def test_a_number_has_the_unit_of_its_heading(heading, value, grams) -> None:
    (order,) = read_orders(as_xlsx([["address", heading], ["a", value]])).orders
    assert parse_weight(order.cells["weight"]) == grams


@pytest.mark.parametrize(
    ("country", "encoding", "address"),
    [
        ("PL", "cp1250", "Łąkowa 5"),
        ("GR", "cp1253", "Ερμού 5"),
        ("JP", "cp932", "芝公園4"),
        ("FR", "cp1252", "Forlì 2"),
    ],
)
def test_a_file_is_read_in_its_countrys_encoding_or_in_unicode(country: str, encoding: str, address: str) -> None:
    for saved_as in (encoding, "utf-8", "utf-8-sig", "utf-16"):
        (order,) = read_orders(f"address;ref\r\n{address};1\r\n".encode(saved_as), country=country).orders
        assert order.cells["address"] == address


def test_orders_are_found_on_a_later_sheet_unless_several_have_some() -> None:
    book = openpyxl.Workbook()
    book.active.append(["Fill in the next sheet"])

    def add_sheet(title: str) -> bytes:
        sheet = book.create_sheet(title)
        sheet.append(["address", "ref"])
        sheet.append([f"{title} Road 1", "1"])
        book.save(file := io.BytesIO())
        return file.getvalue()

    assert read_orders(add_sheet("Monday")).orders[0].cells["address"] == "Monday Road 1"
    with pytest.raises(InvalidField, match=r"several sheets \(Monday, Tuesday\)"):
        read_orders(add_sheet("Tuesday"))


def test_orders_are_found_if_the_workbook_was_saved_while_showing_a_chart() -> None:
    def show_chart(sheet) -> None:
        sheet.parent.create_chartsheet().add_chart(BarChart())
        sheet.parent.active = 1

    (order,) = read_orders(as_xlsx([["address"], ["a"]], show_chart)).orders
    assert order.cells == {"address": "a"}


@pytest.mark.parametrize("value", ["b", 7])
@pytest.mark.parametrize(("row", "column"), [(5001, 1), (2, 201)])
def test_a_workbook_is_rejected_rather_than_truncated_at_the_size_limit(row: int, column: int, value: object) -> None:
    content = as_xlsx([["address"], ["a"]], lambda sheet: sheet.cell(row, column, value))
    with pytest.raises(InvalidField, match=f"too large at row {row}, as the limit is 5,000 rows and 200 columns"):
        read_orders(content)


def test_empty_cells_and_other_sheets_do_not_count_towards_the_size_limit() -> None:
    def change(sheet) -> None:
        sheet.cell(6000, 300).font = Font(bold=True)
        postcodes = sheet.parent.create_sheet()
        postcodes.cell(6000, 1, "10001")
        sheet.parent.active = postcodes

    (order,) = read_orders(as_xlsx([["address"], ["a"]], change)).orders
    assert order.cells == {"address": "a"}

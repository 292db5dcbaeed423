"""Read the rows of an uploaded CSV or XLSX file as a spreadsheet application would display them."""

import csv
import io
import warnings
import zipfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from itertools import islice, product
from typing import Any, NamedTuple
from xml.etree.ElementTree import Element

from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import shorten_for_error
from office.imports.number_formats import format_cell_value
from services.runtime.csv_files import detect_encoding, detect_separator, get_code_page, open_as_text

# Only this much of a sheet is read, because it may have formatted but empty cells far beyond its content.
MAX_SHEET_ROWS = 5_000
MAX_SHEET_COLUMNS = 200
# The number of rows to search for the header, which may be preceded by titles.
HEADER_ROWS = 20
# An XLSX file is a ZIP archive. 1,000 orders take less than 2 MiB when unpacked.
MAX_UNPACKED_BYTES = 4 << 20
ZIP_MAGIC = b"PK\x03\x04"
_OLD_EXCEL_MAGIC = b"\xd0\xcf\x11\xe0"


def build_unreadable_error(message: str) -> InvalidField:
    """Build the error for a file that is unusable as a whole."""
    return InvalidField("content", message, "FILE_UNREADABLE")


class Cell(NamedTuple):
    """A cell as it is displayed to the user.

    Attributes:
        text: The displayed text, without surrounding whitespace.
        number: The underlying value, if the cell is numeric.
        problem: The reason that the cell is unusable, if any.
        is_shared: Whether the cell is merged across several non-empty rows.
    """

    text: str
    number: float | None = None
    problem: str = ""
    is_shared: bool = False


@dataclass(slots=True)
class Sheet:
    """A sheet's cells and layout.

    Attributes:
        rows: The non-empty cells, keyed by 1-based row and column numbers.
        widths: The number of cells in each line of a CSV file.
        overflow_row: The first row of a worksheet with a value outside the range that is read, or 0.
    """

    rows: dict[int, dict[int, Cell]]
    widths: dict[int, int] = field(default_factory=dict)
    hidden_rows: set[int] = field(default_factory=set)
    hidden_columns: set[int] = field(default_factory=set)
    overflow_row: int = 0


def read_sheet(content: bytes, is_header: Callable[[Sequence[str]], bool], country: str | None = None) -> Sheet:
    """Read a file's header and the non-empty rows below it. If no header is found, the sheet has no rows.

    Args:
        content: A CSV or XLSX file.
        is_header: Returns whether a row's values are the header.
        country: The market's country, whose Windows encoding a CSV file may use.

    Raises:
        InvalidField: The file is corrupt, too large or in an unsupported format.
    """
    if content.startswith(_OLD_EXCEL_MAGIC):
        raise build_unreadable_error("is an XLS file or is password-protected: save it as unprotected XLSX or CSV")

    if content.startswith(ZIP_MAGIC):
        sheet = _read_workbook(content, is_header)
        if sheet.rows and sheet.overflow_row:
            raise _build_overflow_error(sheet.overflow_row)
        return sheet

    sheet = Sheet({})
    for number, texts in enumerate(_read_csv(content, is_header, country), 1):
        sheet.rows[number] = {column: Cell(text.strip()) for column, text in enumerate(texts, 1) if text.strip()}
        sheet.widths[number] = len(texts)
    return _start_at_header(sheet, is_header)


def _build_overflow_error(row_number: int) -> InvalidField:
    limits = f"{MAX_SHEET_ROWS:,} rows and {MAX_SHEET_COLUMNS} columns"
    return build_unreadable_error(f"is too large at row {row_number}, as the limit is {limits}: split it")


def _start_at_header(sheet: Sheet, is_header: Callable[[Sequence[str]], bool]) -> Sheet:
    """Remove the empty rows and those above the header, or all rows if there is no header."""
    filled_rows = [(number, row) for number, row in sheet.rows.items() if row]
    sheet.rows = {}
    for index, (_, row) in enumerate(filled_rows[:HEADER_ROWS]):
        if is_header([cell.text for cell in row.values()]):
            sheet.rows = dict(filled_rows[index:])
            break
    return sheet


def _read_csv(content: bytes, is_header: Callable[[Sequence[str]], bool], country: str | None) -> Iterator[list[str]]:
    stream = io.BytesIO(content)
    lines = open_as_text(stream, detect_encoding(stream, get_code_page(country))).readlines()
    if lines and lines[0].lower().startswith("sep="):  # Excel does not show this line
        del lines[0]

    separator = next(_find_separators(lines[:HEADER_ROWS], is_header), None)
    if separator is None:
        return

    row_number = 0
    try:
        # Without strict mode, an unclosed quotation mark would turn all remaining rows into one cell.
        for cells in csv.reader(lines, delimiter=separator, strict=True):
            row_number += 1
            if any(cells) and (row_number > MAX_SHEET_ROWS or any(cells[MAX_SHEET_COLUMNS:])):
                raise _build_overflow_error(row_number)
            yield cells[:MAX_SHEET_COLUMNS]
    except csv.Error:
        raise build_unreadable_error(f"has a misplaced quotation mark in row {row_number + 1}: remove it") from None


def _find_separators(lines: Iterable[str], is_header: Callable[[Sequence[str]], bool]) -> Iterator[str]:
    """Yield the separator of each line that could be the header."""
    for line in lines:
        separator = detect_separator(line)
        with suppress(csv.Error):
            names = next(csv.reader([line], delimiter=separator))
            if is_header(names[:MAX_SHEET_COLUMNS]):
                yield separator


def _read_workbook(content: bytes, is_header: Callable[[Sequence[str]], bool]) -> Sheet:
    """Read the sheet that was active when the workbook was saved or, if that has no header, the only one with rows."""
    import openpyxl  # slow to import

    try:
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            # zipfile never unpacks more than a member's declared size.
            _check_size(member.file_size for member in archive.infolist())

        warnings.filterwarnings("ignore", module="openpyxl")  # it warns about styles and other parts that it skips
        with closing(openpyxl.load_workbook(io.BytesIO(content), read_only=True, data_only=True)) as book:
            is_chart = book.active in book.chartsheets
            active = Sheet({}) if is_chart else _start_at_header(_read_worksheet(book.active), is_header)
            if active.rows:
                return active

            others = (other for other in book.worksheets if other is not book.active and other.sheet_state == "visible")
            sheets = {other.title: _start_at_header(_read_worksheet(other), is_header) for other in others}
    except InvalidField:
        raise
    except Exception:  # openpyxl can raise any exception for a corrupt file
        raise build_unreadable_error("is not a valid XLSX file: save it again as XLSX or CSV") from None

    titles = [title for title, sheet in sheets.items() if len(sheet.rows) > 1]
    if len(titles) > 1:
        names = shorten_for_error(", ".join(titles))
        raise build_unreadable_error(f"has orders on several sheets ({names}): select one, and save the file again")
    return sheets[titles[0]] if titles else active


def _read_worksheet(worksheet: Any) -> Sheet:
    from openpyxl.xml.functions import fromstring

    worksheet.reset_dimensions()  # some applications write incorrect dimensions
    rows = enumerate(islice(worksheet.iter_rows(max_col=MAX_SHEET_COLUMNS), MAX_SHEET_ROWS), 1)
    sheet = Sheet({number: dict(_read_cells(row)) for number, row in rows})

    # openpyxl exposes the layout only in a mode that allocates every cell of a merged range, so parse the XML.
    with worksheet._get_source() as source:
        _apply_layout(sheet, fromstring(source.read()))

    # Many cells can share one long string.
    _check_size(len(cell.text) for row in sheet.rows.values() for cell in row.values())
    return sheet


def _check_size(sizes: Iterable[int]) -> None:
    if sum(sizes) > MAX_UNPACKED_BYTES:
        raise build_unreadable_error("is too large when unpacked: copy the orders into a new file, or save it as CSV")


def _read_cells(row: Iterable[Any]) -> Iterator[tuple[int, Cell]]:
    """Yield (column number, cell) for each non-empty cell in an openpyxl row."""
    for cell in row:
        text = "" if cell.value is None else format_cell_value(cell.value, cell.number_format)
        if text is None:
            yield cell.column, Cell("", problem="has a number format that cannot be read: format the cell as text")
        elif text:
            problem = ""
            if cell.font.strike:
                problem = "is crossed out: delete it, or remove the strikethrough"
            number = cell.value if cell.data_type == "n" else None
            yield cell.column, Cell(text, number, problem)


def _apply_layout(sheet: Sheet, xml: Element) -> None:
    """Update a sheet from its XML with hidden, merged and unread cells, and formulas without a cached value."""
    from openpyxl.utils.cell import coordinate_to_tuple

    for columns in filter(_is_hidden, xml.iterfind("{*}cols/{*}col")):
        first = int(columns.attrib["min"])
        last = int(columns.attrib["max"])
        sheet.hidden_columns.update(column for column in range(1, MAX_SHEET_COLUMNS + 1) if first <= column <= last)

    row_number = 0
    for row in xml.iterfind("{*}sheetData/{*}row"):
        row_number = int(row.get("r", row_number + 1))
        if _is_hidden(row):
            sheet.hidden_rows.add(row_number)

        column = 0
        for cell in row:
            column = coordinate_to_tuple(cell.attrib["r"])[1] if "r" in cell.attrib else column + 1
            value = cell.findtext("{*}v")
            is_outside = row_number > MAX_SHEET_ROWS or column > MAX_SHEET_COLUMNS
            if is_outside and not sheet.overflow_row and (value or cell.findtext("{*}is//{*}t")):
                sheet.overflow_row = row_number

            has_formula = cell.find("{*}f") is not None
            is_empty_text = value == "" and cell.get("t") == "str"
            if has_formula and not value and not is_empty_text:
                problem = "has a formula without a value: open the file in a spreadsheet program, and save it"
                sheet.rows.get(row_number, {})[column] = Cell("", problem=problem)

    ranges = []
    for merged_range in xml.iterfind("{*}mergeCells/{*}mergeCell"):
        corners = merged_range.attrib["ref"].split(":")
        top, left = coordinate_to_tuple(corners[0])
        bottom, right = coordinate_to_tuple(corners[-1])
        ranges.append((top, left, bottom, right))
    _apply_merged_ranges(sheet, ranges)


def _is_hidden(element: Element) -> bool:
    return element.get("hidden") in ("1", "true") or float(element.get("ht") or element.get("width") or 1) == 0


def _apply_merged_ranges(sheet: Sheet, ranges: Sequence[tuple[int, int, int, int]]) -> None:
    """Copy each merged range's value into its first column, in every non-empty row that it spans."""
    for top, left, bottom, right in ranges:
        cell = sheet.rows.get(top, {}).get(left)
        rows = [row for number, row in sheet.rows.items() if top <= number <= bottom and row]
        for row, column in product(rows, range(left, min(right, MAX_SHEET_COLUMNS) + 1)):
            row.pop(column, None)  # a cell covered by the range may contain a stale value
            if cell is not None and column == left:
                row[column] = cell._replace(is_shared=len(rows) > 1)

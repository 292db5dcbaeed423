"""Write rows as the files that spreadsheets save."""

import csv
import io
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import openpyxl

Rows = Iterable[Sequence[object]]


def as_csv(rows: Rows, separator: str = ",", encoding: str = "utf-8") -> bytes:
    text = io.StringIO()
    csv.writer(text, delimiter=separator).writerows(rows)
    return text.getvalue().encode(encoding)


def as_xlsx(rows: Rows, change: Callable[[Any], object] = lambda _sheet: None) -> bytes:
    book = openpyxl.Workbook()
    file = io.BytesIO()
    for row in rows:
        book.active.append(list(row))
    change(book.active)
    book.save(file)
    return file.getvalue()

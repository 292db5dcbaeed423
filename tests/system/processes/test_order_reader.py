"""A file that is expensive to read costs the server no more than a time limit."""

import io
import zipfile
from contextlib import closing

import pytest

from dispatcher.core.errors import InvalidField
from office.imports.reader import OrderReader
from tests.office.imports.files import as_xlsx


async def test_a_small_workbook_that_takes_minutes_is_refused() -> None:
    styles = b"<xf/>" * 800_000 + b"</cellXfs>"
    file = io.BytesIO()
    with (
        zipfile.ZipFile(io.BytesIO(as_xlsx([["address"], ["x"]]))) as usual,
        zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as hostile,
    ):
        for name in usual.namelist():
            hostile.writestr(name, usual.read(name).replace(b"</cellXfs>", styles))
    with closing(OrderReader(limit_s=0.1)) as reader, pytest.raises(InvalidField, match="took too long to read"):
        await reader.read(file.getvalue())

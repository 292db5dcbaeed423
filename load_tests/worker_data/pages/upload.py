"""Read the form of the local page in memory, and turn it into a report."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from decimal import Decimal
from io import BytesIO

from aiohttp import BodyPartReader, web
from aiohttp.http import HttpProcessingError

from dispatcher.languages import N_
from gig.v1 import policy_pb2 as policy_pb
from load_tests.worker_data.reading.archive import ArchiveError, ReadOptions, read_archive
from load_tests.worker_data.report import Report, ReportOptions, report_of

MAX_UPLOAD_MB = 100
_FIELDS = ("archive", "cost", "rate")
_SMALLEST, _LARGEST = Decimal("0.000001"), 1_000_000
_NO_FILE = N_("No file arrived, or it is empty. Choose the ZIP file from the platform.")
_TOO_LARGE = N_("The file is larger than {limit} MB. Make a ZIP file with only its CSV files, and choose that one.")
_UNREADABLE = N_(
    "This file is damaged, or has no work data in a known layout. Choose the ZIP file as the platform sent it."
)
_SEVERAL = N_("This file describes several people. Use the command gig worker-data report for it.")
_BAD_COST = N_("The cost of a kilometre must be a number, such as 0.30.")
_BAD_RATE = N_("The exchange rate must be a number above 0, such as 0.85.")


class Refusal(Exception):
    """Why there is no report. ``message``: of the catalogue. ``status``: of HTTP. ``details``: in English."""

    def __init__(self, message: str, status: int = 400, details: str = "") -> None:
        super().__init__(message)
        self.message, self.status, self.details = message, status, details


async def read_form(request: web.Request, max_mb: int) -> dict[str, bytes]:
    """Return the fields of the form. aiohttp's own ``post`` would write the archive into a temporary file."""
    if request.content_type != "multipart/form-data":
        raise Refusal(_NO_FILE)
    fields: defaultdict[str | None, BytesIO] = defaultdict(BytesIO)
    size = 0
    try:
        async for part in await request.multipart():
            if not isinstance(part, BodyPartReader) or part.name not in _FIELDS:
                raise Refusal(_NO_FILE)
            while chunk := await part.read_chunk(1 << 16):
                size += fields[part.name].write(chunk)
                if size > max_mb * 1_000_000:
                    raise Refusal(_TOO_LARGE, 413)
    # aiohttp asserts that a part ends before the body does.
    except (ValueError, AssertionError, HttpProcessingError, ConnectionError) as error:
        raise Refusal(_NO_FILE) from error
    return {name: fields[name].getvalue() for name in _FIELDS}


def report_on(form: dict[str, bytes], reading: ReadOptions, policies: tuple[policy_pb.Policy, ...]) -> Report:
    """Return the report on the only worker of the form's archive. Raise Refusal if there is none."""
    cost, rate = _number(form["cost"], Decimal(0), _BAD_COST), _number(form["rate"], _SMALLEST, _BAD_RATE)
    if not form["archive"]:
        raise Refusal(_NO_FILE)
    try:
        records, *others = read_archive(form["archive"], reading)
    except ArchiveError as error:
        raise Refusal(_UNREADABLE, details=str(error)) from error
    if others:
        raise Refusal(_SEVERAL)
    return report_of(records, ReportOptions(cost, policies, rate))


def _number(field: bytes, least: Decimal, message: str) -> Decimal | None:
    """Read a number with a decimal point or a decimal comma."""
    if not field.strip():
        return None
    with suppress(ArithmeticError, ValueError):
        if len(field) <= 20 and least <= (number := Decimal(field.decode().replace(",", "."))) <= _LARGEST:
            return number
    raise Refusal(message)

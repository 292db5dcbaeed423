"""`gig worker-data`: measure a platform from the archives that it hands to its workers."""

from __future__ import annotations

import json
import os
from contextlib import nullcontext, suppress
from decimal import Decimal
from pathlib import Path
from typing import Annotated

import typer

from dispatcher import policy as policies
from load_tests.progress import ignore_progress, progress_bar
from load_tests.worker_data.batch import report_all
from load_tests.worker_data.pay_check.check import PRESETS
from load_tests.worker_data.pool import pool_of
from load_tests.worker_data.reading.archive import MAX_POSITION_DECIMALS, ArchiveError, ReadOptions
from load_tests.worker_data.reading.clock import is_zone
from load_tests.worker_data.reading.layout import read_mapping
from load_tests.worker_data.report import ReportOptions
from load_tests.worker_data.report_json import document
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail, reported

worker_data = typer.Typer(no_args_is_help=True)

# The lines of the pay checks take about 0.3 MB for a month of work.
MOST_ARCHIVES_WITH_LINES = 50
LARGEST_NUMBER = 1_000_000

Archives = Annotated[list[Path], typer.Argument(metavar="ARCHIVE...", help="ZIP files, folders or CSV files.")]
Out = Annotated[Path | None, typer.Option(help="Folder for the report's files. Nothing is written elsewhere.")]
Pooled = Annotated[bool, typer.Option("--pool", help="Add distributions over all workers, for ten people or more.")]
AllAgree = Annotated[
    bool, typer.Option("--all-agree", help="With --pool: all workers agree to figures for fewer than ten people.")
]
CostPerKm = Annotated[
    str | None, typer.Option(metavar="AMOUNT", help="Cost of a kilometre in the archive's currency, such as 0.30.")
]
Policies = Annotated[
    list[str] | None,
    typer.Option(metavar="PRESET|FILE", help="Policy for the pay check. Repeatable.", show_default=", ".join(PRESETS)),
]
ExchangeRate = Annotated[
    str | None,
    typer.Option(metavar="RATE", help="Units of the archive's currency for one of a policy's.", show_default="1"),
]
Mappings = Annotated[list[Path] | None, typer.Option(help="TOML file that describes other layouts. Repeatable.")]
TimeZone = Annotated[
    str | None, typer.Option(help="Zone of local times, such as Europe/Paris, if the archive does not imply one.")
]
PositionDecimals = Annotated[
    int, typer.Option(min=0, max=MAX_POSITION_DECIMALS, help="Digits of a degree to keep. 2 is about 1 km.")
]


@worker_data.callback()
def _group() -> None:
    """Measure a platform from the archives that it hands to its workers. Everything runs on this machine."""


@worker_data.command()
def report(
    archives: Archives,
    out: Out = None,
    pool: Pooled = False,
    all_agree: AllAgree = False,
    cost_per_km: CostPerKm = None,
    policy: Policies = None,
    exchange_rate: ExchangeRate = None,
    mapping: Mappings = None,
    time_zone: TimeZone = None,
    position_decimals: PositionDecimals = ReadOptions.position_decimals,
    as_json: options.Json = False,
) -> None:
    """Report hours, earnings, offers and penalties from workers' archives, and check their pay against pay floors.

    If an archive cannot be read, the command reports on the others and ends with exit code 1.
    """
    if all_agree and not pool:
        fail("--all-agree: needs --pool", USAGE)
    reading = _read_options(mapping or [], time_zone, position_decimals)
    with reported():
        chosen = ReportOptions(
            cost_per_km=_number("--cost-per-km", cost_per_km, least=Decimal(0)),
            policies=tuple(map(policies.load, policy or PRESETS)),
            exchange_rate=_number("--exchange-rate", exchange_rate, least=1 / Decimal(LARGEST_NUMBER)),
            pay_lines=len(archives) <= MOST_ARCHIVES_WITH_LINES,
        )
        if out is not None:
            _write(out, {})
        with progress_bar("reading archives") if len(archives) > 1 else nullcontext(ignore_progress) as progress:
            batch = report_all(archives, reading, chosen, os.cpu_count() or 1, progress)
    for failure in batch.failures:
        typer.echo(f"{archives[failure.archive - 1]}: {failure.message}", err=True)
    text = json.dumps(
        document(batch, pool_of(batch.reports, all_agree) if pool else None), indent=None if as_json else 2
    )
    if out is not None and batch.reports:
        _write(out, {"report.json": text.encode()})
    if as_json or batch.reports:
        print(text)
    if batch.failures:
        raise typer.Exit(FAILED)


def _read_options(mappings: list[Path], time_zone: str | None, position_decimals: int) -> ReadOptions:
    """Check the options once, so that a wrong one does not fail every archive."""
    if time_zone is not None and not is_zone(time_zone):
        fail(f"--time-zone: {time_zone!r} is unknown. Use an IANA name such as Europe/Paris", USAGE)
    try:
        for path in mappings:
            read_mapping(path)
    except ArchiveError as error:
        fail(f"--mapping: {error}", USAGE)
    return ReadOptions(tuple(mappings), time_zone, position_decimals)


def _number(option: str, text: str | None, least: Decimal) -> Decimal | None:
    if text is None:
        return None
    with suppress(ArithmeticError):
        if least <= (number := Decimal(text)) <= LARGEST_NUMBER:
            return number
    fail(f"{option}: must be a number from {least:f} to {LARGEST_NUMBER}, such as 0.30, not {text!r}", USAGE)


def _write(folder: Path, files: dict[str, bytes]) -> None:
    """Write files into a folder. A new folder is open only to its owner, because reports are personal data."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for name, content in files.items():
            (folder / name).write_bytes(content)
    except OSError as error:
        fail(f"--out: cannot write to {folder}: {error.strerror}", USAGE)

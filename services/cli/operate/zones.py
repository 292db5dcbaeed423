"""`gig zones`: validate and repair GeoJSON zone files."""

import json
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import typer

from dispatcher.core.formatting import pluralise
from geo.zones.documents import ZoneError, read_document
from geo.zones.geojson import check_no_times, zones_from_geojson
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail

zones_app = typer.Typer(help="Validate and repair GeoJSON zone files.", no_args_is_help=True)

File = Annotated[Path, typer.Argument(metavar="FILE", help="GeoJSON zone file.", show_default=False)]
Out = Annotated[Path | None, typer.Option("--repair", metavar="OUT", help="Write the repaired document to this file.")]
# Identifies violations that cannot be repaired because the repair would change the zone's area too much.
TOO_LARGE = "a repair changes its area"
HINT = "Draw these geometries again: a repair would change their area by 0.01 % or more."


@zones_app.command()
def check(file: File, out: Out = None, as_json: options.Json = False) -> None:
    """Validate a zone file and list any repairs, or up to 20 violations.

    Applies the same rules as `gig serve --zones` and SetZones. The exit code is 0 if the file is usable (with or
    without repairs), 1 if it is invalid and 2 if it cannot be read.
    """
    try:
        text = read_document(file)
        zones = zones_from_geojson(text)
        check_no_times(zones)
    except OSError as error:
        fail(f"{file}: {error.strerror or error}", USAGE)
    except ZoneError as error:
        _show_violations(file, error, as_json)
        raise typer.Exit(FAILED) from error

    if out is not None:
        _write_atomically(out, zones.document)

    if as_json:
        print(json.dumps({"zones": len(zones.zones), "repairs": list(zones.repairs), "faults": []}))
        return

    for repair in zones.repairs:
        typer.echo(repair)
    typer.echo(f"{file}: {pluralise(len(zones.zones), 'zone')}, {pluralise(len(zones.repairs), 'repair')}")


def _show_violations(file: Path, error: ZoneError, as_json: bool) -> None:
    if as_json:
        print(json.dumps({"zones": 0, "repairs": [], "faults": list(error.violations), "fault_count": error.count}))

    for sentence in error.sentences:
        typer.secho(sentence, err=True, fg=typer.colors.RED)

    count = pluralise(error.count, "fault")
    hint = f". {HINT}" if any(TOO_LARGE in sentence for sentence in error.violations) else ""
    typer.secho(f"gig: {file}: {count}{hint}", err=True, fg=typer.colors.RED)


def _write_atomically(out: Path, document: str) -> None:
    temp_file = out.with_name(f"{out.name}.unfinished")
    try:
        temp_file.write_text(document, "utf-8")
        temp_file.replace(out)
    except OSError as error:
        with suppress(OSError):
            temp_file.unlink()
        fail(f"{out}: {error.strerror or error}", FAILED)

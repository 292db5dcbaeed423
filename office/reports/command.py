"""`gig report`: draft and verify the documents required by Directive (EU) 2024/2831, based on the event log."""

import asyncio
import json
import sys
from datetime import date
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from dispatcher.log.store import LogReader
from dispatcher.log.verification import MAX_LISTED_VIOLATIONS
from office.reports import files
from office.reports.evidence import Collector
from office.reports.layout.parts import Blank
from office.reports.output import Language, resolve_language, write_files
from office.reports.pages.document import build_document
from office.reports.pages.shortfalls import find_shortfalls
from office.reports.reading import read_needed_events
from office.reports.report import Report, finish_report
from office.reports.request import ReportKind, Request, Status
from services.cli import options
from services.cli.data.proofs import ProofCheck, ProofFiles
from services.cli.failures import USAGE, fail, report_violations, warn
from services.cli.stored_log import apply_log
from services.runtime.settings import Settings

report_app = typer.Typer(
    no_args_is_help=True,
    help="Draft the documents required by the Platform Work Directive (EU) 2024/2831 from a market's log and policy.",
)

HELP = {
    ReportKind.NOTICE: "Draft the notice to couriers on automated monitoring and decision-making (article 9).",
    ReportKind.EVALUATION: (
        "Draft the evaluation of automated decisions: pay, sanctions, contests, policies (article 10)."
    ),
    ReportKind.AUTHORITY: "Draft the report to authorities on workers and their status, hours and income (article 17).",
}
Since = Annotated[
    str | None,
    typer.Option(metavar="DAY", help="First day in the market's time zone.", show_default="the start of the log"),
]
Until = Annotated[str | None, typer.Option(metavar="DAY", help="Last day.", show_default="the end of the log")]
DefaultStatus = Annotated[
    Status | None,
    typer.Option(help="Employment status to use when a profile does not specify one.", show_default="not stated"),
]
Public = Annotated[
    bool, typer.Option("--public", help="Also omit totals and headcounts that cover fewer than ten people.")
]
Out = Annotated[
    Path | None, typer.Option(help="Output directory for the HTML, PDF and JSON files.", show_default="reports")
]
FiguresOnly = Annotated[
    bool,
    typer.Option(
        "--figures-only",
        help="Ignore a JSON report's text and checkpoint. Use after an upgrade or with a pseudonymised log.",
    ),
]
Document = Annotated[Path, typer.Argument(metavar="FILE", help="Report file (JSON, HTML or PDF).")]


def _add_command(kind: ReportKind) -> None:
    @report_app.command(kind.value, help=HELP[kind])
    @options.with_stored_log()
    def draft(
        settings: Settings,
        source: options.LogFile = None,
        since: Since = None,
        until: Until = None,
        status: DefaultStatus = None,
        public: Public = False,
        language: Language = None,
        out: Out = None,
        as_json: options.Json = False,
    ) -> None:
        request = Request(
            kind=kind,
            since=_parse_day("--since", since),
            until=_parse_day("--until", until),
            status=status,
            public=public,
        )
        language_code = resolve_language(language)
        if request.since and request.until and request.since > request.until:
            fail(f"--until: {until} is before --since {since}", USAGE)

        folder = out
        if folder is None and not as_json:
            folder = Path("reports")
        if folder:
            write_files(folder, [])  # fail early if the directory cannot be created

        report = asyncio.run(_compute_report(request, source, settings, ProofCheck([])))
        if folder:
            _save_report(report, language_code, folder, quiet=as_json)
        if as_json:
            sys.stdout.buffer.write(files.render_file(report, "json", language_code))


for _kind in ReportKind:
    _add_command(_kind)


@report_app.command()
@options.with_stored_log()
def verify(
    settings: Settings,
    file: Document,
    source: options.LogFile = None,
    figures_only: FiguresOnly = False,
    proof_files: ProofFiles = None,
    as_json: options.Json = False,
) -> None:
    """Recompute a report from the event log and compare it with the file. Exits with code 1 if they differ."""
    stamp = files.read_stamp(file.read_bytes())
    proofs = ProofCheck(proof_files)
    report = asyncio.run(_compute_report(stamp.request, source, settings, proofs))

    differences = files.find_differences(stamp, report, figures_only)
    digest = report.evidence.digest()
    if differences and stamp.version != report.version and not figures_only:
        warn(f"the file is from version {stamp.version}, so its text may differ: verify its JSON with --figures-only")
    differences = proofs.faults() + differences

    if as_json:
        summary = {
            "ok": not differences,
            "inputs_sha256": digest,
            "proved_events": proofs.proved_events,
            "differences": differences,
        }
        print(json.dumps(summary))
    elif not differences:
        print(f"{file} agrees with events 1 to {report.request.last_event} of the log. Hash of the inputs: {digest}")
        print(proofs.summary(report.request.last_event or 0))

    noun = "difference" if len(differences) == 1 else "differences"
    sources = f"{file}, the proofs" if proof_files else str(file)
    report_violations(differences[:MAX_LISTED_VIOLATIONS], len(differences), f"{noun} between {sources} and the log")


def _parse_day(option: str, text: str | None) -> date | None:
    try:
        return None if text is None else date.fromisoformat(text)
    except ValueError:
        fail(f"{option}: {text!r} is not a date such as 2027-01-31", USAGE)


async def _compute_report(request: Request, source: Path | None, settings: Settings, proofs: ProofCheck) -> Report:
    collector = Collector(request)
    # Only `gig report verify` sets last_event. It must not trust a snapshot, so it reads every event.
    read = LogReader.read if request.last_event else partial(read_needed_events, collector)
    await apply_log(lambda event: collector.apply(proofs.add(event)), source, settings, "reading the log", read)
    return finish_report(collector)


def _save_report(report: Report, language: str, folder: Path, quiet: bool) -> None:
    contents = {
        files.format_file_name(report, form, language): files.render_file(report, form, language)
        for form in files.MEDIA_TYPES
    }
    write_files(folder, contents.items())
    if quiet:
        return

    print(*(folder / name for name in contents), sep="\n")
    print("\nThis is a draft. Only a human can write these parts. Type them into the HTML in a browser, and print it:")
    for section in build_document(report, "en").sections:
        for block in section.blocks:
            if isinstance(block, Blank):
                print(f"- {block.text}")

    for message in find_shortfalls(report.evidence.policy, report.evidence.last_day):
        warn(message)

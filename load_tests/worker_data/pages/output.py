"""What `gig worker-data report` prints and writes for people."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from load_tests.worker_data.pages.content import pay_document, report_document
from load_tests.worker_data.pages.document import Document
from load_tests.worker_data.pages.terminal import print_document, print_text
from load_tests.worker_data.pages.wording import Wording
from load_tests.worker_data.report import Report

# A worker's documents take about a second, and fill three screens. A run with more workers has only JSON and the pool.
MOST_WORKERS = 50


def print_reports(reports: Sequence[Report], pool: Document | None, language: str, out: Path | None) -> None:
    """Print each worker's report and the pool, and say where to find more."""
    w = Wording(language)
    for report in _shown(reports):
        print_document(report_document(report, language))
    if pool is not None:
        print_document(pool)
    if not _shown(reports):
        print_text(
            w.gettext(
                "With more than {count} people, each person's figures are only in JSON. --pool describes the group.",
                count=MOST_WORKERS,
            )
        )
    if out is None:
        print_text(w.gettext("For charts, all details and the pay check as PDF, add --out FOLDER."))
    else:
        print_text(w.gettext("The files are in {folder}. Open the HTML files in your browser.", folder=out))


def files_of(reports: Sequence[Report], pool: Document | None, language: str) -> Iterator[tuple[str, bytes]]:
    """Yield names and contents. With several workers, the names of their files begin with their pseudonyms."""
    # A run without files starts faster without Jinja and ReportLab.
    from load_tests.worker_data.pages.markup import html_of
    from load_tests.worker_data.pages.pdf import pdf_of

    def for_print(name: str, document: Document) -> list[tuple[str, bytes]]:
        return [(f"{name}.html", html_of(document).encode()), (f"{name}.pdf", pdf_of(document))]

    for report in _shown(reports):
        prefix = f"{report.worker}-" if len(reports) > 1 else ""
        yield f"{prefix}report.html", html_of(report_document(report, language)).encode()
        yield from for_print(f"{prefix}pay-check", pay_document(report, language))
    if pool is not None:
        yield from for_print("pool", pool)


def _shown(reports: Sequence[Report]) -> Sequence[Report]:
    return reports if len(reports) <= MOST_WORKERS else ()

"""`gig bench worker-data`: how fast workers' archives become a pooled report."""

from __future__ import annotations

import json
from collections.abc import Callable
from decimal import Decimal
from time import perf_counter
from typing import Any

from dispatcher.policy import preset
from load_tests.worker_data.batch import report_all
from load_tests.worker_data.generated import generated_archive
from load_tests.worker_data.pay_check.check import PRESETS
from load_tests.worker_data.pool import pool_of
from load_tests.worker_data.reading.archive import ReadOptions
from load_tests.worker_data.report import ReportOptions
from load_tests.worker_data.report_json import document

# Generating an archive takes longer than reading it, so these take turns. Nothing is cached between archives.
DIFFERENT_ARCHIVES = 10


def bench_worker_data(archives: int, processes: int, progress: Callable[[str], None]) -> dict[str, Any]:
    """Read generated ZIP files of a month's work, check their pay under all floor presets, and pool them as JSON."""
    progress("Generating archives")
    different = [generated_archive(seed) for seed in range(min(archives, DIFFERENT_ARCHIVES))]
    sources = [different[number % len(different)] for number in range(archives)]
    options = ReportOptions(Decimal("0.30"), tuple(map(preset, PRESETS)), pay_lines=False)
    progress(f"Reporting on {archives:,} archives")
    began_s = perf_counter()
    batch = report_all(sources, ReadOptions(), options, processes)
    json.dumps(document(batch, pool_of(batch.reports)))
    seconds = perf_counter() - began_s
    rows = sum(file.rows for report in batch.reports for file in report.files)
    return {
        "archives": len(batch.reports),
        "rows": rows,
        "processes": processes,
        "seconds": round(seconds, 2),
        "archives_per_s": round(len(batch.reports) / seconds, 2),
        "rows_per_s": round(rows / seconds),
    }

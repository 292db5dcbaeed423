"""Experiment results as data frames and figures, with summaries for terminals and notebooks."""

import shutil
import tempfile
import weakref
from functools import cached_property
from pathlib import Path

import plotly.graph_objects as go
import polars as pl

from load_tests.experiments.comparison import Findings
from load_tests.experiments.design import Experiment
from load_tests.experiments.report.experiment_report import build_report_page
from load_tests.experiments.report.headlines import format_headlines, render_headlines_html
from load_tests.simulation.replay.window import WindowData
from services.audit.results import Audit


class Folder:
    """An experiment's output directory. Defaults to a temporary directory that is deleted along with this object."""

    def __init__(self, path: Path | None) -> None:
        self.path = path or Path(tempfile.mkdtemp(prefix="gig-results-"))
        if path is None:
            weakref.finalize(self, shutil.rmtree, self.path, ignore_errors=True)


class Results:
    """The results of ``compare`` or ``replay``. Print the object or display it in a notebook to see the key measures.

    Tables are Polars data frames. The ``policy`` column contains the variant label, and ``measure`` is either a name
    from `gig measures` or a service measure such as "wait_mean_s". Columns ending in ``_minor`` are in minor units,
    such as cents.

    Example::

        results = research.compare(trace, ["plain", "greedy"], seeds=3)
        print(results.differences.filter(measure="wait_mean_s").select("policy", "difference", "low", "high"))
        results.figures["Waiting"].write_html("waits.html")
    """

    def __init__(self, experiment: Experiment, findings: Findings, folder: Folder) -> None:
        """Wrap an experiment's findings."""
        self._experiment = experiment
        self._findings = findings
        self._folder = folder

    @cached_property
    def measures(self) -> pl.DataFrame:
        """One row per replay and measure. Columns: policy, seed, family, measure, unit, value."""
        return pl.DataFrame(self._findings.results)

    @cached_property
    def summary(self) -> pl.DataFrame:
        """Each measure averaged across seeds. Columns: policy, family, measure, unit, mean."""
        groups = self.measures.group_by("policy", "family", "measure", "unit", maintain_order=True)
        return groups.agg(mean=pl.col("value").mean())

    @cached_property
    def differences(self) -> pl.DataFrame:
        """Differences from the first variant, paired by seed, with 95 % confidence intervals (Student's t).

        Columns: policy, baseline, family, measure, unit, pairs, baseline_mean, mean, difference, low, high. The
        interval bounds ``low`` and ``high`` are null if there are fewer than three pairs.
        """
        return pl.DataFrame(self._findings.differences)

    @cached_property
    def jobs(self) -> pl.DataFrame:
        """One row per replay and job, with its outcome, courier, timestamps, wait time and amounts in minor units.

        Columns: policy, seed, job_id, courier_id, state, request_time, assign_time, pickup_time, end_time, offers,
        wait_s, fare_minor, pay_minor, platform_minor, tip_minor, surge_multiplier (1.0 without surge).
        ``wait_s`` is in seconds, and is null if the job was never picked up.
        """
        return pl.DataFrame(self._findings.jobs)

    @cached_property
    def couriers(self) -> pl.DataFrame:
        """One row per replay and courier, with jobs, offers, earnings, distance and time online.

        Columns: policy, seed, courier_id, jobs, offers, declined, earned_minor, metres, and seconds spent in each
        phase: ``p1_s`` (waiting for jobs), ``p2_s`` (en route to pickup), ``p2w_s`` (waiting at pickup) and ``p3_s``
        (on job).

        ``quality`` (in stars: 0, or negative for poor work) and ``group`` ("A" or "B") are sampled by the behaviour
        model. Three more columns cover the whole replay regardless of the window: the final ``score``, the number of
        ``ratings`` behind it, and ``worst_standing`` ("good", "watch", "under_review", "restricted" or "ended").
        """
        return pl.DataFrame(self._findings.couriers)

    @cached_property
    def figures(self) -> dict[str, go.Figure]:
        """The report's Plotly figures, keyed by title, such as "Waiting", "Earnings" and "Time online"."""
        return {
            chart.title: chart.figure.update_layout(template="simple_white", title=chart.title, margin_t=90)
            for chart in build_report_page(self._experiment, self._findings).charts
        }

    @property
    def audits(self) -> dict[tuple[str, int], Audit]:
        """The audit of each replay, keyed by (policy, seed). Empty unless you pass ``audit=True``."""
        return self._findings.audits

    @property
    def changes(self) -> dict[str, list[str]]:
        """The parameters and plugins in which each variant differs from the first, keyed by label."""
        return dict(self._findings.changes)

    @property
    def assumptions(self) -> list[str]:
        """One line for each input that was assumed instead of recorded, with the results that rest on it."""
        return list(self._findings.assumptions)

    @property
    def report(self) -> Path:
        """The path to the full HTML report. Unless ``out`` was set, the file is deleted along with this object."""
        return self._folder.path / "report.html"

    @property
    def window(self) -> WindowData:
        """The measurement window, as a dict with ``start`` and ``end`` in ISO 8601 and a human-readable ``text``."""
        return self._findings.window

    @property
    def sha256(self) -> str:
        """A hash of all event logs and measures. The same inputs always produce the same hash."""
        return self._findings.sha256

    def __repr__(self) -> str:
        return format_headlines(self._experiment, self._findings)

    def _repr_html_(self) -> str:
        return render_headlines_html(self._experiment, self._findings)

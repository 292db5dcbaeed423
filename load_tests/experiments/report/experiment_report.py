"""Build an experiment's HTML report, with charts and a comparison table for each policy."""

from __future__ import annotations

import polars as pl

from load_tests.experiments.comparison import Findings
from load_tests.experiments.design import Experiment
from load_tests.experiments.reactions import (
    describe_reactions,
    find_reaction_warnings,
    find_varied_fields,
    list_caveats,
)
from load_tests.experiments.report import figures
from load_tests.experiments.report.measure_rows import build_difference_rows, build_value_rows
from load_tests.traces.formats.parquet import METADATA_FILE, read_metadata
from services.analysis.page import CaptionedChart, Page, Section
from services.audit.report import build_audit_sections, draw_audits, label_audits

DIFFERENCES_TEXT = (
    "Means over seeds, and the mean of paired differences with its 95 % interval (Student's t). In bold: the interval"
    " excludes zero. The table compares many measures, so about one in twenty of those that do not really differ is in"
    " bold by chance. Shares differ by percentage points (pt)."
)


def build_report_page(experiment: Experiment, findings: Findings) -> Page:
    """Return the report."""
    metadata = read_metadata(experiment.trace / METADATA_FILE)
    labels = [variant.label for variant in experiment.variants]
    seeds = experiment.seeds
    behaviour = experiment.behaviour
    variants = experiment.variants
    refusals = ", ".join(f"{reason}: {count}" for reason, count in findings.refused.items())

    audits = label_audits(findings.audits)
    audit_charts = draw_audits(audits) if audits else []
    audit_sections = [part for label, audit in audits.items() for part in build_audit_sections(audit, f" ({label})")]

    return Page(
        title=f"{metadata.name}: {' and '.join(labels)}",
        lead="The same day, the same people and the same random numbers under each policy, on the same market code"
        " that serves live.",
        facts=[
            ("trace", f"{metadata.name}: {metadata.source}"),
            ("window", findings.window["text"]),
            ("policies", ", ".join(labels)),
            ("behaviour", f"{behaviour.name}: {behaviour.description}"),
            ("reactions", describe_reactions(behaviour, variants)),
            *(("warning", text) for text in find_reaction_warnings(behaviour, variants, find_varied_fields(variants))),
            ("seeds", f"{len(seeds)} ({seeds[0]} to {seeds[-1]}), the same for every policy"),
            ("requests refused", refusals or "none"),
            ("hash of all logs and measures", findings.sha256),
        ],
        charts=[*audit_charts, *_draw_charts(findings, labels)],
        sections=[*audit_sections, *build_sections(findings, labels)],
        caveats=list_caveats(find_varied_fields(variants)),
    )


def _draw_charts(findings: Findings, labels: list[str]) -> list[CaptionedChart]:
    results = pl.DataFrame(pl.from_arrow(findings.results))
    couriers = pl.DataFrame(pl.from_arrow(findings.couriers))
    jobs = pl.DataFrame(pl.from_arrow(findings.jobs))

    return [
        CaptionedChart(
            "Service",
            "The share of clients who did not order, and how the requests of the others ended; means over seeds.",
            figures.draw_service(results, labels),
        ),
        CaptionedChart("Waiting", "Completed jobs of all seeds.", figures.draw_waits(jobs, labels)),
        CaptionedChart(
            "Earnings",
            "Couriers of all seeds, weighted by their hours online; without tips.",
            figures.draw_earnings(couriers, labels, findings.currency),
        ),
        CaptionedChart(
            "Lorenz curve",
            "The further a curve is below the dotted line, the less equal hourly earnings are.",
            figures.draw_lorenz(couriers, labels),
        ),
        CaptionedChart("Time online", "How couriers spent their time online.", figures.draw_hours(couriers, labels)),
        CaptionedChart("Take rate", "Each dot is a seed.", figures.draw_take_rate(results, labels)),
        CaptionedChart(
            "Decisions", "Decisions about people in a replay, by kind.", figures.draw_decisions(results, labels)
        ),
    ]


def build_sections(findings: Findings, labels: list[str]) -> list[Section]:
    """Return a table of differences for each policy, or of values if there is only one policy."""
    baseline = labels[0]
    if len(labels) == 1:
        means = (
            pl.DataFrame(pl.from_arrow(findings.results))
            .group_by("family", "measure", "unit", maintain_order=True)
            .agg(pl.col("value").mean())
        )
        return [
            Section(
                baseline,
                "Means over seeds.",
                ("measure", baseline),
                build_value_rows(means.to_dicts(), findings.currency),
            )
        ]

    differences = pl.DataFrame(pl.from_arrow(findings.differences))
    return [
        Section(
            f"{label} compared with {baseline}",
            DIFFERENCES_TEXT,
            ("measure", baseline, label, "difference", "95 % interval"),
            build_difference_rows(differences.filter(pl.col("policy") == label).to_dicts(), findings.currency),
        )
        for label in labels[1:]
    ]

"""The finished report, which combines a period's aggregated totals with the figures computed from them."""

from base64 import b64encode
from dataclasses import dataclass, replace
from importlib.metadata import version

from office.reports import figures
from office.reports.evidence import Collector, Evidence
from office.reports.figures import Authority, Evaluation, Notice
from office.reports.request import ReportKind, Request


@dataclass(frozen=True, slots=True)
class Report:
    """All the data needed to render a report.

    Attributes:
        request: The request, with ``last_event`` set to the last event that was read.
        figures: The figures, or None if the report is public and they would describe fewer than ten people.
        version: The gig-dispatch version.
        checkpoint: The log's root hash at the last event, in base64.
    """

    request: Request
    evidence: Evidence
    figures: Notice | Evaluation | Authority | None
    version: str
    checkpoint: str


def finish_report(collector: Collector) -> Report:
    """Build the report from a collector that has finished applying the log.

    Raises:
        WrongState: The log does not overlap the period.
    """
    request = replace(collector.request, last_event=collector.last_event)
    evidence = collector.finish()
    checkpoint = b64encode(collector.tree.root).decode()
    report = Report(request, evidence, figures=None, version=version("gig-dispatch"), checkpoint=checkpoint)

    if request.kind is ReportKind.NOTICE:
        return replace(report, figures=figures.compute_notice(evidence))
    if request.public and figures.is_small(evidence):
        return report
    if request.kind is ReportKind.EVALUATION:
        return replace(report, figures=figures.compute_evaluation(evidence, request.public))
    return replace(report, figures=figures.compute_authority(evidence, request.public))

"""Turn the models' estimates into verdicts, with a correction for multiple comparisons."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from enum import StrEnum
from typing import Any, Protocol

from geo.units import Floats
from services.audit.attributes import Comparison, Design, describe_attribute
from services.audit.description import Description
from services.audit.observations import Sample
from services.audit.statistics import Estimate
from services.audit.totals import Accounts
from services.audit.totals_report import summarise_totals
from services.metrics.audit_tests import AUDIT_TESTS


class Verdict(StrEnum):
    """The outcome of a test."""

    FOUND = "found"
    NOT_FOUND = "not found"
    TOO_LITTLE_DATA = "too little data"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of testing one attribute. It shows an association, not its cause.

    Attributes:
        verdict: "found", "not found" or "too little data".
        summary: The effect, its bounds or the missing data, in words.
        effect: A pay difference in percent, or a head start in seconds of pickup time. Positive if the higher value,
            or the first category in the summary, is better off. None if there is no estimate.
        low, high: The effect's confidence interval. An audit's intervals have a simultaneous confidence level of 95 %.
        offers: The number of offers used.
        excluded: The number of excluded offers, by reason.
    """

    verdict: Verdict
    summary: str
    effect: float | None = None
    low: float | None = None
    high: float | None = None
    offers: int = 0
    excluded: Mapping[str, int] = field(default_factory=dict)


def get_title(test: str) -> str:
    """Return the heading for a test's name, such as "Pay by group" for "pay:group"."""
    model, _, attribute = test.removesuffix("_minor_units").partition(":")
    return next((tile.title for tile in AUDIT_TESTS if tile.name == test), f"{model.capitalize()} by {attribute}")


def judge(estimate: Estimate, sentence: str, unit: str, negligible: float, target: float) -> Finding:
    """Turn an estimate into a finding, using ``sentence`` as the summary if an effect is found.

    The verdict is "found" if the whole interval is beyond ``negligible``, or "not found" if it is within ``target``.
    """
    if max(estimate.low, -estimate.high) > negligible:
        return Finding(Verdict.FOUND, sentence, *estimate)

    largest = max(-estimate.low, estimate.high)
    if largest < target:
        bound = (int(10 * largest) + 1) / 10
        return Finding(Verdict.NOT_FOUND, f"Any difference is under {bound:.1f}{unit}.", *estimate)

    summary = (
        f"Needs more couriers or offers. The difference could be {estimate.low:z.1f} to {estimate.high:z.1f}{unit}."
    )
    return Finding(Verdict.TOO_LITTLE_DATA, summary, *estimate)


def report_missing(missing: str) -> Finding:
    """Return the finding for a test that cannot run. ``missing`` completes the sentence "The test needs …"."""
    return Finding(Verdict.TOO_LITTLE_DATA, f"Needs {missing}.")


def count_offers(finding: Finding, sample: Sample) -> Finding:
    """Return a copy of the finding with the sample's counts of used and excluded offers."""
    return replace(finding, offers=len(sample.offers), excluded=sample.excluded)


class Model(Protocol):
    """A fitted model. See ``Design.build_contrast`` for ``gram``."""

    design: Design
    gram: Floats

    def compare(self, name: str, pair: Comparison, tail: float) -> Finding:
        """Test one comparison for an attribute. ``tail`` is the error probability in each tail."""
        ...


def judge_attribute(model: Model, name: str, tail: float) -> Finding:
    """Return the clearest difference within an attribute or, if there is none, the least conclusive comparison.

    The error probability ``tail`` is split evenly between the attribute's comparisons.
    """
    design = model.design
    pairs = design.comparisons[name]
    required: list[Finding] = []
    optional: list[Finding] = []
    for pair in pairs:
        if twin := design.find_confounder(name, pair, model.gram):
            summary = f"The effect of {describe_attribute(name)} can't be separated from {describe_attribute(twin)}."
            summary += " Remove one and rerun the audit."
            finding = Finding(Verdict.TOO_LITTLE_DATA, summary)
        else:
            finding = model.compare(name, pair, tail / len(pairs))
        (required if pair.is_required else optional).append(finding)

    if found := _rank_found(required) or _rank_found(optional)[:1]:
        result = replace(found[0], summary=" ".join(finding.summary for finding in found))
    elif required:
        result = max(required, key=lambda finding: max(_get_bounds(finding)))
    else:
        return report_missing(f"more offers to couriers who differ in {describe_attribute(name)}")

    if design.untested[name]:
        return replace(result, summary=f"{result.summary} Not compared: {', '.join(design.untested[name])}.")
    return result


def _rank_found(findings: Sequence[Finding]) -> list[Finding]:
    found = [finding for finding in findings if finding.verdict is Verdict.FOUND]
    found.sort(key=lambda finding: min(_get_bounds(finding)), reverse=True)
    return [replace(finding, summary=finding.summary[0].upper() + finding.summary[1:]) for finding in found]


def _get_bounds(finding: Finding) -> list[float]:
    return [float("inf") if bound is None else abs(bound) for bound in (finding.low, finding.high)]


@dataclass(frozen=True, slots=True, kw_only=True)
class Audit(Accounts):
    """The results of an audit. Printing it shows the findings in words, one line per test, and the pay statistics.

    Attributes:
        totals: What was paid, by company, rate period, kind and group of trips, with each group's rate cards and its
            comparison with each law. docs/guides/audit.md lists the fields.
        months, companies: The same totals by company and month, and by company.
        left_out: The rows that are in no total, by reason, with their share of the pay.
        share_on_cards: The share of trips (for a log, of offers) that follow a rate card, or None if there are too few.
        pay_share: The percentage of the fare that pay was compared with, if any.
        card_charts: Some trips for the report's chart. They are not part of ``as_data()``.
        description: Pay statistics for completed trips, which carry no verdict.
        findings: Each test's ``Finding``, keyed by "pay:ATTRIBUTE" or "offers:ATTRIBUTE".
        courier_pay: Each courier's pay for similar trips, in percent above the average, in ascending order.
        controls: Each model's control variables, keyed by "pay" or "offers". Empty for a model that was not fitted.
        notes: The rows and columns of the input that were skipped, and the assumptions made when reading it.
        offers, couriers: The size of the input, before exclusions.
        start, end: The times of the first and last offer, or None if they are unknown.
        is_simulated: Whether the input is known to come from a replay or a demo.
    """

    description: Description
    findings: Mapping[str, Finding]
    courier_pay: Sequence[float]
    controls: Mapping[str, Sequence[str]]
    notes: Sequence[str]
    offers: int
    couriers: int
    start: datetime | None
    end: datetime | None
    is_simulated: bool

    def as_data(self) -> dict[str, Any]:
        """Return the results as `gig audit --json` prints them."""
        times = {"start": self.start and self.start.isoformat(), "end": self.end and self.end.isoformat()}
        data = asdict(replace(self, card_charts=())) | times
        del data["card_charts"]
        return data

    def __str__(self) -> str:
        facts = [f"{label}: {text}" for label, text in self.description.list_facts()]
        tests = [f"{get_title(name)}: {finding.verdict}. {finding.summary}" for name, finding in self.findings.items()]
        totals = [f"{subject}: {text}" for subject, text in summarise_totals(self, self.description.currency)]
        return "\n".join([*self.description.warnings, *totals, *tests, *facts, *self.notes])

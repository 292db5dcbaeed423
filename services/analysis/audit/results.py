"""Turn the audit's estimates into verdicts and results."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any

from services.analysis.audit.observations import Sample
from services.analysis.audit.statistics import Estimate
from services.metrics.audit_tests import AuditTest


class Verdict(StrEnum):
    """The outcome of a test."""

    FOUND = "found"
    NOT_FOUND = "not found"
    TOO_LITTLE_DATA = "too little data"


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """The result of one audit test. It says whether couriers are treated differently, not why.

    Attributes:
        test: The test, with its ``name``, ``title``, and the ``unit`` and ``meaning`` of its effect.
        verdict: "found", "not found" or "too little data".
        effect: The estimated effect, or None if there is no estimate.
        low, high: Its 99 % confidence interval. ``high`` is the largest effect that the data allow.
        missing: What the test needs, if it has too little data.
        offers: The number of offers used.
        excluded: The number of other offers, by the reason for excluding them.
    """

    test: AuditTest
    verdict: Verdict
    effect: float | None = None
    low: float | None = None
    high: float | None = None
    missing: str = ""
    offers: int
    excluded: Mapping[str, int]

    @property
    def summary(self) -> str:
        """The effect, its upper bound or the missing data, in words."""
        test = self.test
        if self.verdict is Verdict.TOO_LITTLE_DATA:
            return f"needs {self.missing}"
        if self.high is None:
            return "the priority outweighs pickup time, so it cannot be expressed as a head start"
        if self.verdict is Verdict.NOT_FOUND:
            return f"if present, at most {max(self.high, 0):.1f} {test.unit} {test.meaning}"
        return f"{self.effect:.1f} {test.unit} {test.meaning} (99 % interval: {self.low:.1f} to {self.high:.1f})"


def judge(test: AuditTest, sample: Sample, estimate: Estimate) -> Finding:
    """Return the finding for an estimate in the test's unit."""
    missing = ""
    if estimate.low > test.negligible:
        verdict = Verdict.FOUND
    elif estimate.high < test.target:
        verdict = Verdict.NOT_FOUND
    else:
        verdict = Verdict.TOO_LITTLE_DATA
        missing = f"more offers: the effect could range from {estimate.low:.1f} to {estimate.high:.1f} {test.unit}"

    return Finding(
        test=test,
        verdict=verdict,
        effect=estimate.effect,
        low=estimate.low,
        high=estimate.high,
        missing=missing,
        offers=len(sample.offers),
        excluded=sample.excluded,
    )


def report_missing(test: AuditTest, sample: Sample, missing: str) -> Finding:
    """Return the finding of a test that cannot run. ``missing`` completes the sentence "The test needs …"."""
    return Finding(
        test=test, verdict=Verdict.TOO_LITTLE_DATA, missing=missing, offers=len(sample.offers), excluded=sample.excluded
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Audit:
    """The results of all audit tests. ``print`` shows one line per test.

    Attributes:
        findings: The ``Finding`` of each test, by the name of its plugin in ``research.practices``.
        offers, couriers: The size of the input, before exclusions.
        start, end: The times of the first and last offer, or None without offers.
        is_simulated: Whether the input is known to come from a replay or a demo.
    """

    findings: Mapping[str, Finding]
    offers: int
    couriers: int
    start: datetime | None
    end: datetime | None
    is_simulated: bool

    def as_data(self) -> dict[str, Any]:
        """Return the results as `gig audit --json` prints them."""
        times = {"start": self.start and self.start.isoformat(), "end": self.end and self.end.isoformat()}
        return asdict(self) | times

    def __str__(self) -> str:
        lines = [f"{finding.test.title}: {finding.verdict}; {finding.summary}" for finding in self.findings.values()]
        return "\n".join(lines)

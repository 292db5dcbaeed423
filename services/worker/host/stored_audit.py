"""Cache the result that `gig audit` stores in the database. The server never runs an audit itself."""

from __future__ import annotations

import logging

from google.protobuf.message import DecodeError

from dispatcher.log.sql import DATABASE_ERRORS, query
from dispatcher.log.store import LogReader
from gig.v1 import pb
from services.runtime.logs import redact_error
from services.runtime.tasks import PeriodicTask

log = logging.getLogger(__name__)

# The polling interval, in wall seconds.
EVERY_S = 30.0
# Test names stored by version 0.5.0. Two tests measured their effect in different units, so only their verdict is kept.
RENAMED = {
    "personalised_pay": "pay:courier",
    "pay_by_acceptance": "pay:acceptance_rate",
    "priority_by_rating": "offers:rating",
    "priority_by_acceptance": "offers:acceptance_rate",
    "decline_penalty": "offers:just_declined",
}
IN_OTHER_UNITS = ("pay_by_acceptance", "decline_penalty")


class StoredAudit(PeriodicTask):
    """Polls a market's latest audit result into ``summary``, which is None if there is no result."""

    def __init__(self, reader: LogReader) -> None:
        self._reader = reader
        self.summary: pb.AuditSummary | None = None

    async def work(self) -> None:
        try:
            body = await self._reader.database.fetchval(query("audit_summary"), self._reader.market_id)
            self.summary = None if body is None else _upgrade(pb.AuditSummary.FromString(body))
        except (DecodeError, *DATABASE_ERRORS) as error:
            log.warning("failed to read the audit result, will retry: %s", redact_error(error))


def _upgrade(stored: pb.AuditSummary) -> pb.AuditSummary:
    """Convert a stored summary to the current test names, dropping version 0.5.0's unreliable take-rate verdict."""
    findings = [finding for finding in stored.findings if finding.test != "rising_take_rate"]
    for finding in findings:
        if finding.test in IN_OTHER_UNITS:
            finding.CopyFrom(pb.AuditFinding(test=finding.test, verdict=finding.verdict))
        finding.test = RENAMED.get(finding.test, finding.test)
    return pb.AuditSummary(create_time=stored.create_time, findings=findings)

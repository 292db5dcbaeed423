"""Track unresolved job incidents: interruptions, cash discrepancies, jobs handed back and no-shows."""

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class Incidents(FeatureState):
    """Recent incidents, oldest first.

    Attributes:
        interrupted: Jobs that were removed from a courier before completion, by (job ID, courier ID).
        reported_late: Interrupted jobs with reports that are awaiting an operator's decision. These never expire.
        cash_differences: Cash reports that differ from the amount due, without postings, by (job ID, stop ID).
        setbacks: Unresolved reports that a courier handed a job back or found nobody at a stop, by job ID.
    """

    interrupted: OrderedDict[tuple[str, str], pb.InterruptedJob] = field(default_factory=OrderedDict)
    reported_late: dict[tuple[str, str], pb.InterruptedJob] = field(default_factory=dict)
    cash_differences: dict[tuple[str, int], pb.CashReported] = field(default_factory=dict)
    setbacks: dict[str, pb.StopReported] = field(default_factory=dict)

    def find_interrupted(self, job_id: str, courier_id: str) -> pb.InterruptedJob | None:
        """Return the record of a courier's interrupted job, or None."""
        return self.reported_late.get((job_id, courier_id)) or self.interrupted.get((job_id, courier_id))

    def store_interrupted(self, record: pb.InterruptedJob) -> None:
        """Store an interrupted job's record. It goes in ``reported_late`` if it needs an operator's decision."""
        key = record.job_id, record.courier_id
        # Remove any existing entry first, so that the record moves to the end.
        self.interrupted.pop(key, None)
        self.reported_late.pop(key, None)

        # An arrival can wait for the next report, unless that one overtook it.
        ended_ids = {
            report.stop for report in record.recorded if report.is_timed and report.step != pb.PROGRESS_STEP_ARRIVED
        }
        needs_decision = any(
            report.step != pb.PROGRESS_STEP_ARRIVED or report.stop in ended_ids for report in record.waiting
        )
        if needs_decision:
            self.reported_late[key] = record
        else:
            record.ClearField("client_id")
            self.interrupted[key] = record

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.interrupted.extend([*self.interrupted.values(), *self.reported_late.values()])
        saved.cash_differences.extend(self.cash_differences.values())
        saved.setbacks.extend(self.setbacks.values())

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        incidents = cls(
            cash_differences={(cash.job_id, cash.report.stop): cash for cash in copy_messages(saved.cash_differences)},
            setbacks={setback.job_id: setback for setback in copy_messages(saved.setbacks)},
        )
        for record in copy_messages(saved.interrupted):
            incidents.store_interrupted(record)
        return incidents

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        for report in (*self.setbacks.values(), *self.cash_differences.values()):
            redact_record(report, erased)

        for records in self.interrupted, self.reported_late:
            for (job_id, courier_id), record in list(records.items()):
                if courier_id == erased.person_id or job_id in touched.jobs:
                    redact_record(record, erased)

                # Reinsert every record to preserve the order.
                del records[job_id, courier_id]
                records[job_id, erased.rename(courier_id)] = record

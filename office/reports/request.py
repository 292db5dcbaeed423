"""Report parameters, such as the type and period. Together with the event log, they determine every figure."""

from dataclasses import dataclass
from datetime import date
from enum import StrEnum

from dispatcher.core.exhaustive import check_same_members
from gig.v1 import pb


class ReportKind(StrEnum):
    """The report types, corresponding to Articles 9, 10 and 17 of the Directive."""

    NOTICE = "notice"
    EVALUATION = "evaluation"
    AUTHORITY = "authority"


class Status(StrEnum):
    """A person's employment status."""

    EMPLOYEE = "employee"
    SELF_EMPLOYED = "self-employed"
    INTERMEDIARY = "intermediary"
    MEMBER = "member"

    @property
    def label(self) -> str:
        """The status's label in the figures, which matches its name in the protobuf schema."""
        return self.name.lower()


check_same_members(Status, pb.EmploymentStatus)


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """The parameters of a report.

    Attributes:
        since, until: The first and last days, in the market's time zone. None means the start or end of the log.
        status: The default employment status, for people whose profile does not specify one.
        public: Whether to also omit totals and head counts that describe fewer than ten people.
        last_event: The sequence number of the last event to read, or None to read the whole log.
    """

    kind: ReportKind
    since: date | None = None
    until: date | None = None
    status: Status | None = None
    public: bool = False
    last_event: int | None = None

"""Cache the result that `gig audit` stores in the database. The server never runs an audit itself."""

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


class StoredAudit(PeriodicTask):
    """Polls a market's latest audit result into ``summary``, which is None if there is no result."""

    def __init__(self, reader: LogReader) -> None:
        self._reader = reader
        self.summary: pb.AuditSummary | None = None

    async def work(self) -> None:
        try:
            body = await self._reader.database.fetchval(query("audit_summary"), self._reader.market_id)
            self.summary = None if body is None else pb.AuditSummary.FromString(body)
        except (DecodeError, *DATABASE_ERRORS) as error:
            log.warning("failed to read the audit result, will retry: %s", redact_error(error))

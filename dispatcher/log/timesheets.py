"""Query hourly couriers' timesheets, returning the latest version of each shift."""

import asyncpg

from dispatcher.core.events import event_body, get_event_shift
from dispatcher.core.times import timestamp_us
from dispatcher.ledger.months import Month
from dispatcher.log.sql import query
from dispatcher.log.store import to_sql_time
from gig.v1 import pb


async def fetch_month(
    pool: asyncpg.Pool, market_id: str, month: Month, courier_id: str
) -> dict[str, list[pb.TimesheetRow]]:
    """Return the shifts that start in a month, by courier. An empty ``courier_id`` selects all couriers."""
    bounds = to_sql_time(month.start_us), to_sql_time(month.end_us)
    rows = await pool.fetch(query("shifts_of_month"), market_id, courier_id, *bounds)

    sheets: dict[str, list[pb.TimesheetRow]] = {}
    for row in rows:
        event = pb.Event.FromString(row["body"])
        reason = event.operator_acted.intervention.reason
        sheets.setdefault(row["courier_id"], []).append(
            pb.TimesheetRow(
                shift=get_event_shift(event),
                sequence=event.sequence,
                decision_id=event_body(event).decision_id,
                reason=reason,
            )
        )
    return sheets


async def fetch_shifts_to_correct(
    pool: asyncpg.Pool, market_id: str, request: pb.CorrectShiftRequest
) -> tuple[pb.Shift, ...]:
    """Return the shift being corrected, plus any of the courier's shifts that overlap the requested times."""
    bounds = to_sql_time(timestamp_us(request.start_time)), to_sql_time(timestamp_us(request.end_time))
    rows = await pool.fetch(query("shifts_to_correct"), market_id, request.courier_id, request.shift_id, *bounds)
    return tuple(get_event_shift(pb.Event.FromString(row["body"])) for row in rows)

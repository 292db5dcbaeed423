"""Record each privileged access to personal data on the log."""

from __future__ import annotations

from typing import Any

from google.protobuf.message import Message

from dispatcher import commands
from services.calls.call import EVERYBODY, Call
from services.worker.host.commands import ServedMarket


async def record_accesses(served: ServedMarket, call: Call[Any], answer: Message | None = None) -> None:
    """Record the people whose data the next answer of a call contains. Return once the record is durable."""
    people = call.accesses(answer)
    if people:
        command = commands.RecordAccess(
            reader_id=call.caller.person_id,
            role=call.caller.role,
            method=call.method,
            subject_ids=tuple(person_id for person_id in people if person_id != EVERYBODY),
        )
        await served.submit(command, lambda _market: None)

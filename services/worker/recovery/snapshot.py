"""Schedule, save and restore the snapshots of a market."""

from __future__ import annotations

import asyncio
import logging

from dispatcher.errors import PolicyError
from dispatcher.log.sql import query
from dispatcher.log.store import FROM_THE_END, LogReader, LogStore
from dispatcher.market import Market
from dispatcher.market.market import Networks
from dispatcher.measures import Measures
from services.runtime.database_errors import DATABASE_ERRORS

log = logging.getLogger(__name__)

# The default number of events between two snapshots.
SNAPSHOT_EVERY = 25_000
# Saved instead of measures that lack an event. The next start computes the measures from the log.
INCOMPLETE = ""


class SnapshotSchedule:
    """``every``: events between snapshots. ``sequence``: the event of the latest one.

    ``lock`` is held while a snapshot reads the log, and while an erasure rewrites log and snapshots.
    """

    def __init__(self, every: int = SNAPSHOT_EVERY) -> None:
        self.every, self.sequence = every, 0
        self.lock = asyncio.Lock()

    def is_due(self, sequence: int) -> bool:
        return sequence >= self.sequence + self.every

    def saved(self, sequence: int) -> None:
        """Begin the next interval at this event, after a snapshot was saved or could not be saved."""
        self.sequence = sequence


async def save_snapshot(store: LogStore, market: Market, measures: Measures | None) -> None:
    """Save a snapshot of the market. The tables must show all its events, because a load writes only later rows.

    ``measures``: None if they lack an event.
    """
    body = market.snapshot().SerializeToString(deterministic=True)
    await store.save_snapshot(body, INCOMPLETE if measures is None else measures.to_json(), market.sequence)


async def restore_latest(store: LogReader, networks: Networks, before: int = FROM_THE_END) -> tuple[Market, str | None]:
    """Return the market of the latest usable snapshot with a sequence below ``before``, and its measures as text.

    Without one, return an empty market and None. A damaged snapshot only costs time, because an earlier one, or the log
    alone, leads to the same state. Raises PolicyError for an unknown road network.
    """
    for row in await store.database.fetch(query("snapshot_sequences"), store.market_id):
        sequence = row["sequence"]
        if sequence >= before:
            continue
        try:
            saved = await store.latest_snapshot(sequence + 1)
            if saved is None:
                break
            # In a thread, because the process may be serving calls.
            return await asyncio.to_thread(Market.restore, saved[0], networks), saved[1]
        except (PolicyError, *DATABASE_ERRORS):
            raise
        except Exception as error:  # damaged bytes can raise any exception
            name = type(error).__name__
            log.warning("The snapshot at event %d is damaged (%s): reading more of the log instead", sequence, name)
    return Market.new(networks), None

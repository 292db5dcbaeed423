"""How the markets of a process use the database together."""

from __future__ import annotations

import asyncpg

from dispatcher.log.leases import Leases
from services.worker.recovery.following import Following
from services.worker.recovery.tail_measures import TailMeasures


class DatabaseLinks:
    """``leases``: the locks of the markets. ``following``: copies of those that other processes serve.

    ``tail_measures``: folds measures in a child process during a load. None without ``dsn``, the URL of the database.
    """

    def __init__(self, pool: asyncpg.Pool, dsn: str = "") -> None:
        self.tail_measures = TailMeasures(dsn) if dsn else None
        self.leases = Leases(pool)
        self.following = Following(pool)

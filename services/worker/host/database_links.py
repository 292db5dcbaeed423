"""How the markets of a process use the database together."""

from __future__ import annotations

import asyncpg

from dispatcher.log.leases import Leases
from services.worker.recovery.following import Following


class DatabaseLinks:
    """``leases``: the locks of the markets. ``following``: copies of those that other processes serve."""

    def __init__(self, pool: asyncpg.Pool) -> None:
        self.leases = Leases(pool)
        self.following = Following(pool)

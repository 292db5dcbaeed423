"""The parts of a market that rounds, ticks and their loops use."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from services.worker.couriers.sessions import Sessions
from services.worker.dispatch.activity import Activity
from services.worker.dispatch.last_round import LastRound
from services.worker.dispatch.quarantine import Quarantine
from services.worker.failures import Failures
from services.worker.host.commands import ServedMarket
from services.worker.host.memory import Memory
from services.worker.host.supervision import Supervision
from services.worker.watches import JobWatches


@dataclass(frozen=True, slots=True)
class DispatchParts:
    """``memory``: returns the market that is in memory now, with its driver."""

    served: ServedMarket
    memory: Callable[[], Memory]
    activity: Activity
    last_round: LastRound
    round_quarantine: Quarantine
    deadline_quarantine: Quarantine
    failures: Failures
    sessions: Sessions
    watches: JobWatches
    supervision: Supervision

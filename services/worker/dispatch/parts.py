"""State shared by the dispatch loops: their dependencies and the results of the latest matching round."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from dispatcher.market.rounds.waits import UnreachableJobs
from services.runtime.failures import Failures
from services.worker.dispatch.quarantine import Quarantine
from services.worker.host.market_runtime import MarketRuntime
from services.worker.host.memory import Memory
from services.worker.host.tasks import Activity, Supervision
from services.worker.streams.sessions import Sessions
from services.worker.streams.watches import JobWatches


class LastRound:
    """The results of the last matching round.

    Attributes:
        stranded: The number of jobs without an eligible courier.
        unreachable: Tracks how long each of those jobs has been without one.
        wait_reasons: The main reason why each job was not offered, by job ID.
        stages_s: The duration of each solver stage, in wall seconds.
        time_us: The market time of the round, or of the last reload if no round has run since.
    """

    def __init__(self) -> None:
        self.stranded = 0
        self.unreachable = UnreachableJobs()
        self.wait_reasons: Mapping[str, str] = {}
        self.stages_s: Mapping[str, float] = {}
        self.time_us = 0

    def record(self, without_courier: Sequence[str], now_us: int) -> None:
        """Record a round's outcome. ``without_courier`` lists the IDs of jobs that no eligible courier could reach."""
        self.stranded = len(without_courier)
        self.time_us = now_us
        self.unreachable.after_round(without_courier, now_us)


@dataclass(frozen=True, slots=True, kw_only=True)
class DispatchParts:
    """The dependencies of the loops. ``memory`` returns the current in-memory market and its scheduler."""

    runtime: MarketRuntime
    memory: Callable[[], Memory]
    activity: Activity
    last_round: LastRound
    round_quarantine: Quarantine
    deadline_quarantine: Quarantine
    failures: Failures
    sessions: Sessions
    watches: JobWatches
    supervision: Supervision

"""A market with the measures that its server would keep."""

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.market import queries
from dispatcher.measures import Measures, Reading
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention, north
from tests.support.market.operations import AGREED, BY, to
from tests.support.measures.ledger import read_metric
from tests.support.policies import steady_policy


class WatchedMarket(MarketHarness):
    """A harness for the policy "plain" with ``changes``."""

    def __init__(self, changes: dict | None = None, **more: object) -> None:
        super().__init__(policy.apply_changes(steady_policy(), changes or {}), **more)
        self.measures = Measures()

    def read(self) -> Reading:
        for event in self.log[self.measures.sequence :]:
            self.measures.apply(event)
        self.measures.advance_to(self.now)
        return Reading(self.measures)

    def metric(self, name: str) -> dict[str, float]:
        return read_metric(self.read(), name)

    def start_ride(self, courier_id: str = "bo", metres: float = 3000, **more: object) -> pb.Job:
        """Let a courier pick up a ride where they are."""
        job_id = f"job-{len(self.log)}"
        self.place(job_id, more.pop("client_id", f"client-of-{job_id}"), dropoff=north(metres), **more)
        self.do(intervention("assign_job", job_id, assignment=to(courier_id, AGREED), **BY))
        self.progress("ARRIVED", job_id, courier_id)
        self.progress("PICKED_UP", job_id, courier_id)
        return copy_message(self.job(job_id))

    def ride(self, *courier_ids: str, seconds: float = 600, **more: object) -> list[pb.Job]:
        """Let each courier drive one ride, all at the same time."""
        jobs = [self.start_ride(courier_id, **more) for courier_id in courier_ids]
        self.wait(seconds)
        for job in jobs:
            self.progress("COMPLETED", job.job_id, job.courier_id)
        return jobs

    def offline(self, courier_id: str = "bo", **more: object) -> None:
        self.do(Command(pb.GoOfflineRequest(courier_id=courier_id, **more)))

    def publish(self, changes: dict) -> None:
        changed = policy.apply_changes(queries.policy(self.market), changes)
        self.do(Command(pb.SetPolicyRequest(policy=changed, operator_id="olu")))

    def scale_pay(self, factor: float, description: str = "") -> None:
        changed = copy_message(queries.policy(self.market))
        changed.description = description or changed.description
        for tariff in changed.pays:
            for rate in ("base", "per_km", "per_minute", "minimum"):
                setattr(tariff, rate, round(factor * getattr(tariff, rate)))
        self.do(Command(pb.SetPolicyRequest(policy=changed, operator_id="olu")))

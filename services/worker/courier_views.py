"""Add the courier to the jobs that clients and operators see. A failure affects only its job."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from dispatcher.market.job_couriers import JobCouriers, ShownCourier
from dispatcher.market.lifecycle import HELD
from gig.v1 import job_pb2 as job_pb
from services.runtime.clock import MarketClock
from services.worker.failures import Failures, Loop


class CourierViews:
    def __init__(self, couriers: JobCouriers, clock: MarketClock, failures: Failures) -> None:
        self._couriers, self._clock, self._failures = couriers, clock, failures

    def of(self, job_ids: Collection[str]) -> dict[str, ShownCourier]:
        """Return the courier of each job that has one, as its client sees the courier now."""
        try:
            return self._couriers.of(job_ids, self._clock.now())
        except Exception as error:  # a faulty job or courier can raise any exception
            if len(job_ids) > 1:
                return {name: shown for job_id in job_ids for name, shown in self.of([job_id]).items()}
            self._failures.report(Loop.WATCHES, error, "computing what the client sees")
            return {}

    def add_to(self, jobs: Iterable[job_pb.Job], *, with_position: bool = True) -> None:
        """Add the courier to each job of an answer that has one, in place."""
        held = {job.job_id: job for job in jobs if job.state in HELD}
        for job_id, shown in self.of(held).items():
            courier = held[job_id].courier
            courier.CopyFrom(shown.courier)
            if not with_position:
                for field in ("position", "accuracy_metres", "position_time"):
                    courier.ClearField(field)

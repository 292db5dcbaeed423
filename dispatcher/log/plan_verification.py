"""Verify from the event log that loads fit their vehicles and no courier is offered overlapping reservations.

Like the other log checks, these are independent of the market's own code.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from gig.v1 import pb

UNITS = ("persons", "parcels", "grams", "wheelchairs")
# Reservations may overlap by this many seconds, because minor corrections can make a reserved job slightly longer.
OVERLAP_S = 120

# One amount for each of UNITS.
Amounts = tuple[int, ...]
EMPTY: Amounts = (0,) * len(UNITS)


@dataclass(slots=True)
class _Job:
    """A job that has not ended.

    Attributes:
        ranks: Each stop's index in the route, by stop ID.
        exchanges: The amounts unloaded and loaded at each stop except the last.
        period_s: The start and end of a scheduled job, in seconds since the Unix epoch.
        done: The number of finished stops, counting from the pickup.
    """

    ranks: dict[int, int]
    exchanges: list[tuple[Amounts, Amounts]]
    period_s: tuple[int, int]
    done: int

    @classmethod
    def from_job(cls, job: pb.Job) -> _Job:
        route = [stop for stop in job.stops if stop.state != pb.STOP_STATE_REMOVED]

        exchanges = []
        for stop in route[:-1]:
            if stop.state == pb.STOP_STATE_FAILED:
                exchanges.append((EMPTY, EMPTY))
            else:
                exchanges.append((_to_amounts(stop.unloaded), _to_amounts(stop.loaded)))

        begin_s = route[0].after.seconds if route else 0
        record = cls(
            ranks={stop.stop_id: rank for rank, stop in enumerate(route)},
            exchanges=exchanges,
            period_s=(begin_s, begin_s + job.trip_duration.seconds),
            done=sum(stop.HasField("end_time") for stop in route),
        )

        for rank, stop in enumerate(route):
            if stop.purpose == pb.STOP_PURPOSE_HANDOVER:  # the next courier carries nothing until this stop
                load = record.aboard(rank)
                record.exchanges[: rank + 1] = [(EMPTY, EMPTY)] * rank + [(EMPTY, load)]
        return record

    def aboard(self, done: int) -> Amounts:
        """Return this job's load on board after its first ``done`` stops."""
        if done > len(self.exchanges):
            return EMPTY

        load = EMPTY
        for unloaded, loaded in self.exchanges[:done]:
            load = tuple(max(held - off, 0) + on for held, off, on in zip(load, unloaded, loaded, strict=True))
        return load


@dataclass(slots=True, kw_only=True)
class PlanChecker:
    """Checks events in order against these invariants, and reports each violation.

    - An accepted plan fits the vehicle at every stop, and no change creates or worsens an overload.
    - A courier's progress report never takes the load above the vehicle's capacity.
    - A courier's reserved jobs do not overlap, unless one of them is pinned.
    """

    jobs: dict[str, _Job] = field(default_factory=dict)
    # courier ID -> vehicle capacity
    capacities: dict[str, Amounts] = field(default_factory=dict)
    # courier ID -> stops in the open offer and in the latest plan; some may already be finished
    offered: dict[str, list[pb.PlanStop]] = field(default_factory=dict)
    plans: dict[str, list[pb.PlanStop]] = field(default_factory=dict)
    # job ID -> courier who accepted or reserved the job
    held_by: dict[str, str] = field(default_factory=dict)
    reserved_by: dict[str, str] = field(default_factory=dict)
    # Jobs whose reservation may overlap others, because an operator chose the courier or it survives job changes
    pinned: set[str] = field(default_factory=set)

    def check(self, event: pb.Event) -> Iterator[str]:
        """Yield an error message for each invariant that the event violates."""
        name = event.WhichOneof("body") or ""
        for violation in self._check(getattr(event, name)):
            yield f"event {event.sequence} ({name}): {violation}"

    def _check(self, body: object) -> Iterator[str]:
        match body:
            case pb.CourierOnline():
                self.capacities[body.courier_id] = _to_amounts(body.profile.capacity)
            case pb.JobPlaced() | pb.JobQueued() if body.HasField("job"):
                self.jobs[body.job.job_id] = _Job.from_job(body.job)
            case pb.JobHandedOver():
                self._free(body.job_id)
                self.jobs[body.job_id] = _Job.from_job(body.job)
            case pb.StopChanged():
                yield from self._check_change(body)
            case pb.LostJobCompleted() if body.job.job_id in self.jobs:  # it may have served a failed stop
                self.jobs[body.job.job_id] = _Job.from_job(body.job)
            case pb.OfferMade():
                self.offered[body.offer.courier_id] = list(body.offer.plan)
            case pb.OfferAnswered():
                offered = self.offered.pop(body.courier_id, [])
                if body.outcome == pb.OFFER_OUTCOME_ACCEPTED:
                    self.held_by.update(dict.fromkeys(body.job_ids, body.courier_id))
                    self.plans[body.courier_id] = list(body.plan or offered)
                    yield from self._check_capacity(body.courier_id, EMPTY, self._compute_peak_load(body.courier_id))
            case pb.JobPickedUp() | pb.StopReported() if body.job_id in self.jobs:
                yield from self._check_report(body)
            case pb.ReadyReported() | pb.StopChosen() if body.plan and body.job_id in self.held_by:
                self.plans[self.held_by[body.job_id]] = list(body.plan)
            case pb.ReservationOffered() if body.offer.intervention_decision_id:
                self.pinned.add(body.job_id)
            case pb.ReservationConfirmed() if body.paid_by_hour:
                self.pinned.add(body.job_id)
            case pb.ReservationAnswered() if body.outcome == pb.OFFER_OUTCOME_ACCEPTED:
                self.reserved_by[body.job_id] = body.courier_id
                yield from self._check_overlaps(body.job_id)
            case pb.JobReleased() | pb.ReservationEnded() | pb.JobQueued():
                self._free(body.job_id)
            case pb.JobCompleted() | pb.JobFailed() | pb.JobCancelled() | pb.JobExpired():
                self._free(body.job_id)
                self.jobs.pop(body.job_id, None)

    def _free(self, job_id: str) -> None:
        self.held_by.pop(job_id, None)
        self.reserved_by.pop(job_id, None)
        self.pinned.discard(job_id)

    def _check_change(self, body: pb.StopChanged) -> Iterator[str]:
        job_id = body.job.job_id
        courier_id = body.job.courier_id
        before = self._compute_peak_load(courier_id)

        self.jobs[job_id] = _Job.from_job(body.job)
        if body.plan:
            self.plans[courier_id] = list(body.plan)
            yield from self._check_capacity(courier_id, before, self._compute_peak_load(courier_id))
        yield from self._check_overlaps(job_id)

    def _check_report(self, body: pb.JobPickedUp | pb.StopReported) -> Iterator[str]:
        job = self.jobs[body.job_id]
        before = self._compute_load(self._count_ended_stops(body.courier_id))

        if isinstance(body, pb.JobPickedUp):
            job.done = 1
        else:
            rank = job.ranks.get(body.stop, 0)
            if not 0 < rank < len(job.exchanges):  # the courier is at the last stop
                job.done = len(job.exchanges)
            elif body.step != pb.PROGRESS_STEP_ARRIVED:
                job.done = rank + 1
                if body.step == pb.PROGRESS_STEP_FAILED:
                    job.exchanges[rank] = EMPTY, EMPTY

        if body.plan:
            self.plans[body.courier_id] = list(body.plan)
        if not body.occurred.by_operator:  # operators record a whole job at once, in any order
            yield from self._check_capacity(
                body.courier_id, before, self._compute_load(self._count_ended_stops(body.courier_id))
            )

    # --- Loads

    def _count_ended_stops(self, courier_id: str) -> dict[str, int]:
        """Return the number of finished stops for each of the courier's jobs."""
        job_ids = (stop.job_id for stop in self.plans.get(courier_id, ()))
        return {
            job_id: self.jobs[job_id].done
            for job_id in job_ids
            if job_id in self.jobs and self.held_by.get(job_id) == courier_id
        }

    def _compute_load(self, done: dict[str, int]) -> Amounts:
        loads = (self.jobs[job_id].aboard(count) for job_id, count in done.items())
        return tuple(map(sum, zip(EMPTY, *loads, strict=True)))

    def _compute_peak_load(self, courier_id: str) -> Amounts:
        """Return the vehicle's peak load over the remaining stops in the courier's plan."""
        done = self._count_ended_stops(courier_id)
        peak = EMPTY
        for stop in self.plans.get(courier_id, ()):
            if stop.job_id in done:
                count = 1 + self.jobs[stop.job_id].ranks.get(stop.stop_id, 0)
                if count > done[stop.job_id]:
                    done[stop.job_id] = count
                    peak = tuple(map(max, peak, self._compute_load(done)))
        return peak

    def _check_capacity(self, courier_id: str, before: Amounts, after: Amounts) -> Iterator[str]:
        """Yield an error message for each load dimension that has increased and now exceeds the capacity."""
        capacities = self.capacities.get(courier_id, after)
        for unit, capacity, earlier_load, load in zip(UNITS, capacities, before, after, strict=True):
            if load > max(capacity, earlier_load):
                yield f"courier {courier_id} has {load} {unit} in a vehicle for {capacity}"

    # --- Reservations

    def _check_overlaps(self, job_id: str) -> Iterator[str]:
        courier_id = self.reserved_by.get(job_id)
        if courier_id is None or job_id not in self.jobs or job_id in self.pinned:
            return

        begin_s, end_s = self.jobs[job_id].period_s
        for other, holder in self.reserved_by.items():
            if holder == courier_id and other != job_id and other in self.jobs and other not in self.pinned:
                other_begin_s, other_end_s = self.jobs[other].period_s
                if min(end_s, other_end_s) - max(begin_s, other_begin_s) > OVERLAP_S:
                    yield f"courier {courier_id} has reserved overlapping jobs {other} and {job_id}"


def _to_amounts(load: pb.Load) -> Amounts:
    return load.persons, load.parcels, load.weight_grams, load.wheelchairs

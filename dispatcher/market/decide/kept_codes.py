"""Let the stops that stay in a changed job keep their codes, and give new stops new ones."""

from __future__ import annotations

from collections.abc import Callable, Hashable

from dispatcher.market.decide.changed_specs import MOST_STOPS
from dispatcher.market.stops import reached
from gig.v1 import job_pb2 as job_pb


def _position(stop: job_pb.Stop) -> tuple[float, float]:
    return stop.place.position.latitude, stop.place.position.longitude


# A change has no ids of stops. These properties identify a stop, the most reliable first. An empty one does not count.
_IDENTITIES: tuple[Callable[[job_pb.Stop], Hashable], ...] = (
    lambda stop: stop.SerializeToString(deterministic=True),
    lambda stop: (_position(stop), stop.details.contact_reference, stop.details.instructions),
    lambda stop: (_position(stop), stop.details.contact_reference),
    lambda stop: stop.place.SerializeToString(deterministic=True),
    lambda stop: stop.details.contact_reference,
    _position,
)


def keep_codes(job: job_pb.Job, changed: job_pb.Job, *, is_correction: bool) -> None:
    """Set ``code_seed`` of the stops of ``changed`` that the courier has not reached."""
    earlier = _earlier_indexes(job, changed.spec, is_correction=is_correction)
    for index in range(reached(job), len(changed.stops)):
        if index in earlier:
            seed = job.stops[earlier[index]].code_seed or earlier[index] + 1
        else:
            # The sequence grows with each change, so no stop of this job has had this seed.
            seed = job.sequence * MOST_STOPS + index + 1
        has_code = changed.spec.stops[index].proof == job_pb.PROOF_KIND_CODE
        changed.stops[index].code_seed = seed if has_code and seed != index + 1 else 0


def _earlier_indexes(job: job_pb.Job, spec: job_pb.JobSpec, *, is_correction: bool) -> dict[int, int]:
    """Return the present index of each open stop with a code that stays, by its index in ``spec``."""
    done, found = reached(job), dict[int, int]()
    left = {index: stop for index, stop in enumerate(job.spec.stops) if index >= done}
    for identity in _IDENTITIES:
        for index, stop in enumerate(spec.stops):
            if index >= done and index not in found and (wanted := identity(stop)):
                same = next((old for old, other in left.items() if identity(other) == wanted), None)
                if same is not None:
                    found[index] = same
                    del left[same]
    if is_correction:
        found |= {index: index for index in left if index not in found}
    return {new: old for new, old in found.items() if job.spec.stops[old].proof == job_pb.PROOF_KIND_CODE}

"""Turn a client's request into the new stops of a job. Omitted fields stay, and so do the codes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import plural
from dispatcher.core.messages import copied
from dispatcher.core.times import micros, set_time
from dispatcher.market.changes.jobs import CORRECTION_M, metres_between
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    MOST_STOPS,
    field_of,
    is_same_door,
    progress_of,
    stop_numbers,
    stops_of,
    stops_passed,
    wanted_us,
    with_stops,
)
from dispatcher.market.state.market import MarketState
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as pb
from gig.v1.job_service_pb2 import QuoteChangeRequest

# Where QuoteChangeRequest has the stops that are not in its list.
_PARTS = {FIRST: "pickup", LAST: "dropoff"}


def requested(
    state: MarketState, job: job_pb.Job, request: QuoteChangeRequest, now_us: int
) -> tuple[job_pb.JobSpec, list[int]]:
    """Return the spec that a client asks for, and ``StopRecord.code_seed`` for each of its ``stops``.

    Raises InvalidField if nothing changes, or if the job would have too many stops.
    """
    stops, seeds, listed_from = stops_of(job.spec), [record.code_seed for record in job.stops], _listed_from(job)
    for number, part in _PARTS.items():
        if request.HasField(part):
            stops[number] = merged(state, stops[number], getattr(request, part), replace=request.replace)
    if not stops[FIRST].HasField("after") and wanted_us(job) != micros(job.place_time):
        set_time(stops[FIRST].after, now_us)  # without its earliest pickup, the job is wanted now
    if request.HasField("stops"):
        if listed_from - 1 + len(request.stops.stops) > MOST_STOPS:
            why = f", because the courier has reached {plural(listed_from - 1, 'stop')}" if listed_from > 1 else ""
            text = f"must have at most {MOST_STOPS - listed_from + 1} stops{why}"
            raise InvalidField("stops.stops", text, "TOO_MANY_STOPS")
        known = _recognisable(job)
        found = _recognised(state, known, request.stops.stops)
        del stops[listed_from:LAST], seeds[listed_from - 1 :]
        for index, listed in enumerate(request.stops.stops):
            number, earlier = listed_from + index, found.get(index)
            stop = listed if earlier is None else merged(state, known[earlier], listed, replace=request.replace)
            stops.insert(number, stop)
            if earlier is not None and known[earlier].proof == job_pb.PROOF_KIND_CODE:
                seed = job.stops[earlier - 1].code_seed or earlier
            else:
                seed = job.sequence * MOST_STOPS + number  # the sequence grows, so no stop has had this seed
            seeds.append(seed if stop.proof == job_pb.PROOF_KIND_CODE and seed != number else 0)
    if job.state == lifecycle.PICKED_UP:
        _keep_past_wait(job, stops, now_us)
    spec = with_stops(job.spec, stops)
    if spec == job.spec:
        text = "changes nothing: set another value, or set replace to remove what you leave out"
        raise InvalidField(_first_part(request), text, "NO_CHANGE")
    return spec, seeds


def _keep_past_wait(job: job_pb.Job, stops: list[job_pb.Stop], now_us: int) -> None:
    """Open the next of the new ``stops`` now if the change ends a wait for a window, so that the wait stays paid."""
    passed = stops_passed(job)
    old_us, new_us = (max(micros(stop.after) for stop in some[passed:]) for some in (stops_of(job.spec), stops))
    if new_us < min(old_us, now_us):
        set_time(stops[passed].after, min(old_us, now_us))


def _listed_from(job: job_pb.Job) -> int:
    """Return the number of the first stop in the list of a request."""
    return max(stops_passed(job), 1)


def _first_part(request: QuoteChangeRequest) -> str:
    return next((name for name in ("stops", "dropoff") if request.HasField(name)), "pickup")


def merged(
    state: MarketState, present: job_pb.Stop, sent: job_pb.Stop | pb.Pickup | pb.Dropoff, *, replace: bool
) -> job_pb.Stop:
    """Return a stop with the fields that are ``sent``. ``replace``: remove the others that a request can set."""
    stop, fields = copied(present), {field.name: value for field, value in sent.ListFields()}
    for name in sent.DESCRIPTOR.fields_by_name if replace else fields.keys() - {"details"}:
        if name != "place" or name in fields:
            stop.ClearField(name)
    stop.MergeFrom(job_pb.Stop(**fields))
    # The label of a place that is far away would mislead the courier.
    if not (replace or stop.place.label) and metres_between(state, present, stop) <= CORRECTION_M:
        stop.place.label = present.place.label
    return stop


def _recognisable(job: job_pb.Job) -> dict[int, job_pb.Stop]:
    """Return the stops that the list of a request can mean, by their numbers.

    These are the stops that the courier has not reached, and failed ones without a later attempt. A second attempt does
    not keep the window of the first.
    """
    stops, progress = stops_of(job.spec)[:LAST], progress_of(job)
    known = {number: stops[number] for number in range(_listed_from(job), len(stops))}
    for number, stop in enumerate(stops):
        if progress[number].failed and not any(is_same_door(stop, later) for later in stops[number + 1 :]):
            for name in ("after", "before", "hard_window"):
                stop.ClearField(name)
            known[number] = stop
    return known


def _recognised(state: MarketState, known: dict[int, job_pb.Stop], sent: Sequence[job_pb.Stop]) -> dict[int, int]:
    """Map indexes of ``sent`` to the numbers of the same stops in ``known``.

    Stops have no ids. Two are the same if they have one position or one contact, or if they are close and the request
    names no other contact. The most similar ones are matched first.
    """
    pairs = []
    for index, new in enumerate(sent):
        for number, old in known.items():
            contact, metres = new.details.contact_reference, metres_between(state, old, new)
            has_contact = bool(contact) and contact == old.details.contact_reference
            if has_contact or metres <= (0 if contact and old.details.contact_reference else CORRECTION_M):
                differences = (new != old, not has_contact, metres, new.details != old.details, new.place != old.place)
                pairs.append((differences, index, number))
    found: dict[int, int] = {}
    for _, index, number in sorted(pairs):
        if index not in found and number not in found.values():
            found[index] = number
    return found


@contextmanager
def fields_of_request(job: job_pb.Job, spec: job_pb.JobSpec, request: QuoteChangeRequest) -> Iterator[None]:
    """Name the fields of the client's request in errors, instead of those of ``spec``."""
    try:
        yield
    except InvalidField as error:
        field = _first_part(request)
        for number in stop_numbers(spec):
            part = _PARTS.get(number, f"stops.stops[{number - _listed_from(job)}]")
            for name in (pb.Dropoff if number in _PARTS else job_pb.Stop).DESCRIPTOR.fields_by_name:
                if f"{error.field}.".startswith(f"{field_of(number, name)}."):
                    field = error.field.replace(field_of(number, name), f"{part}.{name}")
        raise InvalidField(field, error.description, error.reason) from error

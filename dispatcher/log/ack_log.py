"""Acknowledgement logs: what a service has confirmed to clients and couriers, compared with the event log.

The clients keep one JSON object a line for each acknowledgement:
``{"kind": "placed", "client_id": …, "request_id": …, "job_id": …}``,
``{"kind": "cancelled", "client_id": …, "job_id": …}``,
``{"kind": "answered", "courier_id": …, "offer_id": …, "accepted": true}``,
``{"kind": "progress", "courier_id": …, "job_id": …, "step": "PROGRESS_STEP_COMPLETED"}``,
``{"kind": "stop", "courier_id": …, "job_id": …, "stop": 1, "step": "PROGRESS_STEP_COMPLETED"}``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from dispatcher.core.commands import Identity, idempotency_key
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb

Ack = Mapping[str, Any]
_FIELDS: Mapping[str, Mapping[str, type]] = {
    "placed": {"client_id": str, "request_id": str, "job_id": str},
    "cancelled": {"client_id": str, "job_id": str},
    "answered": {"courier_id": str, "offer_id": str, "accepted": bool},
    "progress": {"courier_id": str, "job_id": str, "step": str},
    "stop": {"courier_id": str, "job_id": str, "stop": int, "step": str},
}
_TYPE_TEXTS = {str: "string", bool: "boolean", int: "whole number"}
# For each step, the events that can confirm it. Any one is enough.
_EVENTS_OF_STEP = {
    "PROGRESS_STEP_ARRIVED": {"courier_arrived"},
    "PROGRESS_STEP_PICKED_UP": {"job_picked_up"},
    "PROGRESS_STEP_ARRIVED_AT_DROPOFF": {"stop_reported"},
    "PROGRESS_STEP_COMPLETED": {"job_completed", "job_returned", "dropoff_ended"},
    "PROGRESS_STEP_FAILED": {"job_released", "job_failed", "dropoff_ended"},
    "PROGRESS_STEP_NO_SHOW": {"job_cancelled"},
}


class AckLogError(ValueError):
    """A file is not an acknowledgement log. The message names the line and the error."""


def write_ack_log(path: Path, acks: Iterable[Ack]) -> None:
    """Write acknowledgements to a file."""
    path.write_text("".join(f"{json.dumps(ack)}\n" for ack in acks), "utf-8")


def read_ack_log(path: Path) -> Iterator[Ack]:
    """Yield the acknowledgements of a file. Raise AckLogError or OSError."""
    with path.open("rb") as file:
        for number, raw in enumerate(file, start=1):
            try:
                ack = json.loads(raw)
            except (ValueError, RecursionError) as error:
                raise AckLogError(f"{path}:{number}: is not valid JSON: {error}") from error
            violation = _violation_of(ack)
            if violation:
                raise AckLogError(f"{path}:{number}: {violation}")
            yield ack


def _violation_of(ack: Any) -> str:
    """Return what is wrong with an acknowledgement, or an empty string."""
    if not isinstance(ack, dict) or not isinstance(ack.get("kind"), str) or ack["kind"] not in _FIELDS:
        return f"kind must be one of {', '.join(_FIELDS)}"
    for name, kind in _FIELDS[ack["kind"]].items():
        if not isinstance(ack.get(name), kind):
            return f"{name} must be a {_TYPE_TEXTS[kind]}"
        if kind is str and not _is_text(ack[name]):
            return f"{name} is not valid Unicode text"
    if ack["kind"] in ("progress", "stop") and ack["step"] not in _EVENTS_OF_STEP:
        return f"step must be one of {', '.join(_EVENTS_OF_STEP)}"
    return ""


def _is_text(value: str) -> bool:
    """Return whether a string is free of lone surrogates, which JSON allows and protobuf refuses."""
    try:
        value.encode()
    except UnicodeEncodeError:
        return False
    return True


# Outcomes that couriers choose. An offer that times out or is withdrawn has no answer.
_ANSWERS = (courier_pb.OFFER_OUTCOME_ACCEPTED, courier_pb.OFFER_OUTCOME_DECLINED)


@dataclass(slots=True)
class AckCheck:
    """Compares acknowledgements with a log: call ``check`` for every event in order, then ``missing``.

    Each acknowledged job must be on the log once, with the request that placed it (unless its client is erased). Each
    acknowledged cancellation, answer and step must be on the log.
    """

    acks: list[Ack]
    _secret: bytes = b""
    # By call_key: the jobs that the request placed.
    _placed: dict[bytes, list[str]] = field(default_factory=dict)
    # Jobs of erased people: the erasure reduced the request to a hash.
    _without_request: set[str] = field(default_factory=set)
    _confirmed: set[tuple[str, ...]] = field(default_factory=set)

    def check(self, event: events_pb.Event) -> None:
        """Remember what an event confirms."""
        if not self.acks:
            return
        name = event.WhichOneof("body")
        body = getattr(event, name)
        match body:
            case events_pb.MarketOpened() | events_pb.MarketResumed():
                self._secret = body.secret or self._secret
            case events_pb.JobPlaced():
                if event.request.call_key and event.request.subject_id:
                    self._placed.setdefault(event.request.call_key, []).append(body.job.job_id)
                else:
                    self._without_request.add(body.job.job_id)
            case events_pb.JobCancelled():
                self._confirmed |= {("cancelled", body.job_id), (name, body.job_id, body.courier_id)}
            case events_pb.OfferAnswered() | events_pb.ReservationAnswered():
                if body.outcome in _ANSWERS:
                    accepted = body.outcome == courier_pb.OFFER_OUTCOME_ACCEPTED
                    self._confirmed.add(("answered", body.offer_id, body.courier_id, str(accepted)))
            case (
                events_pb.CourierArrived()
                | events_pb.JobPickedUp()
                | events_pb.JobCompleted()
                | events_pb.JobReleased()
                | events_pb.JobFailed()
            ):
                self._confirmed.add((name, body.job_id, body.courier_id))
                if isinstance(body, events_pb.JobFailed) and body.returned:
                    self._confirmed.add(("job_returned", body.job_id, body.courier_id))
            case events_pb.StopReported() if not body.stop and body.step != courier_pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF:
                self._confirmed.add(("dropoff_ended", body.job_id, body.courier_id))
            case events_pb.StopReported():
                self._confirmed.add((name, body.job_id, body.courier_id))
                step = courier_pb.ProgressStep.Name(body.step)
                self._confirmed.add(("stop", body.job_id, body.courier_id, str(body.stop), step))

    def missing(self) -> Iterator[str]:
        """Yield a sentence for each acknowledgement that the log does not confirm."""
        for ack in self.acks:
            match ack["kind"]:
                case "placed":
                    jobs = self._jobs_of(ack["client_id"], ack["request_id"])
                    if ack["job_id"] not in jobs and ack["job_id"] not in self._without_request:
                        yield f"job {ack['job_id']} was acknowledged, but is not on the log"
                    if len(jobs) > 1:
                        yield f"one request placed {len(jobs)} jobs: {', '.join(jobs)}"
                case "cancelled":
                    if ("cancelled", ack["job_id"]) not in self._confirmed:
                        yield f"the cancellation of job {ack['job_id']} was acknowledged, but is not on the log"
                case "answered":
                    wanted = "answered", ack["offer_id"], ack["courier_id"], str(ack["accepted"])
                    if wanted not in self._confirmed:
                        yield f"the answer to offer {ack['offer_id']} was acknowledged, but is not on the log"
                case "progress":
                    events = {(event, ack["job_id"], ack["courier_id"]) for event in _EVENTS_OF_STEP[ack["step"]]}
                    if not events & self._confirmed:
                        yield f"{ack['step']} of job {ack['job_id']} was acknowledged, but is not on the log"
                case "stop":
                    key = "stop", ack["job_id"], ack["courier_id"], str(ack["stop"]), ack["step"]
                    if key not in self._confirmed:
                        text = f"{ack['step']} of stop {ack['stop']} of job {ack['job_id']}"
                        yield f"{text} was acknowledged, but is not on the log"

    def _jobs_of(self, client_id: str, request_id: str) -> list[str]:
        """Return the jobs that a client's request placed."""
        request = Identity("client", client_id, "JobService/PlaceJob", (request_id,), 0)
        return self._placed.get(idempotency_key(self._secret, request).call_key, [])

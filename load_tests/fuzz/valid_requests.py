"""Valid requests for any method, generated from its descriptor, its validation rules and the known state of the market.

Fields with a known name such as ``job_id`` or ``zone`` get a value that exists in the market. All others get a value by
their rules, so new methods and fields need no new code. The tables at the end increase the share of accepted requests.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor, OneofDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from dispatcher import policy
from dispatcher.messages import descriptor_of
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import pay_service_pb2 as pay_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import series_pb2 as series_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb
from load_tests.clients.background import city
from load_tests.clients.background.stops import add_stops
from load_tests.fuzz.contract.fields import FieldPath, paths_of, set_time
from load_tests.fuzz.contract.rules import SECOND_NS, counts_of, is_required, is_required_oneof, range_of, time_type
from load_tests.fuzz.known_state import HELD, PEOPLE, KnownJob, KnownState
from load_tests.fuzz.values import EXTREME_SHARE, value_of
from services.calls.access import Rule
from services.calls.caller import CLIENT, COURIER, OPERATOR, VENDOR
from services.calls.contract import path_of
from services.calls.methods import METHOD_TABLE

# Share of optional fields that are set; items of a list beyond its minimum; deepest nesting.
OPTIONAL_SHARE, ITEMS, DEEPEST = 0.25, 2, 6
# A policy with a notice period takes effect so late that the next policy replaces it before.
ANNOUNCED_S = 30 * 86_400
REPEATED_REQUEST_SHARE = 0.02
# Share of couriers' requests about a job that come from the courier who has it.
HOLDER_SHARE = 0.9
# Operators intervene in one of this many jobs that were seen last, because others have often ended.
NEWEST = 4
# The fuzzer's couriers have this skill, so that jobs that require it are theirs.
SKILL = "fuzz"
# Called by couriers with an offer.
ANSWERING = "CourierService/AnswerOffer"
LIVE = frozenset({job_pb.JOB_STATE_QUEUED, job_pb.JOB_STATE_SCHEDULED, job_pb.JOB_STATE_OFFERED})
WAITING = frozenset({job_pb.JOB_STATE_QUEUED, job_pb.JOB_STATE_OFFERED})
SCHEDULED = frozenset({job_pb.JOB_STATE_SCHEDULED})
BEFORE_PICKUP = frozenset({job_pb.JOB_STATE_ASSIGNED, job_pb.JOB_STATE_AT_PICKUP})
# Constraints that operators accept for assigned jobs, and kinds of interventions that they do in batches.
ACCEPTABLE = ("vehicle", "zone", "skills", "reach", "excluded", "shift_end", "latest", "promise", "ride")
BATCHED = (
    transparency_pb.INTERVENTION_KIND_SEND_NOTICE,
    transparency_pb.INTERVENTION_KIND_RETRY_MATCHING,
    transparency_pb.INTERVENTION_KIND_UNASSIGN_JOB,
    transparency_pb.INTERVENTION_KIND_ADJUST_PAY,
    transparency_pb.INTERVENTION_KIND_REFUND,
)
BATCHED_BY_COURIER = frozenset(
    {transparency_pb.INTERVENTION_KIND_SEND_NOTICE, transparency_pb.INTERVENTION_KIND_ADJUST_PAY}
)
# Market seconds for which the fuzzer's operators pause a zone.
PAUSED_S = 30
DONE = frozenset({job_pb.JOB_STATE_COMPLETED})
NEXT_STEP: Mapping[int, courier_pb.ProgressStep] = {
    job_pb.JOB_STATE_ASSIGNED: courier_pb.PROGRESS_STEP_ARRIVED,
    job_pb.JOB_STATE_AT_PICKUP: courier_pb.PROGRESS_STEP_PICKED_UP,
    job_pb.JOB_STATE_PICKED_UP: courier_pb.PROGRESS_STEP_COMPLETED,
}
# Share of reports that name the next stop of a job, and their steps. Other reports skip these stops.
STOP_REPORT_SHARE = 0.8
STOP_STEPS = (
    courier_pb.PROGRESS_STEP_ARRIVED,
    courier_pb.PROGRESS_STEP_COMPLETED,
    courier_pb.PROGRESS_STEP_FAILED,
)


@dataclass(slots=True)
class Scene:
    """The caller and the subject of one request. ``names``: values by the name of the field."""

    role: str
    person_id: str
    now_ns: int
    job: KnownJob | None = None
    names: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Request:
    """A request, the role and id of its caller, and the id of its job, if any."""

    message: Message
    role: str
    person_id: str
    job_id: str


class ValidRequests:
    """Generates requests.

    ``now_ns``: returns the market's time. ``base``: the policy of which requests send variations. ``plain``: use no
    optional parts, no extreme values, no repeated requests and no variations of the policy.
    """

    def __init__(
        self,
        rng: np.random.Generator,
        known: KnownState,
        now_ns: Callable[[], int],
        base: policy_pb.Policy,
        plain: bool = False,
    ) -> None:
        self._rng, self._known, self._now_ns, self._base = rng, known, now_ns, base
        self._variety = 0.0 if plain else 1.0
        self._policy_paths = [
            path
            for path in paths_of(descriptor_of(policy_pb.Policy))
            if range_of(path.last) and not path.last.is_repeated
        ]
        self._templates: Mapping[str, Callable[[Scene], Message]] = {
            "gig.v1.Position": lambda _: city.position(rng),
            "gig.v1.JobSpec": lambda _: self._job(),
            "gig.v1.PlanStop": self._plan_stop,
            "gig.v1.CourierProfile": lambda _: self._profile(),
            "gig.v1.LocationBatch": self._locations,
            "gig.v1.Policy": lambda _: self._policy(),
            "gig.v1.CalendarPeriod": self._period,
            "gig.v1.Recurrence": self._recurrence,
        }
        self._requests = 0

    def request(self, method: MethodDescriptor) -> Request:
        """Return a request for a method, with its caller."""
        path = path_of(method)
        scene = self._scene(path, METHOD_TABLE[path].access)
        message: Message = GetMessageClass(method.input_type)()
        self._fill(message, scene, 0)
        tune = _TUNED.get(message.DESCRIPTOR.full_name)
        if tune is not None:
            tune(message, scene, self._rng)
        return Request(message, scene.role, scene.person_id, scene.job.job_id if scene.job is not None else "")

    def streamed(self, message_class: type[Message], courier_id: str, kind: str) -> Any:
        """Return a message of a courier's stream. ``kind``: the kind of message."""
        job = self._known.held_job(courier_id)
        scene = Scene(COURIER, courier_id, self._now_ns(), job)
        self._name(scene)
        message: Any = message_class()
        self._fill(getattr(message, kind), scene, 1)
        getattr(message, kind).SetInParent()
        if kind == "progress":
            _continue(message.progress, job, self._rng)
        return message

    def complete(self, message: Any, path: FieldPath) -> None:
        """Fill missing messages on the path to a field, so that only the field itself can be invalid."""
        for field_ in path.fields[:-1]:
            absent = not len(getattr(message, field_.name)) if field_.is_repeated else not message.HasField(field_.name)
            if absent:
                scene = Scene("", "", self._now_ns())
                fill = self._fill_list if field_.is_repeated else self._set
                fill(message, field_, scene, 0)
            message = getattr(message, field_.name)
            if field_.is_repeated:
                message = message[0] if len(message) else message.add()

    # --- callers and subjects

    def _scene(self, path: str, rule: Rule) -> Scene:
        roles = sorted(rule.roles)
        role = roles[int(self._rng.integers(len(roles)))]
        job = self._known.job(self._rng, _STATES.get(path, frozenset()), NEWEST if OPERATOR in rule.own else 0)
        person_id = self._one_of(PEOPLE[role])
        if job is not None and role == CLIENT and job.client_id:
            person_id = job.client_id
        elif job is not None and role == COURIER and job.courier_id and self._rng.random() < HOLDER_SHARE:
            person_id = job.courier_id
        if path == ANSWERING and self._known.offers:
            person_id = self._one_of([*self._known.offers])
        scene = Scene(role, person_id, self._now_ns(), job)
        self._name(scene)
        decision = self._known.pair(self._rng, "decision_id", person_id)
        if decision is not None:
            scene.names["decision_id"] = decision[0]
            if role in rule.looked_up:
                scene.person_id = decision[1] if not job or "job_id" not in path else person_id
        for name in sorted(rule.subjects):
            scene.names[name] = scene.person_id if role in rule.own else self._one_of(PEOPLE[COURIER])
        scene.names["page_token"] = self._known.page_tokens.get((path, scene.person_id), "")
        return scene

    def _name(self, scene: Scene) -> None:
        names, known, job = scene.names, self._known, scene.job
        if job is not None:
            names["job_id"] = job.job_id
            change = known.pair(self._rng, "change_id", job.job_id)
            names["change_id"] = "x" if change is None else change[0]
        names["client_id"] = (job is not None and job.client_id) or self._one_of(PEOPLE[CLIENT])
        names["courier_id"] = self._one_of([*known.online] or PEOPLE[COURIER])
        names["subject_id"] = self._one_of(PEOPLE[COURIER])
        for kind in ("quote_id", "offer_id", "review_id", "series_id"):
            pair = known.pair(self._rng, kind, scene.person_id)
            if pair is not None:
                names[kind] = pair[0]
        if scene.person_id in known.offers:
            names["offer_id"] = known.offers[scene.person_id]
        names[f"{scene.role}_id"] = scene.person_id
        names["zone"] = self._one_of(known.zones or ("zone-0",))
        names["resume_token"] = ""

    def _one_of(self, items: Any) -> Any:
        return items[int(self._rng.integers(len(items)))]

    # --- messages and fields

    def _fill(self, message: Any, scene: Scene, depth: int) -> None:
        template = self._templates.get(message.DESCRIPTOR.full_name)
        if template is not None:
            message.CopyFrom(template(scene))
            return
        for oneof in message.DESCRIPTOR.oneofs:
            self._fill_oneof(message, oneof, scene, depth)
        for field_ in message.DESCRIPTOR.fields:
            if field_.containing_oneof is None or len(field_.containing_oneof.fields) == 1:
                self._fill_field(message, field_, scene, depth)

    def _fill_oneof(self, message: Any, oneof: OneofDescriptor, scene: Scene, depth: int) -> None:
        if len(oneof.fields) == 1 or not (
            is_required_oneof(oneof) or self._rng.random() < OPTIONAL_SHARE * self._variety
        ):
            return
        known = [field_ for field_ in oneof.fields if field_.name in scene.names or field_.message_type is not None]
        self._set(message, self._one_of(known or oneof.fields), scene, depth)

    def _fill_field(self, message: Any, field_: FieldDescriptor, scene: Scene, depth: int) -> None:
        if field_.is_repeated:
            self._fill_list(message, field_, scene, depth)
        elif field_.message_type is not None and not is_required(field_):
            if depth < DEEPEST and self._rng.random() < OPTIONAL_SHARE * self._variety:
                self._set(message, field_, scene, depth)
        else:
            self._set(message, field_, scene, depth)

    def _fill_list(self, message: Any, field_: FieldDescriptor, scene: Scene, depth: int) -> None:
        least, most = counts_of(field_)
        count = min(least + int(self._rng.integers(0, ITEMS + 1)), most if most is not None else least + ITEMS)
        if count and (least or self._rng.random() < OPTIONAL_SHARE * self._variety) and depth < DEEPEST:
            target = getattr(message, field_.name)
            if field_.message_type is None:
                target.extend(dict.fromkeys(self._value(field_, scene) for _ in range(count)))
            else:
                for _ in range(count):
                    self._fill(target.add(), scene, depth + 1)

    def _set(self, message: Any, field_: FieldDescriptor, scene: Scene, depth: int) -> None:
        if time_type(field_):
            set_time(getattr(message, field_.name), self._value(field_, scene))
        elif field_.message_type is not None:
            target = getattr(message, field_.name)
            target.SetInParent()
            self._fill(target, scene, depth + 1)
        else:
            setattr(message, field_.name, self._value(field_, scene))

    def _value(self, field_: FieldDescriptor, scene: Scene) -> Any:
        if field_.name == "request_id":
            if not self._requests or self._rng.random() >= REPEATED_REQUEST_SHARE * self._variety:
                self._requests = int(self._rng.integers(1 << 60))
            return f"r{self._requests}"
        if field_.name == "geojson":
            return self._zones()
        if field_.name in scene.names and field_.cpp_type == FieldDescriptor.CPPTYPE_STRING:
            return scene.names[field_.name]
        return value_of(self._rng, field_, scene.now_ns, EXTREME_SHARE * self._variety)

    # --- templates

    def _job(self) -> job_pb.JobSpec:
        """Return a job of the background traffic, often with stops between pickup and drop-off."""
        job = city.job(self._rng, "")
        if self._rng.random() < OPTIONAL_SHARE * self._variety:
            add_stops(self._rng, job)
        return job

    def _plan_stop(self, scene: Scene) -> job_pb.PlanStop:
        """Return the drop-off of a job, or its next stop before."""
        stop = job_pb.PlanStop(job_id=scene.names.get("job_id", "x"), kind=job_pb.STOP_KIND_DROPOFF)
        if scene.job is not None and scene.job.next_stop:
            stop.kind, stop.number = job_pb.STOP_KIND_BETWEEN, scene.job.next_stop
        return stop

    def _profile(self) -> Message:
        """Return a courier who can serve the fuzzer's jobs."""
        vehicle = self._one_of((types_pb.VEHICLE_TYPE_CAR, types_pb.VEHICLE_TYPE_BICYCLE, types_pb.VEHICLE_TYPE_VAN))
        return courier_pb.CourierProfile(vehicle_type=vehicle, skills=[SKILL])

    def _locations(self, scene: Scene) -> Message:
        count = int(self._rng.integers(1, 6)) if self._variety else 1
        places = [city.position(self._rng) for _ in range(count)]
        batch = courier_pb.LocationBatch(
            latitudes=[place.latitude for place in places], longitudes=[place.longitude for place in places]
        )
        if self._rng.random() < 0.5 * self._variety:
            set_time(batch.start_time, scene.now_ns - 10 * SECOND_NS)
            batch.offsets_ms.extend(range(0, 1000 * count, 1000))
        return batch

    def _policy(self) -> policy_pb.Policy:
        """Return the base policy with up to three changed numbers or times. Some break a rule between fields."""
        changed = policy_pb.Policy()
        changed.CopyFrom(self._base)
        for _ in range(int(self._rng.integers(0, 4)) if self._variety else 0):
            path: FieldPath = self._one_of(self._policy_paths)
            if all(holder.message_type is None or holder.containing_oneof is None for holder in path.fields):
                path.set(changed, value_of(self._rng, path.last, 0, EXTREME_SHARE))
        return changed

    def _zones(self) -> str:
        """Return a few small zones with random rules."""
        rules = ("queue", "surge_override", "no_pickup", "no_dropoff", "no_entry")
        features = []
        for index in range(int(self._rng.integers(0, 5))):
            corner = city.position(self._rng)
            features.append(square(corner.longitude, corner.latitude, 0.002, f"zone-{index}", self._one_of(rules)))
        self._known.zones = [feature["properties"]["name"] for feature in features]
        return json.dumps({"type": "FeatureCollection", "features": features}) if features else ""

    def _period(self, _scene: Scene) -> Message:
        return pay_pb.CalendarPeriod(
            length=self._one_of((pay_pb.PERIOD_LENGTH_DAY, pay_pb.PERIOD_LENGTH_WEEK)),
            date=f"2026-11-2{int(self._rng.integers(0, 10))}",
            time_zone=self._one_of(("", "UTC", "America/New_York", "Pacific/Chatham")),
        )

    def _recurrence(self, _scene: Scene) -> Message:
        return series_pb.Recurrence(
            rule=self._one_of(("FREQ=DAILY", "FREQ=WEEKLY;BYDAY=MO,WE;BYHOUR=8,20", "RRULE:FREQ=MONTHLY;BYDAY=-1FR")),
            time_zone=self._one_of(("UTC", "America/New_York", "Pacific/Chatham")),
        )


def square(longitude: float, latitude: float, side: float, name: str, rule: str) -> dict[str, Any]:
    """Return a square zone as a GeoJSON feature. The position is its south-west corner."""
    east, north = longitude + side, latitude + side
    ring = [[longitude, latitude], [east, latitude], [east, north], [longitude, north], [longitude, latitude]]
    properties: dict[str, Any] = {"name": name, "rule": rule}
    if rule == "surge_override":
        properties["multiplier"] = 1.5
    return {"type": "Feature", "properties": properties, "geometry": {"type": "Polygon", "coordinates": [ring]}}


def fuzzed_policy() -> policy_pb.Policy:
    """Return the policy of a market that is fuzzed.

    Rounds and surge updates are frequent, and old positions stay usable, since the fuzzer's couriers rarely send them.
    Couriers can reserve jobs, and are soon asked to confirm them.
    """
    fuzzed = policy.load("city")
    for span, seconds in (
        (fuzzed.matching.batch_window, 2),
        (fuzzed.offers.time_to_answer, 60),
        (fuzzed.jobs.max_wait, 300),
        (fuzzed.surge.tick, 10),
        (fuzzed.couriers.position_limit, 86_400),
        (fuzzed.matching.scheduling.offer_ahead, 1200),
        (fuzzed.matching.scheduling.time_to_answer, 120),
        (fuzzed.matching.scheduling.confirm_before, 900),
        (fuzzed.matching.scheduling.time_to_confirm, 300),
    ):
        set_time(span, seconds * SECOND_NS)
    fuzzed.notice_period.Clear()
    return fuzzed


# --- adjustments that increase the share of accepted requests


def _continue(progress: Any, job: KnownJob | None, rng: np.random.Generator) -> None:
    """Report the next step of a job, often at its next stop between pickup and drop-off."""
    progress.stop = 0
    if job is None:
        return
    if job.state == job_pb.JOB_STATE_PICKED_UP and job.next_stop and rng.random() < STOP_REPORT_SHARE:
        progress.stop, progress.step = job.next_stop, STOP_STEPS[int(rng.integers(len(STOP_STEPS)))]
    else:
        progress.step = NEXT_STEP.get(job.state, courier_pb.PROGRESS_STEP_ARRIVED)


def _reported(message: Any, scene: Scene, rng: np.random.Generator) -> None:
    _continue(message.progress, scene.job, rng)


def _rated(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    message.rater = job_pb.ACTOR_CLIENT if scene.role == CLIENT else job_pb.ACTOR_COURIER


def _announced(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    message.ClearField("effective_time")
    delay_if_noticed(message, scene.now_ns)


def delay_if_noticed(message: Any, now_ns: int) -> None:
    """Postpone a policy with a notice period, so that it does not delay the next one."""
    if message.policy.HasField("notice_period") and message.policy.notice_period.ToNanoseconds():
        set_time(message.effective_time, now_ns + ANNOUNCED_S * SECOND_NS)


def _stated(message: Any, _scene: Scene, _rng: np.random.Generator) -> None:
    """Use either a calendar period or two times."""
    if message.HasField("period"):
        message.ClearField("start_time")
        message.ClearField("end_time")


def _decided(message: Any, _scene: Scene, rng: np.random.Generator) -> None:
    """Compensate only overturned decisions, which also restore the account."""
    overturned = message.outcome == transparency_pb.REVIEW_OUTCOME_OVERTURNED
    message.compensation_minor_units = int(rng.integers(0, 500)) if overturned else 0
    if overturned:
        message.level = policy_pb.STANDING_LEVEL_UNSPECIFIED


def _listed(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    """Ask for the jobs of a client or of a vendor, not of both."""
    message.ClearField("client_id" if scene.role == VENDOR else "vendor_id")


def _assigned(message: Any, _scene: Scene, _rng: np.random.Generator) -> None:
    """Accept what the courier's plan breaks, and say how the courier agreed."""
    message.assignment.evidence = "on the phone"
    message.assignment.accepted_violations[:] = ACCEPTABLE


def _adjusted(message: Any, _scene: Scene, rng: np.random.Generator) -> None:
    """Pay an additional amount without a job."""
    message.adjustment.Clear()
    message.adjustment.minor_units = int(rng.integers(1, 1000))


def _refunded(message: Any, _scene: Scene, _rng: np.random.Generator) -> None:
    message.refund_minor_units = 0


def _admitted(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    """Use different kinds of documents, which expire soon."""
    for number, document in enumerate(message.documents):
        document.kind = f"document_{number}"
        set_time(document.expire_time, scene.now_ns + ANNOUNCED_S * SECOND_NS)


def _paused(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    set_time(message.until_time, scene.now_ns + PAUSED_S * SECOND_NS)


def _batched(message: Any, scene: Scene, rng: np.random.Generator) -> None:
    """Name one job or one courier, as the kind of intervention needs it."""
    message.ClearField("selection")
    del message.job_ids[:], message.courier_ids[:]
    message.kind = BATCHED[int(rng.integers(len(BATCHED)))]
    message.refund_minor_units = 0
    message.notice = "hello"
    _adjusted(message, scene, rng)
    if message.kind in BATCHED_BY_COURIER:
        message.courier_ids.append(scene.names["courier_id"])
    else:
        message.job_ids.append(scene.names.get("job_id", "x"))


def _refundable(message: Any, _scene: Scene, _rng: np.random.Generator) -> None:
    """Keep the amount within the limits of policies."""
    message.kind, message.minor_units = job_pb.EXPENSE_KIND_TOLL, 100


def _found(message: Any, _scene: Scene, _rng: np.random.Generator) -> None:
    """Search everywhere, because the zone must exist."""
    message.filter.ClearField("zone")


def _repeated(message: Any, scene: Scene, _rng: np.random.Generator) -> None:
    """Begin soon, so that the market places jobs of the series."""
    set_time(message.spec.pickup_after, scene.now_ns + 3600 * SECOND_NS)


def _pictured(message: Any, scene: Scene, rng: np.random.Generator) -> None:
    message.stop = scene.job.next_stop if scene.job is not None else 0
    message.content = b"\x89PNG\r\n\x1a\n" + rng.bytes(8)


_TUNED: Mapping[str, Callable[[Any, Scene, np.random.Generator], None]] = {
    "gig.v1.ListJobsRequest": _listed,
    "gig.v1.CreateSeriesRequest": _repeated,
    "gig.v1.ChangeSeriesRequest": _repeated,
    "gig.v1.ReportProgressRequest": _reported,
    "gig.v1.AddProofRequest": _pictured,
    "gig.v1.RateJobRequest": _rated,
    "gig.v1.SetPolicyRequest": _announced,
    "gig.v1.OperationsServiceListJobsRequest": _found,
    "gig.v1.ListCouriersRequest": _found,
    "gig.v1.GetStatementRequest": _stated,
    "gig.v1.AddExpenseRequest": _refundable,
    "gig.v1.DecideReviewRequest": _decided,
    "gig.v1.AssignJobRequest": _assigned,
    "gig.v1.ReassignJobRequest": _assigned,
    "gig.v1.BatchInterveneRequest": _batched,
    "gig.v1.AdjustPayRequest": _adjusted,
    "gig.v1.RefundRequest": _refunded,
    "gig.v1.AdmitCourierRequest": _admitted,
    "gig.v1.PauseIntakeRequest": _paused,
}
# States of jobs that a method accepts.
_STATES: Mapping[str, frozenset[int]] = {
    "JobService/CancelJob": LIVE,
    "JobService/QuoteChange": LIVE | HELD,
    "JobService/ChangeJob": LIVE | HELD,
    "CourierService/AnswerChange": HELD,
    "TransparencyService/ExplainWait": LIVE,
    "CourierService/ReportProgress": HELD,
    "CourierService/AddProof": HELD,
    "CourierService/ConfirmReservation": SCHEDULED,
    "CourierService/GiveBackReservation": SCHEDULED,
    "OperationsService/CancelJob": LIVE | HELD,
    "OperationsService/AssignJob": WAITING,
    "OperationsService/RetryMatching": WAITING,
    "OperationsService/UnassignJob": BEFORE_PICKUP,
    "OperationsService/ReassignJob": BEFORE_PICKUP,
    "OperationsService/ChangeStop": LIVE,
    "OperationsService/Refund": DONE,
    "RatingService/RateJob": DONE,
    "PayService/AddExpense": HELD,
    "PayService/AddTip": DONE,
}

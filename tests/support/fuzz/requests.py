"""Requests for every method. Hypothesis draws them without a server; the sender then fills in ids from the market.

New methods and fields need no code here, unless a rule between fields makes the market refuse nearly all requests.
"""

import json
import math
import random
from collections import defaultdict, deque
from dataclasses import dataclass
from functools import partial
from typing import Any

import hypothesis
from google.protobuf.descriptor import MethodDescriptor
from hypothesis import HealthCheck, Phase
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.messages import get_descriptor
from dispatcher.core.roles import Role
from dispatcher.policy.defaults import without_client_limits
from gig.v1 import pb
from services.calls.contract import METHODS, get_method_path
from services.calls.methods import METHOD_TABLE
from tests.support.floors import add_floors
from tests.support.fuzz import background
from tests.support.fuzz.background import CENTRE, REACH
from tests.support.fuzz.contract import RARELY, FieldPath, changes, messages, nested
from tests.support.fuzz.mutations import SPLICES, Splice, damaged

# These methods are drawn more often. They have many fields, or advance jobs so that there are jobs in every state.
WEIGHTS = {
    "JobService/PlaceJob": 10,
    "CourierService/GoOnline": 4,
    "CourierService/AnswerOffer": 6,
    "CourierService/ReportProgress": 10,
    "CourierService/Connect": 5,
    "OversightService/SetPolicy": 5,
}
# The number of people in each role. Background traffic uses other people, so the fuzzer never restricts or erases them.
PEOPLE = 4
# Only the fuzzer's couriers have this skill.
SKILL = "fuzz"
# The fields whose values are remembered from responses, and how many values are kept for each field.
LEARNED = ("job_id", "quote_id", "decision_id", "review_id", "series_id", "change_id", "sha256")
REMEMBERED = 12
NEXT_STEP = {
    pb.JOB_STATE_ASSIGNED: pb.PROGRESS_STEP_ARRIVED,
    pb.JOB_STATE_AT_PICKUP: pb.PROGRESS_STEP_PICKED_UP,
    pb.JOB_STATE_PICKED_UP: pb.PROGRESS_STEP_COMPLETED,
}
ZONE_RULES = ("queue", "surge_override", "no_pickup", "no_dropoff", "no_entry", "service_area")
ZONE = "rank"
# The share of requests in which a client or courier omits their own id.
OMITTED_ID_SHARE = 0.1


def fuzzed_policy() -> pb.Policy:
    """Return the policy of a fuzzed market: most features are on, rounds are frequent, and old positions count."""
    fuzzed = without_client_limits(policy.load("city"))
    add_floors(fuzzed, "prop22")
    fuzzed.matching.sharing.CopyFrom(policy.load("shared").matching.sharing)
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
        span.FromSeconds(seconds)
    fuzzed.ClearField("notice_period")
    return fuzzed


def square(longitude: float, latitude: float, side: float, name: str, rule: str) -> dict[str, Any]:
    """Return a square zone as a GeoJSON feature. The position is its south-west corner."""
    east = longitude + side
    north = latitude + side
    ring = [[longitude, latitude], [east, latitude], [east, north], [longitude, north], [longitude, latitude]]
    properties: dict[str, Any] = {"name": name, "rule": rule}
    if rule == "surge_override":
        properties["multiplier"] = 1.5
    return {"type": "Feature", "properties": properties, "geometry": {"type": "Polygon", "coordinates": [ring]}}


def zones(rule: str = "queue", side: float = 0.002) -> str:
    """Return a document with one zone in the south-west corner of the city."""
    feature = square(CENTRE[1] - REACH, CENTRE[0] - REACH, side, ZONE, rule)
    return json.dumps({"type": "FeatureCollection", "features": [feature]})


_LATITUDES, _LONGITUDES = (st.floats(centre - REACH, centre + REACH) for centre in CENTRE)
_TIME_ZONES = st.sampled_from(("UTC", "America/New_York", "Pacific/Chatham"))
_REPETITIONS = st.sampled_from(("FREQ=DAILY", "FREQ=WEEKLY;BYDAY=MO,WE;BYHOUR=8,20", "RRULE:FREQ=MONTHLY;BYDAY=-1FR"))
_ZONES = st.builds(zones, st.sampled_from(ZONE_RULES), st.sampled_from((0.002, 0.02, 1e-9, 49.0)))
# Messages whose valid values do not follow from the rules of their fields.
TEMPLATES: dict[str, st.SearchStrategy[Any]] = {
    "gig.v1.Position": st.builds(pb.Position, latitude=_LATITUDES, longitude=_LONGITUDES),
    "gig.v1.LocationBatch": st.builds(
        pb.LocationBatch, latitudes=st.tuples(_LATITUDES), longitudes=st.tuples(_LONGITUDES)
    ),
    "gig.v1.Policy": st.builds(fuzzed_policy),
    "gig.v1.Recurrence": st.builds(pb.Recurrence, rule=_REPETITIONS, time_zone=_TIME_ZONES),
    "gig.v1.CalendarPeriod": st.builds(
        partial(pb.CalendarPeriod, length=pb.PERIOD_LENGTH_WEEK),
        date=st.dates().map(str),
        time_zone=_TIME_ZONES,
    ),
}
# Half of the jobs have no optional parts, so that the market accepts and serves them.
_PLACES = st.builds(pb.Place, position=TEMPLATES["gig.v1.Position"])
TEMPLATES["gig.v1.JobSpec"] = st.one_of(
    st.builds(partial(pb.JobSpec, kind=pb.JOB_KIND_RIDE), pickup=_PLACES, dropoff=_PLACES),
    messages(get_descriptor(pb.JobSpec), TEMPLATES),
)


@dataclass(frozen=True, slots=True)
class Draft:
    """A request before the market's ids are filled in.

    ``seed``: chooses the caller and the ids. ``changes``, ``splices``: extreme values and damage to apply afterwards.
    """

    method: MethodDescriptor
    message: Any
    seed: int
    changes: list[tuple[FieldPath, Any]]
    splices: list[Splice]


@st.composite
def _drafts(draw: st.DrawFn, method: MethodDescriptor) -> Draft:
    message = draw(messages(method.input_type, TEMPLATES))
    draft = Draft(method, message, draw(st.integers(0, 2**64)), [], [])
    if method.name == "PlaceJob" and not message.quote_id:
        message.spec.CopyFrom(draw(TEMPLATES["gig.v1.JobSpec"]))
    if hasattr(message, "geojson"):
        text = draw(_ZONES)
        message.geojson = draw(st.just(text.encode()) | damaged("json", text.encode())).decode(errors="replace")
    if method.input_type.fields and draw(st.sampled_from((False, False, True))):
        if draw(RARELY):
            draft.splices.append(draw(SPLICES))
        else:
            draft.changes.extend(draw(st.lists(changes(method.input_type), min_size=1, max_size=2)))
    return draft


def drafts(count: int, seed: int) -> list[Draft]:
    """Return about this many requests, at least one for each method, in random order; the same for the same seed."""
    rng = random.Random(seed)
    drawn = list[Draft]()
    weights = {path: WEIGHTS.get(path, 1) for path in METHODS}
    for path, weight in weights.items():
        settings = hypothesis.settings(
            max_examples=math.ceil(count * weight / sum(weights.values())),
            database=None,
            deadline=None,
            phases=(Phase.generate,),
            suppress_health_check=list(HealthCheck),
        )

        @hypothesis.seed(rng.getrandbits(64))
        @settings
        @hypothesis.given(_drafts(METHODS[path]))
        def collect(draft: Draft) -> None:
            drawn.append(draft)

        collect()
    rng.shuffle(drawn)
    return drawn


def person(rng: random.Random, role: str) -> str:
    """Return one of the fuzzer's people."""
    return f"fuzz-{role}-{rng.randrange(PEOPLE)}"


class KnownIds:
    """The latest ids in responses, each with the role and the id of the person who received it."""

    def __init__(self) -> None:
        self._ids: dict[str, deque[tuple[str, str, str]]] = defaultdict(lambda: deque(maxlen=REMEMBERED))

    def learn(self, response: Any, role: str, person_id: str) -> None:
        """Remember the ids in a response. Job ids count only in responses to clients, to exclude background jobs."""
        for message in nested(response):
            for name in LEARNED:
                value = getattr(message, name, "")
                if (
                    value
                    and (name != "job_id" or role == Role.CLIENT)
                    and (value, role, person_id) not in self._ids[name]
                ):
                    self._ids[name].append((value, role, person_id))

    def pick(self, rng: random.Random, name: str) -> tuple[str, str, str]:
        """Return a known value of a field with its receiver, or empty strings."""
        return rng.choice(self._ids[name] or [("", "", "")])


def bind(
    draft: Draft, rng: random.Random, known: KnownIds, courier: pb.Courier, job: pb.Job, now_s: int
) -> tuple[str, str]:
    """Put this courier and job into the draft's message, apply its changes, and return the caller's role and id."""
    request = draft.message
    rule = METHOD_TABLE[get_method_path(draft.method)].access
    role = rng.choice(sorted(rule.roles))
    client_id = job.client_id if "job_id" in request.DESCRIPTOR.fields_by_name else ""
    people = {Role.CLIENT: client_id or person(rng, Role.CLIENT), Role.COURIER: courier.courier_id}
    caller = people.get(role) or person(rng, role)

    names = {"offer_id": courier.offer_id, "job_id": job.job_id, "zone": ZONE}
    for name in LEARNED[1:]:
        names[name], receiver_role, receiver = known.pick(rng, name)
        if receiver_role == role and getattr(request, name, None):
            caller = receiver
    names |= dict.fromkeys(("courier_id", "person_id", "worker_id", "subject_id"), courier.courier_id)
    names |= {"client_id": people[Role.CLIENT], f"{role}_id": caller, "request_id": f"r{rng.getrandbits(60)}"}
    if draft.method.containing_service.name == "AccessService":  # a sign-out would end the token of a courier
        names["person_id"] = person(rng, "guest")

    for message in nested(request):
        for field, _ in message.ListFields():
            if names.get(field.name):
                setattr(message, field.name, names[field.name])
        _adjust(message, rng, job, role, now_s)
    if role in rule.own and hasattr(request, rule.own[role]):
        is_omitted = role in rule.default_fields and rng.random() < OMITTED_ID_SHARE
        setattr(request, rule.own[role], "" if is_omitted else caller)

    for path, value in draft.changes:
        path.set(request, value)
    if hasattr(request, "effective_time") and request.policy.HasField("notice_period"):
        # A notice period in force would delay the valid policy that follows.
        request.effective_time.seconds = now_s + 30 * 86_400
    return role, caller


def fill_in_own_id(draft: Draft, role: str, caller: str) -> None:
    """Apply the contract's default to the draft's message: a client or courier who omits their id means their own."""
    name = METHOD_TABLE[get_method_path(draft.method)].access.default_fields.get(Role(role), "")
    if hasattr(draft.message, name) and not getattr(draft.message, name):
        setattr(draft.message, name, caller)


def _adjust(message: Any, rng: random.Random, job: pb.Job, role: str, now_s: int) -> None:
    """Fit a message to the state of the market, so that more requests are accepted."""
    match message.DESCRIPTOR.name:
        case "Timestamp":
            message.seconds += now_s
        case "JobSpec":
            message.skills[:] = [rng.choice((SKILL, SKILL, background.SKILL))]
        case "CourierProfile":
            message.skills[:] = [SKILL]
            message.vehicle_type = pb.VEHICLE_TYPE_CAR
        case "OfferAnswer" if rng.random() < 0.8:
            message.answer = pb.ANSWER_ACCEPT
        case "Progress" if rng.random() < 0.8:
            message.step = NEXT_STEP.get(job.state, message.step)
        case "RateJobRequest":
            message.rater = pb.ACTOR_CLIENT if role == Role.CLIENT else pb.ACTOR_COURIER
        case "AddProofRequest":
            message.content = b"\x89PNG\r\n\x1a\n" + message.content
        case "CreateSeriesRequest" | "ChangeSeriesRequest":
            message.spec.pickup_after.seconds = 3600
        case "InterveneRequest" if job.job_id and rng.random() < 0.8:
            message.job_ids[:] = [job.job_id]
            message.courier_ids[:] = []
            message.ClearField("selection")
        case "ConnectRequest":
            message.number = 1

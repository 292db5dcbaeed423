"""The audit trail of operator and reviewer actions: changes, decisions and privileged data access."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from dispatcher.core.events import Use, get_accessed_people, get_bodies_for
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import name_or_number
from dispatcher.core.roles import Role
from gig.v1 import pb


@dataclass(frozen=True, slots=True)
class Act:
    """An action taken by an operator or reviewer.

    Attributes:
        about: A description of the action's target, such as a person, review or setting.
        people: The IDs of the people affected, if ``about`` is not simply one person's ID.
    """

    person_id: str
    role: str
    did: str
    about: str
    people: tuple[str, ...] = ()


def find_acts(event: pb.Event) -> Iterator[Act]:
    """Yield the operator and reviewer actions recorded in an event."""
    kind = event.WhichOneof("body") or ""
    find = _ACTS.get(kind)
    if find is not None:
        yield from find(event, getattr(event, kind))


def _data_accessed(_event: pb.Event, body: pb.DataAccessed) -> Iterator[Act]:
    for person_id in get_accessed_people(body):
        yield Act(body.reader_id, body.role, f"read data with {body.method}", person_id or "everybody")


def _policy_announced(_event: pb.Event, body: pb.PolicyAnnounced) -> Iterator[Act]:
    yield Act(body.operator_id, Role.OPERATOR, "announced a policy", body.policy.name)


def _policy_set(event: pb.Event, body: pb.PolicySet) -> Iterator[Act]:
    if event.HasField("request"):
        yield Act(body.operator_id, Role.OPERATOR, "set a policy", body.policy.name)


def _zones_set(event: pb.Event, body: pb.ZonesSet) -> Iterator[Act]:
    if event.HasField("request"):
        yield Act(body.operator_id, Role.OPERATOR, "set the zones", f"{len(body.geojson)} bytes of GeoJSON")


def _pair_blocked(_event: pb.Event, body: pb.PairBlocked) -> Iterator[Act]:
    action = "blocked a pair" if body.blocked else "unblocked a pair"
    people = body.client_id, body.courier_id
    yield Act(body.operator_id, Role.OPERATOR, f"{action}: {body.reason}", ", ".join(people), people)


def _review_opened(_event: pb.Event, body: pb.ReviewOpened) -> Iterator[Act]:
    """Yield an action only if the review was requested by an operator, rather than opened by a rule or a contest."""
    if body.review.kind == pb.REVIEW_KIND_STANDING:
        for opener in body.review.decided_by_ids[:1]:
            yield Act(opener, Role.OPERATOR, "requested a review", body.review.subject_id)


def _review_claimed(_event: pb.Event, body: pb.ReviewClaimed) -> Iterator[Act]:
    action = "claimed a review" if body.HasField("expire_time") else "put a review back"
    yield Act(body.reviewer_id, Role.REVIEWER, action, body.review_id)


def _review_opinion_given(_event: pb.Event, body: pb.ReviewOpinionGiven) -> Iterator[Act]:
    outcome = name_or_number(pb.ReviewOutcome, body.opinion.outcome)
    yield Act(body.opinion.reviewer_id, Role.REVIEWER, f"gave an opinion: {outcome}", body.review_id)


def _standing_changed(_event: pb.Event, body: pb.StandingChanged) -> Iterator[Act]:
    change = body.change
    if not change.decided_by:
        return

    level = name_or_number(pb.StandingLevel, change.after)
    opens_review = change.after == pb.STANDING_LEVEL_UNDER_REVIEW
    role = Role.OPERATOR if opens_review else Role.REVIEWER
    for person_id in change.decided_by_ids:
        yield Act(person_id, role, f"changed a standing to {level}", change.person_id)


def _operator_acted(_event: pb.Event, body: pb.OperatorActed) -> Iterator[Act]:
    intervention = body.intervention
    people = tuple(
        dict.fromkeys(filter(None, (intervention.client_id, intervention.courier_id, intervention.person_id)))
    )
    action = name_or_number(pb.InterventionKind, intervention.kind).replace("_", " ")
    about = ", ".join((*intervention.job_ids, *people))
    yield Act(body.operator_id, Role.OPERATOR, f"{action}: {intervention.reason}", about, people)


def _profile_set(_event: pb.Event, body: pb.ProfileSet) -> Iterator[Act]:
    if body.operator_id:
        yield Act(body.operator_id, Role.OPERATOR, "changed a profile", body.profile.person_id)


def _job_placed(_event: pb.Event, body: pb.JobPlaced) -> Iterator[Act]:
    job = body.job
    if job.entered_by:
        yield Act(job.entered_by, Role.OPERATOR, "entered a job", job.job_id, (job.client_id,))


def _series_entered(event: pb.Event, body: pb.SeriesCreated | pb.SeriesChanged | pb.SeriesEnded) -> Iterator[Act]:
    if body.entered_by:
        action = f"{str(event.WhichOneof('body')).removeprefix('series_')} a series"
        yield Act(body.entered_by, Role.OPERATOR, action, body.series.series_id, (body.series.client_id,))


def _person_invited(_event: pb.Event, body: pb.PersonInvited) -> Iterator[Act]:
    invitation = body.invitation
    action = f"invited as {', '.join(invitation.roles)}: {invitation.device_id}"
    yield Act(body.operator_id, Role.OPERATOR, action, invitation.person_id)


def _signed_out(_event: pb.Event, body: pb.SignedOut) -> Iterator[Act]:
    if not body.operator_id:
        return

    if body.everywhere:
        yield Act(body.operator_id, Role.OPERATOR, "signed out everywhere", body.person_id)
    else:
        yield Act(body.operator_id, Role.OPERATOR, f"signed out a device {body.device_id}".strip(), body.person_id)


_ACTS: dict[str, Callable[[pb.Event, Any], Iterator[Act]]] = require_exhaustive(
    {
        "data_accessed": _data_accessed,
        "policy_announced": _policy_announced,
        "policy_set": _policy_set,
        "zones_set": _zones_set,
        "pair_blocked": _pair_blocked,
        "review_opened": _review_opened,
        "review_claimed": _review_claimed,
        "review_opinion_given": _review_opinion_given,
        "standing_changed": _standing_changed,
        "operator_acted": _operator_acted,
        "profile_set": _profile_set,
        "job_placed": _job_placed,
        "series_created": _series_entered,
        "series_changed": _series_entered,
        "series_ended": _series_entered,
        "person_invited": _person_invited,
        "signed_out": _signed_out,
    },
    get_bodies_for(Use.AUDIT),
    "actions of operators and reviewers by the event that records them",
)

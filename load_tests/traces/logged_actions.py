"""Quotes, ratings, contests and reviews in an event log, as actions of a trace."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

import pyarrow as pa

from dispatcher.deciders import deciders
from dispatcher.enum_names import name_or_number
from dispatcher.times import span
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from load_tests.traces.actions import Action, Contest, Opinion, Quote, Rating, ReviewRequest, Role, actions_table
from load_tests.traces.logged_jobs import KINDS


@dataclass(slots=True)
class Topics:
    """Says what a review is about, in terms that hold in a log and in its replays.

    ``last_rated``: by person, the job of the last rating that they received.
    """

    couriers: set[str] = field(default_factory=set)
    last_rated: dict[str, str] = field(default_factory=dict)

    def role_of(self, person_id: str) -> Role:
        """Return the role of a person."""
        return "courier" if person_id in self.couriers else "client"

    def of(self, review: transparency_pb.Review) -> dict[str, Any]:
        """Return the fields of an Opinion that identify a review that has just been opened."""
        about = review.job_id or review.subject_id
        if review.kind == transparency_pb.REVIEW_KIND_STANDING and not deciders(review):
            # A rule has reacted to a rating, which another courier may receive in a replay.
            about = self.last_rated.get(review.subject_id, about)
        return {
            "about": about,
            "role": self.role_of(review.subject_id),
            "kind": name_or_number(transparency_pb.DecisionKind, review.decision_kind),
            "review_kind": name_or_number(transparency_pb.ReviewKind, review.kind),
        }


@dataclass(slots=True)
class LoggedActions:
    """Collects actions while a log is read.

    The methods raise ValueError or LookupError for an event that no market writes.
    """

    topics: Topics = field(default_factory=Topics)
    _actions: list[Action] = field(default_factory=list)
    # The fields that all opinions of a review share.
    _reviews: dict[str, dict[str, Any]] = field(default_factory=dict)

    def quote(self, job: job_pb.Job, now_us: int) -> None:
        """Add a quote."""
        ends = {
            f"{end}_{axis}": getattr(getattr(job.spec, end).position, axis)
            for end in ("pickup", "dropoff")
            for axis in ("latitude", "longitude")
        }
        fields = {"kind": KINDS[job.spec.kind], "persons": job.spec.load.persons, **ends}
        self._actions.append(Quote(time=now_us, about=job.job_id, person_id=job.client_id, **fields))

    def rate(self, body: events_pb.JobRated, now_us: int) -> None:
        """Add a rating."""
        given = body.rating
        self.topics.last_rated[given.rated_id] = given.job_id
        role: Role = "client" if given.rater == job_pb.ACTOR_CLIENT else "courier"
        self._actions.append(
            Rating(
                time=now_us,
                about=given.job_id,
                person_id=given.rater_id,
                role=role,
                stars=given.stars,
                tags=list(given.tags),
            )
        )

    def open_review(self, review: transparency_pb.Review, now_us: int) -> None:
        """Add a contest or an operator's request. Rules open the other reviews, in a replay as well."""
        topic = self.topics.of(review)
        self._reviews[review.review_id] = topic | {"opinions_needed": review.opinions_needed}
        if review.kind == transparency_pb.REVIEW_KIND_CONTEST:
            self._actions.append(Contest(time=now_us, person_id=review.subject_id, **topic))
        elif review.kind == transparency_pb.REVIEW_KIND_STANDING and (operators := deciders(review)):
            self._actions.append(ReviewRequest(time=now_us, about=review.subject_id, person_id=operators[0]))

    def give_opinion(self, body: events_pb.ReviewOpinionGiven, now_us: int) -> None:
        """Add a reviewer's opinion."""
        opinion = body.opinion
        fields = self._reviews[body.review_id] | {
            "outcome": name_or_number(transparency_pb.ReviewOutcome, opinion.outcome),
            "level": name_or_number(policy_pb.StandingLevel, opinion.level),
        }
        self._actions.append(
            Opinion(
                time=now_us,
                person_id=opinion.reviewer_id,
                review_id=body.review_id,
                compensation_minor=opinion.compensation_minor_units,
                spent_us=span(opinion.time_spent),
                reason_length=len(opinion.reason.strip()),
                **fields,
            )
        )

    def table(self) -> pa.Table:
        """Return the actions so far."""
        return actions_table(self._actions)

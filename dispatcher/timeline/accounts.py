"""Describe ratings, reviews and decisions about accounts."""

from __future__ import annotations

from dispatcher.deciders import deciders
from dispatcher.enum_names import value_name
from dispatcher.formatting import choice_text, moment_text
from dispatcher.market.standing_rules import rule_sentence
from dispatcher.timeline.jobs import because
from dispatcher.timeline.people import NamedPeople
from dispatcher.times import micros
from dispatcher.wording.enum_words import level_name
from gig.v1 import events_pb2 as pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb


def rated(body: pb.JobRated, people: NamedPeople) -> str:
    rating = body.rating
    by_client = rating.rater == job_pb.ACTOR_CLIENT
    rater, other = (people.client, people.courier) if by_client else (people.courier, people.client)
    sentence = f"{rater(rating.rater_id)} rated {other(rating.rated_id)} with {rating.stars} of 5 stars."
    if rating.comment:
        sentence += f" Comment: “{rating.comment}”"
    return f"{sentence} It does not count: {rating.excluded_because}." if rating.excluded_because else sentence


def rating_revised(body: pb.RatingRevised, people: NamedPeople) -> str:
    verdict = "does not count" if body.rating.excluded_because else "counts"
    return f"A rating {verdict}, as decided by {people.persons(deciders(body))}.{because(body.reason)}"


def review_opened(body: pb.ReviewOpened, people: NamedPeople) -> str:
    review = body.review
    kind, due = choice_text(transparency_pb.ReviewKind, review.kind), moment_text(micros(review.answer_by_time))
    return (
        f"A review began ({kind}). {people.person(review.subject_id)} gets an answer by {due}. "
        f"Statement: “{review.statement}”"
    )


def statement_added(body: pb.ReviewStatementAdded, people: NamedPeople) -> str:
    return f"A review got a statement from {people.person(body.person_id)}: “{body.statement}”"


def review_decided(body: pb.ReviewDecided, people: NamedPeople) -> str:
    review = body.review
    reviewers = people.persons(opinion.reviewer_id for opinion in review.opinions)
    outcome = value_name(transparency_pb.ReviewOutcome, review.outcome)
    return f"A review was decided by {reviewers}: {outcome}. Answer: “{review.answer}”"


def standing_changed(body: pb.StandingChanged, people: NamedPeople) -> str:
    change = body.change
    sentence = f"The account of {people.person(change.person_id)} changed from {level_name(change.before)} to "
    sentence += f"{level_name(change.after)}."
    if change.rule:
        return f"{sentence} Reason: {rule_sentence(change)}."
    return f"{sentence} Decided by {people.persons(deciders(change))}.{because(change.reason)}"


def pair_blocked(body: pb.PairBlocked, people: NamedPeople) -> str:
    did = "blocked" if body.blocked else "unblocked"
    return (
        f"{people.operator(body.operator_id)} {did} matches between {people.client(body.client_id)} and "
        f"{people.courier(body.courier_id)}.{because(body.reason)}"
    )


def quarantined(body: pb.SubjectQuarantined, people: NamedPeople) -> str:
    kind = choice_text(types_pb.SubjectKind, body.kind)
    return f"{people.operator(body.operator_id)} repaired the log, which left out a {kind}.{because(body.reason)}"

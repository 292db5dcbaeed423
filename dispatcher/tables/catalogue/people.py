"""Tables about working time, ratings and decisions."""

from __future__ import annotations

from functools import partial

from dispatcher.tables.columns import MARKET_ID, Column, Table, Type, field_column
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

_event = partial(field_column, events_pb.Event)
_rating = partial(field_column, rating_pb.Rating)
_review = partial(field_column, transparency_pb.Review)
# The phases of a shift, from the number 1 on. The number 0 is offline.
PHASES_OF_SHIFT = ("waiting_for_jobs", "en_route_to_pickup", "waiting_at_pickup", "on_job")
_COURIER = Column("courier_id", Type.TEXT, "The courier.", person=True)

SHIFTS = Table(
    "shifts",
    "The time of a courier from going online to going offline.",
    "start_time",
    courier_pb.Courier,
    (
        MARKET_ID,
        _COURIER,
        Column("shift", Type.INTEGER, "Number of the event that began the shift."),
        Column("start_time", Type.TIME, "When the courier went online."),
        Column("end_time", Type.TIME, "When the courier went offline. Empty during the shift."),
        *(
            Column(f"{phase}_s", Type.NUMBER, f"Seconds in the phase {phase}. A phase counts once it has ended.")
            for phase in PHASES_OF_SHIFT
        ),
    ),
)
PHASES = Table(
    "phases",
    "A period of a shift in which the courier did one thing.",
    "start_time",
    courier_pb.Courier,
    (
        MARKET_ID,
        _COURIER,
        Column("shift", Type.INTEGER, "The shift (`shifts.shift`)."),
        Column("sequence", Type.INTEGER, "Number of the event that began the phase."),
        Column("phase", Type.TEXT, f"{', '.join(PHASES_OF_SHIFT[:-1])} or {PHASES_OF_SHIFT[-1]}."),
        Column("start_time", Type.TIME, "Start of the phase."),
        Column("end_time", Type.TIME, "End of the phase. Empty for the current phase."),
    ),
)
RATINGS = Table(
    "ratings",
    "One rating, as it counts now.",
    "rate_time",
    rating_pb.Rating,
    (
        MARKET_ID,
        _rating("job_id", "job_id", "The rated job."),
        _rating("rater", "rater", "The side that rated: client or courier."),
        _rating("rater_id", "rater_id", "Who rated."),
        _rating("rated_id", "rated_id", "Who was rated."),
        _rating("rate_time", "rate_time", "When the rating was given."),
        _rating("stars", "stars", "1 to 5."),
        _rating("counted_stars", "counted_stars", "The stars that count, corrected for the rater's leniency."),
        _rating("excluded_because", "cause", "Why the rating does not count. Empty if it counts."),
        _rating("score_before", "score_before", "Score of the rated person before the rating."),
        _rating("score_after", "score_after", "Score of the rated person after the rating."),
        _rating("policy_version", "policy_version", "The policy that weighted the rating."),
    ),
)
DECISIONS = Table(
    "decisions",
    "One decision about one person. A decision about several people has a row for each of them.",
    "time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event that explains the decision."),
        _event("time", "time", "When it was made."),
        Column("person_id", Type.TEXT, "The person whom it concerns.", person=True),
        Column("decision_id", Type.TEXT, "The decision."),
        Column(
            "kind", Type.TEXT, "offer, price, surge, score, standing, exclusion, contest, flag, intervention or change."
        ),
        Column("job_id", Type.TEXT, "The job, if it is about one."),
    ),
)
REVIEWS = Table(
    "reviews",
    "One question to human reviewers, with the outcome.",
    "open_time",
    transparency_pb.Review,
    (
        MARKET_ID,
        _review("review_id", "review_id", "The review."),
        _review("kind", "kind", "standing, contest, rating or progress."),
        _review("subject_id", "subject_id", "The person under review."),
        _review("decision_id", "decision_id", "The decision under review."),
        _review("decision_kind", "decision_kind", "Its kind."),
        _review("job_id", "job_id", "The job, if it is about one."),
        _review("open_time", "open_time", "When the review began."),
        _review("answer_by_time", "answer_by_time", "When the answer is due."),
        _review("decide_time", "decide_time", "When it was decided. Empty while it is open."),
        _review("outcome", "outcome", "upheld or overturned."),
        _review("opinions_needed", "opinions_needed", "Number of reviewers who had to decide."),
        _review("policy_version", "policy_version", "The policy that applied."),
    ),
)
_ACTED = "operator_acted"
INTERVENTIONS = Table(
    "interventions",
    "One intervention of an operator, such as a cancellation, a refund or a pause of a zone.",
    "time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event."),
        _event("time", "time", "When the operator acted."),
        _event("kind", f"{_ACTED}.intervention.kind", "What the operator did, such as cancel_job."),
        _event("operator_id", f"{_ACTED}.operator_id", "The operator."),
        _event("job_id", f"{_ACTED}.intervention.job_ids", "The job, or the first of several."),
        _event("client_id", f"{_ACTED}.intervention.client_id", "The client whom it concerns."),
        _event("courier_id", f"{_ACTED}.intervention.courier_id", "The courier whom it concerns."),
        _event("decision_id", f"{_ACTED}.decision_id", "The decision in the lists of these people."),
    ),
)

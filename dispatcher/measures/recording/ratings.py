"""Record the ratings by clients, which change couriers' scores."""

from __future__ import annotations

from dispatcher.measures.records.records import Records
from dispatcher.times import SECOND
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import rating_service_pb2 as rating_pb


def job_rated(body: events_pb.JobRated, records: Records) -> None:
    if not body.rating.cause:
        _add(body.rating, 1, 1.0, records)


def rating_revised(body: events_pb.RatingRevised, records: Records) -> None:
    """Update the score after a reviewer has excluded a rating or included it again."""
    rating, half_life_s = body.rating, records.policy.half_life_s
    age_s = (records.now_us - rating.rate_time.seconds * SECOND) / SECOND
    weight = 1.0 if half_life_s is None else 0.5 ** (age_s / half_life_s)
    _add(rating, -1 if rating.cause else 1, weight, records)


def _add(rating: rating_pb.Rating, sign: int, weight: float, records: Records) -> None:
    """Add a rating to its courier's score, or remove it if ``sign`` is -1."""
    if rating.rater != job_pb.ACTOR_CLIENT:
        return
    correction = sign * (rating.counted_stars - rating.stars)
    records.corrections.stars += correction
    records.corrections.ratings += sign
    courier = records.couriers.get(rating.rated_id)
    if courier is None:
        return
    score = courier.score
    decay = score.decay(records.policy, records.now_us)
    score.weight = max(score.weight * decay + sign * weight, 0.0)
    score.corrected = score.corrected * decay + correction * weight
    score.ratings += sign
    score.rated_us = records.now_us
    score.stars = rating.score_after

"""The records that close open offers."""

from __future__ import annotations

from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import offer_pb2 as offer_pb


def answered(offer: offer_pb.Offer, outcome: courier_pb.OfferOutcome, reason: str) -> events_pb.OfferAnswered:
    """Return the event that closes an open offer, for all of its jobs."""
    answer = events_pb.OfferAnswered()
    fill_answer(answer, offer, outcome, reason)
    return answer


def fill_answer(
    answer: events_pb.OfferAnswered, offer: offer_pb.Offer, outcome: courier_pb.OfferOutcome, reason: str
) -> None:
    """Fill in the event that closes an open offer."""
    answer.offer_id, answer.courier_id, answer.outcome, answer.reason = (
        offer.offer_id,
        offer.courier_id,
        outcome,
        reason,
    )
    answer.job_ids.extend([offered.job_id for offered in offer.jobs[:]])


def withdrawal(offer: offer_pb.Offer, reason: str) -> events_pb.OfferAnswered:
    """Return the event that withdraws an open offer."""
    return answered(offer, courier_pb.OFFER_OUTCOME_WITHDRAWN, reason)

"""Draft the acceptance of an offer by its courier."""

from __future__ import annotations

from dispatcher.market import lifecycle
from dispatcher.market.answers import fill_answer
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.zone_queues import leave_zone_queues
from dispatcher.market.expected_times import fill_accepted_times
from dispatcher.market.state import MarketState
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import offer_pb2 as offer_pb


def accept(state: MarketState, offer: offer_pb.Offer, reason: str, now_us: int, drafts: Drafts) -> None:
    """Draft the acceptance, with the times to announce to the clients. The courier leaves the queues of zones."""
    answer = drafts.add().offer_answered
    fill_answer(answer, offer, courier_pb.OFFER_OUTCOME_ACCEPTED, reason)
    # The arrival of a former courier at the pickup says nothing about this one.
    if state.jobs[answer.job_ids[0]].state != lifecycle.AT_PICKUP:
        fill_accepted_times(answer, state, offer, now_us)
    leave_zone_queues(state, offer.courier_id, "took a job", drafts)

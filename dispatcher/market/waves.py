"""Waves: a job is offered to several couriers at the same time, and the first to accept gets it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from dispatcher.market.answers import answered
from dispatcher.market.state import MarketState
from dispatcher.times import span
from geo.units import Ints
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import policy_pb2 as policy_pb
from matching.problem import MISSING
from matching.solve.assignment import Assignment


def other_offers(state: MarketState, offer: offer_pb.Offer) -> list[offer_pb.Offer]:
    """Return the other open offers of the same wave."""
    ids = (offer_id for offer_id in offer.wave_offer_ids if offer_id != offer.offer_id)
    return [state.offers[offer_id] for offer_id in ids if offer_id in state.offers]


def open_offers(state: MarketState, offer_id: str) -> list[offer_pb.Offer]:
    """Return an open offer, followed by the others of its wave; nothing if the offer is closed."""
    offer = state.offers.get(offer_id)
    return [] if offer is None else [offer, *other_offers(state, offer)]


def spare_couriers(state: MarketState) -> Ints:
    """Return the couriers who stay free although they have an offer of a wave: all but one for each job."""
    spare = (
        state.courier_index[offer.courier_id]
        for offer_id, offer in state.offers.items()
        if offer.wave_size and state.jobs[offer.jobs[0].job_id].offer_id != offer_id
    )
    return np.fromiter(spare, np.int64)


def choose_others(
    assignment: Assignment, chosen: Sequence[int], offers: policy_pb.OfferPolicy, is_free: Callable[[int], bool]
) -> dict[int, list[int]]:
    """Return for each chosen edge the edges of the next best couriers who get an offer of its job, cheapest first.

    The second offers of all jobs come before the third one of any job. A courier whom the round has chosen for another
    job gets no second offer. ``chosen``: edges of one job each; earlier ones choose first. ``is_free``: whether the
    courier of an edge can get an offer.
    """
    candidates = assignment.candidates
    # Costs are in thousandths of a second.
    spread = span(offers.wave_spread) // 1000 if offers.HasField("wave_spread") else None
    used = set(np.flatnonzero(assignment.edge_of_courier != MISSING).tolist())
    rest = {}
    for edge in chosen:
        edges = assignment.alternatives(int(candidates.job[edge]), len(candidates))
        near = edges if spread is None else edges[candidates.cost[edges] <= candidates.cost[edge] + spread]
        rest[edge] = iter(near.tolist())
    others: dict[int, list[int]] = {edge: [] for edge in chosen}
    for _ in range(offers.wave_size - 1):
        for edge, alternatives in rest.items():
            for other in alternatives:
                courier = int(candidates.courier[other])
                if courier not in used and is_free(other):
                    used.add(courier)
                    others[edge].append(other)
                    break
    return others


def join(events: Sequence[events_pb.Event]) -> None:
    """Make the drafted offers of one job a wave."""
    offers = [event.offer_made.offer for event in events]
    for event, offer in zip(events, offers, strict=True):
        offer.wave_size, offer.sequence = len(offers), event.sequence
        offer.wave_offer_ids.extend(one.offer_id for one in offers)


def taken(offer: offer_pb.Offer) -> events_pb.OfferAnswered:
    """Return the event that closes an offer because another courier of the wave has accepted."""
    return answered(offer, courier_pb.OFFER_OUTCOME_TAKEN, "another courier accepted first")

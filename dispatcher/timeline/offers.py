"""Describe offers and their answers."""

from __future__ import annotations

from dispatcher import money
from dispatcher.formatting import duration_text, plural
from dispatcher.timeline.jobs import because
from dispatcher.timeline.people import NamedPeople
from dispatcher.times import span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as pb

_ANSWERS = {
    courier_pb.OFFER_OUTCOME_ACCEPTED: "accepted the offer",
    courier_pb.OFFER_OUTCOME_DECLINED: "declined the offer",
    courier_pb.OFFER_OUTCOME_TIMED_OUT: "did not answer the offer in time",
    courier_pb.OFFER_OUTCOME_TAKEN: "was offered the job too, and another courier accepted first",
}


def made(body: pb.OfferMade, people: NamedPeople) -> str:
    offer, reason = body.offer, body.offer.reason
    pay = money.text(offer.pay.minor_units, offer.pay.currency_code)
    several = f" of {plural(len(offer.jobs), 'job')}" if len(offer.jobs) > 1 else ""
    eligible = (
        f"chosen from {reason.couriers_eligible} couriers who could take it"
        if reason.couriers_eligible > 1
        else "the only courier who could take it"
    )
    if offer.wave_size:
        eligible = f"one of {offer.wave_size} couriers who got it at once"
    elif offer.intervention_decision_id:
        eligible = "chosen by an operator"
    return (
        f"{people.courier(offer.courier_id)} got an offer{several} for {pay}, "
        f"{duration_text(span(offer.pickup_duration))} from the pickup: {eligible}."
    )


def answered(body: pb.OfferAnswered, people: NamedPeople) -> str:
    courier = people.courier(body.courier_id)
    answer = _ANSWERS.get(body.outcome)
    if answer is None:
        return f"The offer to {courier} was withdrawn.{because(body.reason)}"
    is_declined = body.outcome == courier_pb.OFFER_OUTCOME_DECLINED
    return f"{courier} {answer}.{because(body.reason) if is_declined else ''}"

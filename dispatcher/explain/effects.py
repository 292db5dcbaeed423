"""Describe to an operator what the events of an intervention do."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from dispatcher.core import money
from dispatcher.core.complete import known
from dispatcher.core.events import BODIES
from dispatcher.core.formatting import exact_km_text
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb


def effects(events: Iterable[events_pb.Event]) -> list[str]:
    """Return a sentence for each effect, in order."""
    found = []
    for event in events:
        kind = event.WhichOneof("body")
        describe = _EFFECTS.get(kind)
        if describe is not None:
            body = getattr(event, kind)
            found += [sentence for sentence in (describe(body), _payments(body)) if sentence]
    return found


def _payments(body: Any) -> str:
    """Return who pays and gets what by the event, or an empty string."""
    postings = getattr(body, "postings", None)
    if postings is None:
        return ""
    amounts: dict[str, int] = {}
    for leg in postings.legs:
        if leg.holder_id:
            amounts[leg.holder_id] = amounts.get(leg.holder_id, 0) + leg.minor_units
    texts = (
        f"{person_id} {'pays' if amount < 0 else 'gets'} {money.text(abs(amount), postings.currency_code)}"
        for person_id, amount in amounts.items()
        if amount
    )
    return "; ".join(texts) + "." if any(amounts.values()) else ""


def _operator_acted(body: events_pb.OperatorActed) -> str:
    about = body.intervention
    if about.kind == pb.INTERVENTION_KIND_SEND_NOTICE:
        return f"Courier {about.courier_id} gets the notice “{about.notice}”."
    return f"The plan breaks constraints: {'; '.join(about.accepted_violations)}." if about.accepted_violations else ""


def _offer_answered(body: events_pb.OfferAnswered) -> str:
    if body.outcome == courier_pb.OFFER_OUTCOME_ACCEPTED:
        return f"Courier {body.courier_id} has {', '.join(body.job_ids)}."
    return f"The open offer of {', '.join(body.job_ids)} to courier {body.courier_id} is withdrawn."


def _reservation_answered(body: events_pb.ReservationAnswered) -> str:
    if body.outcome == courier_pb.OFFER_OUTCOME_ACCEPTED:
        return f"Courier {body.courier_id} has reserved {body.job_id}."
    return f"The open offer of {body.job_id} to courier {body.courier_id} is withdrawn."


def _offer_made(body: events_pb.OfferMade | events_pb.ReservationOffered) -> str:
    offer = body.offer
    jobs = ", ".join(offered.job_id for offered in offer.jobs)
    amount = money.text(offer.pay.minor_units, offer.pay.currency_code)
    return f"Courier {offer.courier_id} gets an offer of {jobs} for {amount}."


def _stop_reported(body: events_pb.StopReported) -> str:
    stop = f"stop {body.stop}" if body.stop else "the drop-off"
    did = {courier_pb.PROGRESS_STEP_COMPLETED: "has completed", courier_pb.PROGRESS_STEP_FAILED: "leaves out"}
    return f"Courier {body.courier_id} {did.get(body.step, 'is at')} {stop} of job {body.job_id}."


def _stop_changed(body: events_pb.StopChanged) -> str:
    job, totals = body.job, (body.job.fare.total, body.job.pay.total)
    fare, pay = (money.text(total.minor_units, total.currency_code) for total in totals)
    return f"The trip of {job.job_id} is {exact_km_text(job.trip_distance_metres)}: fare {fare}, pay {pay}."


_EFFECTS: Mapping[str, Callable[[Any], str]] = known(
    {
        "operator_acted": _operator_acted,
        "courier_arrived": lambda body: f"Courier {body.courier_id} is at the pickup of job {body.job_id}.",
        "job_picked_up": lambda body: f"Job {body.job_id} is picked up.",
        "stop_reported": _stop_reported,
        "job_completed": lambda body: f"Job {body.job_id} is completed.",
        "job_queued": lambda body: f"Job {body.job_id} waits for a courier again, at its price.",
        "job_handed_over": lambda body: f"Courier {body.courier_id} hands job {body.job_id} over.",
        "job_cancelled": lambda body: f"Job {body.job_id} is cancelled.",
        "job_failed": lambda body: f"Job {body.job_id} ends as failed.",
        "job_released": lambda body: f"Job {body.job_id} leaves courier {body.courier_id} and returns to the queue.",
        "offer_made": _offer_made,
        "offer_answered": _offer_answered,
        "reservation_ended": lambda body: f"Courier {body.courier_id} no longer has job {body.job_id} reserved.",
        "reservation_offered": _offer_made,
        "reservation_answered": _reservation_answered,
        "matching_retried": lambda body: f"The next round considers all couriers for job {body.job_id}.",
        "stop_changed": _stop_changed,
        "courier_online": lambda body: f"Courier {body.courier_id} gets the job back, and the step is recorded.",
        "courier_closing": lambda body: f"The shift of courier {body.courier_id} ends after the last drop-off.",
        "courier_offline": lambda body: f"The shift of courier {body.courier_id} ends.",
    },
    BODIES,
    "effects of interventions",
)

"""Explain decisions in plain sentences, addressed to the person whom they concern."""

from __future__ import annotations

from dispatcher import money
from dispatcher.complete import complete, numbers_of
from dispatcher.formatting import choice_text, duration_text, moment_text
from dispatcher.market.admissions import name_of
from dispatcher.market.standing_rules import rule_sentence
from dispatcher.market.stops import StopKey, stop_text
from dispatcher.times import micros, span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb

# The consequences of a change of standing that a rule has made.
_CONSEQUENCES = {
    policy_pb.STANDING_LEVEL_WATCH: " Nothing else changes for you.",
    policy_pb.STANDING_LEVEL_UNDER_REVIEW: " A human reviews it, and nothing else changes until they decide.",
}

OFFER_BY_OPERATOR = "An operator chose you for this job. Decision {decision_id} gives the reason."

RESERVED = "You had reserved this job and confirmed it."
NO_CONSEQUENCE = "This has no other consequence for you."
# Why the market gave a reserved job to others.
RESERVATION_ENDS = complete(
    {
        events_pb.RESERVATION_END_NOT_CONFIRMED: "you did not confirm it in time",
        events_pb.RESERVATION_END_OFFLINE: "you went offline after you had confirmed it",
        events_pb.RESERVATION_END_TOO_FAR: "you would have been late at the pickup",
        events_pb.RESERVATION_END_UNABLE: "your present shift, vehicle or skills do not fit it",
    },
    numbers_of(events_pb.ReservationEnd),
    "reasons for which the market ends reservations",
    without={
        events_pb.RESERVATION_END_GIVEN_BACK,
        events_pb.RESERVATION_END_CANCELLED,
        events_pb.RESERVATION_END_CHANGED,
        events_pb.RESERVATION_END_UNASSIGNED,
    },
)

# What an operator did, for a sentence that begins with "An operator".
INTERVENTIONS = complete(
    {
        pb.INTERVENTION_KIND_CANCEL_JOB: "cancelled job {jobs}",
        pb.INTERVENTION_KIND_SEND_NOTICE: "sent you a notice: “{notice}”",
        pb.INTERVENTION_KIND_ASSIGN_JOB: "chose the courier of job {jobs}",
        pb.INTERVENTION_KIND_UNASSIGN_JOB: "returned job {jobs} to the queue",
        pb.INTERVENTION_KIND_REASSIGN_JOB: "gave job {jobs} to another courier",
        pb.INTERVENTION_KIND_RETRY_MATCHING: "asked to consider all couriers again for job {jobs}",
        pb.INTERVENTION_KIND_CHANGE_STOP: "corrected the {stop} of job {jobs}",
        pb.INTERVENTION_KIND_END_SHIFT: "ended your shift",
        pb.INTERVENTION_KIND_ADJUST_PAY: "adjusted your pay",
        pb.INTERVENTION_KIND_REFUND: "refunded job {jobs}",
        pb.INTERVENTION_KIND_ADMIT_COURIER: "admitted you as a courier",
        pb.INTERVENTION_KIND_SUSPEND_ADMISSION: "asked a reviewer whether you may continue to work",
        pb.INTERVENTION_KIND_PAUSE_INTAKE: "paused new pickups in the zone {zone}",
        pb.INTERVENTION_KIND_RESUME_INTAKE: "allowed new pickups in the zone {zone} again",
    },
    numbers_of(pb.InterventionKind),
    "sentences about interventions of operators",
)


def offer(record: offer_pb.Offer) -> str:
    """Explain why a courier got an offer."""
    return f"{_choice(record)}{_reserved(record)}"


def _reserved(record: offer_pb.Offer) -> str:
    """Return a sentence about the next job that the courier has reserved. It begins with a space unless empty."""
    if not record.HasField("reserved_pickup_time"):
        return ""
    return f" You reach the job that you have reserved for {moment_text(micros(record.reserved_pickup_time))} in time."


def _choice(record: offer_pb.Offer) -> str:
    reason = record.reason
    considered, eligible = reason.couriers_considered, reason.couriers_eligible
    away = f"{duration_text(span(record.pickup_duration))} from the pickup"
    if record.wave_size:
        first = "the first to accept gets the job"
        return f"You were {away}. {record.wave_size} couriers got this offer at the same time, and {first}."
    if considered <= 1:
        return f"You were the only available courier, {away}."
    if eligible <= 1:
        return f"You were the only one of {considered} available couriers who could take this job, {away}."
    better = [other for other in reason.alternatives if other.cost < reason.cost]
    if not better:
        return f"You were the best match of {eligible} couriers who could take this job, {away}."
    busy = sum(bool(other.chosen_for_job_id) for other in better)
    return (
        f"You were {away}. Of {eligible} couriers who could take this job, {len(better)} matched it better; {busy} of "
        "them got other jobs in the same round."
    )


def reservation_ended(body: events_pb.ReservationEnded) -> str:
    """Explain to a courier why the market gave a reserved job to others."""
    late = f" by {duration_text(span(body.late_by))}" if body.HasField("late_by") else ""
    return f"Job {body.job_id} goes to other couriers, because {RESERVATION_ENDS[body.cause]}{late}. {NO_CONSEQUENCE}"


def not_offered(alternative: offer_pb.Alternative, chosen_cost: int) -> str:
    """Explain to a courier who was compared why another one got the offer. ``chosen_cost``: in milliseconds."""
    if alternative.chosen_for_job_id:
        return "You were chosen for another job in the same round."
    compared = cost_comparison(chosen_cost, alternative.cost)
    if alternative.cost >= chosen_cost:
        return f"Another courier was a better match ({compared})."
    return f"Another courier got this job ({compared}), because this was best for all jobs of the round together."


def cost_comparison(chosen_cost: int, own_cost: int) -> str:
    """Return the costs of the chosen courier and of the one addressed, given in milliseconds."""
    digits = 0 if round(chosen_cost / 1000) != round(own_cost / 1000) else 1
    return (
        f"{chosen_cost / 1000:.{digits}f} s against your {own_cost / 1000:.{digits}f} s, pickup time plus adjustments"
    )


def price(what: str, record: types_pb.Price, policy_version: int) -> str:
    """Explain a price by its lines. ``what``: "fare" or "pay"."""
    currency = record.total.currency_code
    lines = " + ".join(
        f"{money.text(line.minor_units, currency)} {_line_name(line.kind)}"
        + (f" ({line.rule})" if line.rule != _line_name(line.kind) else "")
        for line in record.lines
    )
    return f"Your {what} is {money.text(record.total.minor_units, currency)}: {lines}. Policy version {policy_version}."


def surge(applied: job_pb.JobSurge, fare: types_pb.Price) -> str:
    """Explain to a client how surge changes the fare."""
    added = fare.total.minor_units - applied.base_fare_minor_units
    amount = money.text(abs(added), fare.total.currency_code)
    change = f"adds {amount} to" if added >= 0 else f"takes {amount} off"
    origin = "demand and supply around the pickup" if applied.rule == "demand" else applied.rule
    return f"Surge {change} your fare (multiplier {applied.multiplier_percent} %). Reason: {origin}."


def nudge(record: courier_pb.Nudge) -> str:
    """Notify a courier of higher surge nearby."""
    minutes = max(round(record.travel_duration.seconds / 60), 1)
    return (
        f"Surge is {record.multiplier_percent} % about {minutes} min away. It is up to you whether to go: "
        "staying has no consequences."
    )


def surge_share(pay: types_pb.Price) -> str:
    """Explain to a courier how much surge adds to the pay."""
    line = next(line for line in pay.lines if line.kind == types_pb.PRICE_LINE_KIND_SURGE)
    return f"Surge adds {money.text(line.minor_units, pay.total.currency_code)} to your pay: {line.rule}."


def intervention(body: events_pb.OperatorActed, amount: int = 0) -> str:
    """Explain what an operator did. ``amount``: what the person gets, negative for what they pay, in minor units."""
    about = body.intervention
    stop = stop_text(StopKey("", about.stop, about.stop_number))
    did = INTERVENTIONS[about.kind].format(
        jobs=", ".join(about.job_ids), notice=about.notice, stop=stop, zone=about.zone
    )
    if about.kind == pb.INTERVENTION_KIND_ADJUST_PAY and about.job_ids:
        did += f" for job {about.job_ids[0]}"
    paid = f" {_payment_sentence(body, amount)}" if amount else ""
    agreed = f" You agreed: {about.evidence}." if about.evidence else ""
    accepted = f" The operator accepted that: {'; '.join(about.accepted_violations)}." * bool(about.accepted_violations)
    return f"An operator {did}.{paid}{agreed}{accepted} Reason: {about.reason}"


def documents_expiring(body: events_pb.DocumentsExpiring) -> str:
    """Notify a courier of documents that expire soon."""
    listed = "; ".join(
        f"{name_of(document.kind)} at {moment_text(micros(document.expire_time))}" for document in body.documents
    )
    return f"These documents expire soon: {listed}. Send new ones to the operator, so that you can continue to work."


def cancellation(body: events_pb.JobCancelled, amount: int) -> str:
    """Explain a cancellation. ``amount``: what the person gets, negative for what they pay, in minor units."""
    return f"The job was cancelled. {_fault_sentence(body)} {_payment_sentence(body, amount)}"


def lost_contact(body: events_pb.JobFailed, amount: int) -> str:
    """Explain the end of a job whose courier's phone was silent. ``amount``: as for a cancellation."""
    return f"Job {body.job_id} ended as failed. {_fault_sentence(body)} {_payment_sentence(body, amount)}"


def served_part(body: events_pb.JobFailed, person_id: str, amount: int) -> str:
    """Explain the end of a job after some of its stops, with the person's lines. ``amount``: as for a cancellation."""
    is_courier = person_id == body.courier_id
    rule = "The pay stays the same." if is_courier else "The fare covers only the way to the last served stop."
    own = [leg for leg in body.postings.legs if leg.holder_id == person_id]
    lines = "; ".join(
        f"{leg.rule}: {money.text(leg.minor_units if is_courier else -leg.minor_units, body.postings.currency_code)}"
        for leg in own
    )
    start = f"Job {body.job_id} ended as failed after some of its stops."
    return f"{start} {rule} {_payment_sentence(body, amount)}" + (f" Calculation: {lines}." if lines else "")


def _fault_sentence(body: events_pb.JobCancelled | events_pb.JobFailed) -> str:
    return f"At fault: {choice_text(job_pb.Fault, body.fault)} ({body.fault_reason})."


def _payment_sentence(body: events_pb.JobCancelled | events_pb.JobFailed | events_pb.OperatorActed, amount: int) -> str:
    """Return what the person pays or gets."""
    return f"You {'pay' if amount < 0 else 'get'} {money.text(abs(amount), body.postings.currency_code)}."


def rating(record: rating_pb.Rating) -> str:
    """Explain to the rated person how a rating counts."""
    start = f"Job {record.job_id} was rated with {record.stars} of 5 stars."
    if record.cause != policy_pb.EXCLUSION_CAUSE_UNSPECIFIED:
        return f"{start} It does not count: {record.excluded_because}."
    counted = f"It counts as {record.counted_stars:.2f}"
    if abs(record.leniency) >= 0.005:
        more = "more" if record.leniency > 0 else "fewer"
        counted += f", because this person usually gives {abs(record.leniency):.2f} {more} stars than others"
    return f"{start} {counted}. {score_change(record)}"


def score_change(record: rating_pb.Rating) -> str:
    """Return how a rating changed the score."""
    return f"Your score went from {record.score_before:.2f} to {record.score_after:.2f}."


def revised_rating(body: events_pb.RatingRevised, *, counts: bool) -> str:
    """Explain that a human has decided whether a rating counts."""
    verdict = "counts after all" if counts else "no longer counts"
    return (
        f"{body.decided_by} decided that the rating of job {body.rating.job_id} {verdict}: {body.reason}. "
        f"{score_change(body.rating)}"
    )


def standing(change: rating_pb.StandingChange) -> str:
    """Explain a change of an account's standing."""
    start = f"Your account changed from {level(change.before)} to {level(change.after)}."
    if change.rule:
        return f"{start} Reason: {rule_sentence(change)}.{_CONSEQUENCES.get(change.after, '')}"
    if change.decided_by:
        return f"{start} Decided by {change.decided_by}, who wrote: {change.reason}"
    return f"{start} Reason: {change.reason}."


def answer(review: pb.Review) -> str:
    """Return the answer to a contested decision."""
    upheld = review.outcome == pb.REVIEW_OUTCOME_UPHELD
    verdict = "The decision stands." if upheld else "You were right, and the decision is reversed."
    return f"{verdict} Answer: {review.answer}"


def level(value: policy_pb.StandingLevel) -> str:
    """Return the name of a level of standing."""
    name = choice_text(policy_pb.StandingLevel, value)
    return f"{name} standing" if value == policy_pb.STANDING_LEVEL_GOOD else name


def _line_name(kind: types_pb.PriceLineKind) -> str:
    return choice_text(types_pb.PriceLineKind, kind).replace(" ", "-")

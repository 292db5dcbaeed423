"""Explain a logged decision: its inputs, the alternatives, the rule and policy version used, and a summary."""

from collections.abc import Callable, Iterable
from typing import Any

from dispatcher.core.events import Use, get_bodies_for
from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.ids import set_deciders
from dispatcher.core.messages import value_name
from dispatcher.core.safety_reports import is_report
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain import sentences
from dispatcher.explain.index import DecisionKey, find_decisions
from dispatcher.explain.reviews import explain_review
from dispatcher.languages import ENGLISH, Language
from dispatcher.languages.quantities import describe_trip_estimate
from dispatcher.languages.reasons import format_record_reason, write_sentence, write_sentences
from dispatcher.market.shared.plausibility import describe_consequence, describe_flag
from dispatcher.market.shared.review_procedure import NO_EARLIER_PERIODS, ContestPeriods
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.pricing.recorded import get_priced_seconds
from dispatcher.pricing.tariffs import saturate
from gig.v1 import pb
from matching.terms import COST_TERMS

CONTESTABLE = require_exhaustive(
    frozenset(
        {
            pb.DECISION_KIND_OFFER,
            pb.DECISION_KIND_PRICE,
            pb.DECISION_KIND_SURGE,
            pb.DECISION_KIND_SCORE,
            pb.DECISION_KIND_STANDING,
            pb.DECISION_KIND_EXCLUSION,
            pb.DECISION_KIND_FLAG,
            pb.DECISION_KIND_INTERVENTION,
            pb.DECISION_KIND_CHANGE,
            pb.DECISION_KIND_SHIFT,
        }
    ),
    get_enum_numbers(pb.DecisionKind),
    "kinds of decisions that a person can contest",
    without={pb.DECISION_KIND_CONTEST, pb.DECISION_KIND_REVIEW},
)


def explain(
    event: pb.Event,
    decision_id: str,
    person_id: str,
    policy: pb.Policy,
    language: Language = ENGLISH,
    periods: ContestPeriods = NO_EARLIER_PERIODS,
) -> pb.Decision:
    """Explain a decision that affects a person.

    Args:
        event: The event that records the decision.
        decision_id: The decision's ID.
        person_id: A person affected by the decision. If empty, the first affected person is used.
        policy: The policy in force, which supplies the time zone and the time limit for contesting a decision.
        language: The language for the summary sentence and for the fare and pay line items.
        periods: The time limits of earlier policies. The one at the time of the decision applies if it is longer.

    Returns:
        The decision with its inputs, rule and sentence. It may identify other people; use ``privacy`` to redact it.
    """
    key = next(
        key for key in find_decisions(event) if key.decision_id == decision_id and person_id in ("", key.person_id)
    )

    decision = pb.Decision(
        decision_id=decision_id,
        kind=key.kind,
        decider=pb.DECIDER_RULE,
        person_id=key.person_id,
        job_id=key.job_id,
        time=event.time,
        sequence=event.sequence,
    )
    # The review of a safety report has no earlier decision, so its outcome is what the person appeals against.
    confirms_report = key.kind == pb.DECISION_KIND_REVIEW and is_report(event.review_decided.review.rating)
    if key.kind in CONTESTABLE or confirms_report:
        decided_us = timestamp_us(event.time)
        period_us = max(duration_us(policy.standing.contest_within), periods.find_period_us(decided_us, event.sequence))
        deadline_us = max(decided_us + period_us, timestamp_us(event.standing_changed.contest_by_time))
        decision.contest_by_time.CopyFrom(timestamp(deadline_us))

    body_name = event.WhichOneof("body") or ""
    explain_body = _EXPLAINERS[body_name]
    explain_body(decision, key, getattr(event, body_name), language.in_zone(get_policy_time_zone(policy)))

    _label_terms(decision, decision.offer.reason.terms, language)
    for line in (*decision.fare.lines, *decision.pay.lines):
        write_sentence(line, language)
    write_sentences(decision)
    return decision


def _explain_price(
    decision: pb.Decision,
    key: DecisionKey,
    body: pb.JobQuoted | pb.JobPlaced,
    language: Language,
) -> None:
    """Explain the fare, or its surge component, to the client."""
    job = body.job
    decision.policy_version = job.policy_version
    _add_input(decision, "trip_distance", job.trip_distance_metres, "m")
    _add_input(decision, "trip_duration", get_priced_seconds(job), "s")

    if job.HasField("surge"):
        decision.surge.CopyFrom(job.surge)
        decision.rule = format_record_reason(job.surge)
        _add_input(decision, "surge_multiplier", job.surge.multiplier_percent, "%")
        _add_input(decision, "demand", job.surge.demand, "jobs")
        _add_input(decision, "supply", job.surge.supply, "couriers")

    if key.kind == pb.DECISION_KIND_SURGE:
        decision.sentence = sentences.explain_surge(job.surge, job.fare, language)
        return

    decision.rule = decision.rule or "tariff"
    decision.fare.CopyFrom(job.fare)
    fare = sentences.explain_price(sentences.FARE, job.fare, job.policy_version, language)
    tariff = sentences.describe_own_tariff(job.tariff_version, language)
    decision.sentence = sentences.join_sentences(fare, tariff, describe_trip_estimate(job.trip_source, language))


def _explain_offer(
    decision: pb.Decision,
    key: DecisionKey,
    body: pb.OfferMade | pb.ReservationOffered,
    language: Language,
) -> None:
    """Explain an offer, its pay or its surge component to the courier."""
    offer = body.offer
    decision.policy_version = offer.policy_version

    if key.compared:  # the person was a candidate, but another courier got the offer
        _explain_not_offered(decision, key, offer, language)
    elif key.kind == pb.DECISION_KIND_OFFER:
        _explain_courier_choice(decision, offer, language)
        destinations = sentences.describe_destinations(offer, language)
        decision.sentence = sentences.join_sentences(decision.sentence, destinations)
    else:
        _explain_offered_pay(decision, key, offer, language)


def _explain_courier_choice(decision: pb.Decision, offer: pb.Offer, language: Language) -> None:
    """Explain why the courier got an offer."""
    decision.offer.CopyFrom(offer)

    if offer.intervention_decision_id:
        decision.decider = pb.DECIDER_HUMAN
        decision.rule = "an operator's decision"
        decision.sentence = language.gettext(sentences.OFFER_BY_OPERATOR, decision_id=offer.intervention_decision_id)
        return

    if offer.reservation_offer_id:
        decision.rule = "a reservation"
        decision.sentence = language.gettext(sentences.RESERVED)
        return

    # The courier lost this job while their phone was silent, and got it back by reporting work on it.
    if offer.HasField("first_accept_time"):
        decision.rule = "a late report"
        decision.sentence = language.gettext(sentences.RESUMED)
        return

    _add_input(decision, "pickup_duration", offer.pickup_duration.seconds, "s")
    _add_input(decision, "pickup_distance", offer.pickup_distance_metres, "m")
    _add_input(decision, "couriers_considered", offer.reason.couriers_considered, "couriers")
    _add_input(decision, "couriers_eligible", offer.reason.couriers_eligible, "couriers")
    if offer.pay.minor_units:  # zero for hourly-paid couriers
        _add_amount(decision, "pay", offer.pay.minor_units, offer.pay.currency_code)

    decision.decider = pb.DECIDER_SOLVER
    decision.rule = _get_offer_rule(offer)
    decision.sentence = sentences.explain_offer(offer, language)


def _explain_offered_pay(decision: pb.Decision, key: DecisionKey, offer: pb.Offer, language: Language) -> None:
    """Explain the pay for one job in an offer, or its surge component."""
    job = next(job for job in offer.jobs if job.job_id == key.job_id)
    decision.pay.CopyFrom(job.pay)
    decision.policy_version = job.policy_version or offer.policy_version
    _add_input(decision, "trip_distance", job.trip_distance_metres, "m")
    _add_input(decision, "trip_duration", job.trip_duration.seconds, "s")

    if key.kind == pb.DECISION_KIND_SURGE:
        decision.rule = "pass-through of surge"
        decision.sentence = sentences.explain_surge_share(job.pay, language)
    elif offer.assigned or not job.pay.lines:  # the courier is paid by the hour
        decision.rule = "wages"
        decision.sentence = language.gettext(sentences.BY_THE_HOUR)
    else:
        decision.rule = "tariff"
        decision.sentence = sentences.explain_price(sentences.PAY, job.pay, decision.policy_version, language)


def _get_offer_rule(offer: pb.Offer) -> str:
    """Return the rule that selected an offer's courier. Reservation offers are made outside matching rounds."""
    if offer.reason.matcher:
        return "the operator's own algorithm"
    if offer.round_sequence:
        return "least total cost of the round"
    return "least cost for a scheduled job"


def _explain_reservation_end(
    decision: pb.Decision, key: DecisionKey, body: pb.ReservationEnded, language: Language
) -> None:
    if body.postings.legs:  # a late cancellation or change incurred a fee or compensation
        amount = _add_net_amount(decision, key.person_id, body.postings)
        decision.rule = "cancellations"
        decision.sentence = sentences.explain_late_reservation_end(body, amount, language)
        return

    decision.rule = "matching.scheduling"
    if body.HasField("late_by"):
        _add_input(decision, "late_by", duration_us(body.late_by) / SECOND, "s")
    decision.sentence = sentences.explain_reservation_end(body, language)


def _explain_postponement(decision: pb.Decision, key: DecisionKey, body: pb.JobReleased, language: Language) -> None:
    amount = _add_net_amount(decision, key.person_id, body.postings)
    decision.rule = "cancellations"
    decision.sentence = sentences.explain_postponement(body, amount, language, key.person_id)


def _explain_not_offered(decision: pb.Decision, key: DecisionKey, offer: pb.Offer, language: Language) -> None:
    """Explain to an unsuccessful candidate why they were not chosen, without identifying the chosen courier."""
    decision.decider = pb.DECIDER_SOLVER
    decision.rule = _get_offer_rule(offer)

    alternative = next(other for other in offer.reason.alternatives if other.courier_id == key.person_id)
    _add_input(decision, "pickup_duration", alternative.pickup_duration.seconds, "s")

    # Costs are stored in milliseconds.
    _add_input(decision, "cost", alternative.cost / 1000, "s")
    _add_input(decision, "cost_of_the_chosen", offer.reason.cost / 1000, "s")
    for term in alternative.terms:
        _add_input(decision, f"cost.{term.name}", term.cost / 1000, "s")

    _label_terms(decision, alternative.terms, language)
    decision.sentence = sentences.explain_not_offered(alternative, offer.reason, language)


def _label_terms(decision: pb.Decision, terms: Iterable[pb.CostTerm], language: Language) -> None:
    """Add display labels for cost terms. An upgraded log may contain obsolete terms, which are skipped."""
    for term in terms:
        if term.name in COST_TERMS:
            decision.term_labels.add(name=term.name, label=language.gettext(COST_TERMS[term.name].words))


def _explain_cancellation(decision: pb.Decision, key: DecisionKey, body: pb.JobCancelled, language: Language) -> None:
    decision.rule = "cancellations"
    decision.policy_version = body.policy_version
    amount = _add_net_amount(decision, key.person_id, body.postings)
    decision.sentence = sentences.explain_cancellation(body, amount, language, key.person_id)


def _explain_failure(decision: pb.Decision, key: DecisionKey, body: pb.JobFailed, language: Language) -> None:
    decision.policy_version = body.policy_version
    amount = _add_net_amount(decision, key.person_id, body.postings)

    if body.returned:
        decision.rule = "jobs.nobody_there"
        decision.sentence = sentences.explain_return(body, amount, language)
    elif body.by == pb.ACTOR_RULE:
        decision.rule = "jobs.lost_contact"
        decision.sentence = sentences.explain_lost_contact(body, amount, language)
    else:
        decision.rule = "fares"
        decision.sentence = sentences.explain_partial_job(body, key.person_id, amount, language)


def _explain_expense(decision: pb.Decision, key: DecisionKey, body: pb.ExpenseAdded, language: Language) -> None:
    decision.rule = "expenses"
    amount = _add_net_amount(decision, key.person_id, body.postings)
    decision.sentence = sentences.explain_expense(body, amount, language)


def _explain_rating(decision: pb.Decision, _key: DecisionKey, body: pb.JobRated, language: Language) -> None:
    rating = body.rating
    decision.rating.CopyFrom(rating)
    decision.policy_version = rating.policy_version

    _add_input(decision, "stars", rating.stars, "stars")
    _add_input(decision, "leniency_of_rater", rating.leniency, "stars")
    _add_input(decision, "counted_stars", rating.counted_stars, "stars")
    _add_input(decision, "score_before", rating.score_before, "stars")
    _add_input(decision, "score_after", rating.score_after, "stars")

    is_counted = rating.cause == pb.EXCLUSION_CAUSE_UNSPECIFIED
    decision.rule = "ratings" if is_counted else f"ratings.exclusions: {format_record_reason(rating)}"
    decision.sentence = sentences.explain_rating(rating, language)


def _explain_revised_rating(
    decision: pb.Decision, key: DecisionKey, body: pb.RatingRevised, language: Language
) -> None:
    decision.decider = pb.DECIDER_HUMAN
    set_deciders(decision, body.decided_by_ids)
    decision.rating.CopyFrom(body.rating)
    decision.policy_version = body.rating.policy_version
    decision.rule = f"review {body.review_id}"

    _add_input(decision, "stars", body.rating.stars, "stars")
    _add_input(decision, "counted_stars", body.rating.counted_stars, "stars")

    is_counted = key.kind == pb.DECISION_KIND_SCORE
    decision.sentence = sentences.explain_revised_rating(body, language, counts=is_counted)


def _explain_standing(decision: pb.Decision, _key: DecisionKey, body: pb.StandingChanged, language: Language) -> None:
    change = body.change
    decision.standing.CopyFrom(change)
    decision.policy_version = change.policy_version

    if change.rule:
        decision.rule = change.rule
    elif change.review_id:
        decision.rule = f"review {change.review_id}"

    if change.decided_by:
        decision.decider = pb.DECIDER_HUMAN
        set_deciders(decision, change.decided_by_ids)

    if change.rule:
        _add_input(decision, "value", change.value, "")
        _add_input(decision, "threshold", change.threshold, "")
        _add_input(decision, "count", change.count, "")
    if change.margin:
        _add_input(decision, "margin_for_chance", change.margin, "stars")

    _set_sentence_in_parts(decision, sentences.explain_standing(change, language))


def _explain_review_outcome(
    decision: pb.Decision, _key: DecisionKey, body: pb.ReviewDecided, language: Language
) -> None:
    review = body.review
    decision.decider = pb.DECIDER_HUMAN
    set_deciders(decision, (opinion.reviewer_id for opinion in review.opinions))
    decision.policy_version = review.policy_version
    decision.rule = "a human's review"

    decision.review.CopyFrom(review)
    decision.review.ClearField("rating")  # The rating would reveal its client to the courier.

    time_spent_us = sum(duration_us(opinion.time_spent) for opinion in review.opinions)
    _add_input(decision, "opinions", len(review.opinions), "opinions")
    _add_input(decision, "time_spent", time_spent_us / SECOND, "s")
    decision.sentence = explain_review(review, language)


def _explain_flag(decision: pb.Decision, _key: DecisionKey, body: pb.ProgressFlagged, language: Language) -> None:
    flag = body.flag
    decision.flag.CopyFrom(flag)
    decision.policy_version = flag.policy_version
    decision.rule = "plausibility"

    for fact in flag.facts:
        name = value_name(pb.PlausibilityCheck, fact.check)
        for suffix, value, unit in (
            ("", fact.metres, "m"),
            (".elapsed", duration_us(fact.elapsed) / SECOND, "s"),
            (".most", fact.most_metres, "m"),
        ):
            if value or fact.check == pb.PLAUSIBILITY_CHECK_SPEED:  # the other checks use only some of these
                _add_input(decision, name + suffix, value, unit)
        if fact.HasField("confirmed_metres"):
            _add_input(decision, f"{name}.confirmed", fact.confirmed_metres, "m")

    text = sentences.join_sentences(describe_flag(flag, language), describe_consequence(flag, language))
    _set_sentence_in_parts(decision, text)


def _explain_shift(
    decision: pb.Decision,
    key: DecisionKey,
    body: pb.CourierOffline | pb.ShiftRevised,
    language: Language,
) -> None:
    decision.rule = "timesheet"
    _add_input(decision, "time_spent", body.shift.worked.seconds, "s")
    _add_net_amount(decision, key.person_id, body.postings)
    decision.sentence = sentences.explain_shift(body.shift, body.postings.currency_code, language)


def _explain_contact_gap(
    decision: pb.Decision, _key: DecisionKey, body: pb.IdleTimeResumed, language: Language
) -> None:
    decision.rule = "couriers.position_limit"
    gap_us = timestamp_us(body.gap.end_time) - timestamp_us(body.gap.start_time)
    _add_input(decision, "time_spent", gap_us // SECOND, "s")
    _set_sentence_in_parts(decision, sentences.explain_contact_gap(body.gap, language))


def _explain_intervention(decision: pb.Decision, key: DecisionKey, body: pb.OperatorActed, language: Language) -> None:
    decision.decider = pb.DECIDER_HUMAN
    set_deciders(decision, [body.operator_id])
    decision.rule = "an operator's decision"
    decision.intervention.CopyFrom(body.intervention)

    # Hide each party's ID from the other, and hide from the client what the courier agreed to.
    about_courier = key.person_id == body.intervention.courier_id
    if about_courier:
        decision.intervention.ClearField("client_id")
    else:
        for name in ("courier_id", "evidence", "accepted_violations", "why"):
            decision.intervention.ClearField(name)

    amount = 0
    if body.HasField("postings"):
        amount = _add_net_amount(decision, key.person_id, body.postings)
    redacted_body = pb.OperatorActed(intervention=decision.intervention, postings=body.postings)
    if about_courier:
        redacted_body.earlier_pay_minor_units = body.earlier_pay_minor_units
    _set_sentence_in_parts(decision, sentences.explain_intervention(redacted_body, amount, language))


def _explain_quoted_change(decision: pb.Decision, _key: DecisionKey, body: pb.ChangeQuoted, language: Language) -> None:
    """Explain the new fare to the client."""
    _add_change_inputs(decision, body.change)
    decision.fare.CopyFrom(body.change.after.fare)
    decision.sentence = sentences.explain_change_quote(body.change, language)


def _explain_accepted_change(
    decision: pb.Decision, _key: DecisionKey, body: pb.ChangeAccepted, language: Language
) -> None:
    """Explain the new pay to the courier, who is asked to agree once the client has accepted the quoted change."""
    _add_change_inputs(decision, body.change)
    if not body.paid_by_hour:
        decision.pay.CopyFrom(body.change.after.pay)
    decision.sentence = sentences.explain_change_request(body.change, language, by_hour=body.paid_by_hour)


def _explain_answered_change(
    decision: pb.Decision, _key: DecisionKey, body: pb.ChangeAnswered, language: Language
) -> None:
    """Explain the outcome to the client."""
    decision.policy_version = body.change.policy_version
    timed_out = body.change.state == pb.JOB_CHANGE_STATE_TIMED_OUT
    decision.rule = "offers.time_to_answer" if timed_out else "the answer"
    if body.change.by_driver:
        _add_change_inputs(decision, body.change)
        decision.fare.CopyFrom(body.change.after.fare)
    decision.sentence = sentences.explain_change_outcome(body.change, language)


def _add_change_inputs(decision: pb.Decision, change: pb.JobChange) -> None:
    decision.policy_version = change.policy_version
    decision.rule = "tariff"
    for name, terms in (("before", change.before), ("after", change.after)):
        _add_input(decision, f"trip_distance.{name}", terms.trip_distance_metres, "m")
        _add_input(decision, f"trip_duration.{name}", terms.trip_duration.seconds, "s")


def _set_sentence_in_parts(decision: pb.Decision, text: str) -> None:
    decision.sentence = text
    decision.headline, decision.explanation = sentences.get_headline_and_explanation(text)


def _add_input(decision: pb.Decision, name: str, value: float, unit: str) -> None:
    decision.inputs.add(name=name, value=value, unit=unit)


def _add_net_amount(decision: pb.Decision, person_id: str, postings: pb.Postings) -> int:
    """Add the person's net amount in the postings as an input, and return it in minor units (negative if they pay)."""
    amount = sum(leg.minor_units for leg in postings.legs if leg.holder_id == person_id)
    _add_amount(decision, "amount", amount, postings.currency_code)
    return amount


def _add_amount(decision: pb.Decision, name: str, minor_units: int, currency: str) -> None:
    amount = pb.Money(minor_units=saturate(minor_units), currency_code=currency)
    decision.inputs.add(name=name, value=amount.minor_units, unit=f"minor units of {currency}", amount=amount)


_EXPLAINERS: dict[str, Callable[[pb.Decision, DecisionKey, Any, Language], None]] = require_exhaustive(
    {
        "job_quoted": _explain_price,
        "job_placed": _explain_price,
        "offer_made": _explain_offer,
        "reservation_offered": _explain_offer,
        "job_released": _explain_postponement,
        "reservation_ended": _explain_reservation_end,
        "job_cancelled": _explain_cancellation,
        "job_failed": _explain_failure,
        "expense_added": _explain_expense,
        "courier_offline": _explain_shift,
        "shift_revised": _explain_shift,
        "idle_time_resumed": _explain_contact_gap,
        "job_rated": _explain_rating,
        "rating_revised": _explain_revised_rating,
        "standing_changed": _explain_standing,
        "review_decided": _explain_review_outcome,
        "progress_flagged": _explain_flag,
        "operator_acted": _explain_intervention,
        "change_quoted": _explain_quoted_change,
        "change_accepted": _explain_accepted_change,
        "change_answered": _explain_answered_change,
    },
    get_bodies_for(Use.DECISIONS),
    "explanations of decisions by the event that holds them",
)

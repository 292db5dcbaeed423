"""Decide which events to emit when a deadline is reached.

Deadlines are used to time out offers, expire quotes and jobs, queue scheduled jobs and close pay periods. They also
trigger account standing rules, announced policy changes, document expiry reminders, recurring jobs and the release of
hidden ratings.
"""

from collections.abc import Callable

from dispatcher.core import commands
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.times import duration, timestamp, timestamp_us
from dispatcher.market.changes.decide import time_out_change
from dispatcher.market.engine.resuming import is_missed
from dispatcher.market.job_model import lifecycle
from dispatcher.market.operations import policy_and_zones
from dispatcher.market.people.admissions import notify_of_expiry
from dispatcher.market.ratings.decide import release_ratings
from dispatcher.market.ratings.standing import change_standing_by_rule
from dispatcher.market.reservations.decide import end_reservation_or_offer
from dispatcher.market.reservations.steps import ReservationStep
from dispatcher.market.rounds.offers import NEVER_ARRIVED, build_answer, build_withdrawal, get_open_offers
from dispatcher.market.series.decide import place_due_jobs
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import QuarantinedItems
from dispatcher.market.state.rules import Context, decides
from dispatcher.pricing import floors
from gig.v1 import pb

WAS_DOWN = "the service was down"


@decides(commands.CheckDue)
def check_due(state: MarketState, request: commands.CheckDue, context: Context) -> str:
    """Process due deadlines without live positions. With ``ends_waiting``, expire all queued jobs instead."""
    if request.ends_waiting:
        for job_id in state.queue:
            _expire_job(state, job_id, context.now_us, context)
    else:
        decide_due(state, PositionDelta.none(), QuarantinedItems(deadlines=request.skip), context)
    return ""


def decide_due(state: MarketState, positions: PositionDelta, quarantined: QuarantinedItems, drafts: Drafts) -> None:
    """Draft the events for each deadline that is due and still applies, skipping quarantined ones.

    The live ``positions`` are used only for decisions about scheduled jobs.
    """
    closed_offer_ids = set[str]()
    missed_ids = set[str]()
    rated_job_ids = []
    for _, kind, subject_id in state.due_by(drafts.now_us, quarantined.deadlines):
        answers = _close_offers(state, kind, subject_id, drafts.now_us)
        if any((Due.OFFER, answer.offer_id) in quarantined.deadlines for answer in answers):
            continue

        for answer in answers:
            if answer.offer_id not in closed_offer_ids:  # an offer and several of its jobs can be due together
                closed_offer_ids.add(answer.offer_id)
                drafts.add(offer_answered=answer)

        if kind in (Due.QUEUE, Due.RESERVATION) and is_missed(state, state.jobs[subject_id], drafts.now_us):
            if subject_id not in missed_ids:
                missed_ids.add(subject_id)
                _expire_booking(state, subject_id, drafts)
        elif kind is Due.RESERVATION:
            step = ReservationStep(
                state=state,
                job=state.jobs[subject_id],
                position_delta=positions,
                quarantine=quarantined,
                now_us=drafts.now_us,
                drafts=drafts,
            )
            step.decide()
        elif kind is Due.RATING:
            rated_job_ids.append(subject_id)
        elif kind is not Due.OFFER:
            _DECIDERS[kind](state, subject_id, drafts.now_us, drafts)

    if rated_job_ids:  # release them in one batch, because each rating builds on the scores left by the previous one
        release_ratings(state, rated_job_ids, drafts)


def _close_offers(state: MarketState, kind: Due, subject_id: str, now_us: int) -> list[pb.OfferAnswered]:
    """Return the events that close any offers affected by a deadline.

    Offers are withdrawn when their job expires, because waiting for an answer would reveal the offer to the client.
    """
    if kind is Due.OFFER:
        offer = state.offers.open[subject_id]
        if state.outages.measure_downtime_us(timestamp_us(offer.make_time), now_us):  # the answer may have been sent
            return [build_withdrawal(offer, WAS_DOWN)]
        if state.phones and state.phones.has_missed(offer):
            return [build_withdrawal(offer, NEVER_ARRIVED)]
        return [build_answer(offer, pb.OFFER_OUTCOME_TIMED_OUT, "no answer in time")]
    if kind is Due.WAIT:
        offers = get_open_offers(state, state.jobs[subject_id].offer_id)
        return [build_withdrawal(offer, "the job has expired") for offer in offers]
    return []


def _queue_job(state: MarketState, job_id: str, _now_us: int, drafts: Drafts) -> None:
    end_reservation_or_offer(state, state.jobs[job_id], pb.RESERVATION_END_CHANGED, "the job begins now", drafts)
    drafts.add(job_queued=pb.JobQueued(job_id=job_id))


def _expire_booking(state: MarketState, job_id: str, drafts: Drafts) -> None:
    end_reservation_or_offer(state, state.jobs[job_id], pb.RESERVATION_END_CANCELLED, WAS_DOWN, drafts)
    drafts.add(job_expired=pb.JobExpired(job_id=job_id, reason=WAS_DOWN))


def _expire_job(state: MarketState, job_id: str, _now_us: int, drafts: Drafts) -> None:
    was_placed = state.jobs[job_id].state != lifecycle.QUOTED
    reason = "no courier was found in time" if was_placed else "the quote was not used in time"
    drafts.add(job_expired=pb.JobExpired(job_id=job_id, reason=reason))


def end_period(state: MarketState, courier_id: str, now_us: int, drafts: Drafts) -> None:
    """End a courier's pay period now."""
    clock = state.clocks[courier_id]
    courier = state.couriers[courier_id]
    work = clock.period_work(courier.state, now_us)

    settled = pb.PeriodSettled(
        courier_id=courier_id,
        start_time=timestamp(clock.period_start_us),
        end_time=timestamp(now_us),
        engaged=duration(work[floors.ENGAGED][0]),
        engaged_metres=clock.engaged_metres,
        earned_minor_units=clock.earned,
    )
    drafts.add(period_settled=settled)


def _enforce_announced_policy(state: MarketState, _name: str, _now_us: int, drafts: Drafts) -> None:
    announced = state.policy_history.announced
    assert announced is not None, "the entry applies"
    policy_and_zones.enforce(state, announced.policy, announced.operator_id, drafts)


_DECIDERS: dict[Due, Callable[[MarketState, str, int, Drafts], None]] = require_exhaustive(
    {
        Due.QUEUE: _queue_job,
        Due.QUOTE: _expire_job,
        Due.WAIT: _expire_job,
        Due.PERIOD: end_period,
        Due.STANDING: change_standing_by_rule,
        Due.POLICY: _enforce_announced_policy,
        Due.DOCUMENT: notify_of_expiry,
        Due.SERIES: place_due_jobs,
        Due.CHANGE: time_out_change,
    },
    Due,
    "decisions about what is due",
    without={Due.OFFER, Due.RESERVATION, Due.RATING},
)


def find_causing_deadline(event: pb.Event) -> tuple[frozenset[Due], str] | None:
    """Return the possible kinds and the subject ID of the deadline behind a ``decide_due`` event, or None."""
    match event.WhichOneof("body"):
        case "offer_answered":
            return frozenset({Due.OFFER}), event.offer_answered.offer_id
        case ("job_queued" | "reservation_answered") as body:
            return frozenset({Due.QUEUE, Due.RESERVATION}), getattr(event, body).job_id
        case (
            "reservation_offered"
            | "confirmation_requested"
            | "reservation_confirmed"
            | "reservation_ended"
            | "scheduling_postponed"
        ) as body:
            return frozenset({Due.RESERVATION}), getattr(event, body).job_id
        case "job_expired":
            return frozenset({Due.QUOTE, Due.WAIT}), event.job_expired.job_id
        case "job_rated":
            return frozenset({Due.RATING}), event.job_rated.rating.job_id
        case "period_settled":
            return frozenset({Due.PERIOD}), event.period_settled.courier_id
        case "standing_changed":
            return frozenset({Due.STANDING}), event.standing_changed.change.person_id
        case "review_opened":
            return frozenset({Due.STANDING}), event.review_opened.review.subject_id
        case "change_answered":
            return frozenset({Due.CHANGE}), event.change_answered.change.job_id
        case "documents_expiring":
            return frozenset({Due.DOCUMENT}), event.documents_expiring.courier_id
        case "series_continued":
            return frozenset({Due.SERIES}), event.series_continued.series.series_id
        case "policy_set":
            return frozenset({Due.POLICY}), "announced"

    return None

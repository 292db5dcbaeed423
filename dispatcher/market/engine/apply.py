"""Apply events to the market state in order. Once an event is in the log, it is never rejected."""

from collections.abc import Callable
from operator import attrgetter, itemgetter
from typing import Any

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.events import BODIES, WITH_POSTINGS, get_bodies_with
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import copy_message
from dispatcher.core.times import DAY_US, duration_us, event_time_us, timestamp_us
from dispatcher.ledger import accounts
from dispatcher.market.changes import apply as changes
from dispatcher.market.couriers import apply as couriers
from dispatcher.market.jobs import apply as jobs
from dispatcher.market.operations import apply as operations
from dispatcher.market.payments import apply as payments
from dispatcher.market.payments.downtime import WORK_EVENTS, count_downtime
from dispatcher.market.people import apply as people
from dispatcher.market.ratings import apply as ratings
from dispatcher.market.reservations import apply as reservations
from dispatcher.market.reviews import apply as reviews
from dispatcher.market.rounds import apply as rounds
from dispatcher.market.series import apply as series
from dispatcher.market.state.jobs import PLACE_RETENTION_US
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.requests import LASTING_US, PERIOD_US
from dispatcher.market.surge import apply as surge
from dispatcher.market.travel.roads import use_logged_legs
from gig.v1 import pb

Event = pb.Event

# How long a courier can still report work on a job after it was requeued or reassigned.
INTERRUPTED_JOB_RETENTION_US = 30 * DAY_US

_TIME_US = attrgetter("time_us")
_SECOND_ITEM = itemgetter(1)
_WITH_ODOMETER = get_bodies_with("odometer")
_WITH_EVIDENCE = frozenset({"job_picked_up", "stop_reported", "job_handed_over"})
_JOB_ENDINGS = frozenset({"job_completed", "job_failed", "job_cancelled"})


def apply(state: MarketState, event: Event) -> None:
    """Apply one event.

    Raises:
        ValueError: The event is out of sequence, or its time is out of range.
    """
    sequence = event.sequence
    if sequence != state.sequence + 1:
        raise ValueError(f"event {sequence} cannot follow event {state.sequence}")

    state.time_us = event_time_us(event.time)  # do this first, because it can raise
    state.sequence = sequence
    body = event.WhichOneof("body") or ""

    if event.HasField("request") and event.request.call_key:
        state.requests.add(event.request, body, state.time_us, sequence)

    if body in WORK_EVENTS and state.outages.recent:
        count_downtime(state, event, body)

    # Apply the odometer reading first, because it depends on ``unchecked_metres``, which is reset when a job ends.
    if body in _WITH_ODOMETER:
        step = getattr(event, body)
        if step.HasField("odometer"):
            clock = state.clocks[step.courier_id]
            clock.unshown_metres = clock.unshown_at(step.odometer.metres)
            clock.odometer = copy_message(step.odometer)

    if state.roads.table is None and not event.road_legs:
        _APPLIERS[body](state, event)
    else:
        with use_logged_legs(state.roads, event):
            _APPLIERS[body](state, event)

    if event.HasField("floor"):
        payments.floor_counted(state, event)
    if body in WITH_POSTINGS:
        accounts.post(state.payments.balances, getattr(event, body).postings, event.time)
    if body in _WITH_EVIDENCE:
        step = getattr(event, body)
        if step.HasField("evidence"):
            state.payments.evidence[step.job_id] = copy_message(step.evidence)

    if body in _JOB_ENDINGS:  # copying the job frees the memory still used by its overwritten fields
        job_id = getattr(event, body).job_id
        state.jobs[job_id] = copy_message(state.jobs[job_id])

    if state.time_us > state.forget_us:
        _drop_old_records(state)


def _drop_old_records(state: MarketState) -> None:
    """Drop records that are past their retention period, which for most is the policy's ``jobs.memory``.

    Also set ``state.forget_us`` to the earliest time at which another record could expire.
    """
    now_us = state.time_us
    memory_us = state.parameters.memory_us
    cutoff_us = state.outages.add_uptime(now_us, -memory_us)

    while state.ended and state.ended[0][0] < cutoff_us:
        _, job_id = state.ended.popleft()
        state.jobs.pop(job_id, None)
        state.queued_us.pop(job_id, None)
        state.ride_pickups.pop(job_id, None)
        state.client_jobs.remove(job_id)

    def skip_downtime(time: Timestamp) -> int:
        """Postpone a record's time by the downtime since, in which nobody could act on it."""
        return now_us - state.outages.measure_uptime_us(timestamp_us(time), now_us)

    places_us = min(PLACE_RETENTION_US, duration_us(state.policy.privacy.coarsen_after) or PLACE_RETENTION_US)
    downtime_us = state.requests.downtime_us
    lasting_us = max(memory_us, LASTING_US)
    # Each entry is (records in time order, function that returns a record's time, retention period).
    stores: list[tuple[dict[Any, Any], Callable[[Any], int], int]] = [
        *[(learned.groups, _TIME_US, places_us) for learned in state.learned.times.values()],
        (state.incidents.interrupted, lambda job: skip_downtime(job.time), INTERRUPTED_JOB_RETENTION_US),
        (state.incidents.cash_differences, lambda cash: skip_downtime(cash.report.time), DAY_US),
        (state.incidents.setbacks, lambda setback: skip_downtime(setback.occurred.time), DAY_US),
        (state.ratings.given, _SECOND_ITEM, now_us - cutoff_us),
        (state.requests.by_key, _TIME_US, memory_us + downtime_us),
        # An erasure's result must outlast its request.
        (state.erasures.completed, _SECOND_ITEM, lasting_us + PERIOD_US + downtime_us),
        (state.offers.closed, _TIME_US, memory_us),
    ]

    # Records added later are newer than all the remaining ones, so they cannot expire before this time.
    state.forget_us = min(
        now_us + min(places_us, DAY_US),
        state.requests.drop_lasting(now_us, lasting_us) - 1,
        (state.ended[0][0] if state.ended else now_us) + memory_us,
        (state.series.drop_ended(cutoff_us) or now_us) + memory_us,
    )

    for records, get_time_us, retention_us in stores:
        while records:
            oldest = next(iter(records))
            end_us = get_time_us(records[oldest]) + retention_us
            if end_us >= now_us:
                state.forget_us = min(state.forget_us, end_us)
                break
            del records[oldest]


_APPLIERS: dict[str, Callable[[MarketState, Event], None]] = require_exhaustive(
    {
        "market_opened": operations.market_opened,
        "market_resumed": operations.market_resumed,
        "policy_set": operations.policy_set,
        "zones_set": operations.zones_set,
        "job_quoted": jobs.job_quoted,
        "series_created": series.series_recorded,
        "series_changed": series.series_recorded,
        "series_continued": series.series_recorded,
        "series_ended": series.series_recorded,
        "job_placed": jobs.job_placed,
        "job_queued": jobs.job_queued,
        "job_expired": jobs.job_expired,
        "job_cancelled": jobs.job_cancelled,
        "job_released": jobs.job_released,
        "job_handed_over": jobs.job_handed_over,
        "job_failed": jobs.job_failed,
        "courier_arrived": jobs.courier_arrived,
        "job_picked_up": jobs.job_picked_up,
        "stop_reported": jobs.stop_reported,
        "stop_chosen": jobs.stop_chosen,
        "job_completed": jobs.job_completed,
        "reservation_offered": reservations.reservation_offered,
        "reservation_answered": reservations.reservation_answered,
        "confirmation_requested": reservations.confirmation_requested,
        "reservation_confirmed": reservations.reservation_confirmed,
        "reservation_ended": reservations.reservation_ended,
        "scheduling_postponed": reservations.scheduling_postponed,
        "proof_added": jobs.proof_added,
        "expense_added": jobs.expense_added,
        "contact_lost": couriers.contact_lost,
        "contact_regained": couriers.contact_regained,
        "idle_time_stopped": couriers.idle_time_stopped,
        "idle_time_resumed": couriers.idle_time_resumed,
        "progress_flagged": lambda _state, _event: None,
        "courier_online": couriers.courier_online,
        "courier_break_set": couriers.courier_break_set,
        "shift_revised": couriers.shift_revised,
        "goods_kept": couriers.goods_kept,
        "courier_closing": couriers.courier_closing,
        "courier_offline": couriers.courier_offline,
        "courier_destination_set": couriers.courier_destination_set,
        "evidence_saved": couriers.evidence_saved,
        "courier_clock_estimated": couriers.courier_clock_estimated,
        "queue_joined": couriers.queue_joined,
        "queue_left": couriers.queue_left,
        "pair_blocked": operations.pair_blocked,
        "round_settled": rounds.round_settled,
        "offer_made": rounds.offer_made,
        "offer_answered": rounds.offer_answered,
        "surge_updated": surge.surge_updated,
        "nudge_sent": surge.nudge_sent,
        "nudge_closed": surge.nudge_closed,
        "policy_announced": operations.policy_announced,
        "rating_hidden": ratings.rating_hidden,
        "job_rated": ratings.job_rated,
        "rating_revised": ratings.rating_revised,
        "tip_added": operations.ended_job_changed,
        "period_settled": couriers.period_settled,
        "standing_changed": ratings.standing_changed,
        "review_opened": reviews.review_opened,
        "review_statement_added": reviews.review_statement_added,
        "review_claimed": reviews.review_claimed,
        "review_opinion_given": reviews.review_opinion_given,
        "review_decided": reviews.review_decided,
        "erasure_postponed": people.erasure_postponed,
        "person_erased": people.person_erased,
        "erasure_completed": people.erasure_completed,
        "data_accessed": people.data_accessed,
        "profile_set": people.profile_set,
        "person_invited": people.person_invited,
        "token_renewed": people.token_renewed,
        "key_created": people.key_created,
        "signed_out": people.signed_out,
        "operator_acted": operations.operator_acted,
        "job_refunded": operations.ended_job_changed,
        "job_corrected": operations.job_corrected,
        "lost_job_completed": operations.lost_job_completed,
        "cash_reported": jobs.cash_reported,
        "work_reported_late": jobs.work_reported_late,
        "courier_admitted": people.courier_admitted,
        "documents_expiring": people.documents_expiring,
        "intake_paused": operations.intake_paused,
        "intake_resumed": operations.intake_resumed,
        "matching_retried": jobs.matching_retried,
        "ready_reported": jobs.ready_reported,
        "metadata_updated": jobs.metadata_updated,
        "stop_changed": changes.stop_changed,
        "change_quoted": changes.change_recorded,
        "change_accepted": changes.change_recorded,
        "change_answered": changes.change_recorded,
    },
    BODIES,
    "functions that apply events to the market's state",
)

"""Start and end shifts. A courier who ends a shift with goods on board keeps those jobs for their next shift."""

from collections.abc import Iterable

from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.ledger import wages
from dispatcher.market.couriers.late_clocking import build_ended_shift
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.lifecycle import SILENT, build_release_event
from dispatcher.market.job_model.loads import compute_peak_load, to_amounts
from dispatcher.market.reservations.decide import end_confirmed
from dispatcher.market.rounds.offers import build_withdrawal
from dispatcher.market.shared.contact_gaps import end_contact_gap
from dispatcher.market.shared.queue_rules import leave_zone_queues
from dispatcher.market.state.couriers import get_last_work_s
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.terms import LONG_SHIFT_US, QUIET_S
from gig.v1 import pb

COURIER_KEEPS = pb.GOODS_KEEPER_COURIER
NOBODY_KEEPS = pb.GOODS_KEEPER_UNSPECIFIED
_FAULT_REASONS = {
    pb.FAULT_COURIER: pb.Reason(code=pb.REASON_CODE_WENT_OFFLINE),
    pb.FAULT_NOBODY: SILENT,
    pb.FAULT_PLATFORM: pb.Reason(code=pb.REASON_CODE_RESTRICTED),
}


def get_picked_up_job_ids(state: MarketState, courier: pb.Courier) -> list[str]:
    """Return the IDs of the jobs that the courier has picked up but not yet finished."""
    return [job_id for job_id in courier.job_ids if state.jobs[job_id].state == lifecycle.PICKED_UP]


def begin_shift(state: MarketState, online: pb.CourierOnline, drafts: Drafts) -> None:
    """Bring a courier online, and resume delivery of any goods kept since their last shift.

    Raises WrongState if the courier has changed to a vehicle that is too small for those goods.
    """
    drafts.add(courier_online=online)
    courier = state.couriers.get(online.courier_id)
    if courier is None or not courier.job_ids:
        return

    needed = compute_peak_load((state.jobs[job_id] for job_id in courier.job_ids), courier.plan)
    limits = zip(needed, to_amounts(courier.profile.capacity), to_amounts(online.profile.capacity), strict=True)
    if any(capacity < min(load, old_capacity) for load, old_capacity, capacity in limits):
        text = "this vehicle is too small for the goods you still have: choose a larger one, or call an operator"
        raise WrongState("NO_ROOM", text, courier_id=online.courier_id)
    draft_keeping(online.courier_id, courier.job_ids, NOBODY_KEEPS, drafts)


def draft_keeping(courier_id: str, job_ids: Iterable[str], keeper: pb.GoodsKeeper.ValueType, drafts: Drafts) -> None:
    """Record who keeps the goods for these jobs between the courier's shifts."""
    for job_id in job_ids:
        drafts.add(goods_kept=pb.GoodsKept(job_id=job_id, courier_id=courier_id, keeper=keeper))


def find_last_work_us(state: MarketState, courier: pb.Courier) -> int:
    """Return when an hourly courier last tapped or reported something, took a job or had one end."""
    # Include free_time, because an accepted job can end with no reported step, for example if the client cancels it.
    last_us = max(get_last_work_s(courier), courier.free_time.seconds) * SECOND
    return max([last_us, *(timestamp_us(state.jobs[job_id].assign_time) for job_id in courier.job_ids)])


def is_forgotten(state: MarketState, courier: pb.Courier, now_us: int) -> bool:
    """Return whether an hourly courier's shift is so long and inactive that it should be ended automatically.

    Location updates and unanswered offers do not count as activity, because a phone left at home produces them too.
    """
    long_us = timestamp_us(courier.online_time) + LONG_SHIFT_US
    if courier.state == pb.COURIER_STATE_OFFLINE or now_us < long_us:
        return False

    active_us = find_last_work_us(state, courier)
    if jobs := [state.jobs[job_id] for job_id in courier.job_ids]:
        # Allow for the trip, when there are no steps to report, and for outages, when reporting is impossible.
        downtime_us = state.outages.measure_downtime_us(active_us, now_us)
        active_us += downtime_us + max(duration_us(job.trip_duration) for job in jobs)

    due_us = max(long_us, active_us + QUIET_S * SECOND)
    # Wait for the answer to an offer made before the deadline. Later offers must not keep extending the shift.
    may_answer = courier.offer_id and timestamp_us(state.offers.open[courier.offer_id].make_time) < due_us
    return now_us >= due_us and not may_answer


def can_end_now(state: MarketState, courier: pb.Courier, keeper: pb.GoodsKeeper.ValueType) -> bool:
    """Return whether a shift can end immediately: no rider is on board, and any goods have a ``keeper``."""
    jobs = (state.jobs[job_id] for job_id in get_picked_up_job_ids(state, courier))
    return all(keeper and job.kind == pb.JOB_KIND_DELIVERY for job in jobs)


def release_work(
    state: MarketState,
    courier: pb.Courier,
    reason: str,
    fault: pb.Fault.ValueType,
    drafts: Drafts,
    why: pb.Reason | None = None,
) -> None:
    """Withdraw the courier's open offer, release jobs that are not yet picked up, and leave the queue zone.

    Also end the reservations that the courier has confirmed. ``why`` replaces the default evidence for the fault.
    """
    if courier.offer_id:
        drafts.add(offer_answered=build_withdrawal(state.offers.open[courier.offer_id], why or reason))

    for job_id in courier.job_ids:
        if state.jobs[job_id].state != lifecycle.PICKED_UP:
            released = build_release_event(state.jobs[job_id], reason, fault, why or _FAULT_REASONS[fault])
            released.silent = released.why == SILENT
            drafts.add(job_released=released)

    end_confirmed(state, courier.courier_id, drafts)
    leave_zone_queues(state, courier.courier_id, "went offline", drafts)


def close_shift(
    state: MarketState,
    courier: pb.Courier,
    reason: str,
    at_us: int,
    drafts: Drafts,
    keeper: pb.GoodsKeeper.ValueType = NOBODY_KEEPS,
    tap_us: int = 0,
) -> None:
    """End the shift at ``at_us`` if possible, otherwise after the last drop-off. See ``end_shift`` for ``tap_us``."""
    if can_end_now(state, courier, keeper):
        draft_keeping(courier.courier_id, get_picked_up_job_ids(state, courier), keeper, drafts)
        end_shift(state, courier.courier_id, reason, now_us=at_us, drafts=drafts, tap_us=tap_us)
    elif not courier.closing:
        drafts.add(courier_closing=pb.CourierClosing(courier_id=courier.courier_id, reason=reason))


def end_closing_shift(state: MarketState, courier_id: str, now_us: int, drafts: Drafts) -> bool:
    """End a closing shift if the job that is ending is the courier's last. Return whether the shift ended."""
    courier = state.courier(courier_id)
    if not courier.closing or len(courier.job_ids) != 1:
        return False

    end_shift(state, courier_id, "ended after the last job", now_us, drafts)
    return True


def end_shift(
    state: MarketState,
    courier_id: str,
    reason: str,
    now_us: int,
    drafts: Drafts,
    tap_us: int = 0,
) -> None:
    """Take the courier offline, and post the wages of an hourly courier.

    Args:
        state: The market's state.
        courier_id: The courier whose shift is ending.
        reason: Why the shift is ending, as recorded in the log.
        now_us: The market time at which the shift ends, in microseconds.
        drafts: Receives the event.
        tap_us: When the courier tapped to end the shift or the market ended it for them, if not at ``now_us``.
    """
    courier = state.courier(courier_id)
    if courier.hourly_wage:
        _draft_wages(state, courier_id, reason, build_ended_shift(state, courier, now_us, tap_us or now_us), drafts)
        return

    end_contact_gap(courier, now_us, drafts)
    drafts.add(courier_offline=pb.CourierOffline(courier_id=courier_id, reason=reason))


def _draft_wages(state: MarketState, courier_id: str, reason: str, shift: pb.Shift, drafts: Drafts) -> None:
    """Draft the end of an hourly shift, including its wages and timesheet row."""
    postings = wages.build_wage_postings(shift, courier_id, state.policy.currency_code)
    event = drafts.add(
        courier_offline=pb.CourierOffline(courier_id=courier_id, reason=reason, shift=shift, postings=postings)
    )
    event.courier_offline.shift.shift_id = event.sequence
    event.courier_offline.decision_id = drafts.new_id("shift", event)

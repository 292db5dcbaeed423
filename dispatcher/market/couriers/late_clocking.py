"""Calculate paid time when a courier's tap to start or end a shift or break reaches the server late.

A tap that reduces paid time is backdated to when it happened, but no earlier than the courier's last job step. A tap
that increases paid time takes effect on arrival, and the difference is recorded as a claim for an operator to review.
"""

from dispatcher.core.times import DAY_US, SECOND, duration, tap_us, timestamp, timestamp_us
from dispatcher.ledger import wages
from dispatcher.market.payments.wages import price_shift
from dispatcher.market.state.couriers import find_quiet_start_s, get_last_work_s
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context
from dispatcher.pricing.terms import LONG_SHIFT_US
from gig.v1 import pb

# Every report is slightly delayed, so differences of less than this many seconds are not worth an operator's review.
MIN_CLAIM_S = 120

TapReport = pb.GoOnline | pb.GoOffline | pb.SetBreakRequest


def read_tap(courier_id: str, report: TapReport, context: Context) -> pb.Occurred | None:
    """Return a tap's reported time and the device's clock offset, or None if the report has no timestamp."""
    if not report.HasField("occurred_time"):
        return None

    offset = duration(context.live.clock_offset_us(courier_id))
    return pb.Occurred(reported_time=report.occurred_time, clock_offset=offset)


def find_start_tap_us(courier: pb.Courier | None, tap: pb.Occurred, now_us: int) -> int:
    """Return the market time of a shift's start tap, clamped to the past day and to the end of the previous shift."""
    last_end_us = timestamp_us(courier.timekeeping.last_shift.end_time) if courier else 0
    return max(tap_us(tap, now_us), now_us - DAY_US, last_end_us)


def is_in_shift(courier: pb.Courier, tap: pb.Occurred, now_us: int) -> bool:
    """Return whether a tap falls after the start of the courier's latest shift. If not, its timestamp is wrong."""
    return tap_us(tap, now_us) // SECOND >= _get_start_tap_s(courier)


def count_tap(tap: pb.Occurred, earliest_us: int, now_us: int) -> int:
    """Set and return a tap's effective market time: when it happened, but no earlier than ``earliest_us``."""
    at_us = tap_us(tap, now_us)
    if at_us < earliest_us:
        at_us = min(earliest_us, now_us)
        tap.bound = pb.OCCURRED_BOUND_ORDER

    tap.time.CopyFrom(timestamp(at_us))
    return at_us


def draft_break(courier: pb.Courier, tap: pb.Occurred | None, drafts: Drafts, *, on_break: bool) -> None:
    """Draft the start or end of a break.

    If both reports arrive late, the tap times are used, but the break is never shorter than the gap between arrivals.
    """
    event = drafts.add(courier_break_set=pb.CourierBreakSet(courier_id=courier.courier_id, on_break=on_break))
    if tap is None or not is_in_shift(courier, tap, drafts.now_us):
        return

    earliest_us = get_last_work_s(courier) * SECOND
    if not on_break:
        earliest_us = max(earliest_us, drafts.now_us - courier.timekeeping.break_delay.seconds * SECOND)
    count_tap(tap, earliest_us, drafts.now_us)
    event.courier_break_set.occurred.CopyFrom(tap)


def build_ended_shift(state: MarketState, courier: pb.Courier, at_us: int, end_tap_us: int) -> pb.Shift:
    """Build the timesheet row for a shift that ends at ``at_us``, leaving its ID unset.

    If the courier is on a break, paid time ends at the start of the break. ``end_tap_us`` is after ``at_us`` only if
    the courier forgot to end the shift, and is then when the market ends it.
    """
    timekeeping = courier.timekeeping
    start_s = courier.online_time.seconds
    end_s = max(courier.break_start_time.seconds or at_us // SECOND, start_s)
    shift = price_shift(state, courier.courier_id, start_s, end_s, courier.breaks.seconds, courier.hourly_wage)

    _add_claim(shift, courier, end_tap_us // SECOND)
    if shift.HasField("claim") and shift.claim.end_time.seconds > end_s:
        shift.claim.is_forgotten = True

    closed_us = max(at_us, end_tap_us)
    if quiet_s := find_quiet_start_s(courier, closed_us // SECOND) or timekeeping.quiet_since.seconds:
        shift.quiet_since.seconds = quiet_s
    shift.needs_check |= bool(quiet_s) or closed_us - timestamp_us(courier.online_time) >= LONG_SHIFT_US
    return shift


def revise_shift(state: MarketState, courier: pb.Courier, tap: pb.Occurred, drafts: Drafts) -> bool:
    """Draft a revision to a shift that ended before the courier's tap arrived. Return whether anything changed.

    A revised shift is marked for checking, because any break reports sent along with the tap will have been rejected.
    """
    earlier = courier.timekeeping.last_shift
    start_s = earlier.start_time.seconds
    if start_s != courier.online_time.seconds or not is_in_shift(courier, tap, drafts.now_us):
        return False

    tap_s = tap_us(tap, drafts.now_us) // SECOND
    # A tap from before the market ended a forgotten shift shows that it was not forgotten.
    was_running = earlier.claim.is_forgotten and tap_s < earlier.claim.end_time.seconds
    latest_s = earlier.claim.end_time.seconds if was_running else earlier.end_time.seconds
    end_s = min(max(tap_s, get_last_work_s(courier)), latest_s)
    shift = price_shift(state, courier.courier_id, start_s, end_s, earlier.breaks.seconds, earlier.hourly_wage)
    _add_claim(shift, courier, tap_s)
    if (shift.end_time, shift.claim) == (earlier.end_time, earlier.claim):
        return False

    shift.shift_id = earlier.shift_id
    shift.needs_check = True
    currency = state.policy.currency_code
    postings = wages.build_wage_postings(shift, courier.courier_id, currency, earlier.gross_minor_units)
    revised = pb.ShiftRevised(courier_id=courier.courier_id, shift=shift, earlier_shift=earlier, postings=postings)
    event = drafts.add(shift_revised=revised)
    event.shift_revised.decision_id = drafts.new_id("shift", event)
    return True


def _add_claim(shift: pb.Shift, courier: pb.Courier, end_tap_s: int) -> None:
    """Attach a claim and mark the shift for checking if the tap times would add at least MIN_CLAIM_S of work."""
    claim = pb.ShiftClaim()
    claim.start_time.seconds = _get_start_tap_s(courier)
    latest_s = max(shift.end_time.seconds, claim.start_time.seconds + DAY_US // SECOND)  # the limit of a correction
    claim.end_time.seconds = courier.timekeeping.break_tap_time.seconds or min(end_tap_s, latest_s)
    claim.breaks.seconds = max(shift.breaks.seconds - courier.timekeeping.excess_breaks.seconds, 0)
    if wages.compute_worked_s(claim) >= shift.worked.seconds + MIN_CLAIM_S:
        shift.claim.CopyFrom(claim)
        shift.needs_check = True


def _get_start_tap_s(courier: pb.Courier) -> int:
    return courier.timekeeping.start_tap_time.seconds or courier.online_time.seconds

"""Stop counting an idle courier's time online while they are out of contact, because they cannot get work then.

The start of a contact gap is logged when it happens, so that no total has to fall afterwards. Its end is logged with
the whole gap, as a decision that the courier can contest. Couriers on a wage have no gaps: their timesheet counts.
"""

from dispatcher.core import commands
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.policy.contact_limits import idle_limit_us
from gig.v1 import pb


@decides(commands.CheckIdleContact)
def check_idle_contact(state: MarketState, request: commands.CheckIdleContact, context: Context) -> str:
    """Begin or end a courier's contact gap if their last contact calls for it."""
    courier = state.courier(request.courier_id)
    if courier.HasField("uncounted_since"):
        if is_back_in_contact(state, courier, request.heard_us):
            end_contact_gap(courier, min(request.heard_us, context.now_us), context)
    elif state.is_online(courier.courier_id) and not (courier.job_ids or courier.hourly_wage):
        _begin_gap_if_due(state, courier, request.heard_us, context)
    return courier.courier_id


def is_back_in_contact(state: MarketState, courier: pb.Courier, heard_us: int) -> bool:
    """Return whether a contact ends a courier's gap. A restart resets the time of contact, but is not one."""
    return heard_us >= timestamp_us(courier.uncounted_since) and heard_us > state.outages.resumed_us


def _begin_gap_if_due(state: MarketState, courier: pb.Courier, heard_us: int, drafts: Drafts) -> None:
    # A new policy cannot lower the floor of a shift in progress, so the longest limit since its start applies.
    policies = state.policies_since(state.clocks[courier.courier_id].shift_policy)
    stop_us = max(heard_us + max(map(idle_limit_us, policies)), _find_idle_start_us(state, courier))
    if stop_us <= drafts.now_us:
        body = pb.IdleTimeStopped(
            courier_id=courier.courier_id, last_heard_time=timestamp(heard_us), stop_time=timestamp(stop_us)
        )
        drafts.add(idle_time_stopped=body)


def _find_idle_start_us(state: MarketState, courier: pb.Courier) -> int:
    """Return the earliest time at which a gap can begin: after the last job, and after the time already settled."""
    return max(timestamp_us(courier.free_time), state.clocks[courier.courier_id].counted_until_us)


def end_contact_gap(courier: pb.Courier, at_us: int, drafts: Drafts) -> None:
    """End the courier's contact gap at ``at_us``, if they are in one."""
    if not courier.HasField("uncounted_since"):
        return

    start_us = timestamp_us(courier.uncounted_since)
    gap = pb.ContactGap(start_time=courier.uncounted_since, end_time=timestamp(max(at_us, start_us)))
    event = drafts.add(idle_time_resumed=pb.IdleTimeResumed(courier_id=courier.courier_id, gap=gap))
    if at_us > start_us:  # a late tap can show that the shift had ended before the gap
        event.idle_time_resumed.gap.decision_id = drafts.new_id("contact gap", event)

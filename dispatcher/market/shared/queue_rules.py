"""Decide when couriers join or leave a zone's queue, are sent to the back, regain their place or miss a turn."""

from collections import Counter
from dataclasses import replace

from dispatcher.core import commands
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import QuarantinedItems
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.state.zone_queue import QueuePlace, ZoneQueue
from dispatcher.market.travel.whereabouts import Area, Whereabouts, locate
from dispatcher.policy.defaults import QUEUE_RETURN_US
from geo.units import from_e7_array
from gig.v1 import pb
from matching.problem import MISSING

# A queued courier gets their turn up to this far outside the zone, to allow for GPS drift.
QUEUE_MARGIN_M = 200.0
# The courier keeps their place in the queue if a job ends before pickup with one of these faults.
_FAULTS_OF_OTHERS = (pb.FAULT_NOBODY, pb.FAULT_CLIENT, pb.FAULT_PLATFORM)


@decides(commands.ObserveQueues)
def observe(state: MarketState, request: commands.ObserveQueues, context: Context) -> str:
    """Add free couriers to their current zone's queue, and remove couriers who have left the zone."""
    names = state.zones.queue_names
    changes = _QueueChanges(state, context)

    for number, zone_index in zip(request.numbers.tolist(), request.zones.tolist(), strict=True):
        courier_id = state.columns.ids[number]
        current_zone = names[zone_index] if zone_index >= 0 else ""
        queued_zone = state.zone_queues.zone_of.get(courier_id, "")

        if queued_zone and queued_zone == current_zone:
            reason = _find_demotion_reason(state.policy.queues, state.zone_queues.by_zone[queued_zone][courier_id])
            if reason:
                changes.leave(courier_id, queued_zone, reason)
                changes.join(courier_id, queued_zone)
            continue

        if queued_zone:
            changes.leave(courier_id, queued_zone, "left the zone")

        courier = state.couriers[courier_id]
        if current_zone and courier.state == pb.COURIER_STATE_FREE:
            kept = courier.kept_place
            is_back = kept.zone == current_zone and context.now_us <= timestamp_us(kept.return_by_time)
            changes.join(courier_id, current_zone, kept.ticket if is_back else 0)

    return ""


def _find_demotion_reason(policy: pb.QueuePolicy, place: QueuePlace) -> str:
    """Return why the policy sends a courier to the back of the queue, or an empty string if it does not."""
    if policy.no_shows and place.no_shows >= policy.no_shows:
        return "did not answer offers"
    if policy.declines and place.declines >= policy.declines:
        return "declined"
    return ""


def skip_absent_couriers(state: MarketState, positions: PositionDelta, items: QuarantinedItems) -> QuarantinedItems:
    """Add the queued couriers who miss their turn in a round, because they are not at a zone where a job waits."""
    skipped: dict[Whereabouts, set[int]] = {whereabouts: set() for whereabouts in Whereabouts}
    latitudes, longitudes = map(from_e7_array, state.columns.positions_with(positions))

    for zone_index in {row.queue_zone for row in state.queue.values()} - {MISSING}:
        name = state.zones.queue_names[zone_index]
        area = Area(state.zones.build_queue_ruler(name), QUEUE_MARGIN_M)
        for courier_id in state.zone_queues.by_zone.get(name, ()):
            number = state.courier_index[courier_id]
            # A fix that is too old keeps the courier out of the whole round.
            fix = commands.PositionUpdate(latitudes.item(number), longitudes.item(number), 0)
            is_doubted = state.phones is not None and state.phones.has_only_unusable_fixes(number)
            skipped[locate(fix, area, is_doubted=is_doubted)].add(number)

    return replace(
        items, off_rank=frozenset(skipped[Whereabouts.AWAY]), unlocated=frozenset(skipped[Whereabouts.UNKNOWN])
    )


def leave_zone_queues(state: MarketState, courier_id: str, reason: str, drafts: Drafts) -> None:
    """Remove a courier from their zone queue, if they are in one."""
    zone = state.zone_queues.zone_of.get(courier_id)
    if zone is not None:
        _QueueChanges(state, drafts).leave(courier_id, zone, reason)


def start_return_time(courier: pb.Courier, ending: object, now_us: int) -> None:
    """Set the deadline to reclaim a queue place, or forfeit it. ``ending`` is the event body that removed the job."""
    if not isinstance(ending, pb.JobCancelled | pb.JobReleased) or ending.fault not in _FAULTS_OF_OTHERS:
        courier.ClearField("kept_place")
    elif not courier.job_ids:
        away_us = now_us - timestamp_us(courier.kept_place.leave_time)
        courier.kept_place.return_by_time.CopyFrom(timestamp(now_us + away_us + QUEUE_RETURN_US))


def stop_return_time(courier: pb.Courier, now_us: int) -> None:
    """Stop the clock on a kept queue place when the courier takes another job, or forfeit it if time has run out."""
    if 0 < timestamp_us(courier.kept_place.return_by_time) < now_us:
        courier.ClearField("kept_place")
    else:
        courier.kept_place.ClearField("return_by_time")


class _QueueChanges:
    """Drafts one command's queue changes. Leaving and returning couriers are ranked against the pre-command queue."""

    def __init__(self, state: MarketState, drafts: Drafts) -> None:
        self._state = state
        self._drafts = drafts
        # Net change in each zone's queue length from the events drafted so far.
        self._length_changes: Counter[str] = Counter()

    def join(self, courier_id: str, zone: str, kept_ticket: int = 0) -> None:
        """Add a courier to the back of the queue, or restore the place that was kept for them."""
        queue = self._state.zone_queues.by_zone.get(zone, ZoneQueue())
        rank = queue.count_ahead(kept_ticket) if kept_ticket else len(queue) + self._length_changes[zone]
        self._length_changes[zone] += 1
        self._drafts.add(
            queue_joined=pb.QueueJoined(courier_id=courier_id, zone=zone, rank=rank, kept_ticket=kept_ticket)
        )

    def leave(self, courier_id: str, zone: str, reason: str) -> None:
        self._length_changes[zone] -= 1
        rank = self._state.zone_queues.by_zone[zone].rank(courier_id)
        self._drafts.add(queue_left=pb.QueueLeft(courier_id=courier_id, zone=zone, rank=rank, reason=reason))

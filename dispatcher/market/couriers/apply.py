"""Apply courier events to the market state: shifts, pay periods, destinations, lost contact and zone queues."""

from dispatcher.core.messages import copy_message
from dispatcher.core.times import LATEST_US, SECOND, duration_us, occurred_time, occurred_us, tap_us, timestamp_us
from dispatcher.market.job_model.stops import open_stops
from dispatcher.market.shared.reservations import update_reserved_columns
from dispatcher.market.shared.updates import (
    add_earnings,
    end_keeping,
    end_silence,
    get_job_for_update,
    open_online_period,
    open_period,
    refresh_courier,
    update_plan_columns,
)
from dispatcher.market.state.couriers import Clock, note_work
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.zone_queue import TOOK_JOB, ZoneQueue
from dispatcher.market.travel.disclosure import scatter_e7
from dispatcher.market.travel.plans import update_etas
from geo.positions.cells import cell_at
from geo.units import E7, to_e7
from gig.v1 import pb

Event = pb.Event


def courier_online(state: MarketState, event: Event) -> None:
    body = event.courier_online
    state.standing.former_names.note_courier(body.courier_id)

    old_courier = state.couriers.get(body.courier_id)
    courier = pb.Courier(
        courier_id=body.courier_id,
        state=pb.COURIER_STATE_FREE,
        profile=body.profile,
        online_time=event.time,
        free_time=event.time,
        hourly_wage=body.hourly_wage,
        jobs_completed=old_courier.jobs_completed if old_courier is not None else 0,
    )
    if body.HasField("shift_end"):
        courier.shift_end.CopyFrom(body.shift_end)
    if body.HasField("destination"):
        courier.destination.CopyFrom(body.destination)
    courier.may_reorder = body.may_reorder
    if old_courier is not None and old_courier.HasField("clock_offset"):
        courier.clock_offset.CopyFrom(old_courier.clock_offset)
    if old_courier is not None and old_courier.timekeeping.last_shift.shift_id:
        courier.timekeeping.last_shift.CopyFrom(old_courier.timekeeping.last_shift)
    if body.tap_time.seconds:
        courier.timekeeping.start_tap_time.CopyFrom(body.tap_time)

    state.couriers[body.courier_id] = courier
    state.courier_index[body.courier_id] = body.courier_number
    state.columns.enter(body.courier_number, courier)
    if body.courier_id in state.reserved:
        update_reserved_columns(state, body.courier_id)

    position_us = timestamp_us(body.position_time) or state.time_us
    state.columns.begin_at(body.courier_number, body.latitude_e7, body.longitude_e7, position_us)
    position = state.columns.last_point(body.courier_number)
    state.clocks.setdefault(body.courier_id, Clock()).begin_shift(state.time_us, state.policy.version, position)
    state.clocks[body.courier_id].saved_away_us = None
    open_online_period(state, courier)

    if old_courier is not None and old_courier.job_ids:
        courier.job_ids.extend(old_courier.job_ids)
        courier.plan.extend(old_courier.plan)
        update_etas(state, courier, position, state.time_us)
        update_plan_columns(state, courier)
        refresh_courier(state, courier)
        open_period(state, body.courier_id)


def goods_kept(state: MarketState, event: Event) -> None:
    body = event.goods_kept
    job = get_job_for_update(state, body.job_id, event)
    if not body.keeper:
        if state.may_have_job_floor():
            state.clocks[body.courier_id].floor_tally.add_time_off(
                timestamp_us(job.kept.since) or state.time_us, state.time_us
            )
        end_keeping(job, state.time_us)
        job.paid_by_hour &= state.is_hourly(body.courier_id)
        return

    job.kept.keeper = body.keeper
    job.kept.since.CopyFrom(occurred_time(body, event.time))
    for stop in open_stops(job):  # the courier has to arrive again, so the night is not charged as waiting time
        stop.ClearField("arrive_time")


def shift_revised(state: MarketState, event: Event) -> None:
    body = event.shift_revised
    add_earnings(state, body.courier_id, body.postings)
    state.couriers[body.courier_id].timekeeping.last_shift.CopyFrom(body.shift)


def courier_closing(state: MarketState, event: Event) -> None:
    courier = state.couriers[event.courier_closing.courier_id]
    courier.closing = True
    refresh_courier(state, courier)


def courier_break_set(state: MarketState, event: Event) -> None:
    body = event.courier_break_set
    courier = state.couriers[body.courier_id]
    timekeeping = courier.timekeeping
    at_time = occurred_time(body, event.time)
    tap_s = tap_us(body.occurred, state.time_us) // SECOND
    note_work(courier, at_time.seconds)

    if not body.on_break:
        length_s = at_time.seconds - (courier.break_start_time.seconds or at_time.seconds)
        if timekeeping.break_tap_time.seconds:
            timekeeping.excess_breaks.seconds += length_s - max(tap_s - timekeeping.break_tap_time.seconds, 0)
        courier.breaks.seconds += length_s
        courier.break_end_time.CopyFrom(at_time)
        courier.ClearField("break_start_time")
        timekeeping.ClearField("break_tap_time")
        timekeeping.ClearField("break_delay")
    elif not courier.HasField("break_start_time"):
        courier.break_start_time.CopyFrom(at_time)
        timekeeping.break_tap_time.seconds = tap_s
        timekeeping.break_delay.seconds = event.time.seconds - at_time.seconds

    refresh_courier(state, courier)


def courier_offline(state: MarketState, event: Event) -> None:
    body = event.courier_offline
    add_earnings(state, body.courier_id, body.postings)
    courier = state.couriers[body.courier_id]

    # Remember the courier's approximate cell for the next surge tick.
    if state.policy.HasField("surge") and not courier.closing:
        number = state.courier_index[body.courier_id]
        latitude, longitude = scatter_e7(number, *map(to_e7, state.columns.last_point(number)))
        state.surge.departed[number] = cell_at(latitude / E7, longitude / E7, state.policy.surge.resolution)

    courier.closing = False
    courier.ClearField("free_time")
    if courier.hourly_wage:
        courier.ClearField("break_start_time")
        courier.timekeeping.last_shift.CopyFrom(body.shift)
    if courier.kept_place.zone:
        courier.ClearField("kept_place")

    state.clocks[body.courier_id].advance(courier.state, occurred_us(body, state.time_us))
    state.clocks[body.courier_id].away_us += duration_us(body.away)
    courier.state = pb.COURIER_STATE_OFFLINE
    refresh_courier(state, courier)


def contact_lost(state: MarketState, event: Event) -> None:
    body = event.contact_lost
    state.couriers[body.courier_id].silent_since.CopyFrom(body.last_heard_time)
    state.silent[body.courier_id] = None


def contact_regained(state: MarketState, event: Event) -> None:
    end_silence(state, state.couriers[event.contact_regained.courier_id])


def idle_time_stopped(state: MarketState, event: Event) -> None:
    body = event.idle_time_stopped
    state.couriers[body.courier_id].uncounted_since.CopyFrom(body.stop_time)
    state.columns.out_of_contact.add(state.courier_index[body.courier_id])
    state.clocks[body.courier_id].gaps.append((timestamp_us(body.stop_time), LATEST_US))


def idle_time_resumed(state: MarketState, event: Event) -> None:
    body = event.idle_time_resumed
    state.couriers[body.courier_id].ClearField("uncounted_since")
    state.columns.out_of_contact.discard(state.courier_index[body.courier_id])
    state.clocks[body.courier_id].gaps[-1:] = [(timestamp_us(body.gap.start_time), timestamp_us(body.gap.end_time))]


def period_settled(state: MarketState, event: Event) -> None:
    body = event.period_settled
    courier = state.couriers[body.courier_id]
    clock = state.clocks[body.courier_id]
    clock.advance(courier.state, state.time_us)
    state.columns.nominal_ends_us.pop(state.courier_index[body.courier_id], None)
    clock.add_top_up(body.top_up.minor_units, state.job_rules.period_counts)

    # The top-up belongs to the period that is ending. The next one starts now if the courier is still working.
    clock.end_period()
    if courier.job_ids:
        open_period(state, body.courier_id)
    open_online_period(state, courier)


def courier_destination_set(state: MarketState, event: Event) -> None:
    body = event.courier_destination_set
    courier = state.couriers[body.courier_id]
    courier.ClearField("destination")
    if body.HasField("destination"):
        courier.destination.CopyFrom(body.destination)

    state.columns.set_home(state.courier_index[body.courier_id], courier)
    refresh_courier(state, courier)


def evidence_saved(state: MarketState, event: Event) -> None:
    body = event.evidence_saved
    if not body.is_estimate:
        state.outages.saved_us = state.time_us
    state.payments.evidence.update({job.job_id: copy_message(job.evidence) for job in body.jobs})
    if body.HasField("away"):
        state.clocks[body.courier_id].saved_away_us = duration_us(body.away)


def courier_clock_estimated(state: MarketState, event: Event) -> None:
    body = event.courier_clock_estimated
    state.couriers[body.courier_id].clock_offset.CopyFrom(body.offset)


def queue_joined(state: MarketState, event: Event) -> None:
    body = event.queue_joined
    queue = state.zone_queues.by_zone.setdefault(body.zone, ZoneQueue())
    queue.join(body.courier_id, state.time_us, body.kept_ticket or event.sequence)
    state.zone_queues.zone_of[body.courier_id] = body.zone

    # A reclaimed queue place stays reserved until it expires, since the courier may have to leave the zone to turn.
    courier = state.couriers[body.courier_id]
    if courier.kept_place.zone == body.zone and not body.kept_ticket:
        courier.ClearField("kept_place")


def queue_left(state: MarketState, event: Event) -> None:
    body = event.queue_left
    queue = state.zone_queues.by_zone[body.zone]
    if body.reason == TOOK_JOB:
        place = pb.KeptPlace(zone=body.zone, ticket=queue[body.courier_id].ticket, leave_time=event.time)
        state.couriers[body.courier_id].kept_place.CopyFrom(place)

    queue.leave(body.courier_id, state.time_us)
    state.zone_queues.zone_of.pop(body.courier_id, None)

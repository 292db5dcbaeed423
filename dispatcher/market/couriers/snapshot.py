"""Save and restore each courier's running totals for the current shift and pay period."""

from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration, duration_us, timestamp, timestamp_us
from dispatcher.market.job_model.stops import to_point
from dispatcher.market.state.couriers import Clock
from dispatcher.market.state.floor_tally import FloorTally
from dispatcher.market.state.outages import restore_outage, save_outage
from gig.v1 import pb


def save_clock(courier_id: str, clock: Clock) -> pb.CourierClock:
    saved = pb.CourierClock(
        courier_id=courier_id,
        since=timestamp(clock.counted_until_us),
        shift_us=clock.shift_us,
        period_start=timestamp(clock.period_start_us),
        period_us=clock.period_us,
        unpaid=map(save_outage, clock.unpaid),
        step_us=clock.step_us,
        gaps=map(save_outage, clock.gaps),
        trip_metres=clock.trip_metres,
        away_us=clock.away_us,
        saved_away=None if clock.saved_away_us is None else duration(clock.saved_away_us),
        engaged_metres=clock.engaged_metres,
        earned_minor_units=clock.earned,
        shift_top_up_minor_units=clock.shift_top_up,
        shift_policy_version=clock.shift_policy,
        period_policy_version=clock.period_policy,
        counted_position=pb.Position(latitude=clock.position[0], longitude=clock.position[1]),
        counted_position_time=timestamp(clock.position_us),
        unchecked_us=clock.unchecked_us,
        unchecked_metres=clock.unchecked_metres,
        unproven_us=clock.unproven_us,
        unproven_metres=clock.unproven_metres,
        odometer=clock.odometer,
        unshown_metres=clock.unshown_metres,
        period_end=timestamp(clock.period_end_us) if clock.period_end_us else None,
    )
    clock.floor_tally.save(saved)
    return saved


def restore_clock(record: pb.CourierClock) -> Clock:
    return Clock(
        counted_until_us=timestamp_us(record.since),
        shift_us=list(record.shift_us),
        period_start_us=timestamp_us(record.period_start),
        period_us=list(record.period_us),
        engaged_metres=record.engaged_metres,
        earned=record.earned_minor_units,
        shift_top_up=record.shift_top_up_minor_units,
        shift_policy=record.shift_policy_version,
        period_policy=record.period_policy_version,
        position=to_point(record.counted_position),
        position_us=timestamp_us(record.counted_position_time),
        unchecked_us=record.unchecked_us,
        unchecked_metres=record.unchecked_metres,
        unproven_us=record.unproven_us,
        unproven_metres=record.unproven_metres,
        odometer=copy_message(record.odometer) if record.HasField("odometer") else None,
        unshown_metres=record.unshown_metres,
        period_end_us=timestamp_us(record.period_end),
        trip_metres=record.trip_metres,
        away_us=record.away_us,
        saved_away_us=duration_us(record.saved_away) if record.HasField("saved_away") else None,
        unpaid=list(map(restore_outage, record.unpaid)),
        step_us=record.step_us,
        gaps=list(map(restore_outage, record.gaps)),
        floor_tally=FloorTally.restore(record),
    )

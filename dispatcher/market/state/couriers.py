"""Courier state: columnar data for matching, running totals for shifts and pay periods, and admission checks."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo

import numpy as np

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_moment
from dispatcher.core.ids import MAX_NEW_ROWS
from dispatcher.core.intervals import Interval, measure_outside, measure_within
from dispatcher.core.times import LATEST_US, SECOND, duration, timestamp_us
from dispatcher.market.job_model.loads import to_amounts
from dispatcher.market.state.floor_tally import FloorTally
from dispatcher.market.state.positions import PositionDelta, decode_moved_numbers, decode_moves_e7
from dispatcher.market.state.rounds import vehicle_mask
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.pricing import floors
from dispatcher.pricing.tariffs import BASIS_POINTS, div_round_half_up, saturate
from dispatcher.pricing.terms import QUIET_S
from geo.units import E7, Bools, Floats, Ints, Point, round_to_grid_e7, to_e7, to_e7_array
from gig.v1 import pb
from matching.loads import AMOUNTS

# --- Columns

OPEN_ENDED = np.iinfo(np.int64).max
NOWHERE = np.iinfo(np.int64).min
# Round a shift's start position to this many decimals (about 1 km), because most couriers start at home.
START_DECIMALS = 2


class CourierColumns:
    """Columnar courier data, indexed by courier number. Row 0 is unused. Times are market times in microseconds.

    Attributes:
        latitude_e7, longitude_e7: The last logged position.
        position_us: The time of that position.
        start_latitude_e7, start_longitude_e7: Where the shift began, rounded to START_DECIMALS, or NOWHERE if unknown.
        free_us: When the courier last became free.
        shift_end_us: The planned end of the shift, or OPEN_ENDED.
        vehicle: The vehicle type, as a bit mask.
        capacity: The vehicle's capacity, shape (n, AMOUNTS).
        stated_mps: The courier's self-reported speed, or 0.
        available: 1 if the courier is free to receive an offer.
        en_route: 1 if the courier has jobs in progress and no open offer.
        has_offer: 1 if the courier has an open offer and no jobs in progress.
        on_break: 1 if the courier is on a break.
        jobs: The number of jobs in progress; 0 while offline.
        next_us: The ETA at the plan's next stop.
        end_us, end_latitude, end_longitude: When and where (in degrees) the plan ends.
        home_latitude, home_longitude: The courier's chosen destination, in degrees, or NaN.
        online_us: The start of the shift.
        shift_pay: The earnings for the shift, in minor units.
        is_hourly: 1 if the shift is paid by the hour.
        may_reorder: 1 if new stops may be inserted between accepted ones.
        reserved_us, reserved_latitude_e7, reserved_longitude_e7: When and where the courier's next reserved job
            starts. The time is 0 if there is none.
    """

    latitude_e7: Ints
    longitude_e7: Ints
    position_us: Ints
    start_latitude_e7: Ints
    start_longitude_e7: Ints
    free_us: Ints
    shift_end_us: Ints
    vehicle: Ints
    capacity: Ints
    stated_mps: Floats
    available: Ints
    en_route: Ints
    has_offer: Ints
    on_break: Ints
    jobs: Ints
    next_us: Ints
    end_us: Ints
    end_latitude: Floats
    end_longitude: Floats
    home_latitude: Floats
    home_longitude: Floats
    online_us: Ints
    shift_pay: Ints
    is_hourly: Ints
    may_reorder: Ints
    reserved_us: Ints
    reserved_latitude_e7: Ints
    reserved_longitude_e7: Ints

    def __init__(self) -> None:
        self._grow(256)
        self.ids: list[str] = [""]
        self.skills: dict[int, frozenset[str]] = {}
        # Numbers of the couriers whose current or most recent shift is paid by the hour.
        self.hourly: set[int] = set()
        # Numbers of the couriers who are in a contact gap.
        self.out_of_contact: set[int] = set()
        # Rows built by dispatcher.market.travel.plans, cached until the plan changes.
        self.plans: dict[int, Floats] = {}
        # When each plan would end without the traffic factor, cached until the plan or the courier's clock changes.
        self.nominal_ends_us: dict[int, int] = {}

    def _grow(self, rows: int) -> None:
        for name, kind in CourierColumns.__annotations__.items():
            shape = (rows, AMOUNTS) if name == "capacity" else (rows,)
            column = np.zeros(shape, np.float64 if kind == Floats else np.int64)
            old_column = getattr(self, name, column[:0])
            column[: len(old_column)] = old_column
            setattr(self, name, column)

    def grow_to(self, number: int) -> None:
        """Grow the columns to include row ``number``. Raise ValueError if it is over MAX_NEW_ROWS past the end."""
        if number > self.latitude_e7.size + MAX_NEW_ROWS:
            raise ValueError(f"courier number {number} is too far beyond the allocated rows")
        while number >= self.latitude_e7.size:
            self._grow(2 * self.latitude_e7.size)

    def enter(self, number: int, courier: pb.Courier) -> None:
        """Initialise the row for a courier who goes online or is restored from a snapshot."""
        self.grow_to(number)
        while len(self.ids) <= number:
            self.ids.append("")
        self.ids[number] = courier.courier_id

        profile = courier.profile
        self.vehicle[number] = vehicle_mask([profile.vehicle_type])
        self.capacity[number] = to_amounts(profile.capacity)
        self.stated_mps[number] = profile.speed_mps

        shift_end = timestamp_us(courier.shift_end) if courier.HasField("shift_end") else LATEST_US
        self.shift_end_us[number] = shift_end if shift_end < LATEST_US else OPEN_ENDED
        self.online_us[number] = timestamp_us(courier.online_time)
        self.is_hourly[number] = courier.hourly_wage > 0
        self.may_reorder[number] = courier.may_reorder
        self.shift_pay[number] = courier.shift_pay_minor_units
        self.set_home(number, courier)
        self.set_free(number, courier)

        self.hourly.discard(number)
        if courier.hourly_wage:
            self.hourly.add(number)

        if courier.HasField("uncounted_since"):
            self.out_of_contact.add(number)

        self.skills.pop(number, None)
        if profile.skills:
            self.skills[number] = frozenset(profile.skills)

        self.refresh(number, courier)

    def refresh(self, number: int, courier: pb.Courier) -> None:
        """Update the columns derived from the courier's state, jobs and offer."""
        jobs = 0 if courier.state == pb.COURIER_STATE_OFFLINE else len(courier.job_ids)
        has_offer = bool(courier.offer_id)
        is_on_break = courier.hourly_wage > 0 and courier.HasField("break_start_time")
        takes_offers = not courier.closing and not is_on_break

        self.available[number] = takes_offers and courier.state == pb.COURIER_STATE_FREE
        self.on_break[number] = is_on_break
        self.jobs[number] = jobs
        self.en_route[number] = takes_offers and jobs > 0 and not has_offer
        self.has_offer[number] = takes_offers and has_offer and not jobs
        self.nominal_ends_us.pop(number, None)

    def set_free(self, number: int, courier: pb.Courier) -> None:
        """Update the time at which the courier became free, if the record has one."""
        if courier.HasField("free_time"):
            self.free_us[number] = timestamp_us(courier.free_time)

    def set_home(self, number: int, courier: pb.Courier) -> None:
        """Update the courier's chosen destination, or clear it if they don't have one."""
        if courier.HasField("destination"):
            self.home_latitude[number] = to_e7(courier.destination.latitude) / E7
            self.home_longitude[number] = to_e7(courier.destination.longitude) / E7
        else:
            self.home_latitude[number] = np.nan
            self.home_longitude[number] = np.nan

    def set_plan(self, number: int, next_us: int, end: Point | None, end_us: int) -> None:
        """Update the plan's next ETA, and where and when it ends. ``end`` is None if the courier has no plan."""
        self.plans.pop(number, None)
        self.nominal_ends_us.pop(number, None)
        self.next_us[number] = next_us
        self.end_us[number] = end_us
        if end is not None:
            self.end_latitude[number], self.end_longitude[number] = end

    def ends_e7(self, rows: Ints | Bools) -> Ints:
        """Return where the selected couriers' plans end, in fixed-point degrees, shape (2, n), latitude first."""
        return to_e7_array(np.array([self.end_latitude[rows], self.end_longitude[rows]]))

    def set_reserved(self, number: int, pickup: pb.Position | None, at_us: int) -> None:
        """Update when and where the courier's next reserved job starts. ``pickup`` is None if there is no such job."""
        self.grow_to(number)
        if pickup is None:
            self.reserved_us[number] = 0
        else:
            self.reserved_us[number] = at_us
            self.reserved_latitude_e7[number] = to_e7(pickup.latitude)
            self.reserved_longitude_e7[number] = to_e7(pickup.longitude)

    # --- Positions

    def begin_at(self, number: int, latitude_e7: int, longitude_e7: int, at_us: int) -> None:
        """Set a courier's position at the start of a shift."""
        self.latitude_e7[number] = latitude_e7
        self.longitude_e7[number] = longitude_e7
        self.position_us[number] = at_us
        start = round_to_grid_e7(np.array([latitude_e7, longitude_e7], np.int64), START_DECIMALS)
        self.start_latitude_e7[number], self.start_longitude_e7[number] = start

    def last_point(self, number: int) -> Point:
        """Return a courier's last logged position."""
        return self.latitude_e7.item(number) / E7, self.longitude_e7.item(number) / E7

    def last_position(self, number: int) -> pb.Position:
        """Return ``last_point`` as a Position message."""
        latitude, longitude = self.last_point(number)
        return pb.Position(latitude=latitude, longitude=longitude)

    def positions_with(self, delta: PositionDelta) -> tuple[Ints, Ints]:
        """Return fixed-point latitudes and longitudes by courier number, with live positions overriding logged ones."""
        latitude = self.latitude_e7.copy()
        longitude = self.longitude_e7.copy()
        latitude[delta.numbers] = delta.latitude_e7
        longitude[delta.numbers] = delta.longitude_e7
        return latitude, longitude

    def decode_delta(self, body: pb.RoundSettled) -> PositionDelta:
        """Return the live positions that a round used. The columns must be unchanged since the round started."""
        numbers = decode_moved_numbers(body)
        latitude, longitude = decode_moves_e7(body)
        return PositionDelta(
            numbers=numbers,
            latitude_e7=self.latitude_e7[numbers] + latitude,
            longitude_e7=self.longitude_e7[numbers] + longitude,
            in_ms=np.array(body.moved_in_ms, np.int64) if body.moved_in_ms else None,
        )

    def move(self, body: pb.RoundSettled) -> None:
        """Apply the position changes recorded in a round's event."""
        if not body.moved_number_deltas:
            return

        delta = self.decode_delta(body)
        numbers = delta.numbers
        self.latitude_e7[numbers] = delta.latitude_e7
        self.longitude_e7[numbers] = delta.longitude_e7
        ahead_us = 0 if delta.in_ms is None else delta.in_ms * 1000
        self.position_us[numbers] = timestamp_us(body.as_of) + ahead_us

    # --- Availability

    def online_numbers(self) -> Ints:
        """Return the sorted numbers of online couriers who are neither ending their shift nor on a break.

        Couriers who have both jobs in progress and an open offer are excluded.
        """
        count = len(self.ids)
        online = self.available[:count] | self.en_route[:count] | self.has_offer[:count]
        return online.nonzero()[0]

    def numbers_with_jobs(self) -> Ints:
        """Return the sorted numbers of couriers with jobs in progress, including those who are ending their shift."""
        return self.jobs[: len(self.ids)].nonzero()[0]

    def available_numbers(self) -> Ints:
        """Return the sorted numbers of couriers who are free to receive an offer."""
        return self.available[: len(self.ids)].nonzero()[0]

    def idle_per_job_numbers(self) -> Ints:
        """Return the sorted numbers of online couriers who have no job and are not paid by the hour."""
        count = len(self.ids)
        return ((self.available[:count] | self.has_offer[:count]) > self.is_hourly[:count]).nonzero()[0]

    def en_route_numbers(self) -> Ints:
        """Return the sorted numbers of couriers with jobs in progress and no open offer."""
        return self.en_route[: len(self.ids)].nonzero()[0]


# --- Clocks

# Shift phases, annotated with the names used by New York's Taxi and Limousine Commission.
WAITING = 0  # P1
TO_PICKUP = 1  # P2
AT_PICKUP = 2  # P2w
WITH_JOB = 3  # P3

PHASE_BY_STATE = require_exhaustive(
    {
        pb.COURIER_STATE_FREE: WAITING,
        pb.COURIER_STATE_OFFERED: WAITING,
        pb.COURIER_STATE_TO_PICKUP: TO_PICKUP,
        pb.COURIER_STATE_AT_PICKUP: AT_PICKUP,
        pb.COURIER_STATE_WITH_JOB: WITH_JOB,
    },
    get_enum_numbers(pb.CourierState),
    "phases of couriers",
    without={pb.COURIER_STATE_OFFLINE},
)


@dataclass(slots=True, kw_only=True)
class Clock:
    """A courier's shift and pay period totals. Times are in microseconds, up to ``counted_until_us`` (market time).

    Attributes:
        shift_us: The time spent in each phase during the shift.
        period_start_us: The start of the open pay period, or 0 if there is none.
        period_us: The time spent in each phase during the pay period.
        engaged_metres: The engaged distance in the pay period.
        earned: The earnings in the pay period, in minor units, excluding tips.
        shift_top_up: This shift's share of the top-ups from settled pay periods, in minor units.
        shift_policy, period_policy: The policy versions in force when the shift and the pay period started.
        position, position_us: The place and time up to which ``engaged_metres`` has been counted.
        unchecked_us, unchecked_metres: The engaged time and distance accrued since the last job ended.
        unproven_us, unproven_metres: The earlier engaged time and distance that the evidence does not support.
    """

    counted_until_us: int = 0
    shift_us: list[int] = field(default_factory=lambda: [0, 0, 0, 0])
    period_start_us: int = 0
    period_us: list[int] = field(default_factory=lambda: [0, 0, 0, 0])
    engaged_metres: int = 0
    earned: int = 0
    shift_top_up: int = 0
    shift_policy: int = 0
    period_policy: int = 0
    position: Point = (0.0, 0.0)
    position_us: int = 0
    unchecked_us: int = 0
    unchecked_metres: int = 0
    unproven_us: int = 0
    unproven_metres: int = 0
    # Fixed when the pay period starts, so that a time zone change cannot move it. 0 if the market has no time zone.
    period_end_us: int = 0
    # The last odometer reading, and the pay period's engaged metres that the readings do not account for.
    odometer: pb.OdometerReading | None = None
    unshown_metres: int = 0
    # Pay period totals: engaged metres with a load, and time away (``time_away_us``) during finished shifts.
    trip_metres: int = 0
    away_us: int = 0
    # The time away in the current shift, if it was recorded before a restart.
    saved_away_us: int | None = None
    floor_tally: FloorTally = field(default_factory=FloorTally)
    # The downtime that counts for nothing, oldest first, and the last step after any (see ``payments.downtime``).
    unpaid: list[Interval] = field(default_factory=list)
    step_us: int = 0
    # The shift's contact gaps, oldest first (see ``shared.contact_gaps``). One that still lasts ends at LATEST_US.
    gaps: list[Interval] = field(default_factory=list)

    @property
    def leg_start_us(self) -> int:
        """When the courier left ``position``: at their last report, or on accepting a job since then."""
        return max(self.counted_until_us, self.position_us)

    def advance(self, state: pb.CourierState.ValueType, at_us: int) -> None:
        """Count the time up to ``at_us`` as spent in ``state``. Time that has already been counted is unaffected."""
        if at_us <= self.counted_until_us:
            return

        elapsed_us = at_us - self.counted_until_us
        if self.unpaid or self.gaps:
            elapsed_us = self._measure_since_counted(at_us)
        self.counted_until_us = at_us
        self._add_time(state, elapsed_us)

    def reduce_unpaid(self, state: pb.CourierState.ValueType, unpaid: list[Interval]) -> None:
        """Replace the unpaid downtime. Any that the clock has already skipped is counted now, as spent in ``state``."""
        until_us = self.counted_until_us
        covered_us = measure_within(self.unpaid, 0, until_us) - measure_within(unpaid, 0, until_us)
        self.unpaid = unpaid
        self._add_time(state, covered_us)

    def _add_time(self, state: pb.CourierState.ValueType, elapsed_us: int) -> None:
        if state in PHASE_BY_STATE:
            phase = PHASE_BY_STATE[state]
            self.shift_us[phase] += elapsed_us
            self.period_us[phase] += elapsed_us
            if phase != WAITING:
                self.unchecked_us += elapsed_us

    def measure_online_us(self, from_us: int, until_us: int, unpaid: Sequence[Interval] | None = None) -> int:
        """Return how much of a part of the shift counts as time online. ``unpaid`` replaces the clock's downtime."""
        return measure_outside([(from_us, until_us)], [*(self.unpaid if unpaid is None else unpaid), *self.gaps])

    def _measure_since_counted(self, at_us: int) -> int:
        return self.measure_online_us(self.counted_until_us, at_us)

    def period_work(self, state: pb.CourierState.ValueType, now_us: int) -> floors.Work:
        """Return the work done in the pay period, including the current phase."""
        spent_us = list(self.period_us)
        phase = PHASE_BY_STATE.get(state)
        if phase is not None:
            spent_us[phase] += self._measure_since_counted(now_us)

        waiting, to_pickup, at_pickup, on_job = spent_us
        return {
            floors.ONLINE: (waiting + to_pickup + at_pickup + on_job, 0),
            floors.ENGAGED: (to_pickup + at_pickup + on_job, self.engaged_metres),
            floors.TRIP: (on_job, self.trip_metres),
        }

    def unchecked_until(self, state: pb.CourierState.ValueType, now_us: int) -> int:
        """Return the engaged time since the last job ended, including the current phase."""
        if PHASE_BY_STATE.get(state, WAITING) == WAITING:
            return self.unchecked_us
        return self.unchecked_us + self._measure_since_counted(now_us)

    def add_distance(self, leg: pb.DrivenLeg) -> None:
        """Add a leg to the engaged distance. Its detour comes from GPS fixes, and so needs no other evidence."""
        metres = leg.metres
        self.trip_metres = saturate(self.trip_metres + leg.loaded_metres)
        self.engaged_metres = saturate(self.engaged_metres + metres)

        metres -= leg.detour_metres
        self.unchecked_metres = saturate(self.unchecked_metres + metres)
        if self.odometer is not None:
            self.unshown_metres = saturate(self.unshown_metres + metres)

    def unshown_at(self, odometer_metres: int) -> int:
        """Return ``unshown_metres`` after a new odometer reading. A first reading covers only the jobs in progress."""
        if self.odometer is None:
            return self.unchecked_metres - odometer_metres
        return saturate(self.unshown_metres + self.odometer.metres - odometer_metres)

    def end_job(self, unproven_basis_points: int, silent_us: int) -> None:
        """Mark the given share of the engaged time and distance since the previous job as unproven.

        The last ``silent_us``, in which the market waited for an unreachable phone, are unproven in full.
        """
        heard_us = max(self.unchecked_us - silent_us, 0)
        self.unproven_us += self.unchecked_us - heard_us
        self.unproven_us += div_round_half_up(heard_us * unproven_basis_points, BASIS_POINTS)
        self.unproven_metres += div_round_half_up(self.unchecked_metres * unproven_basis_points, BASIS_POINTS)
        self.unchecked_us = 0
        self.unchecked_metres = 0

    def begin_shift(self, now_us: int, policy_version: int, position: Point) -> None:
        """Reset the shift totals for a new shift that starts at ``position``."""
        self.shift_policy = policy_version
        self.position = position
        self.position_us = now_us
        self.counted_until_us = now_us
        self.shift_us = [0, 0, 0, 0]
        self.shift_top_up = 0
        self.gaps = []

    def add_top_up(self, amount: int, counted: frozenset[int]) -> None:
        """Credit the shift with part of a pay period's top-up, in proportion to its share of the counted time."""
        shift_us = sum(self.shift_us)
        period_us = sum(self.period_us)
        if floors.ONLINE not in counted:
            shift_us -= self.shift_us[WAITING]
            period_us -= self.period_us[WAITING]

        if period_us:
            share = div_round_half_up(amount * min(shift_us, period_us), period_us)
            self.shift_top_up = saturate(self.shift_top_up + share)

    def begin_period(self, now_us: int, policy_version: int, end_us: int = 0) -> None:
        """Start a pay period and reset its totals."""
        self.period_policy = policy_version
        self.period_end_us = end_us
        self.period_start_us = now_us

        self.period_us = [0, 0, 0, 0]
        self.engaged_metres = 0
        self.trip_metres = 0
        self.earned = 0
        self.away_us = 0

        self.unchecked_us = 0
        self.unchecked_metres = 0
        self.unproven_us = 0
        self.unproven_metres = 0
        self.unshown_metres = 0

    def end_period(self) -> None:
        """End the pay period without starting a new one."""
        self.begin_period(0, 0)

    def view(self, state: pb.CourierState.ValueType, now_us: int) -> pb.WorkClocks:
        """Return the shift's time in each phase as a WorkClocks message, including the current phase."""
        spent_us = list(self.shift_us)
        phase = PHASE_BY_STATE.get(state)
        if phase is not None:
            spent_us[phase] += self._measure_since_counted(now_us)

        return pb.WorkClocks(
            waiting=duration(spent_us[WAITING]),
            to_pickup=duration(spent_us[TO_PICKUP]),
            at_pickup=duration(spent_us[AT_PICKUP]),
            with_job=duration(spent_us[WITH_JOB]),
        )


# --- Hourly shifts


def get_own_wage(record: pb.Profile | pb.PastWage) -> int | None:
    """Return a record's hourly wage in minor units, or None if the policy's wage applies."""
    return record.hourly_wage if record.HasField("hourly_wage") else None


def get_last_work_s(courier: pb.Courier) -> int:
    """Return the time of the last work activity in an hourly shift, in Unix seconds."""
    return courier.timekeeping.work_time.seconds or courier.online_time.seconds


def find_quiet_start_s(courier: pb.Courier, at_s: int) -> int:
    """Return the last activity time in an hourly shift if it is QUIET_S or more before ``at_s``, or 0. Unix seconds."""
    last_s = get_last_work_s(courier)
    return last_s if at_s - last_s >= QUIET_S else 0


def note_work(courier: pb.Courier, at_s: int) -> None:
    """Record work activity in an hourly shift at ``at_s`` (Unix seconds), unless the shift had ended by then."""
    if courier.state == pb.COURIER_STATE_OFFLINE and at_s > courier.timekeeping.last_shift.end_time.seconds:
        return

    if quiet_s := find_quiet_start_s(courier, at_s):
        courier.timekeeping.quiet_since.seconds = quiet_s
    courier.timekeeping.work_time.seconds = max(get_last_work_s(courier), at_s)


# --- Admissions

# How long before a document expires the courier is notified.
NOTICE_US = 14 * 86_400 * SECOND


def iter_admission_problems(policy: pb.Policy, admission: pb.Admission | None, now_us: int) -> Iterator[str]:
    """Yield a message for a missing admission or each missing or expired document, if the policy requires admission."""
    if not policy.couriers.HasField("admission"):
        return

    required = policy.couriers.admission.documents
    if admission is None:
        documents = f" Required documents: {', '.join(map(format_document_kind, required))}." if required else ""
        yield f"An operator must admit you first.{documents}"
        return

    held_kinds = {document.kind for document in admission.documents}
    for kind in required:
        if kind not in held_kinds:
            yield f"The document “{format_document_kind(kind)}” is missing."
    yield from describe_expired_documents(admission, now_us, get_policy_time_zone(policy))


def describe_expired_documents(admission: pb.Admission, now_us: int, zone: tzinfo) -> Iterator[str]:
    """Yield a message for each expired document."""
    for document in admission.documents:
        if document.HasField("expire_time") and timestamp_us(document.expire_time) <= now_us:
            expiry = format_moment(timestamp_us(document.expire_time), zone)
            yield f"The document “{format_document_kind(document.kind)}” expired at {expiry}."


def format_document_kind(kind: str) -> str:
    """Return a human-readable name for a document kind."""
    return kind.replace("_", " ")


def next_notice_us(admission: pb.Admission) -> int | None:
    """Return when the courier is next notified about expiring documents, or None.

    Documents that expire within NOTICE_US of the admission don't trigger a notice, because the admission lists them.
    """
    expiries_us = (
        timestamp_us(document.expire_time) for document in admission.documents if document.HasField("expire_time")
    )
    last_us = timestamp_us(admission.notice_time)
    return min((at_us - NOTICE_US for at_us in expiries_us if at_us - NOTICE_US > last_us), default=None)

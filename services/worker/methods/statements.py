"""Build a courier's or reviewer's pay statement for a period, with line items, tasks, totals and hourly pay."""

from bisect import bisect_left, bisect_right
from calendar import monthrange
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta, tzinfo
from operator import itemgetter
from typing import Any

from dispatcher.core.errors import InvalidField
from dispatcher.core.intervals import Interval, list_outside, measure_outside, measure_union
from dispatcher.core.messages import value_name
from dispatcher.core.time_zones import day_start_us, parse_time_zone
from dispatcher.core.times import HOUR_US, LATEST_US, MICROSECOND, SECOND, timestamp_us
from dispatcher.ledger.journal import EXPENSE, TIP, WORKERS
from dispatcher.log.lookups import Opinion, PayLine
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import cut_at_handover, extract_courier_part, find_last_handover
from dispatcher.market.job_model.stops import FIRST
from dispatcher.market.state.couriers import AT_PICKUP, TO_PICKUP, WAITING, WITH_JOB
from dispatcher.pricing.tariffs import saturate
from gig.v1 import pb

# --- Lines and totals

NO_TIME = timedelta()


@dataclass(frozen=True, slots=True)
class TimeOnShift:
    """A courier's time in each phase, and the idle time that is not part of any."""

    phases: dict[int, timedelta]
    out_of_contact: timedelta = NO_TIME
    idle_downtime: timedelta = NO_TIME
    gaps: Sequence[pb.ContactGap] = ()


def add_corrected_time(periods: dict[int, list[Interval]], timesheet: Sequence[Interval]) -> None:
    """Count the time that corrections have added to the start or the end of an hourly shift as waiting for jobs."""
    logged = sorted(interval for intervals in periods.values() for interval in intervals)
    for start_us, end_us in timesheet:
        first = bisect_right(logged, start_us, key=itemgetter(1))
        last = bisect_left(logged, end_us, key=itemgetter(0))
        covered = [(logged[first][0], logged[last - 1][1])] if first < last else []
        # Timesheets have whole seconds.
        added = (part for part in list_outside(start_us, end_us, covered) if part[1] - part[0] >= SECOND)
        periods.setdefault(WAITING, []).extend(added)


def divide_time(
    periods: dict[int, list[Interval]], gaps: Sequence[pb.ContactGap], outages: Sequence[Interval]
) -> TimeOnShift:
    """Add up the periods of each phase, taking the contact gaps and outages out of the time spent waiting for jobs."""
    phases = {phase: measure_union(intervals) * MICROSECOND for phase, intervals in periods.items()}
    waiting = periods.get(WAITING, [])
    silences = [(timestamp_us(gap.start_time), timestamp_us(gap.end_time) or LATEST_US) for gap in gaps]
    while_running = measure_outside(waiting, outages) * MICROSECOND
    counted = measure_outside(waiting, [*outages, *silences]) * MICROSECOND

    idle_downtime = phases.get(WAITING, NO_TIME) - while_running
    return TimeOnShift(phases | {WAITING: counted}, while_running - counted, idle_downtime, gaps)


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkRecords:
    """A worker's records for a period.

    Attributes:
        jobs: The worker's own part of each job.
        time: The time online, and the idle time that does not count.
    """

    lines: Sequence[PayLine]
    jobs: Sequence[pb.Job]
    time: TimeOnShift
    opinions: Sequence[Opinion]
    transfers: Sequence[PayLine] = ()
    engaged_metres: int | None = None


def build_statement(work: WorkRecords, default_currency: str) -> pb.GetStatementResponse:
    """Build a statement whose lines come directly from the ledger, and whose totals are the sums of those lines.

    ``default_currency`` is used if the statement has no lines.
    """
    currency = work.lines[-1].currency_code if work.lines else default_currency
    total = sum(line.minor_units for line in work.lines)
    tips = sum(line.minor_units for line in work.lines if line.kind == TIP)
    expenses = sum(line.minor_units for line in work.lines if line.kind == EXPENSE)
    earned = total - tips - expenses

    spent = {phase: work.time.phases.get(phase, NO_TIME) for phase in (WAITING, TO_PICKUP, AT_PICKUP, WITH_JOB)}
    reviewing = sum((opinion.spent for opinion in work.opinions), NO_TIME)
    engaged = spent[TO_PICKUP] + spent[AT_PICKUP] + spent[WITH_JOB] + reviewing

    response = pb.GetStatementResponse(
        lines=[to_statement_line(line) for line in work.lines],
        transfers=[to_statement_line(line) for line in work.transfers],
        total=_to_money(total, currency),
        jobs=_count_jobs(work),
        tasks=_build_tasks(work),
        engaged_metres=work.engaged_metres,
        contact_gaps=work.time.gaps,
        tips=_to_money(tips, currency),
        expenses=_to_money(expenses, currency),
        per_online_hour=_to_money(_compute_hourly_rate(earned, spent[WAITING] + engaged), currency),
        per_engaged_hour=_to_money(_compute_hourly_rate(earned, engaged), currency),
    )
    response.waiting.FromTimedelta(spent[WAITING])
    response.to_pickup.FromTimedelta(spent[TO_PICKUP] + spent[AT_PICKUP])
    response.at_pickup.FromTimedelta(spent[AT_PICKUP])
    response.with_job.FromTimedelta(spent[WITH_JOB])
    response.out_of_contact.FromTimedelta(work.time.out_of_contact)
    response.idle_downtime.FromTimedelta(work.time.idle_downtime)
    return response


def _count_jobs(work: WorkRecords) -> int:
    """Count the jobs that the worker was paid for, completed or handed over."""
    paid_ids = {line.job_id for line in work.lines}
    done_states = (pb.JOB_STATE_COMPLETED, pb.JOB_STATE_PICKED_UP)
    return sum(job.job_id in paid_ids or (job.HasField("end_time") and job.state in done_states) for job in work.jobs)


def build_handover_part(event: pb.Event) -> pb.Job:
    """Return the part of a job up to a ``job_handed_over`` event, still in the picked-up state but with an end time."""
    job = event.job_handed_over.job
    part = extract_courier_part(cut_at_handover(job, find_last_handover(job), event.job_handed_over.courier_id))
    part.trip_distance_metres = event.job_handed_over.distance_metres
    part.end_time.CopyFrom(event.time)
    part.ClearField("money")
    return part


def compute_phases(job: pb.Job) -> dict[int, timedelta]:
    """Return the time spent in each phase of a job, from acceptance to its end.

    If no arrival was recorded, the courier is assumed to have arrived at the pickup time.
    """
    times = [time.ToDatetime() if time else None for time in _get_times(job).values()]
    accepted, arrived, picked_up, ended = times
    if accepted is None:
        return {}

    last = ended or picked_up or arrived or accepted
    arrived = arrived or picked_up or last
    picked_up = picked_up or last
    return {TO_PICKUP: arrived - accepted, AT_PICKUP: picked_up - arrived, WITH_JOB: last - picked_up}


def _get_times(job: pb.Job) -> dict[str, Any]:
    """Return a job's timestamps in chronological order, keyed by StatementTask field name. Unset ones are None."""
    fields: dict[str, tuple[Any, str]] = {
        "accept_time": (job, "assign_time"),
        "arrive_time": (job.stops[FIRST], "arrive_time"),
        "pickup_time": (job.stops[FIRST], "end_time"),
        "end_time": (job, "end_time"),
    }
    return {
        name: getattr(message, field) if message.HasField(field) else None for name, (message, field) in fields.items()
    }


def to_statement_line(line: PayLine) -> pb.StatementLine:
    """Convert a pay line or a transfer to a StatementLine message."""
    message = pb.StatementLine(
        job_id=line.job_id,
        review_id=line.review_id,
        kind=pb.PriceLineKind.ValueType(line.kind),
        minor_units=line.minor_units,
        sequence=line.sequence,
        account=pb.Account.ValueType(line.account),
        rule=line.rule,
        why=pb.Reason.FromString(line.why),
    )
    message.time.FromDatetime(line.time)
    return message


def build_tip_line(event: pb.Event) -> pb.StatementLine:
    """Return the courier's statement line for a ``tip_added`` event."""
    body = event.tip_added
    leg = next(leg for leg in body.postings.legs if leg.account in WORKERS)
    return pb.StatementLine(
        job_id=body.job.job_id,
        kind=leg.line,
        minor_units=leg.minor_units,
        sequence=event.sequence,
        account=leg.account,
        why=leg.why,
        time=event.time,
    )


def _build_tasks(work: WorkRecords) -> list[pb.StatementTask]:
    earned: dict[tuple[str, str], int] = defaultdict(int)
    for line in work.lines:
        review_id = "" if line.job_id else line.review_id
        earned[line.job_id, review_id] += line.minor_units

    job_tasks = [_build_job_task(job, earned.pop((job.job_id, ""), 0)) for job in work.jobs]
    # Any remaining pay is for jobs that the courier did not work on, such as a reservation that was cancelled late.
    compensations = [
        pb.StatementTask(job_id=job_id, outcome="compensated", earned_minor_units=saturate(amount))
        for (job_id, _), amount in earned.items()
        if job_id
    ]
    review_tasks = [_build_review_task(opinion, earned["", opinion.review_id]) for opinion in work.opinions]
    return job_tasks + compensations + review_tasks


def _build_job_task(job: pb.Job, earned: int) -> pb.StatementTask:
    is_handed_over = job.state == lifecycle.PICKED_UP and job.HasField("end_time")
    task = pb.StatementTask(
        job_id=job.job_id,
        outcome="handed_over" if is_handed_over else lifecycle.state_name(job.state),
        pickup_distance_metres=job.pickup_distance_metres,
        trip_distance_metres=job.trip_distance_metres,
        earned_minor_units=saturate(earned),
        ended_by=job.ended_by,
        **_get_times(job),
    )
    if job.HasField("money"):
        task.money.CopyFrom(job.money)
    return task


def _build_review_task(opinion: Opinion, earned: int) -> pb.StatementTask:
    outcome = value_name(pb.ReviewOutcome, opinion.outcome)
    task = pb.StatementTask(review_id=opinion.review_id, outcome=outcome, earned_minor_units=saturate(earned))
    task.end_time.FromDatetime(opinion.time)
    task.time_spent.FromTimedelta(opinion.spent)
    return task


def _compute_hourly_rate(minor_units: int, spent: timedelta) -> int:
    """Return the rate in minor units per hour, rounded half up, or 0 if ``spent`` is zero."""
    microseconds = spent // timedelta(microseconds=1)
    if not microseconds:
        return 0
    return (2 * minor_units * HOUR_US + microseconds) // (2 * microseconds)


def _to_money(minor_units: int, currency: str) -> pb.Money:
    return pb.Money(minor_units=saturate(minor_units), currency_code=currency)


# --- Period parsing

# The end of the year 9999, in microseconds since the Unix epoch.
MAX_TIME_US = 253_402_300_800_000_000


def parse_period(
    request: pb.GetStatementRequest | pb.GetReceiptRequest, market_zone: tzinfo
) -> tuple[int | None, int | None]:
    """Return the period's start and end in microseconds, with None for an open end. Raises InvalidField if invalid."""
    if request.HasField("period"):
        if request.HasField("start_time") or request.HasField("end_time"):
            raise InvalidField("period", "specify either a period, or start_time and end_time")
        return _parse_calendar_period(request.period, market_zone)
    return parse_bounds(request)


def parse_bounds(
    request: pb.GetStatementRequest | pb.GetAccountRequest | pb.GetReceiptRequest,
) -> tuple[int | None, int | None]:
    """Return start_time and end_time in microseconds, with None for an unset field. Raises InvalidField if invalid."""
    start = timestamp_us(request.start_time) if request.HasField("start_time") else None
    end = timestamp_us(request.end_time) if request.HasField("end_time") else None

    if start is not None and end is not None and end <= start:
        raise InvalidField("end_time", "must be after start_time")
    for field, time_us in (("start_time", start), ("end_time", end)):
        if time_us is not None and not 0 <= time_us < MAX_TIME_US:
            raise InvalidField(field, "must be between the years 1970 and 9999")
    return start, end


def _parse_calendar_period(period: pb.CalendarPeriod, market_zone: tzinfo) -> tuple[int, int]:
    """Return the local midnights that bound a day, week or month, in microseconds, allowing for daylight saving."""
    try:
        day = date.fromisoformat(period.date)
    except ValueError as error:
        raise InvalidField("period.date", "is not a valid date") from error

    zone = parse_time_zone("period.time_zone", period.time_zone) if period.time_zone else market_zone
    if not 1971 <= day.year <= 9998:
        raise InvalidField("period.date", "must be between the years 1971 and 9998")

    days = 1
    if period.length == pb.PERIOD_LENGTH_WEEK:
        day = day - timedelta(days=day.weekday())
        days = 7
    elif period.length == pb.PERIOD_LENGTH_MONTH:
        day = day.replace(day=1)
        _, days = monthrange(day.year, day.month)
    return day_start_us(day, zone), day_start_us(day + timedelta(days=days), zone)

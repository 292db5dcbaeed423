"""Series of jobs: create, change, skip a date, end, and place the jobs that are due."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError, InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.formatting import moment_text
from dispatcher.core.ids import derived_id
from dispatcher.core.messages import copied
from dispatcher.core.times import micros, timestamp
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import decide as jobs
from dispatcher.market.jobs.checks import PAST_PICKUP_US
from dispatcher.market.jobs.parameters import DAY_US
from dispatcher.market.scheduling.recurrence import Pickups
from dispatcher.market.scheduling.state import place_us
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import series_pb2 as series_pb

# --- Commands of clients

# The limit of active series per client.
MOST_SERIES = 20
# How many upcoming pickups the record of a series lists.
LISTED = 5
# A series must have a pickup within this many days, and cannot skip a later date. The bound also limits the work of a
# call, because a rule yields its dates one by one.
HORIZON_DAYS = 366


def create(state: MarketState, command: commands.CreateSeries, now_us: int, drafts: Drafts) -> str:
    """Create a series. Refuse it if the market would refuse its first job."""
    active = sum(not series.HasField("end_time") for series in state.series.of_client(command.client_id))
    if active >= MOST_SERIES:
        text = f"you have {active} series, and at most {MOST_SERIES} are possible: end one of them first"
        raise WrongState("TOO_MANY_SERIES", text, client_id=command.client_id)
    series = series_pb.JobSeries(
        series_id=command.series_id,
        client_id=command.client_id,
        spec=command.spec,
        recurrence=command.recurrence,
        create_time=timestamp(now_us),
    )
    _check_first(series, now_us, "must not be in the past")
    _plan(state, series, _checked_pickups(series, now_us), now_us, now_us)
    drafts.add(series_created=events_pb.SeriesCreated(series=series))
    return command.series_id


def change(state: MarketState, command: commands.ChangeSeries, now_us: int, drafts: Drafts) -> str:
    """Change the jobs of a series that are not placed yet."""
    before = _active_series(state, command.series_id, command.client_id)
    series = copied(before)
    series.spec.CopyFrom(command.spec)
    series.recurrence.CopyFrom(command.recurrence)
    first_us = min(now_us, micros(before.spec.pickup_after))
    _check_first(
        series, first_us, f"must not be before {moment_text(first_us, state.time_zone)}, when the series begins"
    )
    pickups = _checked_pickups(series, now_us)
    _plan(state, series, pickups, max(now_us, _placed_until(before, pickups)), now_us)
    drafts.add(series_changed=events_pb.SeriesChanged(series=series))
    return command.series_id


def skip_date(state: MarketState, command: commands.SkipSeriesDate, now_us: int, drafts: Drafts) -> str:
    """Skip the jobs of one date that are not placed yet."""
    series = copied(_active_series(state, command.series_id, command.client_id))
    pickups, next_us = Pickups(series.spec, series.recurrence), micros(series.next_times[0])
    today = pickups.date_of(now_us)
    day = _date_to_skip("date", command.date, today)
    if day < today or not any(at_us >= next_us for at_us in pickups.on(day)):
        text = f"the series has no job to place on {command.date}: cancel the job if it is already placed"
        raise WrongState("NOTHING_TO_SKIP", text, series_id=series.series_id)
    later = [skipped for skipped in series.recurrence.skipped_dates if skipped >= today.isoformat()]
    series.recurrence.skipped_dates[:] = sorted([*later, command.date])
    set_next(series, Pickups(series.spec, series.recurrence).after(next_us - 1, LISTED), now_us)
    drafts.add(series_changed=events_pb.SeriesChanged(series=series, skipped_date=command.date))
    return command.series_id


def end(state: MarketState, command: commands.EndSeries, now_us: int, drafts: Drafts) -> str:
    """End a series. Jobs that are already placed stay."""
    series = copied(_active_series(state, command.series_id, command.client_id))
    set_next(series, (), now_us)
    drafts.add(series_ended=events_pb.SeriesEnded(series=series))
    return command.series_id


def set_next(series: series_pb.JobSeries, next_us: Sequence[int], now_us: int) -> None:
    """Set the next pickups of a series. Without any, it ends now."""
    del series.next_times[:]
    series.next_times.extend(map(timestamp, next_us))
    if not next_us:
        series.end_time.CopyFrom(timestamp(now_us))


def _active_series(state: MarketState, series_id: str, client_id: str) -> series_pb.JobSeries:
    """Return a series of the client. Raise NotFound, NotYours, or WrongState after its end."""
    series = state.series.by_id.get(series_id)
    if series is None:
        raise NotFound("series", series_id)
    if series.client_id != client_id:
        raise NotYours("NOT_YOUR_SERIES", f"series {series_id!r} belongs to another client", series_id=series_id)
    if series.HasField("end_time"):
        raise WrongState("SERIES_ENDED", f"series {series_id!r} has ended: create another one", series_id=series_id)
    return series


def _check_first(series: series_pb.JobSeries, earliest_us: int, refusal: str) -> None:
    """Raise InvalidField if the first pickup is missing or too early."""
    if not series.spec.HasField("pickup_after"):
        raise InvalidField("spec.pickup_after", "is required: it is the first pickup of the series")
    if micros(series.spec.pickup_after) < earliest_us:
        raise InvalidField("spec.pickup_after", refusal, "PAST_SCHEDULE")


def _checked_pickups(series: series_pb.JobSeries, now_us: int) -> Pickups:
    """Return the pickups of a series that a client has written. Raise InvalidField."""
    pickups = Pickups(series.spec, series.recurrence)
    for index, skipped in enumerate(series.recurrence.skipped_dates):
        _date_to_skip(f"recurrence.skipped_dates[{index}]", skipped, pickups.date_of(now_us))
    return pickups


def _date_to_skip(field: str, text: str, today: date) -> date:
    """Return a date to skip. Raise InvalidField for ``field`` if it is invalid or beyond the horizon."""
    try:
        day = date.fromisoformat(text)
    except ValueError as error:
        raise InvalidField(field, "must be a date such as 2027-01-06") from error
    last = today + timedelta(days=HORIZON_DAYS)
    if day > last:
        raise InvalidField(field, f"must be within {HORIZON_DAYS} days: {last} at the latest")
    return day


def _plan(state: MarketState, series: series_pb.JobSeries, pickups: Pickups, after_us: int, now_us: int) -> None:
    """Set the next pickups. Raise an error if there are none, or if the market would refuse the next job."""
    next_us = pickups.after(after_us - 1, LISTED)
    if not next_us or next_us[0] > now_us + HORIZON_DAYS * DAY_US:
        raise InvalidField("recurrence.rule", "has no further pickup within a year", "NO_PICKUP")
    set_next(series, next_us, now_us)
    placed_us = max(now_us, place_us(series, state.policy) or 0)
    first = commands.PlaceJob(job_id="", client_id=series.client_id, spec=pickups.job_at(next_us[0]))
    jobs.place(state, first, placed_us, Drafts(state, placed_us))


def _placed_until(before: series_pb.JobSeries, pickups: Pickups) -> int:
    """Return the earliest pickup time for which a changed series needs a new job, in microseconds.

    Each job that is already placed replaces one pickup of the changed series on the same date. So nobody gets
    a second ride to school because the time of the ride has changed.
    """
    if not before.HasField("last_time"):
        return 0
    last_us = micros(before.last_time)
    former = Pickups(before.spec, before.recurrence)
    next_us = micros(before.next_times[0]) if before.next_times else last_us + 1
    placed = [at_us for at_us in former.on(former.date_of(last_us)) if at_us < next_us]
    # After an earlier change, the former rule may no longer have the date of the last job.
    replaced = pickups.on(pickups.date_of(last_us))[: max(len(placed), 1)]
    return max([last_us, *replaced]) + 1


# --- Jobs that are due

# How many missed pickups the record of a series lists.
MOST_MISSED = 10


def place_due_jobs(state: MarketState, series_id: str, now_us: int, drafts: Drafts) -> None:
    """Place each job of a series that is due, and draft an entry for each that cannot be placed."""
    series = state.series.by_id[series_id]
    while (at_us := place_us(series, state.policy)) is not None and at_us <= now_us:
        series = _place_next(state, copied(series), now_us, drafts)


def _place_next(state: MarketState, series: series_pb.JobSeries, now_us: int, drafts: Drafts) -> series_pb.JobSeries:
    """Place the next job of a series. Return the changed record.

    The series ends if its recurrence is no longer valid, for example because a time zone has been removed.
    """
    pickup_us, later, job_id, reason = micros(series.next_times[0]), list[int](), "", ""
    try:
        pickups = Pickups(series.spec, series.recurrence)
        if pickup_us < now_us - PAST_PICKUP_US:
            # One entry stands for all pickups of an outage.
            reason = f"the market did not run in time, until {moment_text(now_us, state.time_zone)}"
            later = pickups.after(now_us - PAST_PICKUP_US - 1, LISTED)
        else:
            later = pickups.after(pickup_us, LISTED)
            job_id = _place(state, series, pickups.job_at(pickup_us), now_us, drafts)
    except DispatchError as error:
        reason = error.message
    set_next(series, later, now_us)
    series.last_time.CopyFrom(timestamp(pickup_us))
    if reason:
        series.missed.add(pickup_time=series.last_time, reason=reason)
        del series.missed[:-MOST_MISSED]
    drafts.add(
        series_continued=events_pb.SeriesContinued(
            series=series, pickup_time=series.last_time, job_id=job_id, reason=reason
        )
    )
    return series


def _place(state: MarketState, series: series_pb.JobSeries, spec: job_pb.JobSpec, now_us: int, drafts: Drafts) -> str:
    """Draft the job of a pickup, and return its id. If the job is refused, remove its drafts and raise the error."""
    job_id = derived_id(state.market_id, state.secret, "series", series.series_id, str(micros(spec.pickup_after)))
    first = len(drafts.events)
    try:
        jobs.place(state, commands.PlaceJob(job_id=job_id, client_id=series.client_id, spec=spec), now_us, drafts)
    except DispatchError:
        del drafts.events[first:]
        raise
    drafts.events[first].job_placed.job.series_id = series.series_id
    return job_id

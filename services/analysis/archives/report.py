"""The report on one worker: numbers and enums. Other modules turn it into JSON and into sentences."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from functools import cache
from importlib.metadata import version

from dispatcher.core.money import get_minor_units_per_unit
from dispatcher.core.times import SECOND
from gig.v1 import policy_pb2 as policy_pb
from services.analysis.archives.figures.figure import Figure, Gap, Missing, gather_evidence, list_missing
from services.analysis.archives.figures.headline import Headline, compute_headline
from services.analysis.archives.figures.measures import compute_measures, merge_recorded_measures
from services.analysis.archives.figures.patterns import Slice, compute_slices, compute_week_hours, find_monday
from services.analysis.archives.figures.penalties import Penalty, compute_penalties
from services.analysis.archives.figures.reconciliation import Comparison, reconcile
from services.analysis.archives.figures.sums import add_up
from services.analysis.archives.figures.totals import (
    Distance,
    Hours,
    Money,
    Offers,
    Trips,
    compute_distance,
    compute_hours,
    compute_offline_hours,
    count_offers,
    count_trips,
    sum_money,
)
from services.analysis.archives.figures.working_time import Rhythm, compute_rhythm
from services.analysis.archives.pay_check.check import check_pay_under
from services.analysis.archives.pay_check.claims import covers, get_end_us, get_start_us, match_work_and_pay
from services.analysis.archives.pay_check.result import Floor, PayCheck, Role
from services.analysis.archives.pay_check.statutes import Schedule, list_cities
from services.analysis.archives.records import Content, FileRead, InputFile, WorkRecords


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportOptions:
    """What to compute.

    Attributes:
        cost_per_km: In units of the archive's currency, such as 0.30. None if it is not stated.
        policies, exchange_rate, place, period_start, laws: As in ``check_pay_under``.
        pay_lines: Whether the pay checks keep the line of each trip, shift and pay period.
        policy_files: The files that the policies come from.
    """

    cost_per_km: Decimal | None = None
    policies: tuple[policy_pb.Policy, ...] = ()
    exchange_rate: Decimal | None = None
    pay_lines: bool = True
    place: str = ""
    policy_files: tuple[InputFile, ...] = ()
    period_start: date | None = None
    laws: tuple[policy_pb.Policy, ...] = ()


@dataclass(frozen=True, slots=True)
class CountedTrip:
    """A trip that counts for a pay period. None: the archive lacks this distance."""

    start_us: int
    end_us: int
    to_pickup_metres: float | None
    metres: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """What an archive says about one worker. Amounts are minor units of ``currency``. None means unavailable.

    Attributes:
        worker: A pseudonym that reveals only the position in the run.
        archive: The archive's number, from 1.
        headline: The main figures, for one period. The totals beside it use all days of each file.
        hours_source: The kind of file that the hours come from.
        penalties: Empty if the file of restrictions lists none.
        counted_trips: By the number of each check under the worker's own rule that has pay periods. Not in the JSON.
        weeks: By their local Monday.
        by_hour: By the local hour, from 0 to 23.
        by_weekday: By the local weekday; 0 is Monday.
        week_hours: The hours online by the local hour of the week, from 0 to 167.
        files: Named without their folders, which often bear a person's name.
        stated_place: Where the worker says they worked.
        cities: Those that the archive names.
    """

    worker: str
    archive: int
    platform: str
    time_zone: str
    time_zone_known: bool
    currency: str
    first_day: date | None
    last_day: date | None
    headline: Headline
    hours: Hours
    hours_source: Content | None
    money: Money | None
    offers: Offers | None
    trips: Trips | None
    distance: Distance | None
    penalties: tuple[Penalty, ...] | None
    rhythm: Rhythm | None
    measures: tuple[Figure, ...]
    pay_check: tuple[PayCheck, ...]
    counted_trips: dict[int, list[CountedTrip]]
    weeks: dict[date, Slice]
    by_hour: dict[int, Slice]
    by_weekday: dict[int, Slice]
    week_hours: dict[int, float]
    reconciliation: tuple[Comparison, ...]
    missing: tuple[Missing, ...]
    files: tuple[FileRead, ...]
    stated_place: str | None
    cities: tuple[str, ...]
    program: str
    inputs: tuple[InputFile, ...]

    def measure(self, slug: str) -> Figure:
        """Return the measure with this slug. Raises KeyError if there is none."""
        return {figure.slug: figure for figure in self.measures}[slug]


def make_pseudonym(number: int) -> str:
    """Return the name of a run's worker; the first has the number 1."""
    return f"worker-{number}"


@cache
def _get_program_version() -> str:
    return f"gig-dispatch {version('gig-dispatch')}"


def _collect_counted_trips(
    records: WorkRecords, checks: list[PayCheck], options: ReportOptions
) -> dict[int, list[CountedTrip]]:
    """Return the trips that count for the pay periods of each own policy, by the number of its check."""
    counted_trips = {}
    for check in checks:
        has_pay_periods = any(line.floor is Floor.PAY_PERIOD for line in check.lines)
        if options.pay_lines and check.role is Role.OWN and has_pay_periods:
            policy = (options.policies + options.laws)[check.number - 1]
            counted_trips[check.number] = _list_counted_trips(records, policy, options.place)

    return counted_trips


def _list_counted_trips(records: WorkRecords, policy: policy_pb.Policy, place: str) -> list[CountedTrip]:
    schedule = Schedule(policy, records, place)
    return [
        CountedTrip(get_start_us(trip), get_end_us(trip), trip.to_pickup_metres, trip.metres)
        for trip in sorted(match_work_and_pay(records).trips, key=get_start_us)
        if schedule.rates_at(get_start_us(trip), trip.city) is not None
        and any(covers(floor, trip) for floor in policy.floors)
    ]


def compute_report(records: WorkRecords, options: ReportOptions) -> Report:
    """Compute the report on one worker."""
    cost_per_km = None
    if options.cost_per_km is not None:
        cost_per_km = float(options.cost_per_km * get_minor_units_per_unit(records.currency))
    cost = cost_per_km or 0.0

    evidence = gather_evidence(records, has_cost=cost_per_km is not None)
    totals = add_up(evidence.by_hour.values())
    days = [hour.day for hour in evidence.by_hour]

    measures = compute_measures(evidence, cost)
    gaps = evidence.gaps
    period_measures = measures
    if len(evidence.period) != len(evidence.by_hour):
        period_measures = compute_measures(replace(evidence, by_hour=evidence.period), cost)

    if records.market_records is not None:
        measures = merge_recorded_measures(measures, records.market_records, cost_per_km)
        # A market forgets a courier after five weeks offline, so its measures can cover less time than the export.
        # Use them for the headline only if the times online agree to within a second.
        recorded_s = next(figure.value for figure in measures if figure.slug == "courier_time")
        if abs((recorded_s or 0) - totals.online_us / SECOND) < 1:
            period_measures = measures
        gaps &= {gap for figure in measures for gap in figure.gaps}

    checks = []
    if options.policies:
        checks = check_pay_under(
            records,
            options.policies,
            exchange_rate=options.exchange_rate,
            place=options.place,
            period_start=options.period_start,
            laws=options.laws,
        )

    return Report(
        worker=make_pseudonym(1),
        archive=1,
        platform=records.platform,
        time_zone=records.time_zone,
        time_zone_known=records.time_zone_known,
        currency=records.currency,
        first_day=min(days, default=None),
        last_day=max(days, default=None),
        headline=compute_headline(evidence, period_measures),
        hours=replace(compute_hours(evidence, totals), offline=compute_offline_hours(evidence)),
        hours_source=evidence.timeline.source,
        money=sum_money(evidence, totals),
        offers=count_offers(records, totals),
        trips=count_trips(records),
        distance=compute_distance(evidence, cost_per_km),
        penalties=None if Gap.RESTRICTIONS in evidence.gaps else compute_penalties(records),
        rhythm=compute_rhythm(evidence),
        measures=measures,
        pay_check=tuple(check if options.pay_lines else replace(check, lines=()) for check in checks),
        counted_trips=_collect_counted_trips(records, checks, options),
        weeks=compute_slices(evidence, find_monday, cost),
        by_hour=compute_slices(evidence, lambda hour: hour.hour, cost),
        by_weekday=compute_slices(evidence, lambda hour: hour.day.weekday(), cost),
        week_hours=compute_week_hours(evidence),
        reconciliation=reconcile(records),
        missing=list_missing(gaps, measures),
        files=tuple(replace(file, name=file.base_name) for file in records.files),
        stated_place=options.place or None,
        cities=tuple(list_cities(records)),
        program=_get_program_version(),
        inputs=(*records.inputs, *options.policy_files),
    )

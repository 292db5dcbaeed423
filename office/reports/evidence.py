"""Aggregate a reporting period's events into *evidence*: the totals behind every figure in a report.

The market's measures are cumulative, so this module samples them at every local midnight and policy change, and takes
the difference between samples (called *cuts*). A top-up for a shift or pay period is spread across the cuts in
proportion to online time, even if it is posted after the period ends. The totals contain no IDs, names, positions or
free text, so erasure and data retention do not affect them.

Each total has a key such as "pay/base", where the part before the slash is its *family*.
"""

import hashlib
import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from zoneinfo import ZoneInfo

from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message, value_name
from dispatcher.core.price_lists import read_prices
from dispatcher.core.time_zones import day_start_us, to_local_day
from dispatcher.core.times import DAY_US, HOUR_US, SECOND, event_time_us, timestamp_us
from dispatcher.log.tree.leaves import LogTree
from dispatcher.measures import Measures
from dispatcher.measures.catalogue.automation.contests import CONTEST, Contests
from dispatcher.measures.catalogue.automation.decisions import Decisions
from dispatcher.measures.catalogue.automation.meaningful_reviews import MeaningfulReviews
from dispatcher.measures.catalogue.governmentality.lockouts import Lockouts
from dispatcher.measures.catalogue.governmentality.nudges import Nudges
from dispatcher.measures.catalogue.governmentality.standing import Standing
from dispatcher.measures.records.couriers import CourierRecord, TimeSpent, Totals
from dispatcher.measures.records.jobs import Payment
from dispatcher.measures.records.work_time import LONG_SHIFTS_H
from dispatcher.policy.defaults import fill_in
from dispatcher.pricing import floors
from gig.v1 import pb
from office.reports.request import Request

DAY = timedelta(days=1)
# A courier's pay under two policies is compared only if they were online for at least this long under each.
MIN_COMPARED_US = HOUR_US // 2
# The fields of Totals in the digest. Issued reports depend on them, so they must not change.
HASHED_TOTALS = (
    *("online_us", "engaged_us", "earned", "metres", "job_pay"),
    *("outside_us", "outside_engaged_us", "outside_job_pay"),
)
Weeks = dict[int, Counter[str]]

# --- The evidence


@dataclass(slots=True, kw_only=True)
class Person:
    """A courier's work in the period.

    Attributes:
        first_day: The courier's first day online in the entire log.
        last_day: Their last day online in the period.
        weeks: The number of calendar weeks in which they were online.
        days: The number of days online ("any"), and of days with at least 8, 10 and 12 hours ("8", "10", "12").
        vehicle, stars: The values on the last day. ``stars`` is None if the courier has no ratings.
        status: The employment status, or empty if it is not stated.
        work: The ``_sum_work`` totals under each policy, keyed by index into ``Evidence.stretches``.
        by_week: The same totals, keyed by the ordinal of each week's Monday. Weeks that are partly outside the period
            are included only if the courier did not work in any full week.
        pairs: The work before and after each policy change, keyed by the new stretch's index. Present only if the
            courier was online for long enough under both policies.
    """

    first_day: date
    last_day: date | None = None
    weeks: int = 0
    days: Counter[str] = field(default_factory=Counter)
    vehicle: str = ""
    stars: float | None = None
    status: str = ""
    work: dict[int, Counter[str]] = field(default_factory=dict)
    by_week: Weeks = field(default_factory=dict)
    pairs: dict[int, tuple[Totals, Totals]] = field(default_factory=dict)

    def total(self, name: str) -> int:
        """Return one work total, summed over all policies."""
        return sum(work[name] for work in self.work.values())


@dataclass(frozen=True, slots=True)
class Stretch:
    """The part of the period during which one policy was in force.

    Attributes:
        start_us: When the policy took effect, in Unix microseconds.
        replaces: The previous policy, if the change happened during the period.
        counts: The market's totals, with keys such as "pay/base".
    """

    policy: pb.Policy
    start_us: int
    replaces: pb.Policy | None
    counts: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """The data from which all of a report's figures are computed.

    Attributes:
        start_us, end_us: The part of the period that the log covers.
        events: The sequence numbers of the period's first and last events, or None if it has no events.
        people: The couriers who were online in the period.
        announced: A policy that had been announced but had not yet taken effect.
        open_us: The online time in shifts that were still open at the last event processed.
        people_behind: How many people had pay held ("held"), received a reply to a contest ("replies") or gave an
            opinion in a review ("reviews"). Public reports withhold totals that cover too few people.
        names: The operator and contact person in the log's latest policy. They are excluded from the digest.
        is_mixed: Whether, at the end of the period, some couriers are paid by the hour and others by the job.
        is_simulated: Whether the log comes from a replay or a demo.
    """

    market_id: str
    zone: ZoneInfo
    start_us: int
    end_us: int
    events: tuple[int, int] | None
    people: list[Person]
    stretches: list[Stretch]
    announced: pb.PolicyAnnounced | None
    open_us: int
    people_behind: dict[str, int]
    names: pb.NoticePolicy
    is_mixed: bool = False
    is_simulated: bool = False

    @property
    def last_day(self) -> str:
        """The last day of the period (ISO 8601)."""
        return str(to_local_day(self.end_us - 1, self.zone))

    @property
    def policy(self) -> pb.Policy:
        """The policy in force at the end of the period. A missing operator or contact comes from the latest policy."""
        policy = copy_message(self.stretches[-1].policy)
        policy.notice.operator_name = policy.notice.operator_name or self.names.operator_name
        policy.notice.contact = policy.notice.contact or self.names.contact
        return policy

    @property
    def days(self) -> tuple[date, date]:
        """The first and last days of the period that the log covers."""
        return to_local_day(self.start_us, self.zone), to_local_day(max(self.end_us - 1, self.start_us), self.zone)

    def counts(self) -> Counter[str]:
        """Return the market's totals, summed over all policies."""
        counts = Counter[str]()
        for stretch in self.stretches:
            counts.update(stretch.counts)
        return counts

    def digest(self) -> str:
        """Return the SHA-256 hex digest of the period, people, totals and policies."""
        people = [[getattr(person, name) for name in Person.__slots__] for person in self.people]
        stretches = [
            (_to_hex(stretch.policy), stretch.start_us, _to_hex(stretch.replaces), _drop_zeros(stretch.counts))
            for stretch in self.stretches
        ]
        announced = None
        if self.announced:
            announced = (_to_hex(self.announced.policy), timestamp_us(self.announced.effective_time))

        times = self.start_us, self.end_us, self.open_us
        content = [self.market_id, times, people, self.people_behind, stretches, announced]
        return hashlib.sha256(json.dumps(content, sort_keys=True, default=_to_hashed_text).encode()).hexdigest()


def _to_hashed_text(value: object) -> str:
    if not isinstance(value, Totals):
        return str(value)
    return f"Totals({', '.join(f'{name}={getattr(value, name)!r}' for name in HASHED_TOTALS)})"


def _drop_zeros(sums: Mapping[str, int]) -> dict[str, int]:
    return {name: value for name, value in sums.items() if value}


def _to_hex(policy: pb.Policy | None) -> str:
    return "" if policy is None else policy.SerializeToString(deterministic=True).hex()


# --- Collection


@dataclass(frozen=True, slots=True)
class _Slice:
    """A courier's work between two cuts: the stretch, the week, and their cumulative online time at each cut."""

    index: int
    monday: int
    before_us: int
    after_us: int


@dataclass(slots=True)
class _TrackedCourier:
    """A person, their record in the measures, its totals at the last cut, and their slices in the period."""

    person: Person
    record: CourierRecord
    counted: Counter[str] = field(default_factory=Counter)
    today_us: int = 0
    slices: list[_Slice] = field(default_factory=list)


class Collector:
    """Builds the evidence for a report request by applying a log's events in order."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self._measures = Measures()
        self._records = self._measures.records

        # The market's own accumulators include clients, so these two receive only the events about couriers.
        self._contests = Contests()
        self._standing = Standing()
        self._tallies: Counter[str] = Counter()
        self._people_behind: dict[str, set[str]] = {"held": set(), "replies": set(), "reviews": set()}
        self._last_counts: Counter[str] = Counter()

        self._couriers: dict[str, _TrackedCourier] = {}
        self._statuses: dict[str, str] = {}
        # Whether a person is paid by the hour; None if the policy decides.
        self._is_hourly: dict[str, bool | None] = {}

        self._stretches: list[Stretch] = []
        self._announced: pb.PolicyAnnounced | None = None
        self._opened = pb.MarketOpened()
        self._names = pb.NoticePolicy()

        self._day = date.min
        self._day_end_us = 0
        self._log_start_us = 0
        self._log_end_us = 0
        self._cut_us = 0
        self._read_until_us = 0
        self._events: tuple[int, int] | None = None
        self.last_event = 0
        # The log's hash tree. A caller that skips events must replace it with the tree for the entire log.
        self.tree = LogTree()

    def resume(self, measures: Measures, milestones: Iterable[pb.Event]) -> None:
        """Start from a snapshot, instead of applying all earlier events.

        Args:
            measures: The market's measures as of some day before the period.
            milestones: The events listed in ``measures.records.milestones``.
        """
        for event in milestones:
            if event.HasField("courier_online"):
                person = Person(first_day=to_local_day(event_time_us(event.time), self._records.policy.zone))
                record = CourierRecord(number=event.courier_online.courier_number)
                self._couriers.setdefault(event.courier_online.courier_id, _TrackedCourier(person, record))
            else:
                self.apply(event)

        self._measures = measures
        self._records = measures.records
        for courier_id in self._records.couriers:
            self._track(courier_id)

        self.last_event = measures.sequence
        self._log_end_us = self._records.now_us
        self._begin_day(self._log_end_us)

    @property
    def has_period(self) -> bool:
        """Whether the period and its top-ups have been read. After that, only milestones and the last event matter."""
        return self._is_over and bool(self._stretches) and self._log_end_us > self._read_until_us

    def apply(self, event: pb.Event) -> None:
        """Apply the next event, ignoring any after the request's ``last_event``."""
        if self.request.last_event is not None and event.sequence > self.request.last_event:
            return

        if event.sequence > self.tree.size:
            self.tree.add(event)
        self.last_event = event.sequence
        self._log_end_us = event_time_us(event.time)

        if not self._log_start_us:
            self._log_start_us = self._log_end_us
            self._begin_day(self._log_start_us)
        while self._log_end_us >= self._day_end_us and not self._is_over:
            self._measures.foresee(event)
            self._end_day(self._day_end_us)
            self._begin_day(self._day_end_us if self._records.online else self._log_end_us)

        if event.HasField("profile_set"):
            self._set_status(event.profile_set.profile)
        if event.HasField("policy_set"):
            self._names = copy_message(event.policy_set.policy.notice)
        if self._is_over and self._stretches:
            self._apply_after_period(event)
            return

        if self._in_period:
            first_sequence = self._events[0] if self._events else event.sequence
            self._events = (first_sequence, event.sequence)
        if event.HasField("policy_set"):
            self._cut(self._log_end_us)
        self._measure(event)
        self._note(event)

    def finish(self) -> Evidence:
        """Return the evidence, or raise WrongState if the log does not overlap the period. Call this only once."""
        since = self.request.since
        until = self.request.until
        zone = self._records.policy.zone
        start_us = max(self._log_start_us, day_start_us(since, zone) if since else 0)
        end_us = self._log_end_us
        if until and self._is_over:
            end_us = max(day_start_us(until + DAY, zone), self._cut_us)

        if not self._stretches:
            raise WrongState("NO_EVENTS", "the log has no policy yet, so there is nothing to report")
        if end_us < start_us:
            first = to_local_day(self._log_start_us, zone)
            last = to_local_day(self._log_end_us, zone)
            raise WrongState("NO_EVENTS", f"the log covers {first} to {last}: choose a period that overlaps it")

        if not self._is_over:
            self._end_day(end_us)

        default_status = self.request.status.label if self.request.status else ""
        people = []
        for person_id, tracked in self._couriers.items():
            person = tracked.person
            if person.last_day and person.total("online_us") > 0:
                person.status = self._statuses.get(person_id) or default_status
                person.by_week = _select_whole_weeks(person.by_week, start_us, end_us, zone)
                people.append(person)

        open_us = sum(max(end_us - max(began_us, start_us), 0) for began_us in self._records.online.values())
        behind = {family: len(ids) for family, ids in self._people_behind.items()}
        policy_is_hourly = bool(self._stretches[-1].policy.employment.hourly_wage)
        is_mixed = any(is_hourly not in (None, policy_is_hourly) for is_hourly in self._is_hourly.values())

        return Evidence(
            market_id=self._opened.market_id,
            zone=zone,
            start_us=start_us,
            end_us=end_us,
            events=self._events,
            people=people,
            stretches=self._stretches,
            announced=self._announced,
            open_us=open_us,
            people_behind=behind,
            names=self._names,
            is_mixed=is_mixed,
            is_simulated=self._opened.simulated,
        )

    # --- Days

    @property
    def _is_over(self) -> bool:
        return self._day > (self.request.until or date.max)

    @property
    def _in_period(self) -> bool:
        return self._day >= (self.request.since or date.min) and not self._is_over

    def _begin_day(self, at_us: int) -> None:
        self._day = to_local_day(at_us, self._records.policy.zone)
        self._day_end_us = day_start_us(self._day + DAY, self._records.policy.zone)

    def _end_day(self, at_us: int) -> None:
        for tracked in self._cut(at_us):
            online_us = tracked.today_us
            tracked.today_us = 0
            if online_us > 0:
                _add_day(tracked.person, tracked.record, self._day, online_us)

    def _cut(self, at_us: int) -> list[_TrackedCourier]:
        """Record the changes since the last cut if they are in the period, and return the recently active couriers."""
        # List couriers before advancing, because the measures evict long-inactive ones at the end of each week.
        recent = [self._couriers[courier_id] for courier_id in self._records.couriers]
        if not self._stretches:
            return recent

        self._measures.advance_to(at_us)
        index = len(self._stretches) - 1
        counts = self._sum_market()
        if self._in_period:
            self._cut_us = at_us
            self._stretches[index].counts.update(_subtract(self._last_counts, counts))
        self._last_counts = counts

        for tracked in recent:
            sums = _sum_work(tracked.record)
            work = _subtract(tracked.counted, sums) if self._in_period else {}
            tracked.counted = sums
            if not work:
                continue

            monday = self._day.toordinal() - self._day.weekday()
            tracked.person.work.setdefault(index, Counter()).update(work)
            tracked.person.by_week.setdefault(monday, Counter()).update(work)
            before_us = sums["online_us"] - work.get("online_us", 0)
            tracked.slices.append(_Slice(index, monday, before_us, sums["online_us"]))
            tracked.today_us += work.get("online_us", 0) - work.get("corrected_us", 0)

            before, after = tracked.record.under_both_policies()
            if min(before.online_us, after.online_us) >= MIN_COMPARED_US:
                # Drop the distances, which change when retention removes positions.
                tracked.person.pairs[index] = replace(before, metres=0), replace(after, metres=0)

        return recent

    def _sum_market(self) -> Counter[str]:
        """Return the market's cumulative totals since the start of the log."""
        measures = self._measures
        money = self._records.money
        reviews = measures[MeaningfulReviews]
        nudges = measures[Nudges]

        families: dict[str, Mapping[str, int]] = {
            "pay": money.pay,
            "jobs": {"net_fares": money.net_fares, "pay": money.pay_without_tips()},
            "offers": self._records.offers.outcomes,
            "decisions": measures[Decisions].counts,
            "explained": measures[Decisions].explained,
            "contests": self._contests.counts,
            "standing": self._standing.changes,
            "shifts": self._records.work.long_shifts,
            "lockouts": measures[Lockouts].notices,
            "nudges": {"sent": nudges.sent, "followed": nudges.closed["followed"]},
            "reviews": {"decided": reviews.decided, "meaningful": reviews.meaningful},
        }

        sums = {f"{family}/{name}": count for family, counts in families.items() for name, count in counts.items()}
        return Counter(sums | self._tallies)

    # --- Top-ups

    def _apply_after_period(self, event: pb.Event) -> None:
        """Keep measuring until a day after the last shift or pay period that could still receive a top-up ends."""
        records = self._records
        settled = {floor.settled for stretch in self._stretches for floor in stretch.policy.floors}
        pay_period = self._stretches[-1].policy.pay_period
        _, pay_day_us = floors.find_pay_period(pay_period, self._cut_us - 1, records.policy.zone)

        awaits_shift = floors.SHIFT in settled and any(began_us < self._cut_us for began_us in records.online.values())
        awaits_pay_day = floors.PAY_PERIOD in settled and records.now_us <= pay_day_us
        if awaits_shift or awaits_pay_day:
            self._read_until_us = self._log_end_us + DAY_US

        # Ignore later policies, so that they cannot change the period's time zone or add a pay floor to it.
        if self.has_period or event.HasField("policy_set"):
            return
        if floors.PAY_PERIOD in settled or not event.HasField("period_settled"):
            self._measure(event)

    def _measure(self, event: pb.Event) -> None:
        """Apply an event to the measures, and distribute its top-up, if any."""
        ends_shift = event.HasField("courier_offline")
        body = event.courier_offline if ends_shift else event.period_settled
        tracked = self._couriers.get(body.courier_id)
        if tracked is None:
            self._measures.apply(event)
            return

        start = tracked.record.at_shift_start if ends_shift else tracked.record.at_period_start
        self._measures.apply(event)
        amount = sum(amount for line, amount in Payment(body.postings).lines if line == "top_up")
        self._divide_top_up(tracked, amount, start.online_us)

    def _divide_top_up(self, tracked: _TrackedCourier, amount: int, start_us: int) -> None:
        """Distribute a top-up across earlier cuts. It covers the cumulative online time beyond ``start_us``."""
        covered_us = tracked.record.totals().online_us - start_us
        if not amount or covered_us <= 0:
            return

        def compute_part(online_us: int) -> int:
            return amount * min(max(online_us - start_us, 0), covered_us) // covered_us

        def add(part: int, counts: Counter[str], *works: Counter[str]) -> None:
            counts.update({"pay/top_up": part, "jobs/pay": part})
            for work in works:
                work.update({"pay/top_up": part, "earned": part})

        # Mark this share as counted, so that the next cut picks up only the remainder.
        add(compute_part(tracked.counted["online_us"]), self._last_counts, tracked.counted)

        person = tracked.person
        for piece in tracked.slices:
            if part := compute_part(piece.after_us) - compute_part(piece.before_us):
                add(part, self._stretches[piece.index].counts, person.work[piece.index], person.by_week[piece.monday])

    # --- Totals that the measures do not track

    def _note(self, event: pb.Event) -> None:
        tallies = self._tallies
        couriers = self._couriers
        match event.WhichOneof("body"):
            case "market_opened":
                self._opened = copy_message(event.market_opened)
            case "policy_set":
                self._begin_stretch(event.policy_set.policy)
            case "policy_announced":
                self._announced = copy_message(event.policy_announced)
                fill_in(self._announced.policy)
            case "courier_online":
                self._track(event.courier_online.courier_id)
            case "profile_set":
                profile = event.profile_set.profile
                self._is_hourly[profile.person_id] = (
                    profile.hourly_wage > 0 if profile.HasField("hourly_wage") else None
                )
            case "lost_job_completed" if event.lost_job_completed.courier_id in couriers:
                self._date_late_time(couriers[event.lost_job_completed.courier_id])
            case "offer_made":
                tallies.update(_compare_with_alternative(event.offer_made.offer.reason, self._stretches[-1].policy))
            case "job_rated" if event.job_rated.rating.rated_id in couriers:
                tallies["ratings/excluded" if event.job_rated.rating.cause else "ratings/counted"] += 1
            case "standing_changed" if event.standing_changed.change.person_id in couriers:
                self._standing.add(event.standing_changed, self._records)
            case "progress_flagged" if event.progress_flagged.flag.HasField("held"):
                flag = event.progress_flagged.flag
                self._tally_for(flag.courier_id, {"held/times": 1, "held/amount": flag.held.minor_units})
            case "review_opened" if event.review_opened.review.subject_id in couriers:
                self._contests.add_opened(event.review_opened, self._records)
            case "review_opinion_given" if self._in_period:
                self._people_behind["reviews"].add(event.review_opinion_given.opinion.reviewer_id)
            case "review_decided" if event.review_decided.review.subject_id in couriers:
                self._contests.add_decided(event.review_decided, self._records)
                review = event.review_decided.review
                self._tally_for(review.subject_id, _sum_outcome(review, self._records.now_us))

    def _date_late_time(self, tracked: _TrackedCourier) -> None:
        """Keep the time that a late report has just revised out of today, and out of the period if it is earlier."""
        zone = self._records.policy.zone
        for change in self._records.past.time_changes if self._in_period else ():
            day = to_local_day(change.from_us, zone)
            if day < (self.request.since or date.min):
                tracked.counted.update(_sum_time(change.time))
            elif day < self._day:
                tracked.today_us -= change.time.online_us

    def _tally_for(self, person_id: str, sums: Mapping[str, int]) -> None:
        self._tallies.update(sums)
        if not self._in_period:
            return

        for name in _drop_zeros(sums):
            family, _, _ = name.partition("/")
            self._people_behind[family].add(person_id)

    def _begin_stretch(self, logged: pb.Policy) -> None:
        policy = read_prices(logged)
        now_us = self._records.now_us
        if self._announced and timestamp_us(self._announced.effective_time) <= now_us:
            self._announced = None

        if self._stretches and self._in_period:
            self._stretches.append(Stretch(policy, now_us, self._stretches[-1].policy))
        else:
            self._stretches = [Stretch(policy, now_us, None)]

        if to_local_day(now_us, self._records.policy.zone) != self._day:  # the time zone has changed
            self._end_day(now_us)
        self._begin_day(now_us)

    def _track(self, courier_id: str) -> None:
        """Track a courier's record. The measures start a new one for a courier who returns after many weeks."""
        tracked = self._couriers.get(courier_id)
        record = self._records.couriers[courier_id]
        if tracked is None or tracked.record is not record:
            person = tracked.person if tracked else Person(first_day=self._day)
            self._couriers[courier_id] = _TrackedCourier(person, record)

    def _set_status(self, profile: pb.Profile) -> None:
        """Record the employment status as of the end of the period, falling back to the first one stated later."""
        if self._is_over and self._statuses.get(profile.person_id):
            return

        status = profile.employment_status
        self._statuses[profile.person_id] = value_name(pb.EmploymentStatus, status) if status else ""


def _subtract(before: Counter[str], after: Counter[str]) -> dict[str, int]:
    return _drop_zeros({name: after[name] - before[name] for name in after.keys() | before.keys()})


def _sum_work(courier: CourierRecord) -> Counter[str]:
    """Return a record's totals, in microseconds, minor units or counts. ``earned`` excludes tips."""
    sums = _sum_time(courier.time)
    sums.update(online_us=courier.corrected_us, earned=courier.earned)
    sums.update(offers=courier.offers_made, jobs=courier.jobs_done, corrected_us=courier.corrected_us)

    sums.update({f"pay/{line}": amount for line, amount in courier.pay.items()})
    return sums


def _sum_time(time: TimeSpent) -> Counter[str]:
    online_us, engaged_us = time.sum_time()
    sums = Counter(online_us=online_us, engaged_us=engaged_us)
    sums.update({f"unpaid_us/{cause}": round(seconds * SECOND) for cause, seconds in time.unpaid_s().items()})
    return sums


def _select_whole_weeks(weeks: Weeks, start_us: int, end_us: int, zone: ZoneInfo) -> Weeks:
    """Return the weeks that are entirely within the range, or all weeks if none of those has any online time."""

    def is_whole(monday: int) -> bool:
        first_us = day_start_us(date.fromordinal(monday), zone)
        last_us = day_start_us(date.fromordinal(monday + 7), zone)
        return start_us <= first_us and last_us <= end_us

    whole = {monday: work for monday, work in weeks.items() if is_whole(monday)}
    return whole if any(work["online_us"] > 0 for work in whole.values()) else weeks


def _add_day(person: Person, record: CourierRecord, day: date, online_us: int) -> None:
    is_new_week = person.last_day is None or person.last_day.isocalendar()[:2] != day.isocalendar()[:2]
    if is_new_week:
        person.weeks += 1

    person.days["any"] += 1
    for hours in LONG_SHIFTS_H:
        if online_us >= hours * HOUR_US:
            person.days[str(hours)] += 1

    person.last_day = day
    person.vehicle = value_name(pb.VehicleType, record.vehicle)
    person.stars = round(record.score.stars, 2) if record.score.ratings > 0 else None


def _compare_with_alternative(reason: pb.OfferReason, policy: pb.Policy) -> Counter[str]:
    """Return counts that compare an offer's courier with the best courier who did not get the offer.

    "gap/TERM" is the absolute difference between the two couriers in one cost term. "decisive/TERM" is 1 if removing
    that term would reverse their ranking.
    """
    counts = Counter[str]()
    if reason.couriers_considered:
        counts["rounds/offers"] = 1
    for filter_count in reason.gates:
        counts[f"filters/{value_name(pb.EligibilityFilter, filter_count.gate)}"] += filter_count.removed

    # Custom matchers and the greedy solver do not choose by these costs.
    if not reason.alternatives or reason.matcher or policy.matching.solver == pb.SOLVER_GREEDY_NEAREST:
        return counts

    alternative = reason.alternatives[0]
    gaps = Counter({term.name: term.cost for term in alternative.terms})
    gaps.subtract({term.name: term.cost for term in reason.terms})
    total_gap = gaps.total()

    counts.update({"rounds/compared": 1, "rounds/cheapest_passed_over": int(total_gap < 0)})
    for name, gap in gaps.items():
        is_decisive = total_gap * (total_gap - gap) < 0
        counts.update({f"gap/{name}": abs(gap), f"decisive/{name}": int(is_decisive)})
    return counts


def _sum_outcome(review: pb.Review, now_us: int) -> dict[str, int]:
    """Return a decided review's totals: a contest's reply time and compensation, or held pay released or refused."""
    if review.kind == CONTEST:
        late = now_us > timestamp_us(review.answer_by_time)
        took_us = now_us - timestamp_us(review.open_time)
        return {"replies/us": took_us, "replies/late": int(late), "replies/paid": review.compensation_minor_units}

    released = review.outcome == pb.REVIEW_OUTCOME_OVERTURNED
    return {"held/released" if released else "held/refused": sum(line.minor_units for line in review.held_pay)}

"""The measures of a diary, computed from their definitions. Nothing here comes from dispatcher.measures.

Choose a part of the day with ``select_period`` or ``select_window``. ``MEASURES`` has a function of it for each slug.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from math import log, log2
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from dispatcher.core.messages import value_name
from gig.v1 import pb
from tests.support.measures.diary import AT_PICKUP, EN_ROUTE, ON_JOB, PHASES, WAITING, Diary, Job, Offer, Posting, Span
from tests.support.measures.open_work import JOB_ENDS, list_open_jobs

FOREVER_US = 2**62
MIN_PEOPLE = 10
ENGAGED = (EN_ROUTE, AT_PICKUP, ON_JOB)

# --- What counts


@dataclass(frozen=True, kw_only=True)
class Part:
    """The rows of a diary that count.

    Attributes:
        includes: Tells whether something counts, from its time and its job's id.
        accruals: The money that this part has earned beyond its ``postings``.
    """

    diary: Diary
    start_us: int
    end_us: int
    includes: Callable[[int, str], bool]
    spans: list[Span]
    postings: list[Posting]
    accruals: list[Posting]

    @property
    def jobs(self) -> list[Job]:
        return [job for job_id, job in self.diary.jobs.items() if self.includes(job.placed_us, job_id)]

    @property
    def completed(self) -> dict[str, Job]:
        jobs = self.diary.jobs.items()
        return {job_id: job for job_id, job in jobs if job.state == "completed" and self.includes(job.ended_us, job_id)}

    @property
    def offers(self) -> list[Offer]:
        offers = self.diary.offers.values()
        return [offer for offer in offers if any(self.includes(offer.made_us, job.job_id) for job in offer.terms.jobs)]

    @property
    def ratings(self) -> list[pb.Rating]:
        ratings = self.diary.ratings
        return [rating for rating in ratings if self.includes(rating.release_time.ToMicroseconds(), rating.job_id)]


def select_period(diary: Diary, start_us: int = 0, end_us: int = FOREVER_US) -> Part:
    """Return what happened from one time until before another, as in a week, a document or a dashboard."""
    spans = clip(diary.spans, start_us, end_us)

    def divide_top_up(top_up: Posting) -> float:
        return top_up.amount * _compute_time_share(diary.spans, spans, top_up, PHASES)

    part = _build_part(diary, start_us, end_us, lambda at_us, _job_id: start_us <= at_us < end_us, spans, divide_top_up)
    part.accruals.extend(_list_job_accruals(diary, min(end_us, diary.end_us)))
    part.accruals.extend(replace(row, amount=-row.amount) for row in _list_job_accruals(diary, start_us))
    return part


def select_week(diary: Diary, start_us: int) -> Part:
    """Return the rest of the day. An earlier job that has ended counts by its real length, as in a server's week."""
    part = select_period(diary, start_us)
    still_open = {job.job_id for job in list_open_jobs(diary.log, diary.end_us)}
    for job in list_open_jobs(diary.log, start_us):
        if job.job_id in still_open:
            continue
        accepted_us = max(at_us for at_us in diary.jobs[job.job_id].accepted_us if at_us < start_us)
        event = next(
            event
            for event in diary.log
            if event.time.ToMicroseconds() >= start_us
            and event.WhichOneof("body") in JOB_ENDS
            and getattr(event, event.WhichOneof("body")).job_id == job.job_id
        )
        body = getattr(event, event.WhichOneof("body"))
        end_us = body.occurred.time.ToMicroseconds() or event.time.ToMicroseconds()
        pay = sum(
            leg.minor_units
            for leg in body.postings.legs
            if leg.account == pb.ACCOUNT_COURIER and leg.line != pb.PRICE_LINE_KIND_EXPENSE
        )
        earlier = pay * min((start_us - accepted_us) / (end_us - accepted_us), 1)
        part.accruals.append(
            Posting(
                at_us=0, job_id="", account="courier", holder_id=job.courier_id, line="base", amount=job.pay - earlier
            )
        )
    return part


def _list_job_accruals(diary: Diary, at_us: int) -> list[Posting]:
    return [
        Posting(
            at_us=at_us,
            job_id=job.job_id,
            account=account,
            holder_id=holder_id,
            line=line,
            amount=amount,
            event_kind="job_accrued",
        )
        for job in list_open_jobs(diary.log, at_us)
        for account, holder_id, line, amount in (
            ("courier", job.courier_id, "base", job.pay - job.surge),
            ("courier", job.courier_id, "surge", job.surge),
            ("client", "", "base", -job.net_fare),
        )
    ]


def select_window(diary: Diary, start_us: int, end_us: int) -> Part:
    """Return the jobs that were placed in a window, to their end, and all else that happened in it."""

    def includes(at_us: int, job_id: str) -> bool:
        return start_us <= (diary.jobs[job_id].placed_us if job_id else at_us) <= end_us

    def select_spans(spans: list[Span]) -> list[Span]:
        waiting = clip([span for span in spans if not span.attempt], start_us, end_us)
        return waiting + [span for span in spans if span.attempt and includes(0, span.attempt.job_id)]

    job_accruals = _list_job_accruals(diary, diary.end_us)
    rows = [*diary.postings, *job_accruals, *diary.open_top_ups]

    def divide_top_up(top_up: Posting) -> float:
        """Return what the window's jobs lack of the floor. On generated days, pay periods count engaged time."""
        job_pay = add_up(
            (includes(0, posting.job_id), posting.amount)
            for posting in rows[: rows.index(top_up)]
            if posting.holder_id == top_up.holder_id and posting.at_us >= top_up.covers[0]
            if posting.event_kind.startswith("job_") and posting.line != "expense"
        )
        phases = ENGAGED if top_up.event_kind == "period_settled" else PHASES
        known = _list_known_spans(diary, top_up, rows[rows.index(top_up) :])
        due = (job_pay.total() + top_up.amount) * _compute_time_share(known, select_spans(known), top_up, phases)
        return np.clip(due - job_pay[True], 0, top_up.amount)

    part = _build_part(diary, start_us, end_us, includes, select_spans(diary.spans), divide_top_up)
    part.accruals.extend(row for row in job_accruals if includes(0, row.job_id))
    return part


def _list_known_spans(diary: Diary, top_up: Posting, later: list[Posting]) -> list[Span]:
    """Return a courier's time as a top-up has paid for it: a job lasts until its end is reported."""
    unreported_ids = {posting.job_id for posting in later if posting.event_kind == "job_completed"}
    spans: list[Span] = []
    for span in diary.spans:
        if span.courier_id != top_up.holder_id:
            continue
        if spans and not span.attempt and spans[-1].phase == ON_JOB and spans[-1].attempt.job_id in unreported_ids:
            span = replace(span, phase=ON_JOB, attempt=spans[-1].attempt)
        spans.append(span)
    return spans


def _compute_time_share(all_spans: list[Span], spans: list[Span], top_up: Posting, phases: tuple[str, ...]) -> float:
    """Return the share of some spans in the time that a top-up pays for."""
    counted_h = sum_hours(clip(spans, *top_up.covers), phases)[top_up.holder_id]
    return counted_h / sum_hours(clip(all_spans, *top_up.covers), phases)[top_up.holder_id]


def _build_part(
    diary: Diary,
    start_us: int,
    end_us: int,
    includes: Callable[[int, str], bool],
    spans: list[Span],
    divide_top_up: Callable[[Posting], float],
) -> Part:
    """Wages accrue with time. ``divide_top_up`` returns what counts of the top-up of a shift or a pay period."""
    postings = [
        posting for posting in diary.postings if not posting.covers and includes(posting.work_us, posting.job_id)
    ]

    postings += [
        replace(posting, amount=divide_top_up(posting))
        for posting in diary.postings
        if posting.covers and (posting.account, posting.line) == ("courier", "top_up")
    ]

    for courier_id, wages in add_up((span.courier_id, span.wage * span.seconds / 3600) for span in spans).items():
        postings.append(
            Posting(at_us=0, job_id="", account="courier", holder_id=courier_id, line="wages", amount=wages)
        )

    accruals = [replace(posting, amount=divide_top_up(posting)) for posting in diary.open_top_ups]
    return Part(
        accruals=accruals,
        diary=diary,
        start_us=start_us,
        end_us=end_us,
        includes=includes,
        spans=spans,
        postings=postings,
    )


def clip(spans: Iterable[Span], start_us: int, end_us: int) -> list[Span]:
    inside = [span for span in spans if span.start_us < end_us and span.end_us > start_us]
    return [replace(span, start_us=max(span.start_us, start_us), end_us=min(span.end_us, end_us)) for span in inside]


def add_up(pairs: Iterable[tuple[Any, float]]) -> Counter:
    sums = Counter()
    for key, value in pairs:
        sums[key] += value
    return sums


def divide(numerator: float, denominator: float) -> float | None:
    return numerator / denominator if denominator else None


def summarise(values: list[float], percents: tuple[int, ...] = (50, 90)) -> dict[str, float] | None:
    if not values:
        return None
    quantiles = {f"p{percent}": np.percentile(values, percent) for percent in percents}
    return {"count": len(values), "mean": np.mean(values), **quantiles}


# --- Time


def sum_hours(spans: Iterable[Span], phases: tuple[str, ...] = PHASES) -> Counter[str]:
    """Return the hours of each courier."""
    return add_up((span.courier_id, span.seconds / 3600) for span in spans if span.phase in phases)


def sum_phases(part: Part) -> dict[str, float]:
    return {phase: sum(span.seconds for span in part.spans if span.phase == phase) for phase in PHASES}


def compute_utilisation(part: Part) -> dict[str, float | None]:
    """Return the share of all time, and of each local hour. Offsets are multiples of half an hour."""
    zone = ZoneInfo(part.diary.policies[-1][1].time_zone or "UTC")
    groups = {"all": part.spans}
    inside = clip(part.diary.spans, part.start_us, part.end_us)
    for start_s in range(part.diary.start_us // 10**6 // 1800 * 1800, part.diary.end_us // 10**6 + 1, 1800):
        spans = clip(inside, start_s * 10**6, (start_s + 1800) * 10**6)
        groups.setdefault(f"{datetime.fromtimestamp(start_s, zone):%H}h", []).extend(spans)
    return {
        key: sum_hours(spans, (ON_JOB,)).total() / sum_hours(spans).total() for key, spans in groups.items() if spans
    }


def sum_unpaid(spans: Iterable[Span]) -> Counter[str]:
    """Return the seconds that no pay line covers, by cause."""
    unpaid = Counter()
    spent = add_up(((span.attempt, span.phase), span.seconds) for span in spans if not span.wage)
    for (attempt, phase), seconds in spent.items():
        if phase == WAITING:
            unpaid["waiting_for_work"] += seconds
        elif phase == EN_ROUTE:
            unpaid["cancelled" if attempt.is_in_vain else "driving_to_pickup"] += seconds
        elif phase == AT_PICKUP and attempt.is_given_up:
            unpaid["waiting_at_pickup"] += seconds
        elif phase == AT_PICKUP:
            unpaid["waiting_at_pickup"] += min(seconds, attempt.free_s)
    return unpaid


def compute_unpaid_time(part: Part) -> dict[str, float | None]:
    hours = sum_hours(part.spans)
    unpaid_h = {key: sum_unpaid(span for span in part.spans if span.courier_id == key).total() / 3600 for key in hours}
    shares = [unpaid_h[key] / hours[key] for key in hours]
    quantiles = {f"p{percent}": np.percentile(shares, percent) for percent in (10, 50, 90) if len(hours) >= MIN_PEOPLE}
    return {"all": divide(sum(unpaid_h.values()), hours.total()), **quantiles}


def compute_displaced_risk(part: Part) -> dict[str, float]:
    unpaid = sum_unpaid(part.spans)
    return {"waiting at pickup": unpaid["waiting_at_pickup"], "cancelled": unpaid["cancelled"]}


def compute_unpaid_commanded_time(part: Part) -> float | None:
    spans = [span for span in part.spans if span.attempt or span.has_offer or span.wage]
    return divide(sum_unpaid(spans).total(), sum(span.seconds for span in spans))


def compute_offer_frequency(part: Part) -> dict[str, float]:
    hours = sum_hours(part.spans).total()
    with_offer_h = sum_hours(span for span in part.spans if span.has_offer).total()
    return {"offers an hour": len(part.offers) / hours, "share with an offer": with_offer_h / hours}


# --- Money


def list_pay(part: Part) -> list[Posting]:
    return [posting for posting in part.postings if posting.account == "courier" and posting.line != "expense"]


def with_accruals(part: Part) -> Part:
    return replace(part, postings=part.postings + part.accruals, accruals=[])


def as_posted(diary: Diary) -> Diary:
    """Return a diary in which a correction counts when it is posted. A document never revises a closed period."""
    posted = copy(diary)
    posted.postings = [replace(posting, work_us=posting.at_us) for posting in diary.postings]
    return posted


def without_accruals(part: Part) -> Part:
    """Return only what has been posted, as documents report it."""
    return replace(part, accruals=[])


def sum_pay_lines(part: Part) -> Counter[str]:
    return add_up((posting.line, posting.amount) for posting in list_pay(part))


def sum_earnings(part: Part) -> Counter[str]:
    """Return the pay of each courier, without tips."""
    return add_up(
        (posting.holder_id, posting.amount) for posting in list_pay(with_accruals(part)) if posting.line != "tip"
    )


def sum_net_fares(part: Part) -> float:
    postings = [posting for posting in with_accruals(part).postings if posting.line not in ("tip", "expense")]
    return -sum(posting.amount for posting in postings if posting.account in ("client", "tax"))


def compute_rates(part: Part, phases: tuple[str, ...] = PHASES, min_h: float = 0) -> dict[str, float]:
    """Return the hourly earnings of each courier; none if they are too few."""
    earnings = sum_earnings(part)
    rates = {key: earnings[key] / hours for key, hours in sum_hours(part.spans, phases).items() if hours >= min_h}
    return rates if len(rates) >= MIN_PEOPLE else {}


def compute_hourly_earnings(part: Part, phases: tuple[str, ...] = PHASES) -> dict[str, float | None]:
    hours = sum_hours(part.spans, phases)
    quantiles = summarise(list(compute_rates(part, phases).values())) or {"p50": None, "p90": None}
    return quantiles | {"count": len(hours), "mean": sum_earnings(part).total() / hours.total()}


def compute_take_rate(part: Part) -> dict[str, float | None]:
    """Return the rate of all money, and of each completed job that is paid by the job, without later refunds."""
    rates = []
    for job_id in part.completed:
        postings = [posting for posting in part.postings if posting.job_id == job_id and posting.line != "refund"]
        job = replace(part, postings=postings, accruals=[])
        if sum_earnings(job):
            rates.append(1 - sum_earnings(job).total() / sum_net_fares(job))

    of_jobs = {f"jobs {key}": value for key, value in (summarise(rates) or {}).items()}
    return {"all": divide(sum_net_fares(part) - sum_earnings(part).total(), sum_net_fares(part)), **of_jobs}


def compute_policy_losers(diary: Diary) -> dict[str, float]:
    change_us, _ = diary.policies[-1]
    parts = [without_accruals(select_period(diary, *times)) for times in ((0, change_us + 1), (change_us + 1,))]
    compared = compute_rates(parts[0], min_h=0.5).keys() & compute_rates(parts[1], min_h=0.5).keys()
    earned = np.array([[sum_earnings(part)[key] for key in compared] for part in parts])
    hours = np.array([[sum_hours(part.spans)[key] for key in compared] for part in parts])

    before, after = np.rint(earned / hours)
    all_before, all_after = earned.sum(axis=1) / hours.sum(axis=1)
    return {"share": np.mean(after < before), "mean change": all_after - all_before}


def compute_top_up(part: Part) -> dict[str, float | None]:
    top_up = sum_pay_lines(part)["top_up"]
    return {"minor_units": top_up, "share": divide(top_up, sum_earnings(without_accruals(part)).total())}


def compute_below_floor(part: Part) -> dict[str, float] | None:
    rates = compute_rates(part, min_h=1).values()
    floor = 0.999 * part.diary.policies[-1][1].work.floor_per_hour  # the measure allows 0.1 % for rounding
    return {"gross": np.mean([rate < floor for rate in rates])} if rates else None


def compute_inequality(part: Part) -> dict[str, float] | None:
    rates = list(compute_rates(part, min_h=1).values())
    if not rates:
        return None
    mean = np.mean(rates)
    gini = np.mean([abs(rate - other) for rate in rates for other in rates]) / (2 * mean)
    return {"gini": gini, "theil": sum(rate / mean * log(rate / mean) for rate in rates if rate > 0) / len(rates)}


def compute_fairness(part: Part) -> dict[str, float] | None:
    hours = sum_hours(part.spans)
    earnings = sum_earnings(part)
    gaps = [earnings[key] / sum(earnings[other] for other in hours) - hours[key] / hours.total() for key in hours]
    return {"max": max(map(abs, gaps)), "sd": np.std(gaps)} if len(gaps) >= MIN_PEOPLE else None


def compute_paid_by_hour(part: Part) -> float | None:
    is_hourly = {span.courier_id: span.wage > 0 for span in part.spans}
    return np.mean(list(is_hourly.values())) if len(is_hourly) >= MIN_PEOPLE else None


# --- Waits


def list_waits(part: Part, get_times_us: Callable[[Job], list[int | None]]) -> list[float]:
    """Return the seconds that clients waited for something. A booking does not wait before its time."""
    return [
        max(at_us - job.due_us, 0) / 1e6
        for job_id, job in part.diary.jobs.items()
        for at_us in get_times_us(job)
        if at_us and part.includes(at_us, job_id)
    ]


def list_waits_for_accept(part: Part) -> list[float]:
    return list_waits(part, lambda job: job.accepted_us)


def list_waits_for_pickup(part: Part) -> list[float]:
    return list_waits(part, lambda job: [job.picked_up_us])


def summarise_time_to_accept(part: Part) -> dict[str, float]:
    return {key: value for key, value in summarise(list_waits_for_accept(part)).items() if key != "count"}


def list_idle_periods(part: Part) -> list[float]:
    """Return the seconds that count of each wait for jobs that has ended."""
    periods = {}  # the start, by courier and end
    for span in part.diary.spans:
        if span.phase == WAITING:
            periods[span.courier_id, span.end_us] = periods.pop((span.courier_id, span.start_us), span.start_us)

    lengths_s = []
    for (courier_id, end_us), start_us in periods.items():
        courier = part.diary.couriers[courier_id]
        if end_us < part.diary.end_us or courier.attempts or not courier.is_working:
            spans = clip((span for span in part.spans if span.courier_id == courier_id), start_us, end_us)
            lengths_s.append(sum(span.seconds for span in spans))
    return [length_s for length_s in lengths_s if length_s]


def count_offers(part: Part) -> dict[str, int]:
    outcomes = Counter(offer.outcome for offer in part.offers)
    return {outcome: outcomes[outcome] for outcome in ("accepted", "declined", "timed_out", "withdrawn", "taken")}


# --- Surge


def compute_surge(part: Part) -> dict[str, float]:
    multipliers = np.array([job.multiplier for job in part.jobs])
    return {
        "share of jobs": np.mean(multipliers > 1),
        "mean multiplier": multipliers.mean(),
        "max multiplier": multipliers.max(),
    }


def compute_pass_through(part: Part) -> float | None:
    jobs = part.completed
    paid = sum(posting.amount for posting in list_pay(part) if posting.line == "surge" and posting.job_id in jobs)
    return divide(paid, sum(job.surge_fare for job in jobs.values()))


def compute_surge_recipients(part: Part) -> dict[str, float | None] | None:
    paid = add_up((posting.holder_id, posting.amount) for posting in list_pay(part) if posting.line == "surge")
    amounts = sorted((paid[key] for key in sum_hours(part.spans)), reverse=True)
    if len(amounts) < MIN_PEOPLE or not any(amounts):
        return None
    top_share = divide(sum(amounts[: len(amounts) // 10]), sum(amounts))
    return {"share of couriers": np.mean(np.array(amounts) > 0), "share of top tenth": top_share}


# --- Ratings


def list_stars(part: Part, rater: int = pb.ACTOR_CLIENT) -> list[int]:
    return [rating.stars for rating in part.ratings if rating.rater == rater]


def count_ratings(part: Part) -> dict[str, float | None]:
    counts = {"client": len(list_stars(part)), "courier": len(list_stars(part, pb.ACTOR_COURIER))}
    return counts | {f"{side} share": divide(count, len(part.completed)) for side, count in counts.items()}


def compute_inflation(part: Part) -> dict[str, float] | None:
    stars = list_stars(part)
    if not stars:
        return None
    entropy = -np.mean([log2(stars.count(given) / len(stars)) for given in stars])
    return {"mean_stars": np.mean(stars), "five_star_share": stars.count(5) / len(stars), "entropy_bits": entropy}


def count_excluded_ratings(part: Part) -> dict[str, int] | None:
    return dict(Counter(value_name(pb.ExclusionCause, rating.cause) for rating in part.ratings if rating.cause)) or None


def group_counted_ratings(part: Part) -> list[list[pb.Rating]]:
    """Return the ratings that count for each courier who was online, in order; none if the couriers are too few."""
    online = sum_hours(part.spans)
    own = part.ratings
    by_courier: dict[str, list[pb.Rating]] = {}
    for rating in part.diary.ratings:
        is_known = rating.release_time.ToMicroseconds() <= part.end_us or rating in own
        if is_known and rating.rated_id in online and not rating.cause:
            by_courier.setdefault(rating.rated_id, []).append(rating)
    return list(by_courier.values()) if len(by_courier) >= MIN_PEOPLE else []


def list_scores(part: Part) -> list[float]:
    return [ratings[-1].score_after for ratings in group_counted_ratings(part)]


def compute_rating_pressure(part: Part) -> float | None:
    policy = part.diary.policies[-1][1]
    thresholds = [rule.threshold for rule in policy.standing.rules if "score" in rule.name]
    now_us = max((span.end_us for span in part.spans), default=0)

    is_near = []
    for ratings in group_counted_ratings(part):
        ages_us = [now_us - rating.release_time.ToMicroseconds() for rating in ratings]
        weight = sum(0.5 ** (age_us / policy.ratings.half_life.ToMicroseconds()) for age_us in ages_us)
        bound = ratings[-1].score_after + 1.645 / (policy.ratings.prior_weight + weight) ** 0.5
        is_near.append(any(abs(bound - threshold) <= 0.1 for threshold in thresholds))
    return divide(sum(is_near), len(is_near))


MEASURES: dict[str, Callable[[Part], Any]] = {
    "courier_time": sum_phases,
    "utilisation": compute_utilisation,
    "unpaid_time": compute_unpaid_time,
    "unpaid_commanded_time": compute_unpaid_commanded_time,
    "displaced_risk": compute_displaced_risk,
    "offer_frequency": compute_offer_frequency,
    "hourly_earnings_online": compute_hourly_earnings,
    "hourly_earnings_engaged": lambda part: compute_hourly_earnings(part, ENGAGED),
    "take_rate": compute_take_rate,
    "floor_top_up": compute_top_up,
    "below_floor": compute_below_floor,
    "earnings_inequality": compute_inequality,
    "earnings_fairness": compute_fairness,
    "paid_by_hour": compute_paid_by_hour,
    "time_to_accept": summarise_time_to_accept,
    "idle_periods": lambda part: summarise(list_idle_periods(part)),
    "offers": count_offers,
    "surge": compute_surge,
    "surge_pass_through": compute_pass_through,
    "surge_recipients": compute_surge_recipients,
    "ratings_given": count_ratings,
    "rating_inflation": compute_inflation,
    "excluded_ratings": count_excluded_ratings,
    "scores": lambda part: summarise(list_scores(part), (10, 50, 90)),
    "rating_pressure": compute_rating_pressure,
}


def list_disagreements(values: Mapping[str, Any], part: Part, slugs: Iterable[str] = MEASURES) -> list[str]:
    """Return a line for each of the ``values``, by slug, that differs from the oracle's.

    Quantiles may differ by 1 %. Other values may differ by 0.2 %, because the market rounds to whole minor units.
    """
    lines = []
    for slug in slugs:
        truth = MEASURES[slug](part)
        pairs = {"": (values[slug], truth)}
        if isinstance(truth, dict):
            pairs = {key: ((values[slug] or {}).get(key), truth[key]) for key in truth}

        for key, (value, expected) in pairs.items():
            tolerance = 0.01 if key.endswith(("p50", "p90")) else 0.002
            if value != (None if expected is None else pytest.approx(expected, rel=tolerance, abs=1e-4)):
                lines.append(f"{slug} {key}: {value}, but the oracle has {expected}")
    return lines

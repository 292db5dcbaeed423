"""Parameters that a policy can leave out, with their defaults."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import tzinfo
from zoneinfo import ZoneInfo

from dispatcher.core.messages import copied
from dispatcher.core.time_zones import logged_zone, time_zone
from dispatcher.core.times import SECOND, set_span, span
from geo.positions.presence import Reach
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb

# --- Time zone


def time_zone_of(policy: policy_pb.Policy, rules: bytes = b"") -> ZoneInfo:
    """Return the time zone of a policy, by default UTC. Raise InvalidField if there is no such zone.

    ``rules``: the zone's rules from the log. Without them, the time zone database of this machine applies.
    """
    if rules:
        return logged_zone(policy.time_zone, rules)
    return time_zone("policy.time_zone", policy.time_zone) if policy.time_zone else ZoneInfo("UTC")


def time_zone_after(event: events_pb.Event, before: tzinfo) -> tzinfo:
    """Return a market's time zone after an event, for those who read its log without its state."""
    return time_zone_of(event.policy_set.policy) if event.HasField("policy_set") else before


# --- Reach

# Default of MatchingPolicy.widest_reach, as a multiple of max_reach.
WIDEST_REACH = 4


def widest_reach_us(matching: policy_pb.MatchingPolicy) -> int:
    """Return the longest travel time to the pickup of a job that has waited long, in microseconds."""
    return span(matching.widest_reach) if matching.HasField("widest_reach") else WIDEST_REACH * span(matching.max_reach)


# --- Late reports

# Defaults of LateReportPolicy.
WITHIN_US = 2 * 3600 * SECOND
FASTEST_MPS = 40.0
POSITION_ERROR_M = 300


@dataclass(frozen=True, slots=True)
class LateReportRule:
    """``within_us``: how long before its report a step can have happened. ``reach``: how far a courier can get."""

    within_us: int
    reach: Reach


def late_report_rule(policy: policy_pb.Policy) -> LateReportRule:
    """Return the bounds of a policy."""
    rule = policy.couriers.late_reports
    return LateReportRule(
        span(rule.within) if rule.HasField("within") else WITHIN_US,
        Reach(
            rule.fastest_mps if rule.HasField("fastest_mps") else FASTEST_MPS,
            rule.position_error_metres if rule.HasField("position_error_metres") else POSITION_ERROR_M,
            policy.travel.HasField("planar"),
        ),
    )


# --- Lost contact

# Defaults of LostContactPolicy.
TASK_AFTER_US = 10 * 60 * SECOND
END_AFTER_US = 60 * 60 * SECOND
FULL_BASIS_POINTS = 10_000


@dataclass(frozen=True, slots=True)
class LostContactRule:
    """What the market does after lost contact.

    - ``task_after_us``, ``end_after_us``: microseconds until an operator task opens, and until the job ends
    - ``fault``: the side that is then at fault
    - ``fare_basis_points``: the share of the fare that the client pays, in hundredths of a percent
    - ``pay_basis_points``: the share of the offered pay that the courier gets, in hundredths of a percent
    """

    task_after_us: int
    end_after_us: int
    fault: job_pb.Fault
    fare_basis_points: int
    pay_basis_points: int


def lost_contact_rule(policy: policy_pb.Policy) -> LostContactRule:
    """Return the rule of a policy."""
    rule = policy.jobs.lost_contact
    task_after_us = span(rule.task_after) if rule.HasField("task_after") else TASK_AFTER_US
    return LostContactRule(
        task_after_us,
        span(rule.end_after) if rule.HasField("end_after") else max(END_AFTER_US, task_after_us),
        rule.fault or job_pb.FAULT_NOBODY,
        rule.fare_basis_points,
        rule.pay_basis_points if rule.HasField("pay_basis_points") else FULL_BASIS_POINTS,
    )


# --- Late expenses and late cancellations

# Defaults of JobPolicy.
EXPENSE_WINDOW_US, RESERVATION_NOTICE_US = 30 * 60 * SECOND, 60 * 60 * SECOND


def expense_window_us(jobs: policy_pb.JobPolicy) -> int:
    """Return for how many microseconds after the end of a job its courier can add expenses."""
    return min(span(jobs.expense_window) if jobs.HasField("expense_window") else EXPENSE_WINDOW_US, span(jobs.memory))


def reservation_notice_us(jobs: policy_pb.JobPolicy) -> int:
    """Return from how many microseconds before its pickup the cancellation of a reserved job is late."""
    return span(jobs.reservation_notice) if jobs.HasField("reservation_notice") else RESERVATION_NOTICE_US


# --- Nobody at the door

# Default of NobodyTherePolicy.
PAUSE_US = 10 * 60 * SECOND


def second_attempt_pause_us(rule: policy_pb.NobodyTherePolicy) -> int:
    """Return the microseconds between a failed stop and the second attempt."""
    return span(rule.pause) if rule.HasField("pause") else PAUSE_US


# --- Limits of clients

CLIENT_LIMITS = {"open_jobs": 200, "open_quotes": 300, "series": 20, "free_cancellations": 5, "trusted_jobs": 1}
# The largest value of a limit.
NO_LIMIT = 1_000_000_000


def client_limits(policy: policy_pb.Policy) -> policy_pb.ClientLimits:
    """Return all limits that a policy sets for each client."""
    limits = policy_pb.ClientLimits(**CLIENT_LIMITS)
    limits.MergeFrom(policy.client_limits)
    return limits


def without_client_limits(policy: policy_pb.Policy) -> policy_pb.Policy:
    """Return a copy of a policy for replays and benchmarks, in which one client may stand for many people."""
    lifted = copied(policy)
    lifted.client_limits.CopyFrom(policy_pb.ClientLimits(**dict.fromkeys(CLIENT_LIMITS, NO_LIMIT)))
    return lifted


# --- Required parameters

HOUR_S, DAY_S = 3_600, 86_400


def fill_in(policy: policy_pb.Policy) -> None:
    """Set required parameters that are missing, in place.

    The period for deciding reviews, two weeks, is that of Directive (EU) 2024/2831, article 11.
    """
    if not policy.reviews.HasField("answer_within"):
        policy.reviews.answer_within.seconds = 14 * DAY_S
    if not policy.reviews.HasField("claim_limit"):
        policy.reviews.claim_limit.seconds = 15 * 60
    if not policy.standing.HasField("contest_within"):
        policy.standing.contest_within.seconds = 180 * DAY_S
    if not policy.jobs.HasField("longest_trip"):
        policy.jobs.longest_trip.seconds = DAY_S
    policy.client_limits.CopyFrom(client_limits(policy))
    _fill_in_backoff(policy.offers)
    _fill_in_lost_contact(policy)
    _fill_in_late_reports(policy)
    if policy.matching.HasField("scheduling"):
        _fill_in_scheduling(policy.matching.scheduling)


def default_scheduling() -> policy_pb.SchedulingPolicy:
    """Return the times of a reservation that an operator makes under a policy without ``matching.scheduling``."""
    scheduling = policy_pb.SchedulingPolicy()
    _fill_in_scheduling(scheduling)
    return scheduling


def _fill_in_scheduling(scheduling: policy_pb.SchedulingPolicy) -> None:
    defaults_s = {"time_to_answer": 600, "confirm_before": HOUR_S, "time_to_confirm": 1200, "slack": 300}
    for name, seconds in defaults_s.items():
        if not scheduling.HasField(name):
            getattr(scheduling, name).seconds = seconds


def _fill_in_backoff(offers: policy_pb.OfferPolicy) -> None:
    """Set how the wait grows before a declined job is offered again."""
    backoff = offers.backoff
    backoff.growth = backoff.growth or 2.0
    if not backoff.HasField("least"):
        backoff.least.seconds = 10
    if not backoff.HasField("most"):
        backoff.most.seconds = HOUR_S


def _fill_in_lost_contact(policy: policy_pb.Policy) -> None:
    in_force, rule = lost_contact_rule(policy), policy.jobs.lost_contact
    set_span(rule.task_after, in_force.task_after_us)
    set_span(rule.end_after, in_force.end_after_us)
    rule.fault, rule.pay_basis_points = in_force.fault, in_force.pay_basis_points


def _fill_in_late_reports(policy: policy_pb.Policy) -> None:
    in_force, rule = late_report_rule(policy), policy.couriers.late_reports
    set_span(rule.within, in_force.within_us)
    rule.fastest_mps, rule.position_error_metres = in_force.reach.fastest_mps, int(in_force.reach.error_m)


# --- What clients see of their courier

# Defaults of ClientViewPolicy.
DECIMALS, COARSE_DECIMALS = 4, 2
HOME_M = 250
UPDATE_EVERY_US = 5 * SECOND


@dataclass(frozen=True, slots=True)
class ClientViewRule:
    """How clients see their courier.

    ``decimals``, ``coarse_decimals``: decimal places of a position in degrees. ``home_m``: radius in metres around a
    courier's home in which positions are coarse. ``update_every_us``: market microseconds.
    """

    decimals: int
    coarse_decimals: int
    home_m: int
    update_every_us: int


def client_view_rule(policy: policy_pb.Policy) -> ClientViewRule:
    """Return the rule of a policy."""
    rule = policy.client_view
    return ClientViewRule(
        rule.decimals if rule.HasField("decimals") else DECIMALS,
        rule.coarse_decimals if rule.HasField("coarse_decimals") else COARSE_DECIMALS,
        rule.home_metres if rule.HasField("home_metres") else HOME_M,
        span(rule.update_every) if rule.HasField("update_every") else UPDATE_EVERY_US,
    )


# --- Roads

# Default of TravelPolicy.street_distance_metres.
STREET_DISTANCE_M = 500


def street_distance_m(travel: policy_pb.TravelPolicy) -> int:
    """Return how far from a street a stop may be, in metres."""
    return travel.street_distance_metres or STREET_DISTANCE_M


# --- Cash

# Default of PaymentPolicy.most_cash_minor_units.
MOST_CASH = 100_000


def most_cash(policy: policy_pb.Policy) -> int:
    """Return the most cash on delivery of one job, in minor units."""
    return policy.payments.most_cash_minor_units if policy.payments.HasField("most_cash_minor_units") else MOST_CASH


# --- Ratings


def half_life_s(policy: policy_pb.RatingPolicy) -> float | None:
    """Return the seconds after which a rating counts half, or None for no decay.

    A half-life of 0 or less means no decay.
    """
    half_life_us = span(policy.half_life)
    return half_life_us / SECOND if half_life_us > 0 else None

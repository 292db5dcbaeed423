"""Default values for optional policy parameters."""

from collections.abc import Iterable
from datetime import tzinfo
from math import ceil
from zoneinfo import ZoneInfo

from google.protobuf.message import Message

from dispatcher.core.messages import copy_message
from dispatcher.core.price_lists import convert_policy
from dispatcher.core.time_zones import load_logged_zone, parse_time_zone
from dispatcher.core.times import SECOND, duration_us
from gig.v1 import pb

# --- Time zone


def get_policy_time_zone(policy: pb.Policy, rules: bytes = b"") -> ZoneInfo:
    """Return a policy's time zone, which defaults to UTC. Raise InvalidField if the zone is unknown.

    ``rules`` contains the zone's rules as recorded in the log. If it is empty, the local time zone database is used.
    """
    if rules:
        return load_logged_zone(policy.time_zone, rules)
    if policy.time_zone:
        return parse_time_zone("policy.time_zone", policy.time_zone)
    return ZoneInfo("UTC")


def time_zone_after(event: pb.Event, before: tzinfo) -> tzinfo:
    """Return a market's time zone after an event, for log readers that do not rebuild the market's state."""
    return get_policy_time_zone(event.policy_set.policy) if event.HasField("policy_set") else before


# --- Vehicles


def by_vehicle[Row: (pb.VehicleCapacity, pb.VehicleCost, pb.VehicleSpeed)](
    rows: Iterable[Row],
) -> dict[pb.VehicleType.ValueType, Row]:
    """Index a policy table's rows by vehicle type. Cargo bikes fall back to the bicycle row."""
    rows_by_type = {row.vehicle_type: row for row in rows}
    if pb.VEHICLE_TYPE_BICYCLE in rows_by_type:
        rows_by_type.setdefault(pb.VEHICLE_TYPE_CARGO_BIKE, rows_by_type[pb.VEHICLE_TYPE_BICYCLE])
    return rows_by_type


# --- Queue zones

# To reclaim a saved place in a queue, a courier must return within the time they were away plus this margin.
QUEUE_RETURN_US = 600 * SECOND


# --- Late reports

# How far a step can be backdated when it is reported late.
LATE_REPORT_US = 2 * 3600 * SECOND


# --- Late cancellations

# Default for JobPolicy.reservation_notice.
RESERVATION_NOTICE_US = 60 * 60 * SECOND


def reservation_notice_us(jobs: pb.JobPolicy) -> int:
    """Return the notice, in microseconds before pickup, below which cancelling a reserved job counts as late."""
    if jobs.HasField("reservation_notice"):
        return duration_us(jobs.reservation_notice)
    return RESERVATION_NOTICE_US


# --- Nobody at the door

# Default for NobodyTherePolicy.pause.
SECOND_ATTEMPT_PAUSE_US = 10 * 60 * SECOND


def second_attempt_pause_us(rule: pb.NobodyTherePolicy) -> int:
    """Return the delay between a failed stop and the second attempt, in microseconds."""
    return duration_us(rule.pause) if rule.HasField("pause") else SECOND_ATTEMPT_PAUSE_US


# --- Client limits

CLIENT_LIMITS = {"open_jobs": 200, "open_quotes": 300, "series": 20, "free_cancellations": 5, "trusted_jobs": 1}
# The maximum value for a limit, which effectively disables it.
NO_LIMIT = 1_000_000_000


def without_client_limits(policy: pb.Policy) -> pb.Policy:
    """Return a copy of a policy with no client limits, for replays and benchmarks where one client represents many."""
    copy = copy_message(policy)
    copy.client_limits.CopyFrom(pb.ClientLimits(**dict.fromkeys(CLIENT_LIMITS, NO_LIMIT)))
    return copy


# --- Required parameters

HOUR_S = 3_600
DAY_S = 86_400
# The maximum time to respond to a contest under Directive (EU) 2024/2831, Article 11.
REPLY_WITHIN_S = 14 * DAY_S
_SCHEDULING_S = {"time_to_answer": 600, "confirm_before": HOUR_S, "time_to_confirm": 1200, "slack": 300}


def with_defaults(policy: pb.Policy) -> pb.Policy:
    """Return a copy of a policy with its defaults filled in."""
    filled = copy_message(policy)
    fill_in(filled)
    return filled


def fill_in(policy: pb.Policy) -> None:
    """Set any missing required parameters to their defaults. A policy that is in force always has all of them."""
    convert_policy(policy)
    _fill_in_seconds(policy.reviews, answer_within=REPLY_WITHIN_S, claim_limit=15 * 60)
    _fill_in_seconds(policy.standing, contest_within=180 * DAY_S)
    _fill_in_seconds(policy.jobs, longest_trip=DAY_S)

    backoff = policy.offers.backoff
    _fill_in_seconds(backoff, least=10, most=HOUR_S)
    backoff.growth = backoff.growth or 2.0

    lost_contact = policy.jobs.lost_contact
    task_after_s = ceil(duration_us(lost_contact.task_after) / SECOND)
    _fill_in_seconds(lost_contact, task_after=600, end_after=max(HOUR_S, task_after_s))
    lost_contact.fault = lost_contact.fault or pb.FAULT_NOBODY
    if not lost_contact.HasField("pay_basis_points"):
        lost_contact.pay_basis_points = 10_000  # 100 %

    limits = pb.ClientLimits(**CLIENT_LIMITS)
    limits.MergeFrom(policy.client_limits)
    policy.client_limits.CopyFrom(limits)

    if policy.matching.HasField("scheduling"):
        _fill_in_seconds(policy.matching.scheduling, **_SCHEDULING_S)

    # The min-cost flow solver cannot bundle jobs.
    if policy.matching.solver == pb.SOLVER_MIN_COST_FLOW and policy.matching.sharing.jobs_per_offer > 1:
        policy.matching.solver = pb.SOLVER_ROUTE_SEARCH


def forms_tours(policy: pb.Policy) -> bool:
    """Return whether a policy with its defaults groups parcels into tours. If not, they are express jobs."""
    return policy.matching.solver == pb.SOLVER_ROUTE_SEARCH


def default_scheduling() -> pb.SchedulingPolicy:
    """Return the default timings for an operator's reservation when the policy has no ``matching.scheduling``."""
    scheduling = pb.SchedulingPolicy()
    _fill_in_seconds(scheduling, **_SCHEDULING_S)
    return scheduling


def _fill_in_seconds(section: Message, **defaults_s: int) -> None:
    """Set default values for any of the named durations that are missing from a section."""
    for name, seconds in defaults_s.items():
        if not section.HasField(name):
            getattr(section, name).seconds = seconds


# --- What clients see of their courier

# Default for ClientViewPolicy.home_metres.
HOME_M = 250


def home_m(policy: pb.Policy) -> int:
    """Return the radius around a courier's home within which clients see only coarse positions, or 0 for none."""
    if policy.client_view.HasField("home_metres"):
        return policy.client_view.home_metres
    return HOME_M


# --- Roads

# Default for TravelPolicy.street_distance_metres.
STREET_DISTANCE_M = 500


def street_distance_m(travel: pb.TravelPolicy) -> int:
    """Return the maximum distance between a stop and the nearest street, in metres."""
    return travel.street_distance_metres or STREET_DISTANCE_M


# --- Cash

# Default for PaymentPolicy.most_cash_minor_units.
MAX_CASH = 100_000


def max_cash_minor_units(policy: pb.Policy) -> int:
    """Return the maximum cash-on-delivery amount for a single job, in minor units."""
    if policy.payments.HasField("most_cash_minor_units"):
        return policy.payments.most_cash_minor_units
    return MAX_CASH


# --- Ratings

# Simulated people rate immediately, so a multi-day window would just hide their ratings until the run is over.
SIMULATED_RATING_WINDOW_S = 600


def half_life_s(policy: pb.RatingPolicy) -> float | None:
    """Return the half-life of a rating's weight in seconds, or None if decay is disabled (a half-life of 0 or less)."""
    half_life_us = duration_us(policy.half_life)
    return half_life_us / SECOND if half_life_us > 0 else None

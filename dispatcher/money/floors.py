"""Raise earnings to the pay floors of the policy, with a pay line that shows the arithmetic."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import tzinfo
from fractions import Fraction

from dispatcher.core.reasons import Value, money_value, nested, reason
from dispatcher.core.time_zones import period_around
from dispatcher.core.times import SECOND, WEEK_US, span
from dispatcher.money.tariffs import BASIS_POINTS, capped, rounded
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.types_pb2 import Reason

METRES_PER_MILE = Fraction(1_609_344, 1000)


def online_due(per_online_hour: int, seconds: int) -> int:
    """Return the floor of a shift in minor units: the hourly amount x hours online."""
    return rounded(per_online_hour * seconds, 3600)


def engaged_due(floor: policy_pb.EngagedFloor, seconds: int, metres: int) -> int:
    """Return the floor of a pay period in minor units: share x hourly wage x engaged hours + rate x engaged miles.

    California Business and Professions Code 7453 (Proposition 22) has this form, with a share of 120 %.
    """
    hours = Fraction(floor.per_hour * floor.share_basis_points * seconds, BASIS_POINTS * 3600)
    return _nearest(hours + Fraction(floor.per_mile_thousandths * metres, 1000) / METRES_PER_MILE)


def job_due(floor: policy_pb.JobFloor, seconds: int, metres: int) -> int:
    """Return the floor of a job in minor units: (per mile x miles + per minute x minutes) / utilisation.

    It is at least the minimum. New York City's pay rules for app drivers (35 RCNY 59D-22) have this form: dividing by
    utilisation (the share of time with a passenger) pays for the time without a passenger.
    """
    miles = Fraction(floor.per_mile_thousandths * metres, 1000) / METRES_PER_MILE
    minutes = Fraction(floor.per_minute_thousandths * seconds, 60_000)
    return max(_nearest((miles + minutes) * BASIS_POINTS / floor.utilisation_basis_points), floor.minimum)


def online_hour(per_online_hour: int, online_us: int, earned: int, currency: str) -> types_pb.PriceLine | None:
    """Return the line that raises a shift to ``per_online_hour`` x hours online, or None if more was earned.

    ``per_online_hour``, ``earned``: minor units.
    """
    seconds = online_us // SECOND
    why = reason(types_pb.REASON_CODE_HOURLY_FLOOR, money_value(per_online_hour, currency), Value(seconds=seconds))
    return _line(online_due(per_online_hour, seconds), earned, why, currency)


def engaged(
    floor: policy_pb.EngagedFloor, engaged_us: int, metres: int, earned: int, currency: str
) -> types_pb.PriceLine | None:
    """Return the line that raises a pay period to its floor, or None if more was earned."""
    seconds, miles = engaged_us // SECOND, metres / METRES_PER_MILE
    why = reason(
        types_pb.REASON_CODE_ENGAGED_FLOOR,
        Value(basis_points=floor.share_basis_points),
        money_value(floor.per_hour, currency),
        Value(seconds=seconds),
        Value(thousandths=floor.per_mile_thousandths, currency_code=currency),
        Value(miles=float(miles)),
    )
    return _line(engaged_due(floor, seconds, metres), earned, why, currency)


def job(floor: policy_pb.JobFloor, metres: int, trip_us: int, earned: int, currency: str) -> types_pb.PriceLine | None:
    """Return the line that raises the pay of a job to its floor, or None if the pay is higher."""
    seconds, miles = trip_us // SECOND, metres / METRES_PER_MILE
    why = reason(
        types_pb.REASON_CODE_JOB_FLOOR,
        Value(thousandths=floor.per_mile_thousandths, currency_code=currency),
        Value(miles=float(miles)),
        Value(thousandths=floor.per_minute_thousandths, currency_code=currency),
        Value(seconds=seconds),
        Value(basis_points=floor.utilisation_basis_points),
    )
    if floor.minimum:
        why = reason(types_pb.REASON_CODE_AT_LEAST, nested(why), money_value(floor.minimum, currency))
    return _line(job_due(floor, seconds, metres), earned, why, currency)


def highest(top_ups: Iterable[types_pb.PriceLine | None]) -> types_pb.PriceLine | None:
    """Return the highest top-up, or None if there is none. In a tie, the first wins."""
    return max((line for line in top_ups if line is not None), key=lambda line: line.minor_units, default=None)


def pay_period(floor: policy_pb.EngagedFloor, at_us: int, zone: tzinfo) -> tuple[int, int]:
    """Return the start and the end of the pay period that contains a time. Without a length, a period is a week."""
    return period_around(at_us, max(span(floor.period), 0) or WEEK_US, zone)


def less_earned(why: Reason, earned: int, currency: str) -> Reason:
    """Return the reason of a top-up: that of the guaranteed amount, less what was earned."""
    return reason(types_pb.REASON_CODE_LESS_EARNED, nested(why), money_value(earned, currency))


def _line(guaranteed: int, earned: int, why: Reason, currency: str) -> types_pb.PriceLine | None:
    if guaranteed <= earned:
        return None
    amount, why = capped(guaranteed - earned, less_earned(why, earned, currency), currency)
    return types_pb.PriceLine(kind=types_pb.PRICE_LINE_KIND_TOP_UP, minor_units=amount, why=why)


def _nearest(amount: Fraction) -> int:
    return rounded(amount.numerator, amount.denominator)

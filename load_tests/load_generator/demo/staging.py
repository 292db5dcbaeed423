"""The events that `gig demo` stages one at a time: first a pay cut, and later a rush hour with surge.

Around the cut, everything else stays the same, so that the dashboards show the cut alone.
"""

import math
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice

from dispatcher.core.times import SECOND
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT
from gig.v1 import pb
from load_tests.simulation.behaviour.orders import Request

# The default policy starts without a pay floor, which would absorb part of the cut, and without surge.
QUIET_POLICY = ('remove = ["floors"]', f"surge.cap_percent = {NO_SURGE_PERCENT}")
PAY_CUT = 0.25
# When the events happen, as fractions of the demo's duration. Jobs placed before the cut keep their pay.
PAY_CUT_AT = 0.25
RUSH_AT = 0.8
# The demand during the rush hour, relative to the time before it.
RUSH_DEMAND = 1.6
RUSH_CAP_PERCENT = 250
# Two consecutive Fibonacci numbers: stepping through a sorted batch by this stride samples it evenly at every scale.
BATCH = 987
STRIDE = 610


def cut_pay(policy: pb.Policy) -> None:
    """Lower every pay rate in a policy."""
    for tariff in policy.pays:
        for rate in ("base", "per_km", "per_minute", "minimum", "fare_share_basis_points"):
            setattr(tariff, rate, round((1 - PAY_CUT) * getattr(tariff, rate)))
    policy.description = f"Pay cut by {PAY_CUT:.0%}"


def begin_rush(policy: pb.Policy) -> None:
    """Describe a policy as that of the rush hour, which marks it on the charts, and allow surge if it is off."""
    policy.description = "Rush hour"
    if policy.surge.cap_percent == NO_SURGE_PERCENT:
        policy.surge.cap_percent = RUSH_CAP_PERCENT
        policy.description = "Rush hour, surge on"


def _mix_evenly(requests: Iterator[Request]) -> Iterator[Request]:
    """Reorder an endless stream, so that every few minutes have the same mix of job kinds and trip lengths."""
    while True:
        batch = sorted(islice(requests, BATCH), key=lambda r: (r.kind, math.dist(r.places[:2], r.places[2:])))
        yield from (batch[index * STRIDE % BATCH] for index in range(BATCH))


def space_evenly(requests: Iterator[Request], jobs_per_minute: float, rush_s: float) -> Iterator[Request]:
    """Yield a steady mix of requests at equal intervals, which get shorter from market second ``rush_s`` on."""
    at_s = 0.0
    for request in _mix_evenly(requests):
        at_s += 60 / jobs_per_minute / (RUSH_DEMAND if at_s >= rush_s else 1)
        shift_us = round(at_s * SECOND) - request.at_us
        yield replace(
            request, at_us=request.at_us + shift_us, ready_us=request.ready_us and request.ready_us + shift_us
        )

"""Tell apps how to pace their location batches and reconnections, so that they do not overload the server."""

from __future__ import annotations

from random import uniform

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.times import SECOND, duration, duration_us
from dispatcher.market.job_model.parameters import position_limit_us
from dispatcher.market.travel.live_etas import MAX_POSITION_AGE_US
from gig.v1.policy_pb2 import Policy

# The maximum interval, in market time. Keep it well below the 40 s idle timeout for streams.
MAX_INTERVAL_US = 20 * SECOND
# Throttling a smaller fleet would not noticeably reduce the load.
MIN_COURIERS = 200
# The number of reconnections per second that a slow machine can accept on top of its other work.
RECONNECTS_PER_S = 100
# For shorter windows, ordinary backoff spreads out reconnections well enough.
MIN_WINDOW_S = 8
MAX_WINDOW_S = 45


def choose_upload_interval(pressure: float, couriers_online: int, policy: Policy, speed: float) -> Duration | None:
    """Return the wall-clock interval that an app should leave between location batches, or None if unthrottled.

    The interval is at most a third of the shortest time after which the policy treats a courier as stale or silent. It
    is jittered, because apps that are throttled at the same moment would otherwise keep uploading in bursts.

    Args:
        pressure: ``LoopMonitor.pressure``, from 0 to 1.
        couriers_online: The size of the market's fleet.
        policy: The policy in force.
        speed: Market seconds per wall-clock second.
    """
    if not pressure or couriers_online < MIN_COURIERS:
        return None

    contact_limits = policy.couriers.contact_limit, policy.couriers.silence_limit, policy.jobs.lost_contact.task_after
    limit_us = min(position_limit_us(policy), MAX_POSITION_AGE_US, *filter(None, map(duration_us, contact_limits)))
    longest_us = min(MAX_INTERVAL_US, limit_us / 3) / max(speed, 1.0)
    return duration(round(pressure * longest_us * uniform(0.5, 1.0)))


def choose_reconnect_window(couriers_online: int) -> Duration | None:
    """Return the wall-clock window over which to stagger reconnections after an outage, or None for a small fleet."""
    window_s = min(couriers_online // RECONNECTS_PER_S, MAX_WINDOW_S)
    return Duration(seconds=window_s) if window_s > MIN_WINDOW_S else None

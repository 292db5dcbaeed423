"""Smooth out revisions to courier time for Prometheus, which cannot amend samples it has already stored."""

from dataclasses import replace
from math import ceil

from dispatcher.measures.records.couriers import AT_PICKUP, EN_ROUTE, ON_JOB, WAITING, TimeSpent


class PacedTime:
    """Tracks the market's time totals, spreading each revision over subsequent online time.

    A late report or a cancellation reclassifies time that has already been exported. Applying it immediately would
    shift minutes of work within seconds. Instead, the overstated category pauses while the understated one catches up,
    so no category ever decreases, and together they grow no faster than online time.
    """

    def __init__(self) -> None:
        self._parts_us: list[int] = []
        self._online_us = 0
        self._out_of_contact_us = 0

    def advance_to(self, time: TimeSpent) -> TimeSpent:
        """Distribute the online time since the last call to the categories that trail ``time``; return the totals."""
        targets_us = _split(time)
        parts_us = self._parts_us or targets_us
        lags_us = [max(target - part, 0) for target, part in zip(targets_us, parts_us, strict=True)]
        elapsed_us = max(time.online_us - self._online_us, 0)
        share = elapsed_us / sum(lags_us) if elapsed_us < sum(lags_us) else 1

        self._parts_us = [part + ceil(share * lag) for part, lag in zip(parts_us, lags_us, strict=True)]
        self._online_us = time.online_us
        self._out_of_contact_us = max(self._out_of_contact_us, time.out_of_contact_us)
        return replace(_join(self._parts_us), out_of_contact_us=self._out_of_contact_us)


def _split(time: TimeSpent) -> list[int]:
    """Split online time into disjoint categories. Every exported total is the sum of one or more of them."""
    return [
        time.phases_us[WAITING] - time.commanded_us - time.waged_waiting_us,
        time.commanded_us,
        time.waged_waiting_us,
        time.phases_us[EN_ROUTE] - time.unpaid_driving_us - time.waged_driving_us,
        time.unpaid_driving_us,
        time.waged_driving_us,
        time.phases_us[AT_PICKUP] - time.unpaid_waiting_us,
        time.unpaid_waiting_us,
        time.phases_us[ON_JOB],
    ]


def _join(parts_us: list[int]) -> TimeSpent:
    idle, commanded, waged_idle, driving, cancelled, waged_driving, paid_wait, unpaid_wait, on_job = parts_us
    return TimeSpent(
        phases_us=[idle + commanded + waged_idle, driving + cancelled + waged_driving, paid_wait + unpaid_wait, on_job],
        commanded_us=commanded,
        unpaid_waiting_us=unpaid_wait,
        unpaid_driving_us=cancelled,
        waged_waiting_us=waged_idle,
        waged_driving_us=waged_driving,
    )
